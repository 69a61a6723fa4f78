//! Notes, watchers, `at_least`, and locks that are revoked or resumed.

use super::cluster::founded;
use super::locks::clusters;
use super::*;
use crate::services::locks::WATCHES;

impl World<Cluster> {
    fn holders(&mut self, name: &str) -> Value {
        let (status, answer) = self.request(&format!("GET /v1/locks/{name}/holders"));
        assert_eq!(status, 200, "{answer}");
        answer
    }

    fn refusal(&mut self, request: &str) -> (u16, String) {
        let (status, answer) = self.request(request);
        (status, answer["code"].as_str().unwrap_or_default().into())
    }

    /// The first agent forgets its locks, as in a restart.
    fn restart_locks(&mut self) {
        self.app.locks[0].init(address(0), [self.now.as_micros(); 3]);
        self.app.locks[0].succeed(self.now);
    }
}

#[test]
fn note_is_read_as_it_was_left() {
    for mut world in clusters() {
        assert_eq!(world.holders("a")["holders"], Value::Array(Vec::new()));
        world.text_with_status("/readyz?holds=a", 503);
        let token = world.take("a?note=%3Cb%3E%22%C3%BC%5C");
        let (addr, note) = (address(0).to_string(), "<b>\"ü\\");
        let holder =
            serde_json::json!({"token": token, "node": "node-0", "addr": addr, "note": note});
        assert_eq!(world.holders("a")["holders"], Value::Array(vec![holder]));
        assert_eq!(world.request("GET /v1/locks").1["locks"][0]["note"], "<b>\"ü\\");
        world.text_with_status("/readyz?holds=a", 200);
        world.text_with_status("/readyz?holds=b", 503);
    }
}

#[test]
fn bad_arguments_are_named() {
    let mut world = founded(1, 0);
    for (request, word) in [
        (&*format!("PUT /v1/locks/a?note={}", "x".repeat(129)), "note"),
        ("PUT /v1/locks/a?note=a%0Ab", "note"),
        ("PUT /v1/locks/a?note=%FF", "note"),
        ("PUT /v1/locks/a?at_least=5&slots=2", "slots"),
        ("GET /v1/locks/a/holders?after=0", "after"),
        ("PUT /v1/locks/a?resume=5", "until"),
        ("GET /v1/locks/a/holders?after=x", "after"),
        ("GET /v1/locks/a/holders?wait=1", "after"),
        ("GET /v1/locks/a%00/holders", "name"),
        ("DELETE /v1/locks//holders", "name"),
    ] {
        let (status, answer) = world.request(request);
        assert!(
            status == 400 && answer["error"].as_str().unwrap().contains(word),
            "{request}: {answer}"
        );
    }
    assert_eq!(world.refusal("DELETE /v1/locks/a/holders"), (404, "not_found".into()));
}

#[test]
fn many_holders_are_counted_and_the_oldest_are_listed() {
    let mut world = founded(2, 1);
    let path = format!("a?slots=20&note={}", "x".repeat(128));
    let tokens = Vec::from_iter((0..20).map(|_| world.take(&path)));
    let answer = world.holders("a");
    let listed =
        answer["holders"].as_array().unwrap().iter().map(|it| it["token"].as_u64().unwrap());
    assert_eq!((&answer["held"], &Vec::from_iter(listed)[..]), (&20.into(), &tokens[..5]));
}

#[test]
fn note_beyond_the_leaders_room_is_refused_until_one_is_gone() {
    let mut world = founded(1, 0);
    let tokens = Vec::from_iter((0..8).map(|at| world.take(&format!("{at}?note={at}"))));
    assert_eq!(world.refusal("PUT /v1/locks/a?note=new"), (503, "full".into()));
    world.take("b?note=7");
    world.request(&format!("DELETE /v1/locks/0?token={}", tokens[0]));
    world.take("a?note=new");
    assert_eq!(world.holders("a")["holders"][0]["note"], "new");
}

#[test]
fn watcher_waits_for_a_change_or_its_time() {
    for mut world in clusters() {
        let free = world.holders("a");
        let watch =
            format!("GET /v1/locks/a/holders?after={}&wait=", free["version"].as_str().unwrap());
        assert_eq!(world.request(&format!("{watch}1")).1, free);
        let mut client = world.send_request(&format!("{watch}60"));
        assert!(world.answer_within(&mut client, 12_000).is_none());
        world.acquire_on_second_node("a", 1);
        let held = json(&world.answer_within(&mut client, 0).expect("an answer"));
        assert_eq!(held["holders"][0]["node"], "node-1");
        assert_eq!(world.request(&format!("{watch}60")).1, held);
    }
}

#[test]
fn only_watchers_that_wait_count_against_the_limit() {
    let mut world = founded(2, 1);
    (0..3 * WATCHES).for_each(|at| _ = world.holders(&at.to_string()));
    let watch = |at| format!("GET /v1/locks/{at}/holders?after={:016}&wait=60", 0);
    for at in 0..WATCHES {
        drop(world.send_request(&watch(at)));
    }
    assert_eq!(world.refusal(&watch(WATCHES)), (503, "full".into()));
    world.run_ms(5_000);
    world.holders("a");
}

#[test]
fn lock_is_kept_for_its_least_time_unless_it_is_unlocked() {
    for mut world in clusters() {
        let token = world.take("a?at_least=20");
        assert_eq!(world.request(&format!("DELETE /v1/locks/a?token={token}")).1["released"], true);
        assert_eq!(world.refusal(&format!("POST /v1/locks/a/renew?token={token}")).1, "lost");
        world.text_with_status("/readyz?holds=a", 503);
        world.run_ms(19_000);
        assert_eq!(world.refusal("PUT /v1/locks/a").1, "held");
        world.run_ms(1_000);
        world.take("a?at_least=20&ttl=1");
        world.run_ms(10_000);
        assert_eq!(world.refusal("PUT /v1/locks/a").1, "held");
        let mut unlock = world.send_request("DELETE /v1/locks/a/holders");
        assert_eq!(world.answer_within(&mut unlock, 300).expect("an answer").status, 200);
        world.take("a");
    }
}

#[test]
fn revoked_lock_passes_on_when_it_is_released() {
    for mut world in clusters() {
        let token = world.take("a");
        world.acquire_on_second_node("a", 1);
        let mut unlock = world.send_request("DELETE /v1/locks/a/holders");
        assert!(world.answer_within(&mut unlock, 300).is_none());
        assert_eq!(
            world.request(&format!("POST /v1/locks/a/renew?token={token}")).1["revoked"],
            true
        );
        world.text_with_status("/readyz?holds=a", 503);
        world.request(&format!("DELETE /v1/locks/a?token={token}"));
        assert_eq!(json(&world.answer_within(&mut unlock, 300).expect("an answer"))["revoked"], 1);
        world.run_ms(6_000);
        assert_eq!(world.holders("a")["holders"][0]["node"], "node-1");
    }
}

#[test]
fn revoked_lock_of_a_stuck_holder_passes_on_after_its_lease() {
    for mut world in clusters() {
        world.acquire_on_second_node("a", 1);
        let mut unlock = world.send_request("DELETE /v1/locks/a/holders");
        assert!(world.answer_within(&mut unlock, 4_000).is_none());
        assert_eq!(world.answer_within(&mut unlock, 1_500).expect("an answer").status, 200);
        world.take("a");
    }
}

/// The holder has gone with the former leader.
#[test]
fn unlock_during_the_wait_of_a_new_leader_spares_the_next_holder() {
    let mut world = founded(2, 0);
    world.take("a");
    world.restart_locks();
    let mut next = world.send_request("PUT /v1/locks/a?wait=60");
    world.run_ms(3_000);
    assert_eq!(world.refusal("DELETE /v1/locks/a/holders"), (503, "no_leader".into()));
    let token = json(&world.answer_within(&mut next, 3_000).expect("an answer"))["token"].clone();
    world.run_ms(1_000);
    assert_eq!(world.request(&format!("GET /v1/locks/a?token={token}")).1["revoked"], false);
}

/// In the first cluster, the leader forgets its table, too.
#[test]
fn lock_is_resumed_once_and_only_in_time() {
    for mut world in clusters() {
        let [a, b] =
            ["a", "b"].map(|name| world.request(&format!("PUT /v1/locks/{name}?note=n")).1);
        let resume = |lock: &Value| {
            let (name, token, until) =
                (lock["name"].as_str().unwrap(), &lock["token"], &lock["until"]);
            format!("PUT /v1/locks/{name}?note=n&ttl=60&resume={token}&until={until}")
        };
        world.restart_locks();
        world.run_ms(2_000);
        for _ in 0..2 {
            assert_eq!(world.request(&(resume(&a) + "&request=r")).1["token"], a["token"]);
        }
        assert_eq!(world.refusal(&resume(&a)), (409, "conflict".into()));
        world.run_ms(3_000);
        assert_eq!(world.refusal(&resume(&b)), (409, "lost".into()));
        world.run_ms(10_000);
        let holder = &world.holders("a")["holders"][0];
        assert_eq!((&holder["token"], &holder["note"]), (&a["token"], &"n".into()));

        let released = world.request("PUT /v1/locks/b").1;
        world.request(&format!("DELETE /v1/locks/b?token={}", released["token"]));
        assert_eq!(world.refusal(&resume(&released)), (409, "lost".into()));
    }
}

/// The client relies on its former lease, whatever becomes of the request.
#[test]
fn resume_that_is_given_up_does_not_free_the_lock_early() {
    let mut world = founded(2, 1);
    let lock = world.request("PUT /v1/locks/a").1;
    world.restart_locks();
    let (token, until) = (&lock["token"], &lock["until"]);
    drop(world.send_request(&format!("PUT /v1/locks/a?resume={token}&until={until}")));
    world.holders("a");
    world.run_ms(4_500);
    assert_eq!(world.holders("a")["held"], 1);
    world.run_ms(1_000);
    assert_eq!(world.holders("a")["held"], 0);
}
