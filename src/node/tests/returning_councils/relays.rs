//! The waiting node hears of the other leader only from members that have lost it, or are cut off from it.

use super::*;

/// The other council loses two voters, and the machine of its leader returns with an empty disk. The waiting node reaches
/// only the remaining voter, so it does not see the new node id at that address.
#[test]
fn waiting_node_leads_although_a_survivor_goes_on_announcing_a_lost_leader() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    let (mut returning, mut running) = (cluster.switch_off(1), cluster.switch_off(3));
    keep_only_voter(&mut returning);
    raise_tokens(&mut running);
    cluster.switch_on(running);
    cluster.run(20_000);
    let (leader, before) = (cluster.leader().unwrap(), cluster.leading_versions()[0]);
    cluster.hosts.swap(0, leader);
    cluster.walls = cluster.hosts[..2].iter().map(|it| [OLDER, it.address.octets()[15]]).collect();
    cluster.switch_on(returning);
    cluster.run_with_at_most_one_leader(20);
    let mut lost = cluster.switch_off(2);
    lost.pop();
    lost[0].disk = None;
    cluster.switch_on(lost);
    cluster.run(150_000);
    assert!(cluster.leader().is_some());
    assert!(cluster.leading_versions()[0].is_above(before));
}

#[test]
fn mutant_that_announces_a_lost_leader_as_if_it_led_is_found() {
    assert_needed(
        Rule::TellOfLostLeader,
        waiting_node_leads_although_a_survivor_goes_on_announcing_a_lost_leader,
    );
}

/// The voters of each council reach only one member of the other one, and that member does not hear its own elected node.
#[test]
fn one_of_two_councils_gets_a_leader_although_they_hear_of_each_other_only_at_second_hand() {
    let mut cluster = Cluster::with_two_councils(0);
    let mut older = cluster.switch_off(3);
    let mut younger = cluster.switch_off(4);
    cluster.switch_on(older);
    cluster.start(OLDER + 3, None);
    cluster.run(20_000);
    older = cluster.switch_off(4);
    for council in [&mut older, &mut younger] {
        set_promise(council, 10_000);
        cluster.switch_on(core::mem::take(council));
        *council = cluster.switch_off(4);
    }
    cluster.hosts.extend(older.into_iter().chain(younger));
    cluster.run(4_000);
    cluster.separate_voters();
    for at in 0..3 {
        cluster.join(OLDER + at, YOUNGER + 3);
        cluster.join(YOUNGER + at, OLDER + 3);
    }
    let elected = |cluster: &Cluster| -> List<u8> {
        let hosts = cluster.hosts.iter().filter(|it| it.node.council().is_before_first_lease());
        hosts.map(|it| it.address.octets()[15]).collect()
    };
    cluster.run_until("two elected nodes", |it| elected(it).len() == 2);
    let relay = |host| if host < YOUNGER { OLDER + 3 } else { YOUNGER + 3 };
    let walls = elected(&cluster).into_iter().map(|it| [it, relay(it)]);
    cluster.walls.extend(walls);
    cluster.run_with_at_most_one_leader(300);
    assert!(cluster.leader().is_some());
}

#[test]
fn mutant_that_takes_a_missed_wait_for_a_lease_is_found() {
    assert_needed(
        Rule::TellOfMissedWait,
        one_of_two_councils_gets_a_leader_although_they_hear_of_each_other_only_at_second_hand,
    );
}

/// A voter loses its links to the other voters one after the other, while its elected node waits for a stray council. The
/// stray voter is off for a while, and then hears only that voter.
#[test]
fn member_that_misses_the_end_of_a_wait_does_not_deny_the_lease_for_ever() {
    let mut cluster = Cluster::with_councils(0, &[1, 4]);
    let (mut stray, mut running) = (cluster.switch_off(1), cluster.switch_off(4));
    keep_only_voter(&mut stray);
    raise_tokens(&mut stray);
    give_claim(&mut stray);
    give_claim(&mut running);
    let member: List<_> = running.extract_if(.., |it| !it.node.council().has_vote()).collect();
    cluster.switch_on(stray);
    cluster.run(20_000);
    cluster.switch_on(running);
    cluster.run(15_000);
    cluster.hosts[1..].sort_by_key(|it| it.node.council().role() != Role::Leader);
    let [elected, cut, third] = [1, 2, 3].map(|at| cluster.hosts[at].address.octets()[15]);
    cluster.walls = std::vec![[elected, cut]];
    cluster.run(40_000);
    let stray = cluster.switch_off(1);
    // This member keeps the voter connected, and cannot get its vote.
    let link = member[0].address.octets()[15];
    cluster.need_clocks.push(link);
    cluster.walls.extend([third, elected, link].map(|it| [OLDER, it]));
    cluster.walls.push([third, cut]);
    cluster.switch_on(member);
    cluster.run(90_000);
    cluster.switch_on(stray);
    cluster.run_with_at_most_one_leader(60);
    assert_eq!(cluster.leader(), Some(0));
}
