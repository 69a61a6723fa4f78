//! `POST /v1/forget`, `/v1/tags` and `/v1/log`.

use super::*;

/// Creates four nodes: 0 and 1 are alive, 2 has failed, and 3 has left.
fn with_failures() -> World<Cluster> {
    let mut world = Cluster::world(4);
    world.app.nodes[3].leave(world.now);
    world.app.run(Duration::from_secs(10));
    world.app.nodes.truncate(2);
    world.app.run(Duration::from_secs(120));
    world.now = world.app.now;
    let status = world.app.nodes[0].status();
    assert_eq!((status.alive, status.failed, status.left), (2, 1, 1));
    world
}

fn state(world: &World<Cluster>, at: usize) -> Option<State> {
    world.app.nodes[0].member(address(at)).map(|member| member.state)
}

#[test]
fn failed_member_is_forgotten_by_address_name_or_id() {
    // The id that `Cluster` gives to node 2.
    let id = format!("{:016x}", 3 * 0x0123_4567_89ab_u64);
    for node in ["10.0.0.3:6434", "10.0.0.3", "node-2", &id] {
        let mut world = with_failures();
        assert_eq!(state(&world, 2), Some(State::Failed));
        // A repeated request gets the same answer.
        for _ in 0..2 {
            let answer = world.post(&format!("/v1/forget?node={node}"));
            assert_eq!(answer.text(), "{\"forgotten\":\"10.0.0.3:6434\"}\n", "{node}");
        }
        assert_eq!(state(&world, 2), Some(State::Left), "{node}");
        world.app.run(Duration::from_secs(5));
        let told = world.app.nodes[1].member(address(2)).unwrap().state;
        assert_eq!(told, State::Left, "gossip spreads the new state");
    }
}

#[test]
fn live_or_unknown_member_cannot_be_forgotten() {
    let mut world = with_failures();
    for (query, status, part) in [
        ("", 400, "node: this argument is missing"),
        ("?node=a&node=b", 400, "'node': given more than once"),
        (&format!("?node={}", "x".repeat(65)), 400, "node: too long"),
        ("?node=node-9", 404, "no such member"),
        ("?node=10.9.9.9", 404, "no such member"),
        ("?node=0000000000000000", 404, "no such member"),
        ("?node=node-1", 409, "node 'node-1': it is alive"),
        ("?node=node-0", 409, "it is alive"),
    ] {
        let answer = world.post(&format!("/v1/forget{query}"));
        assert_eq!(answer.status, status, "{query}");
        let error = json(&answer);
        assert!(error["error"].as_str().unwrap().contains(part), "{query}: {error}");
    }
    assert_eq!(state(&world, 2), Some(State::Failed));
}

#[test]
fn name_of_several_members_is_refused_unless_one_has_failed() {
    let mut cluster = Cluster::new(3);
    for at in 1..3 {
        let config = Config { epoch: 1_700_000_000_000, ..Config::new("twin", address(at)) };
        cluster.nodes[at].init(&config, [at as u8; 32], at as u64, cluster.now).unwrap();
        cluster.nodes[at].join(cluster.now, address(0)).unwrap();
    }
    cluster.run(Duration::from_secs(5));
    let mut world = World::with(cluster);
    world.now = world.app.now;
    let answer = world.post("/v1/forget?node=twin");
    assert_eq!((answer.status, &json(&answer)["code"]), (409, &"conflict".into()));
    assert!(answer.text().contains("give an address"));
    // Node 2 fails. The name then stands for node 2, because no live member can be forgotten.
    world.app.nodes.truncate(2);
    world.app.run(Duration::from_secs(60));
    world.now = world.app.now;
    assert_eq!(world.post("/v1/forget?node=twin").text(), "{\"forgotten\":\"10.0.0.3:6434\"}\n");
    assert_eq!((state(&world, 1), state(&world, 2)), (Some(State::Alive), Some(State::Left)));
}

#[test]
fn request_sets_or_removes_one_tag() {
    let mut world = Cluster::world(2);
    let own = |world: &World<Cluster>| world.app.nodes[0].status().own.tags.to_string();
    assert_eq!(own(&world), "zone=a,note=\"quoted\\\" value");
    for (query, tags) in [
        ("set=role=db", "zone=a,note=\"quoted\\\" value,role=db"),
        ("remove=note", "zone=a,role=db"),
        ("set=zone=b+c%2Bd", "role=db,zone=b c+d"),
        ("set=zone=b%26c%3Dd", "role=db,zone=b&c=d"),
        ("set=role=", "zone=b&c=d,role="),
        ("set=role=", "zone=b&c=d,role="),
        ("remove=zone", "role="),
        ("remove=role", ""),
        ("remove=role", ""),
        ("set=a=1", "a=1"),
        // `voter` comes first, because a member whose table is short of room drops the last tags.
        ("set=voter=never", "voter=never,a=1"),
        ("remove=voter", "a=1"),
        ("set=a=%C3%BC", "a=\u{fc}"),
    ] {
        let answer = world.post(&format!("/v1/tags?{query}"));
        assert_eq!((answer.status, own(&world).as_str()), (200, tags), "{query}");
        let told = json(&answer)["tags"].as_object().unwrap().len();
        assert_eq!(told, tags.split(',').filter(|tag| !tag.is_empty()).count(), "{query}");
    }
    world.app.run(Duration::from_secs(3));
    assert_eq!(world.app.nodes[1].member(address(0)).unwrap().tags, "a=\u{fc}");
}

#[test]
fn tag_is_refused_if_it_is_invalid_or_the_node_leaves() {
    let mut world = Cluster::world(1);
    let before = world.app.nodes[0].status().own.tags.to_string();
    let [long, longer] = [500, 1_000].map(|len| format!("set=long={}", "x".repeat(len)));
    let long_key = format!("remove={}", "x".repeat(1_000));
    for (query, status, part) in [
        ("", 400, "one tag at a time"),
        ("set=a=b&set=c=d", 400, "argument 'set': given more than once"),
        ("set=a=b&remove=zone", 400, "one tag at a time"),
        ("set=a=b,c=d", 400, "set 'a=b,c=d': a tag has no comma"),
        ("set=a", 400, "set 'a': "),
        ("set==b", 400, "set '=b': "),
        ("set=a=%0a", 400, "set 'a="),
        ("set=a=%zz", 400, "argument 'set': not percent-encoded"),
        (&long, 400, "set: tags are"),
        (&longer, 400, "set: tags are key=value, at most"),
        ("set=a=b&hold=yes", 400, "hold 'yes': give 0 or 1"),
        ("remove=zone&hold=1", 400, "one tag at a time"),
        ("set=a&hold=1", 400, "set 'a': "),
        ("remove=%zz", 400, "argument 'remove': not percent-encoded"),
        ("remove=zone=a", 400, "remove 'zone=a': give only the key"),
        (&long_key, 400, "remove: give only the key"),
    ] {
        let answer = world.post(&format!("/v1/tags?{query}"));
        assert_eq!(answer.status, status, "{query}: {}", answer.text());
        let error = json(&answer);
        assert!(error["error"].as_str().unwrap().starts_with(part), "{query}: {error}");
    }
    assert_eq!(world.app.nodes[0].status().own.tags, before);
    assert_eq!(world.text("/v1/tags"), format!("tags: {before}\n"));
    world.app.nodes[0].leave(world.now);
    let answer = world.post("/v1/tags?set=a=b");
    assert_eq!((answer.status, &json(&answer)["code"]), (409, &"conflict".into()));
}

#[test]
fn unknown_log_level_is_refused() {
    let mut world = Cluster::world(1);
    for query in ["", "?level=loud"] {
        let answer = world.post(&format!("/v1/log{query}"));
        assert_eq!(
            (answer.status, &json(&answer)["code"]),
            (400, &"bad_request".into()),
            "{query}"
        );
        assert!(answer.text().contains("error, warn, info, debug, trace"));
    }
}
