//! Agents that found their council through a claim store in memory.

use std::sync::Mutex;

use midge_agent::{ClaimCall, ClaimResult};

use super::*;

#[derive(Clone, Default)]
struct Store(Arc<Mutex<Option<String>>>);

impl Store {
    fn call(&self, call: ClaimCall) -> ClaimResult {
        let mut entry = self.0.lock().expect("nothing panics here");
        if let ClaimCall::Swap { old, new } = call
            && (entry.is_none() || *entry == old)
        {
            *entry = Some(new);
        }
        Ok(entry.clone())
    }

    fn entry(&self) -> String {
        self.call(ClaimCall::Read).expect("it never fails").unwrap_or_default()
    }

    fn node(&self, name: &str, directory: &Directory) -> Builder {
        let store = self.clone();
        node(name, directory).claim_store(move |call| store.call(call))
    }
}

fn node(name: &str, directory: &Directory) -> Builder {
    let builder = builder(name).state_dir(directory.path(name)).lease(LEASE);
    builder.claim_lease(Duration::from_secs(6))
}

/// Three agents that start with an empty store. Returns when each of them knows three voters.
fn three(store: &Store, directory: &Directory) -> [Agent; 3] {
    let api = |name| directory.path(&format!("{name}.sock"));
    let node = |name| store.node(name, directory).api(api(name));
    let first = node("a").start().expect("it starts");
    let seed = address(&first, "a");
    let [second, third] =
        ["b", "c"].map(|name| node(name).join([seed]).start().expect("it starts"));
    for name in ["a", "b", "c"] {
        eventually("three nodes vote", || {
            (ask(&api(name), "GET /v1/voters").matches("\"there\":true").count() == 3).then_some(())
        });
    }
    [first, second, third]
}

/// The position and the fencing token of the agent that leads.
fn leader(agents: &[Agent]) -> (usize, u64) {
    eventually("a node leads", || {
        agents.iter().enumerate().find_map(|(at, agent)| Some((at, agent.lead()?.token())))
    })
}

#[test]
fn only_one_of_two_nodes_that_never_meet_leads() {
    let (store, directory) = (Store::default(), Directory::new());
    let agents = ["a", "b"].map(|name| store.node(name, &directory).start().expect("it starts"));
    leader(&agents);
    // In this time, the other node challenges the entry, and would take it over.
    let end = Instant::now() + Duration::from_secs(25);
    while Instant::now() < end {
        let leases = agents.each_ref().map(Agent::lead);
        assert!(!leases.iter().all(|lease| lease.as_ref().is_some_and(|it| it.is_valid())));
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn survivor_leads_after_the_loss_of_most_voters() {
    let (store, directory) = (Store::default(), Directory::new());
    let mut agents = Vec::from(three(&store, &directory));
    let (at, before) = leader(&agents);
    let entry = store.entry();
    let survivor = agents.remove((at + 1) % 3);
    // Voters that stop keep their votes if no other member can take them.
    for stopping in agents.iter().map(Agent::shutdown).collect::<Vec<_>>() {
        stopping.wait().expect("it stops");
    }
    eventually("the survivor has no leader", || survivor.leader().is_none().then_some(()));
    assert!(wait_for_lease(&survivor) > before);
    assert_ne!(store.entry(), entry, "it has founded a new council");
}

#[test]
fn last_node_that_leaves_ends_the_claim_and_a_new_node_founds_again() {
    let (store, directory) = (Store::default(), Directory::new());
    let agents = three(&store, &directory);
    let (_, before) = leader(&agents);
    for agent in agents {
        assert!(!store.entry().starts_with("ended-"));
        agent.leave().wait().expect("it leaves");
    }
    assert!(store.entry().starts_with("ended-"), "{}", store.entry());
    let next = store.node("next", &directory).start().expect("it starts");
    assert!(wait_for_lease(&next) > before);
}

#[test]
fn node_founds_after_its_store_has_failed_panicked_hung_and_returned_nonsense() {
    let (store, directory) = (Store::default(), Directory::new());
    let (of_agent, calls) = (store.clone(), AtomicU32::new(0));
    let agent = node("a", &directory).claim_store(move |call| {
        match calls.fetch_add(1, Ordering::Relaxed) {
            0 => Err("the store is down".into()),
            1 => panic!("this panic is a part of the test"),
            2 => loop {
                thread::park();
            },
            3 => Ok(Some("<html>\n".repeat(1_000))),
            _ => of_agent.call(call),
        }
    });
    let agent = agent.start().expect("it starts");
    wait_for_lease(&agent);
    assert!(!store.entry().is_empty());
    agent.shutdown().wait().expect("a call that hangs does not keep it from stopping");
}

#[test]
fn leader_stops_leading_while_its_store_is_down() {
    let (store, directory) = (Store::default(), Directory::new());
    let outage = Arc::new(Mutex::new(false));
    let is_down = Arc::clone(&outage);
    let agent = node("a", &directory).claim_store(move |call| {
        if *is_down.lock().unwrap() { Err("the store is down".into()) } else { store.call(call) }
    });
    let agent = agent.start().expect("it starts");
    let lease = eventually("the node leads", || agent.lead());
    *outage.lock().unwrap() = true;
    assert!(lease.lost().wait(LONG));
    *outage.lock().unwrap() = false;
    assert!(wait_for_lease(&agent) >= lease.token());
}

#[test]
fn options_that_do_not_fit_a_claim_store_are_refused() {
    let (store, directory) = (Store::default(), Directory::new());
    for (builder, cause) in [
        (builder("a").claim_store(|_| Ok(None)), "state_dir"),
        (store.node("a", &directory).bootstrap(), "a second way to found"),
        (store.node("a", &directory).claim_lease(Duration::from_secs(1)), "--claim-lease"),
    ] {
        let error = builder.start().expect_err(cause);
        assert!(matches!(&error, StartError::Option(text) if text.contains(cause)), "{error:?}");
    }
}
