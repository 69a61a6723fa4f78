//! `GET /v1/status`.

use midge::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

use super::*;

#[test]
fn status_shows_the_node() {
    let mut world = Cluster::world(3);
    let answer = json(&world.ask(&get("/v1/status")).take_only_answer());
    assert_eq!(answer["cluster"], "default");
    assert_eq!(answer["name"], "node-0");
    assert_eq!(answer["addr"], "10.0.0.1:6434");
    assert_eq!(answer["version"], "1.2.3");
    assert_eq!(answer["protocol"], 4);
    assert_eq!(answer["epoch"], 1_700_000_000_000_u64);
    assert_eq!(answer["state"], "alive");
    assert_eq!(answer["joined"], true);
    assert_eq!(answer["isolated"], false);
    assert_eq!(answer["leaving"], false);
    let members = serde_json::json!({"alive": 3, "suspect": 0, "failed": 0, "left": 0});
    assert_eq!(answer["members"], members);
    assert_eq!(answer["capacity"], 64);
    assert_eq!(answer["partial"], false);
    assert_eq!(answer["health"], 0);
    let digest = format!("{:08x}", world.app.nodes[1].status().digest);
    assert_eq!(answer["digest"], digest, "the nodes agree");
    assert_eq!(answer["period_ms"], 1_000);
    assert_eq!(answer["sealing"], "off");
    let clock = serde_json::json!({"status": "off", "source": null, "bound_ns": null, "trouble": null,
        "leases": "monotonic", "max_drift_ppm": 500});
    assert_eq!(answer["clock"], clock);
    assert_eq!(answer["seeds"], Value::Array(Vec::new()));
    assert_eq!(answer["uptime_ms"], 5_000);
}

#[test]
fn status_as_text_has_a_line_for_each_value() {
    let mut world = Cluster::world(3);
    world.app.nodes[0].join(world.now, address(8)).unwrap();
    let text = world.text("/v1/status");
    for line in [
        "cluster      default",
        "name         node-0",
        "address      10.0.0.1:6434",
        "id           00000123456789ab",
        "version      1.2.3 (protocol 4)",
        "incarnation  1700000000000.0",
        "state        alive, joined",
        "members      3 alive, 0 suspect, 0 failed, 0 left",
        "capacity     64",
        "health       0",
        "period       1000 ms",
        "datagrams    open: anybody on the network can join; see midge help sealing",
        "clock        no ClockBound; leases rest on a drift of 500 ppm at most",
        "locks        0 held here, 0 waiting",
        "seeds        10.0.0.9:6434",
        "uptime       5 s",
    ] {
        assert!(text.lines().any(|given| given == line), "{line:?} in\n{text}");
    }
}

#[test]
fn status_says_which_datagrams_are_accepted() {
    for (sealing, word, text) in [
        (Sealing::Accept, "accept", "datagrams    sealed, but plain ones are accepted\n"),
        (Sealing::Require, "require", "datagrams    sealed\n"),
    ] {
        let mut world = Cluster::world(1);
        let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([1; 32]));
        world.app.nodes[0].set_keys(keyring, sealing, [1; SESSION_BYTES]);
        assert_eq!(json(&world.ask(&get("/v1/status")).take_only_answer())["sealing"], word);
        assert!(world.text("/v1/status").contains(text));
    }
}

/// The command line reads the status into a buffer of this size.
#[test]
fn status_with_the_longest_seeds_has_at_most_4_kib() {
    let mut world = Cluster::world(1);
    for at in 0..midge::limits::SEEDS {
        let name = format!("{at:02}{}", ".abcdefghi".repeat(25));
        assert_eq!(world.post(&format!("/v1/join?addr={name}:65535")).status, 200);
        let address = format!("[fdfd:fdfd:fdfd:fdfd:fdfd:fdfd:fdfd:fd{at:02}]:65535");
        assert_eq!(world.post(&format!("/v1/join?addr={address}")).status, 200);
    }
    let answer = world.ask(&get("/v1/status")).take_only_answer();
    assert!(json(&answer)["seeds"].as_array().unwrap().len() > 32);
    // The rest is for the council, and for long names and paths.
    assert!(answer.body.len() <= 3_072, "{}", answer.body.len());
}
