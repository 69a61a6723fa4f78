//! Agents that form a cluster.

use crate::harness::{Agent, Options, cluster, cluster_with, eventually, wait_for_one_view};

fn joining(seeds: &[&Agent]) -> Options {
    Options { join: seeds.iter().map(|a| a.addr().into()).collect(), ..Options::default() }
}

#[test]
fn members_know_the_names_and_tags_of_each_other() {
    let agents = cluster_with(5, |i| Options {
        more: vec![
            format!("--name=node-{i}"),
            "--tag=zone=a,rack=7".into(),
            format!("--tag=i={i}"),
        ],
        ..Options::default()
    });
    eventually("names and tags arrive", || {
        for agent in &agents {
            let answer = agent.get("/v1/members")?;
            let members = answer["members"].as_array().ok_or("no members")?;
            for (i, other) in agents.iter().enumerate() {
                let row = members.iter().find(|m| m["addr"] == other.addr()).ok_or("no row")?;
                let expected = serde_json::json!({"voter": "never", "zone": "a", "rack": "7", "i": i.to_string()});
                if row["name"] != format!("node-{i}") || row["tags"] != expected {
                    return Err(format!("{row}"));
                }
                if (other.addr() == agent.addr()) != (row["self"] == true) {
                    return Err(format!("{row}"));
                }
            }
        }
        Ok(())
    });
}

#[test]
fn thirty_agents_join_at_once_through_one_seed() {
    let seed = Agent::start(&Options { period_ms: 1_000, ..Options::default() });
    let options = || Options { period_ms: 1_000, ..joining(&[&seed]) };
    let others = Agent::start_all(&(0..30).map(|_| options()).collect::<Vec<_>>());
    wait_for_one_view(&std::iter::once(&seed).chain(&others).collect::<Vec<_>>());
}

#[test]
fn join_command_merges_two_clusters() {
    let (left, right) = (cluster(2), cluster(2));
    let output = left[0].client(&["join", right[1].addr()]);
    assert!(output.status.success(), "{output:?}");
    wait_for_one_view(&left.iter().chain(&right).collect::<Vec<_>>());
}

#[test]
fn seed_that_starts_late_is_found() {
    // An agent finds a free port and ends. The late seed starts at this port.
    let options = Options { bind: "127.7.0.1:0".into(), ..Options::default() };
    let mut early = Agent::start(&options);
    let seed = early.addr().to_string();
    early.crash();
    let joiner = Agent::start(&Options { join: vec![seed.clone()], ..Options::default() });
    assert_eq!(joiner.get("/v1/status").unwrap()["joined"], false);
    let late = Agent::start(&Options { bind: seed, ..Options::default() });
    wait_for_one_view(&[&joiner, &late]);
    joiner.wait_for_log(&["event=joined members=2"]);
}

#[test]
fn agent_that_joins_only_itself_is_the_first_node() {
    // An agent finds a free port and ends. The next agent starts at this port.
    let address = "127.7.0.2:0";
    let mut early = Agent::start(&Options { bind: address.into(), ..Options::default() });
    let own = early.addr().to_string();
    early.crash();
    let agent =
        Agent::start(&Options { bind: own.clone(), join: vec![own.clone()], ..Options::default() });
    agent.wait_for_log(&["event=joined members=1"]);
    assert_eq!(agent.get("/v1/status").unwrap()["joined"], true);
    assert_eq!(agent.members().unwrap().len(), 1);
    // Other agents can join through it.
    let other = Agent::start(&joining(&[&agent]));
    wait_for_one_view(&[&agent, &other]);
}

/// With `--bind [::]:0`, a node listens on all addresses of its machine, IPv4 and IPv6. It advertises the address from
/// which it sends to its seed.
#[test]
fn dual_stack_nodes_join_through_ipv4_and_through_ipv6() {
    let everywhere = |seed: &Agent| Options { bind: "[::]:0".into(), ..joining(&[seed]) };
    let v4 = Agent::start(&Options::default());
    let with_v4 = Agent::start(&everywhere(&v4));
    assert_eq!(with_v4.addr(), format!("127.0.0.1:{}", with_v4.port()));
    wait_for_one_view(&[&v4, &with_v4]);

    let v6 = Agent::start(&Options { bind: "[::1]:0".into(), ..Options::default() });
    let with_v6 = Agent::start(&everywhere(&v6));
    assert_eq!(with_v6.addr(), format!("[::1]:{}", with_v6.port()));
    wait_for_one_view(&[&v6, &with_v6]);

    // `first` and `second` listen on IPv4 and IPv6. `first` advertises an IPv4 address, `second` an IPv6 address.
    let dual = |ip: &str, join: &[&Agent]| Options {
        bind: "[::]:0".into(),
        more: vec![format!("--advertise={ip}")],
        ..joining(join)
    };
    let first = Agent::start(&dual("127.0.0.1", &[]));
    let second = Agent::start(&dual("::1", &[&first]));
    assert_eq!(second.addr(), format!("[::1]:{}", second.port()));
    wait_for_one_view(&[&first, &second]);
}
