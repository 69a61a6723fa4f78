//! Compares the answers of real agents with `docs/openapi.json`. The requests here are chosen so that each route,
//! method and field occurs. `make test-api` sends random requests instead.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Sender, channel};
use std::{fs, io, thread};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::clock::{good_segment, start_reader};
use crate::electing::Council;
use crate::harness::{DEADLINE, Directory, eventually, new_key_file};
use crate::writer::encode;

/// Fields that are always `null` in this test.
const ALWAYS_NULL: &[&str] = &[
    // Needs a ClockBound daemon that notices when its virtual machine is moved or restored.
    "disruption_marker",
    // Needs a second, unrelated council.
    "other_council",
    // Needs a claim store.
    "claim_lease_ms",
    // The agent has no trouble with tags to report.
    "/components/responses/OwnTags/content/application~1json/schema/properties/trouble",
];

/// The answer of an agent to a request.
struct Answer {
    /// The method and the target, such as `GET /v1/status`.
    request: String,
    status: String,
    head: String,
    body: Vec<u8>,
}

impl Answer {
    fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into()
    }

    fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }
}

/// Sends a request, and reads the answer. A stream of events does not end, so this function reads only its first event.
fn ask(api: &Path, request: &str, body: &[u8]) -> io::Result<Answer> {
    let mut stream = BufReader::new(UnixStream::connect(api)?);
    stream.get_ref().set_read_timeout(Some(DEADLINE))?;
    let length = body.len();
    // With HTTP/1.0, the body has no chunks to decode: it ends when the agent closes the connection.
    let head = format!(
        "{request} HTTP/1.0\r\nAccept: application/json\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.get_mut().write_all(&[head.as_bytes(), body].concat())?;
    let (mut head, mut body) = (String::new(), Vec::new());
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    if request.contains("/v1/events") {
        stream.read_until(b'\n', &mut body)?;
    } else {
        stream.read_to_end(&mut body)?;
    }
    let status = head.split(' ').nth(1).unwrap_or_default().into();
    Ok(Answer { request: request.into(), status, head, body })
}

/// Starts a thread that answers each message to this agent with `body`, until the agent ends. The thread also passes
/// the agent's HTTP answers to `answers`, so that the test can check them.
fn answer_messages(api: PathBuf, body: &'static [u8], answers: Sender<Answer>) {
    thread::spawn(move || {
        while let Ok(message) = ask(&api, "GET /v1/inbox", b"") {
            let Some(id) = message.header("Midge-Id") else { return };
            let Ok(answer) = ask(&api, &format!("POST /v1/inbox/{id}"), body) else { return };
            let _ = answers.send(message);
            let _ = answers.send(answer);
        }
    });
}

/// The content of `docs/openapi.json`, and which parts of it have occurred in answers. A JSON pointer names each part.
struct Description {
    all: Value,
    /// The operations (a route with a method) that an agent has answered without an error.
    operations: BTreeSet<String>,
    /// The fields that had a value other than `null`.
    fields: BTreeSet<String>,
}

impl Description {
    fn read() -> Self {
        let all = serde_json::from_str(include_str!("../../../docs/openapi.json")).expect("JSON");
        Self { all, operations: BTreeSet::new(), fields: BTreeSet::new() }
    }

    /// Finds the part at this pointer. If that is a reference (`$ref`), finds the part that it refers to. Returns the
    /// part and its own pointer.
    fn resolve(&self, pointer: &str) -> Option<(String, Value)> {
        let part = self.all.pointer(pointer)?;
        match part["$ref"].as_str() {
            Some(target) => self.resolve(target.trim_start_matches('#')),
            None => Some((pointer.into(), part.clone())),
        }
    }

    /// The pointer to the operation of a request, such as `/paths/~1v1~1status/get` for `GET /v1/status`.
    fn operation(&self, request: &str) -> String {
        let (method, target) = request.split_once(' ').expect("a method");
        let parts = || target.split('?').next().unwrap_or_default().split('/');
        let has_path = |path: &&String| {
            let is_same =
                |(described, part): (&str, &str)| described == part || described.starts_with('{');
            path.split('/').count() == parts().count() && path.split('/').zip(parts()).all(is_same)
        };
        let paths = self.all["paths"].as_object().expect("paths");
        let path = paths.keys().find(has_path).unwrap_or_else(|| panic!("no path for {request}"));
        format!("/paths/{}/{}", path.replace('/', "~1"), method.to_lowercase())
    }

    /// Compares an answer with the description, and returns the answer.
    fn check(&mut self, answer: Answer) -> Answer {
        let operation = self.operation(&answer.request);
        let is_error = answer.status.as_str() >= "400";
        let described = self.resolve(&format!("{operation}/responses/{}", answer.status));
        let default = || self.resolve(&format!("{operation}/responses/default"));
        let (response, parts) = described
            .or_else(|| default().filter(|_| is_error))
            .unwrap_or_else(|| panic!("{}: {}", answer.request, answer.head));
        if !is_error {
            self.operations.insert(operation);
        }
        let Some(contents) = parts["content"].as_object() else {
            assert!(answer.body.is_empty(), "{}: {}", answer.request, answer.text());
            return answer;
        };
        let content = answer.header("Content-Type").and_then(|value| value.split(';').next());
        let content = content.filter(|content| contents.contains_key(*content));
        let content = content.unwrap_or_else(|| panic!("{}: {}", answer.request, answer.head));
        let schema = format!("{response}/content/{}/schema", content.replace('/', "~1"));
        if content.ends_with("json") {
            // An answer of the type `application/x-ndjson` has an object on each line.
            for line in answer.text().lines().filter(|_| content.contains("nd")) {
                self.check_json(
                    &answer.request,
                    &schema,
                    &serde_json::from_str(line).expect("JSON"),
                );
            }
            if !content.contains("nd") {
                self.check_json(&answer.request, &schema, &answer.json());
            }
        }
        answer
    }

    fn check_json(&mut self, request: &str, schema: &str, value: &Value) {
        self.compare(schema, value).unwrap_or_else(|error| panic!("{request}: {error}"));
    }

    /// Compares a value with the schema at this pointer, and returns the first difference as an error. A field that is
    /// not in the schema is a difference, too. Adds the fields that have a value to `self.fields`.
    ///
    /// Supports only those parts of JSON Schema that the description uses. Does not check patterns and ranges.
    fn compare(&mut self, schema: &str, value: &Value) -> Result<(), String> {
        let (at, schema) = self.resolve(schema).ok_or_else(|| format!("there is no {schema}"))?;
        let differs = |how: &str| Err(format!("{value} {how} {schema}"));
        if let Some(options) = schema["anyOf"].as_array() {
            let mut options = 0..options.len();
            let fits =
                options.any(|option| self.compare(&format!("{at}/anyOf/{option}"), value).is_ok());
            return if fits { Ok(()) } else { differs("fits no option of") };
        }
        // A field may be `null` although its `enum` does not list `null`. The check of the type below decides.
        if schema.get("const").is_some_and(|only| only != value)
            || schema["enum"]
                .as_array()
                .is_some_and(|values| !values.contains(value) && !value.is_null())
        {
            return differs("is not an allowed value of");
        }
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_u64() => "integer",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        let types = match &schema["type"] {
            Value::Array(types) => types.clone(),
            one => vec![one.clone()],
        };
        if schema.get("type").is_some() && !types.contains(&kind.into()) {
            return differs("has another type than");
        }
        for item in value.as_array().into_iter().flatten() {
            self.compare(&format!("{at}/items"), item)?;
        }
        let (Some(fields), Some(_)) = (value.as_object(), schema.get("properties")) else {
            return Ok(());
        };
        let mut required = schema["required"].as_array().expect("required fields").iter();
        if let Some(missing) = required.find(|name| !fields.contains_key(name.as_str().unwrap())) {
            return Err(format!("{value} has no {missing}"));
        }
        for (name, field) in fields {
            let known = format!("{at}/properties/{name}");
            if self.all.pointer(&known).is_some() {
                self.compare(&known, field)?;
                if !field.is_null() {
                    self.fields.insert(known);
                }
            } else if schema.get("additionalProperties").is_some() {
                self.compare(&format!("{at}/additionalProperties"), field)?;
            } else {
                return Err(format!("{name} is not described"));
            }
        }
        Ok(())
    }

    /// The pointers to all operations, and to all fields.
    fn parts(&self) -> (BTreeSet<String>, BTreeSet<String>) {
        let (mut operations, mut fields) = (BTreeSet::new(), BTreeSet::new());
        let mut left = vec![(String::new(), &self.all)];
        while let Some((pointer, part)) = left.pop() {
            if part.get("operationId").is_some() {
                operations.insert(pointer.clone());
            }
            if pointer.ends_with("/properties") {
                let names = part.as_object().into_iter().flat_map(|names| names.keys());
                fields.extend(names.map(|name| format!("{pointer}/{name}")));
            }
            match part {
                Value::Object(parts) => left.extend(
                    parts
                        .iter()
                        .map(|(key, part)| (format!("{pointer}/{}", key.replace('/', "~1")), part)),
                ),
                Value::Array(parts) => left.extend(
                    parts.iter().enumerate().map(|(at, part)| (format!("{pointer}/{at}"), part)),
                ),
                _ => {}
            }
        }
        (operations, fields)
    }

    /// Requests with one invalid argument each, such as `GET /v1/leader?for=wrong`. An agent ignores arguments that it
    /// does not know. So if it answers with an error, it knows the argument.
    fn wrong_requests(&self) -> Vec<String> {
        let mut requests = Vec::new();
        for operation in self.parts().0 {
            let count = self
                .all
                .pointer(&operation)
                .and_then(|o| o["parameters"].as_array())
                .map_or(0, Vec::len);
            for number in 0..count {
                let (_, parameter) =
                    self.resolve(&format!("{operation}/parameters/{number}")).expect("a parameter");
                let schema = &parameter["schema"];
                let allows_any_text = schema["type"] == "string" && schema.get("enum").is_none();
                if parameter["in"] == "query" && !allows_any_text {
                    let (path, method) = operation.rsplit_once('/').expect("a method");
                    let path = path.trim_start_matches("/paths/").replace("~1", "/");
                    let path = path.replace("{name}", "a").replace("{id}", "1");
                    let name = parameter["name"].as_str().expect("a name");
                    requests.push(format!("{} {path}?{name}=wrong", method.to_uppercase()));
                }
            }
        }
        requests
    }
}

#[test]
fn answers_are_as_described() {
    let mut description = Description::read();
    let directory = Directory::new();
    let file = directory.path("key");
    new_key_file(&file);
    let file = format!("--key-file={}", file.to_str().expect("UTF-8"));
    let options = ["--state-dir=STATE", "--tag=zone=a", "--name=n#", &file, "--seal=require"];
    let council = Council::found(3, &options);
    let leader = council.leader_after(0).agent;
    // The APIs of the three agents. The first agent leads until the test transfers the leadership.
    let [first, second, third] =
        [0, 1, 2].map(|next| council.agents[(leader + next) % 3].api().to_path_buf());
    let mut check = |api: &Path, request: &str| {
        let answer = ask(api, request, b"").expect("the agent answers");
        description.check(answer)
    };

    let lock = eventually("the leader grants locks", || {
        let answer = check(&second, "PUT /v1/locks/a?ttl=60&note=here");
        answer.json()["token"].as_u64().ok_or_else(|| answer.text())
    });
    let waiting = third.clone();
    thread::spawn(move || ask(&waiting, "PUT /v1/locks/a?wait=60", b""));
    eventually("a client waits for the lock", || {
        let text = check(&first, "GET /v1/locks").text();
        if text.contains("waited_ms") { Ok(()) } else { Err(text) }
    });
    for request in [
        "GET /v1/members",
        "GET /v1/owner?key=a",
        "GET /v1/status",
        "GET /v1/leader?for=1",
        "GET /v1/voters",
        "GET /v1/config",
        "GET /v1/recover",
        "GET /v1/stats",
        "GET /v1/inbox?wait=0",
        "GET /metrics",
        "GET /",
        "GET /healthz",
        "GET /readyz",
        "GET /v1/tags",
        "POST /v1/config?voters=3",
        "POST /v1/tags?set=zone=b",
        "POST /v1/log?level=info",
    ] {
        check(&first, request);
    }
    // The test needs an event about a member, but `ask` reads only the first event of an agent. The first event of
    // the agent that founded the council is not about a member. So the test asks two agents: at least one of them is
    // not the founder.
    check(&second, "GET /v1/events?since=0");
    check(&third, "GET /v1/events?since=0");
    check(&second, &format!("GET /v1/locks/a?token={lock}"));
    check(&second, &format!("POST /v1/locks/a/renew?token={lock}"));
    check(&third, "GET /v1/locks/a/holders");
    check(&second, &format!("DELETE /v1/locks/a?token={lock}"));
    check(&second, "PUT /v1/locks/b?ttl=2");
    check(&third, "DELETE /v1/locks/b/holders");
    check(&second, &format!("POST /v1/join?addr={}", council.agents[leader].addr()));

    // On two nodes, a program answers messages. The third node has no such program.
    let (sender, answers) = channel();
    answer_messages(first.clone(), b"text", sender.clone());
    answer_messages(second.clone(), b"\xff", sender);
    eventually("the program at the leader answers", || {
        let answer = check(&third, "POST /v1/send");
        if answer.text() == "text" { Ok(()) } else { Err(answer.text()) }
    });
    eventually("the members answer with a text, with bytes and with an error", || {
        let text = check(&third, "POST /v1/broadcast").text();
        let has_all =
            ["\"answer\"", "\"answer_base64\"", "\"code\""].iter().all(|name| text.contains(name));
        if has_all { Ok(()) } else { Err(text) }
    });
    check(&first, "POST /v1/transfer");
    eventually("all members seal with the key", || {
        let keys = check(&first, "GET /v1/keys").text();
        // Finds the id of the key: 16 hexadecimal digits. An address may also have 16 characters, but it has dots.
        let is_key = |part: &&str| part.len() == 16 && !part.contains('.');
        let key = keys.split('"').find(is_key).ok_or_else(|| keys.clone())?;
        let answer = check(&second, &format!("POST /v1/keys?use={key}"));
        if answer.status == "200" { Ok(()) } else { Err(answer.text()) }
    });

    // Another agent has a bounded clock, but no council.
    fs::write(directory.path("clock"), encode(&good_segment())).unwrap();
    let alone = start_reader(&directory.path("clock"));
    check(alone.api(), "GET /v1/clock");
    check(alone.api(), "GET /v1/events?since=0");
    // The agent goes on using its last good copy of the file, and reports the damage in the field `trouble`.
    fs::write(directory.path("clock"), "damaged").unwrap();
    for request in [
        "GET /v1/status",
        "GET /v1/leader",
        "GET /v1/clock",
        "GET /v1/recover",
        "POST /v1/leave?wait=1",
    ] {
        check(alone.api(), request);
    }
    check(start_reader(&directory.path("clock")).api(), "POST /v1/leave");

    // Two of the three voters fail for good.
    for agent in [1, 2].map(|next| &council.agents[(leader + next) % 3]) {
        agent.signal(Signal::SIGKILL);
        eventually("the list of keys shows the failed member as away", || {
            let text = check(&first, "GET /v1/keys").text();
            if text.contains("\"away\"") { Ok(()) } else { Err(text) }
        });
        eventually("the agent forgets the failed member", || {
            let answer = check(&first, &format!("POST /v1/forget?node={}", agent.addr()));
            if answer.status == "200" { Ok(()) } else { Err(answer.text()) }
        });
    }
    check(&first, "GET /v1/leader");
    eventually("this node can recover", || {
        let answer = check(&first, "POST /v1/recover?force=1");
        if answer.status == "202" { Ok(()) } else { Err(answer.text()) }
    });

    answers.try_iter().for_each(|answer| drop(description.check(answer)));
    let (operations, fields) = description.parts();
    let missing: Vec<_> = operations.difference(&description.operations).collect();
    assert!(
        missing.is_empty(),
        "no agent has answered these operations without an error: {missing:#?}"
    );
    let is_expected = |field: &&String| !ALWAYS_NULL.iter().any(|name| field.ends_with(name));
    let missing: Vec<_> = fields.difference(&description.fields).filter(is_expected).collect();
    assert!(missing.is_empty(), "no answer had a value for these fields: {missing:#?}");
}

#[test]
fn agent_refuses_invalid_values_of_described_arguments() {
    let council = Council::found(1, &["--state-dir=STATE"]);
    let requests = Description::read().wrong_requests();
    assert!(requests.len() > 15, "{requests:#?}");
    for request in requests {
        let answer = ask(council.agents[0].api(), &request, b"").expect("the agent answers");
        assert_eq!(answer.status, "400", "{request}: {}", answer.text());
    }
}
