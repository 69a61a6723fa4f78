//! A program that was written for the last release must still compile and work. These tests are such a program. Public
//! names that they use may become deprecated, but must not be removed.
#![allow(deprecated)]

mod driver;

use std::ffi::CString;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, process, thread};

use midge::{Address, Duration, Event, Instant, JoinError, Node};
use midge_agent::api::events::{Events, Kind, Record};
use midge_agent::api::{AddressError, DEFAULT_PORT, Target, TrueTime, parse_address, parse_target};
use midge_agent::clock::{Cause, Clock, Trouble};
use midge_agent::dns::{Addresses, hosts};
use midge_agent::http::json::Object;
use midge_agent::http::{
    Access, App, Buffers, ContentType, Cursor, Method, Next, Page, Reply, Request, Server,
    StatusCode, bind_unix,
};
use midge_agent::poll::{self, Poll, Token};
use midge_agent::seeds::{Seeds, Source};

/// Answers `GET /countdown?from=2` with the numbers 2, 1 and 0, each on a page of its own.
struct Countdown;

impl Countdown {
    fn show(page: &mut Page<'_>, at: u64) -> Next {
        let mut object = Object::open(page);
        object.number("at", at);
        object.close();
        if at == 0 { Next::Done } else { Next::More(Cursor { at: at - 1, ..Cursor::default() }) }
    }
}

impl App for Countdown {
    fn body_limit(&self, request: &Request<'_>) -> Option<usize> {
        match request.method {
            Method::Post => Some(64),
            Method::Get | Method::Other => None,
        }
    }

    fn respond(&mut self, request: &Request<'_>, reply: &mut Reply<'_>) -> Next {
        let content = ContentType::JsonLines;
        match (request.method, request.path) {
            (Method::Get, "/countdown") => {
                let mut space = [0; 8];
                let from = request.argument("from", &mut space).ok().flatten();
                let page = reply.begin(StatusCode::Ok, content);
                Self::show(page, from.and_then(|from| from.parse().ok()).unwrap_or(1))
            }
            (Method::Post | Method::Other, "/countdown") => {
                reply.wrong_method(content, "GET, HEAD");
                Next::Done
            }
            _ => {
                reply.error(StatusCode::NotFound, content, &"no such path");
                Next::Done
            }
        }
    }

    fn resume(&mut self, _: &Request<'_>, cursor: Cursor, reply: &mut Reply<'_>) -> Next {
        Self::show(reply.page(), cursor.at)
    }
}

#[test]
fn http_server_runs_an_app_of_the_last_release() {
    let path = env::temp_dir().join(format!("midge-released-{}", process::id()));
    let path = path.to_str().expect("UTF-8");
    let c_path = CString::new(path).expect("no null byte");
    let listener = bind_unix(&c_path, Access { mode: 0o600, group: None }).expect("a free path");
    let (mut poll, mut events) = (Poll::new().expect("a poll"), poll::Events::new());
    let mut buffers = Box::new(Buffers::EMPTY);
    let mut server = Server::new([Some(listener), None, None], &mut buffers, &poll, Token(1))
        .expect("the listener is watched");

    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let client = scope.spawn(|| {
            let answers = ["GET", "PUT"].map(|method| {
                let mut stream = UnixStream::connect(path).expect("the server listens");
                let head = format!("{method} /countdown?from=2 HTTP/1.1\r\nHost: x\r\n");
                write!(stream, "{head}Connection: close\r\n\r\n").expect("the server reads");
                let mut answer = String::new();
                stream.read_to_string(&mut answer).expect("the server answers");
                answer
            });
            is_done.store(true, Ordering::Relaxed);
            answers
        });
        while !is_done.load(Ordering::Relaxed) {
            poll.wait(&mut events, Some(Duration::from_millis(10))).expect("events");
            events.iter().for_each(|event| server.handle_event(&event));
            while server.run(Instant::ZERO, &poll, &mut Countdown) {}
        }
        let [counted, refused] = client.join().expect("the client ends");
        assert!(counted.starts_with("HTTP/1.1 200 "), "{counted}");
        assert!(counted.contains(r#"{"at":2}"#) && counted.contains(r#"{"at":0}"#), "{counted}");
        assert!(refused.starts_with("HTTP/1.1 405 "), "{refused}");
    });
    assert_eq!(server.stats().requests, 2);
}

#[test]
fn addresses_seeds_events_and_clock_work_as_in_the_last_release() {
    let address = parse_address("192.0.2.1", DEFAULT_PORT).expect("an address");
    assert_eq!(address, Address::v4([192, 0, 2, 1], 6434));
    assert_eq!(parse_address("db.example", DEFAULT_PORT), Err(AddressError::NoAddress));
    assert_eq!(parse_target("db.example", 1), Ok(Target::Name("db.example", 1)));

    let mut found = Addresses::new();
    hosts::find(b"192.0.2.7 db.example\n", "db.example", &mut found);
    assert_eq!(found.len(), 1);

    let mut seeds = Seeds::EMPTY;
    seeds.wait_for(Source::File);
    assert!(seeds.is_waiting());
    seeds.set_lines(Source::File, b"192.0.2.1 # the first node\n");
    assert_eq!(
        seeds.add(Source::Options, Target::Address(Address::NONE)),
        Err(JoinError::Unusable)
    );

    let mut events = Events::EMPTY;
    events.begin(1);
    let record: &Record = events.add(&Node::<8>::EMPTY, &Event::Isolated, 0);
    assert_eq!((record.kind, record.seq), (Kind::Isolated, 1));

    let mut clock = Clock::new(&["/nonexistent"], "/nonexistent");
    let Err(Trouble { path, cause: Cause::System(_), .. }) = clock.read() else {
        panic!("a missing segment has to give a system error");
    };
    assert_eq!(path, "/nonexistent");
    let mut node = Node::<8>::EMPTY;
    TrueTime::new(&["/nonexistent"], "/nonexistent", 500).tell(&mut node);
}
