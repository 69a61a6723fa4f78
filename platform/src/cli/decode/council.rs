//! Writes the sections of the council, locks and messages. `docs/wire.md` lists their fields.

use midge::council::{
    Beat, Body, Changes, Constants, CouncilId, LeaderRequest, Message, Mood, Section, Standing,
    State, Version,
};
use midge::wire::{PartSection, Token, kind};
use midge::{lock, message};

use super::output::Output;
use crate::api::CONSTANTS;

/// Writes a section and its rows.
pub(super) fn section(output: &mut Output<'_>, section: &PartSection<'_>) {
    if kind::COUNCIL.contains(&section.kind()) {
        return match Section::decode(section) {
            Some(decoded) => of_council(output, &decoded),
            None => output.flag("malformed", true),
        };
    }
    if let Some(decoded) = lock::Section::decode(section) {
        output.display("body", &format_args!("{decoded:?}"));
    } else if let Some(decoded) = message::Section::decode(section) {
        output.display("body", &format_args!("{decoded:?}"));
    }
}

fn of_council(output: &mut Output<'_>, section: &Section) {
    match section {
        Section::Message(it) => message(output, it),
        Section::Announcement(it) => {
            output.text("what", "announcement");
            council(output, it.council);
            output.flag("has_leader", it.has_leader);
            if let Some(word) = &it.word {
                output.hex("leader", word.leader, 16);
                output.number("serial", word.serial.into());
                state(output, &word.state);
            }
        }
        Section::Intent(it) => {
            output.text("what", "intent");
            output.hex("founder", it.founder, 16);
            output.hex("list", it.list, 16);
        }
        Section::Ask(it) => {
            request(output, it.request);
            output.token("token", Token(it.token));
            version(output, it.version);
        }
        Section::Answered(it) => {
            output.text("what", "answered");
            output.token("token", Token(it.token));
            if let Err(why) = it.outcome {
                output.display("refused", &why);
            }
            output.number("term", it.term.token());
            constants(output, &it.constants);
        }
    }
}

fn request(output: &mut Output<'_>, request: LeaderRequest) {
    match request {
        LeaderRequest::Confirm { for_ms } => {
            output.text("what", "confirm");
            output.number("for_ms", for_ms.into());
        }
        LeaderRequest::Transfer { to } => {
            output.text("what", "transfer");
            output.hex("to", to, 16);
        }
        LeaderRequest::Change(Changes {
            lease_ms,
            promise_ms,
            drift_ppm,
            heartbeat_ms,
            voters,
        }) => {
            output.text("what", "change");
            settings(
                output,
                [lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters.map(u32::from)],
            );
        }
    }
}

fn message(output: &mut Output<'_>, message: &Message) {
    let what = match message.body {
        Body::PreVote { .. } => "pre-vote",
        Body::PreVoted { .. } => "pre-voted",
        Body::Vote { .. } => "vote",
        Body::Voted { .. } => "voted",
        Body::Append(_) => "append",
        Body::Ack(_) => "ack",
    };
    output.text("what", what);
    council(output, message.council);
    output.hex("from", message.from, 16);
    output.number("term", message.term.token());
    match &message.body {
        Body::PreVote { version: it } => version(output, *it),
        Body::PreVoted { is_granted, stored } => {
            output.flag("granted", *is_granted);
            version(output, *stored);
        }
        Body::Vote { version: it, is_transfer } => {
            output.flag("transfer", *is_transfer);
            version(output, *it);
        }
        Body::Voted { candidate } => output.hex("candidate", *candidate, 16),
        Body::Append(it) => {
            beat(output, &it.beat);
            output.flag("has_committed", it.has_committed);
            output.flag("leads", it.leads);
            output.flag("elects", it.elects);
            mood(output, "dismisses", it.dismisses);
            it.state.iter().for_each(|it| state(output, it));
        }
        Body::Ack(it) => {
            it.beat.iter().for_each(|it| beat(output, it));
            version(output, it.stored);
            mood(output, "mood", it.report.mood);
            output.flag("able", it.report.is_able);
            output.flag("has_window", it.report.has_window);
            let standing = match it.report.standing {
                Standing::Plain => "plain",
                Standing::Locks => "locks",
                Standing::Job => "job",
            };
            output.text("standing", standing);
        }
    }
}

fn council(output: &mut Output<'_>, council: CouncilId) {
    output.hex("council", council.id, 16);
    output.number("recoveries", council.recoveries.into());
}

fn version(output: &mut Output<'_>, version: Version) {
    output.display("version", &format_args!("{}.{}", version.term.token(), version.seq));
}

fn beat(output: &mut Output<'_>, beat: &Beat) {
    output.number("round", beat.round);
    output.number("sent_ms", beat.sent_ms);
    output.number("span_ms", beat.span_ms.into());
    output.display("true_ns", &beat.true_ns);
}

fn mood(output: &mut Output<'_>, key: &str, mood: Mood) {
    match mood {
        Mood::Stays => {}
        Mood::Stops => output.text(key, "stops"),
        Mood::Leaves => output.text(key, "leaves"),
    }
}

fn constants(output: &mut Output<'_>, it: &Constants) {
    let values = [it.lease_ms, it.promise_ms, it.drift_ppm, it.heartbeat_ms, it.voters.into()];
    settings(output, values.map(Some));
    if let Some(ms) = it.claim_lease_ms {
        output.number("claim_lease_ms", ms.into());
    }
}

fn settings(output: &mut Output<'_>, values: [Option<u32>; CONSTANTS.len()]) {
    for (key, value) in CONSTANTS.iter().zip(values) {
        value.into_iter().for_each(|it| output.number(key, it.into()));
    }
}

fn state(output: &mut Output<'_>, state: &State) {
    version(output, state.version);
    constants(output, &state.constants);
    for (set, voters) in [("old", &state.configuration.old), ("new", &state.configuration.new)] {
        for voter in voters {
            output.begin(2);
            output.text("set", set);
            output.hex("id", voter.id, 16);
            output.display("addr", &voter.address);
        }
    }
}
