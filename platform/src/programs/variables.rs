//! The environment variables that the agent gives to its programs. `docs/programs.md` lists them. Each one ends with a
//! zero byte.

use core::fmt::Write as _;

use midge::Node;
use midge::limits::TAGS_BYTES;

use crate::api::events::{EventRecord, Events, Snapshot};
use crate::http::TextBuffer;
use crate::sys::socket::SocketPath;

/// Room for the variables of the longest event, and the path of the API.
pub(crate) const VARIABLES_BYTES: usize = 1_280;

/// Writes the variables for a hook.
pub(crate) fn write_for_event(
    events: &Events,
    record: &EventRecord,
    api: SocketPath,
    variables: &mut TextBuffer<'_>,
) {
    let (kind, time) = (record.kind.name(), record.time_ms);
    // Writing to a text buffer cannot fail.
    let _ = write!(
        variables,
        "MIDGE_API={api}\0MIDGE_EVENT_KIND={kind}\0MIDGE_EVENT_TIME={time}\0MIDGE_EVENT_ID="
    );
    events.id(record, variables);
    variables.push(b"\0");
    if record.has_member() {
        let Snapshot { address, state, incarnation, name, .. } = &record.member;
        let mut space = [0; TAGS_BYTES];
        let tags = events.tags(record, &mut space);
        let epoch = incarnation.epoch;
        let _ = write!(
            variables,
            "MIDGE_EVENT_ADDR={address}\0MIDGE_EVENT_STATE={state}\0MIDGE_EVENT_EPOCH={epoch}\0\
             MIDGE_EVENT_NAME={name}\0MIDGE_EVENT_TAGS={tags}\0"
        );
    }
}

/// Writes the variables for a program that is no hook.
pub(crate) fn write_for_command<const N: usize>(
    node: &Node<N>,
    kind: &str,
    api: SocketPath,
    variables: &mut TextBuffer<'_>,
) {
    let status = node.status();
    // Writing to a text buffer cannot fail.
    let _ = write!(
        variables,
        "MIDGE_API={api}\0MIDGE_EVENT_KIND={kind}\0MIDGE_EVENT_CLUSTER={}\0\
         MIDGE_EVENT_ADDR={}\0MIDGE_EVENT_NAME={}\0",
        status.cluster, status.own.address, status.own.name
    );
}

#[cfg(test)]
mod tests {
    use midge::event::Event;
    use midge::{Address, Config, Instant};

    use super::*;
    use crate::api::events::Kind;

    #[test]
    fn longest_variables_fit() {
        let (mut node, mut events) = (Box::new(Node::<16>::EMPTY), Box::new(Events::EMPTY));
        let config = Config::new("a", Address::v4([10, 0, 0, 1], 6434));
        node.init(&config, [1; 32], 1, Instant::ZERO).unwrap();
        events.begin(1);
        let tags = format!("k={}", "t".repeat(TAGS_BYTES - 2));
        node.set_tags(Instant::ZERO, &tags).unwrap();
        let own = node.status().own.address;
        let conflict = Event::NameConflict { first: own, second: own };
        let mut record = events.add(&*node, &conflict, u64::MAX).clone();
        record.kind = Kind::MemberRecovered;
        let longest = Address::v6([0xFF; 16], u16::MAX);
        record.member.address = longest;
        record.member.incarnation.epoch = u64::MAX;
        record.member.name = "n".repeat(midge::limits::NAME_BYTES).as_str().try_into().unwrap();
        let path = "p".repeat(crate::sys::socket::PATH_BYTES).leak();
        let api = crate::sys::socket::SocketPaths::given(path).first;
        let mut space = [0; VARIABLES_BYTES];
        let mut variables = TextBuffer::new(&mut space);
        write_for_event(&events, &record, api, &mut variables);
        // In `MIDGE_EVENT_ID`, the sequence number of this event has one digit. The longest sequence number has 20
        // digits, so 19 more have to fit.
        variables.push(&[b'0'; 19]);
        assert!(!variables.is_overfull());
        let mut variables = TextBuffer::new(&mut space);
        write_for_event(&events, &record, api, &mut variables);
        let text = str::from_utf8(variables.written()).unwrap();
        let entries: Vec<_> = text.strip_suffix('\0').unwrap().split('\0').collect();
        assert_eq!(entries.len(), 9);
        assert_eq!(entries[0], format!("MIDGE_API={path}"));
        assert!(entries[1..].iter().all(|entry| entry.starts_with("MIDGE_EVENT_")), "{text}");
        assert!(entries.contains(&&*format!("MIDGE_EVENT_ADDR={longest}")), "{text}");
        assert!(entries.contains(&&*format!("MIDGE_EVENT_TAGS={tags}")), "{text}");
    }
}
