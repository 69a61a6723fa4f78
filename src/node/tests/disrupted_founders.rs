//! Founders whose machines are paused with all their clocks. Only the disruption shows such a pause.

use super::last_node::CLAIMANT;
use super::*;

/// When the machine of the holder of the founding claim is paused.
#[derive(Clone, Copy, Debug)]
enum Moment {
    /// The driver waits for the answer of the store.
    Reading,
    /// The node has the answer, but has not begun.
    Answered,
    /// The disk stores the council.
    Storing,
}

/// The driver reads the claim, which names the node, and tells it to found a council. The machine is `paused` once.
fn found_with_claim(cluster: &mut Cluster, paused: Option<Moment>) {
    let disrupt = |it: &mut Cluster| it.hosts[0].node.handle_disruption(it.now, None);
    let read_at = cluster.now;
    cluster.run(100);
    if let Some(Moment::Reading) = paused {
        disrupt(cluster);
        cluster.run(100);
    }
    cluster.hosts[0].disk_hangs = true;
    cluster.hosts[0].node.note_claim_read_at(read_at);
    cluster.found_at_once(0);
    if let Some(Moment::Answered) = paused {
        disrupt(cluster);
    }
    cluster.run(100);
    if let Some(Moment::Storing) = paused {
        disrupt(cluster);
    }
    cluster.hosts[0].disk_hangs = false;
}

/// An operator may have removed the claim during the pause, and another node may lead.
#[test]
fn holder_of_the_claim_reads_it_again_after_a_disruption() {
    for moment in [Moment::Reading, Moment::Answered, Moment::Storing] {
        let mut cluster = Cluster { id: Some(CLAIMANT), now: IN_2027, ..Cluster::new() };
        cluster.start_with_claim(1);
        found_with_claim(&mut cluster, Some(moment));
        cluster.run_without_leader(20_000);
        let node = &cluster.hosts[0].node;
        assert!(!node.knows_council() && !node.is_founding(), "{moment:?}");
        found_with_claim(&mut cluster, None);
        cluster.run_until("the node leads after a new reading", |it| it.leader().is_some());
    }
}

#[test]
fn holder_founds_with_an_old_answer_if_a_disruption_is_no_pause() {
    assert_needed(Rule::DisruptionIsPause, holder_of_the_claim_reads_it_again_after_a_disruption);
}
