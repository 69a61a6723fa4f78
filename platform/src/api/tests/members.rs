//! `GET /v1/members`.

use super::*;

#[test]
fn lone_node_lists_itself() {
    let mut world = Cluster::world(1);
    let answer = world.ask(&get("/v1/members")).take_only_answer();
    assert_eq!(
        answer.text(),
        "{\"members\":[\n{\"name\":\"node-0\",\"addr\":\"10.0.0.1:6434\",\"id\":\"00000123456789ab\",\
         \"state\":\"alive\",\"epoch\":1700000000000,\"refutation\":0,\
         \"tags\":{\"zone\":\"a\",\"note\":\"\\\"quoted\\\\\\\" value\"},\
         \"voter\":false,\"leader\":false,\"rtt_us\":null,\"self\":true}]}\n"
    );
    json(&answer);
}

#[test]
fn long_member_list_comes_in_pages() {
    let mut world = Cluster::world(40);
    let answer = world.ask(&get("/v1/members")).take_only_answer();
    assert!(answer.chunks > 1, "more than a page");
    let listing = json(&answer);
    let rows = listing["members"].as_array().unwrap();
    let mut addresses: Vec<&str> = rows.iter().map(|row| row["addr"].as_str().unwrap()).collect();
    addresses.sort_unstable();
    addresses.dedup();
    assert_eq!((rows.len(), addresses.len()), (40, 40));
    for row in rows {
        let name = row["name"].as_str().unwrap();
        let at: usize = name.strip_prefix("node-").unwrap().parse().unwrap();
        assert_eq!(row["addr"], address(at).to_string());
        assert_eq!(row["self"], at == 0);
        assert_eq!(row["id"], format!("{:016x}", (at as u64 + 1) * 0x0123_4567_89ab));
        assert_eq!(row["tags"]["note"], "\"quoted\\\" value");
    }
}

#[test]
fn members_as_text_are_a_table() {
    let mut world = Cluster::world(40);
    let table = world.text("/v1/members");
    let lines: Vec<&str> = table.lines().collect();
    assert_eq!(lines.len(), 41);
    assert_eq!(
        lines[0],
        "NAME                ADDRESS               STATE   INCARNATION      RTT      TAGS"
    );
    assert_eq!(
        lines[1],
        "node-0              10.0.0.1:6434         alive   1700000000000.0  self     \
         zone=a,note=\"quoted\\\" value"
    );
    for line in &lines[1..] {
        assert_eq!(&line[42..50], "alive   ", "columns are aligned");
    }
}

#[test]
fn address_column_begins_after_the_longest_name_on_all_pages() {
    let mut cluster = Cluster::new(60);
    let name = "ip-10-0-0-60.eu-west-1.internal";
    let config = Config { tags: "zone=a", ..Config::new(name, address(59)) };
    cluster.nodes[59].init(&config, [59; 32], 59, START).unwrap();
    cluster.nodes[59].join(START, address(0)).unwrap();
    let mut world = cluster.formed();
    let table = world.text("/v1/members");
    // A page has at most 4,096 bytes, so this table has several pages.
    assert!(
        table.len() > 4_096 && table.contains(&format!("\n{name}  10.0.0.60:6434  ")),
        "{table}"
    );
    for line in table.lines() {
        let (name, rest) = line.split_at(name.len() + 2);
        let is_address = rest.starts_with("ADDRESS ") || rest.starts_with("10.0.0.");
        assert!(name.ends_with("  ") && is_address && rest[21..].starts_with(" "), "{table}");
    }
    assert!(world.text("/v1/members?state=left").starts_with("NAME                ADDRESS  "));
}

#[test]
fn quiet_list_has_addresses_of_live_members_or_of_members_in_the_given_state() {
    let mut world = Cluster::world(3);
    assert_eq!(world.text("/v1/members?quiet=1").lines().count(), 3);
    world.app.nodes[2].leave(world.now);
    world.app.run(Duration::from_secs(10));
    world.now = world.app.now;
    for path in ["/v1/members?quiet=1", "/v1/members?state=alive&quiet=1"] {
        let mut addresses: Vec<String> = world.text(path).lines().map(String::from).collect();
        addresses.sort();
        assert_eq!(addresses, ["10.0.0.1:6434", "10.0.0.2:6434"]);
    }
    assert_eq!(world.text("/v1/members?quiet=1&state=left"), "10.0.0.3:6434\n");
    assert_eq!(world.text("/v1/members?quiet=1&state=failed"), "");
    let left = json(&world.ask(&get("/v1/members?state=failed,left")).take_only_answer());
    assert_eq!(left["members"].as_array().unwrap().len(), 1);
    assert_eq!(left["members"][0]["state"], "left");
    assert_eq!(json(&world.ask(&get("/v1/members?state=Failed,LEFT")).take_only_answer()), left);
    let none = json(&world.ask(&get("/v1/members?state=failed")).take_only_answer());
    assert_eq!(none["members"], Value::Array(Vec::new()));
}

#[test]
fn owner_is_a_live_member_with_the_tags() {
    let mut world = Cluster::world(3);
    let owners = |world: &mut World<Cluster>| {
        let path = |key| format!("/v1/owner?key=%C3%BC%0A{key}&tag=zone=b,zone=a");
        (0..30).map(|key| world.text(&path(key))).collect::<Vec<_>>()
    };
    let before = owners(&mut world);
    assert!(before.contains(&"node-2\n".into()), "{before:?}");
    let now = world.now;
    world.app.nodes[2].leave(now);
    world.run_ms(3_000);
    for (before, after) in before.iter().zip(owners(&mut world)) {
        assert_eq!(*before == after, before != "node-2\n");
    }
    let (_, owner) = world.request_json(&format!("GET /v1/owner?key={}", "%20".repeat(512)));
    let (_, members) = world.request_json("GET /v1/members");
    assert!(members["members"].as_array().unwrap().contains(&owner), "{owner}");
    let long = format!("key={}", "k".repeat(513));
    for (query, status) in [
        ("key=a&tag=zone=b", 404),
        ("key=a&tag=zone", 400),
        ("key=", 400),
        ("", 400),
        ("key=%ff", 400),
        (&long, 400),
    ] {
        assert_eq!(world.request_json(&format!("GET /v1/owner?{query}")).0, status, "{query}");
    }
}
