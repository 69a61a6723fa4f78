//! Tags that last as long as the connection of a client: `POST /v1/tags?set=KEY=VALUE&hold=1`.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use crate::harness::{Agent, DEADLINE, Options, cluster, eventually};

/// Returns the connection that holds the tag, or the status and the body of the refusal.
fn hold(agent: &Agent, tag: &str) -> Result<UnixStream, (u16, String)> {
    let mut stream = UnixStream::connect(agent.api()).expect("the agent listens");
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
        .write_all(format!("POST /v1/tags?set={tag}&hold=1 HTTP/1.0\r\n\r\n").as_bytes())
        .unwrap();
    let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
    let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
    let body = lines.skip_while(|line| !line.is_empty()).nth(1).expect("a body");
    if status == 200 { Ok(stream) } else { Err((status, body)) }
}

/// The value that `observer` knows for a tag of `owner`.
pub(crate) fn tag_of(observer: &Agent, owner: &Agent, key: &str) -> Result<Option<String>, String> {
    let answer = observer.get("/v1/members")?;
    let members = answer["members"].as_array().ok_or("no members")?;
    let member = members.iter().find(|it| it["addr"] == owner.addr()).ok_or("no such member")?;
    Ok(member["tags"][key].as_str().map(String::from))
}

pub(crate) fn wait_for_tag(observer: &Agent, owner: &Agent, key: &str, value: Option<&str>) {
    eventually(&format!("the tag {key} is {value:?}"), || {
        let known = tag_of(observer, owner, key)?;
        if known.as_deref() == value { Ok(()) } else { Err(format!("{known:?}")) }
    });
}

/// Closes the connection, and waits until the agent has noticed that.
fn release(agent: &Agent, holder: UnixStream) {
    let marker = hold(agent, "marker=1").unwrap();
    drop(holder);
    drop(marker);
    wait_for_tag(agent, agent, "marker", None);
}

fn own_tag(agent: &Agent, key: &str) -> Option<String> {
    tag_of(agent, agent, key).unwrap()
}

#[test]
fn held_tag_goes_with_its_last_holder() {
    let agents = cluster(2);
    let [agent, other] = &agents[..] else { unreachable!() };
    let [before, first, second, after] =
        ["a=1", "role=web", "role%3Dweb", "role2=db"].map(|tag| hold(agent, tag).unwrap());
    wait_for_tag(other, agent, "role", Some("web"));
    release(agent, first);
    assert_eq!(own_tag(agent, "role").as_deref(), Some("web"));
    drop(second);
    wait_for_tag(other, agent, "role", None);
    for (holder, key) in [(after, "role2"), (before, "a")] {
        assert!(own_tag(agent, key).is_some(), "{key}");
        drop(holder);
        wait_for_tag(other, agent, key, None);
    }
}

#[test]
fn lasting_tag_stays_when_its_holder_has_gone() {
    let agent =
        Agent::start(&Options { more: vec!["--tag=before=1".into()], ..Options::default() });
    for key in ["before", "meanwhile"] {
        let holder = hold(&agent, &format!("{key}=1")).unwrap();
        if key == "meanwhile" {
            assert_eq!(agent.post("/v1/tags?set=meanwhile=1").unwrap().0, 200);
        }
        release(&agent, holder);
        assert_eq!(own_tag(&agent, key).as_deref(), Some("1"), "{key}");
        assert_eq!(agent.post(&format!("/v1/tags?remove={key}")).unwrap().0, 200);
    }
}

#[test]
fn change_that_would_overwrite_a_tag_is_refused_with_its_cause() {
    let agent = Agent::start(&Options { more: vec!["--tag=zone=a".into()], ..Options::default() });
    let holder = hold(&agent, "role=web").unwrap();
    for (query, cause) in [
        ("set=zone=b&hold=1", "a lasting tag"),
        ("set=role=db&hold=1", "a client holds"),
        ("set=role=db", "a client holds"),
        ("remove=role", "a client holds"),
        ("set=voter=auto", "--state-dir"),
        ("set=voter=auto&hold=1", "--state-dir"),
        ("remove=voter", "--state-dir"),
    ] {
        let (status, body) = agent.post(&format!("/v1/tags?{query}")).unwrap();
        assert!(status == 409 && body.contains(cause), "{query}: {status} {body}");
    }
    for (key, value) in [("zone", "a"), ("role", "web"), ("voter", "never")] {
        assert_eq!(own_tag(&agent, key).as_deref(), Some(value));
    }
    drop(holder);
    wait_for_tag(&agent, &agent, "role", None);
}
