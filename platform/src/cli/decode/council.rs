//! Writes the sections of the council, locks and messages. `docs/wire.md` lists their fields.

use midge::Address;
use midge::council::{
    AnnouncedLeader, Append, Body, ClaimStep, Constants, Message, Reading, Report, State, ToldEnd,
    Version, Voters,
};
use midge::node::Announcement;
use midge::node::requests::LeaderRequest;
use midge::wire::{Field, PartSection};
use midge::{lock, message};

use super::output::Output;
use crate::text::parts;

/// Writes a section and its rows.
#[inline(never)]
pub(super) fn section(output: &mut Output<'_>, section: &PartSection<'_>) {
    // The output does not show the addresses of the sender and the receiver, so `decode` gets none.
    if let Some(it) = section.decode(Address::NONE, Address::NONE) {
        message(output, &it);
    } else if let Some(it) = section.beacon() {
        beacon(output, &it);
    } else if let Some((token, it)) = section.ask() {
        output.token("token", token);
        ask(output, &it);
    } else if let Some((token, answer)) = section.answer() {
        output.token("token", token);
        output.display("outcome", &answer.outcome);
        output.number("term", answer.term.token());
        constants(output, &answer.constants);
    } else if let Some(from) = section.change_from() {
        version(output, from);
    } else if let Some(known) = section.known_constants() {
        version(output, known.id);
        constants(output, &known.constants);
    } else if let Some(inquiry) = section.inquiry() {
        output.hex("cluster", inquiry.cluster, 16);
        output.hex("from", inquiry.from, 16);
        output.number("age_ms", inquiry.age_ms.into());
        output.flag("asking", inquiry.is_asking);
        output.flag("seeking", inquiry.is_seeking);
        output.flag("only_reads", inquiry.only_reads);
        output.flag("reads_claim", inquiry.reads_claim);
        output.flag("knows_seeker", inquiry.knows_seeker);
        match inquiry.reading {
            Reading::None => {}
            Reading::Failing => output.text("reading", "failing"),
            Reading::UnderWay => output.text("reading", "under-way"),
            Reading::Done => output.text("reading", "done"),
        }
        if inquiry.founder != 0 {
            output.hex("founder", inquiry.founder, 16);
            output.number("founder_age_ms", inquiry.founder_age_ms.into());
            output.number("founder_span_ms", inquiry.founder_span_ms.into());
        }
        if let Some(term) = inquiry.removal {
            output.number("removal_clock", term.token());
        }
    } else if let Some(ToldEnd { ended, leases_ms, age_ms, is_final, id }) = section.ended() {
        output.hex("cluster", ended.cluster, 16);
        output.number("term", ended.term.token());
        output.number("leases_ms", leases_ms.into());
        output.number("age_ms", age_ms.into());
        output.flag("final", is_final);
        output.number("news", id.into());
    } else if let Some(limits) = section.voter_limits() {
        output.number("lease_ms", limits.shortest_lease_ms.into());
        output.number("least_term_secs", limits.least_term_secs.into());
    } else if let Some(ended) = section.predecessor() {
        output.hex("cluster", ended.cluster, 16);
        output.number("term", ended.term.token());
    } else if let Some(check) = section.claim_check() {
        output.hex("cluster", check.cluster, 16);
        output.number("age_ms", check.age_ms.into());
        let (step, news) = match check.step {
            ClaimStep::Question => ("question", None),
            ClaimStep::QuestionOfElected => ("question_of_elected", None),
            ClaimStep::Answer => ("answer", None),
            ClaimStep::QuestionAfterRestart { term, news, delays_election } => {
                output.number("term", term.token());
                output.flag("delays_election", delays_election);
                ("question_after_restart", Some(news))
            }
            ClaimStep::Denial => ("denial", None),
            ClaimStep::Majority => ("majority", None),
            ClaimStep::Watch => ("watch", None),
            ClaimStep::LastLeader { term, is_unchecked } => {
                output.number("term", term.token());
                output.flag("unchecked", is_unchecked);
                ("last_leader", None)
            }
            ClaimStep::HeldQuestion => ("held_question", None),
            ClaimStep::Held { is_unchecked, generation } => {
                output.flag("unchecked", is_unchecked);
                output.number("generation", generation.into());
                ("held", None)
            }
            ClaimStep::Refutation { news } => ("refutation", Some(news)),
            ClaimStep::Announced(remarks) => {
                output.flag("old_origin", remarks.has_old_origin);
                output.flag("bound", remarks.is_bound);
                output.flag("old_leader", remarks.has_old_leader);
                output.flag("of_elected", remarks.is_of_elected);
                let leader = match remarks.leader {
                    AnnouncedLeader::Believed => "believed",
                    AnnouncedLeader::Unconfirmed => "unconfirmed",
                    AnnouncedLeader::Waiting => "waiting",
                    AnnouncedLeader::Lost => "lost",
                };
                output.display("leader_is", &leader);
                ("announced", None)
            }
            ClaimStep::Awaited(leader) => {
                output.display("leader", &leader.address);
                output.number("term", leader.version.term.token());
                output.number("seq", leader.version.seq);
                output.flag("rises", leader.rises);
                ("awaited", None)
            }
            ClaimStep::FirstFounder { founder } => {
                output.hex("founder", founder, 16);
                ("first_founder", None)
            }
        };
        output.display("step", &step);
        if let Some(news) = news {
            output.number("news", news.into());
        }
    } else {
        let mut write_field = |field: Field<'_>| match field {
            Field::Item => output.begin(2),
            Field::Number(key, number) => output.number(key, number),
            Field::Text(key, text) => output.quoted(key, text),
            Field::Address(key, address) => output.display(key, &address),
        };
        lock::explain(section, &mut write_field);
        message::explain(section, &mut write_field);
    }
}

fn beacon(output: &mut Output<'_>, beacon: &Announcement) {
    output.hex("cluster", beacon.cluster, 16);
    output.hex("leader_id", beacon.leader_id, 16);
    let values = [beacon.id.term.token(), beacon.id.seq, u64::from(beacon.promise_ms)];
    numbers(output, "id_term id_seq longest_promise_ms", &values);
    for (at, address) in beacon.addresses.iter().enumerate() {
        output.begin(2);
        output.flag("leader", at == 0 && beacon.leader().is_some());
        output.display("addr", address);
    }
}

fn ask(output: &mut Output<'_>, ask: &LeaderRequest) {
    match ask {
        LeaderRequest::Confirm { for_ms } => {
            output.text("what", "confirm");
            output.number("for_ms", u64::from(*for_ms));
        }
        LeaderRequest::Transfer { to } => {
            output.text("what", "transfer");
            output.hex("to", *to, 16);
        }
        LeaderRequest::Change(to) => {
            output.text("what", "change");
            constants(output, to);
        }
    }
}

fn message(output: &mut Output<'_>, message: &Message) {
    output.hex("cluster", message.cluster, 16);
    output.hex("from", message.from.id, 16);
    output.hex("to", message.to.id, 16);
    output.number("term", message.term.token());
    match &message.body {
        Body::PreVote { id } => version(output, *id),
        Body::PreVoted { granted, id } => {
            output.flag("granted", *granted);
            version(output, *id);
        }
        Body::Vote { id, transfer } => {
            output.flag("transfer", *transfer);
            version(output, *id);
        }
        Body::Voted { report } => {
            output.flag("granted", report.is_some());
            if let Some(report) = report {
                vote_report(output, report);
            }
        }
        Body::Append(it) => append(output, it),
        Body::Ack(ack) => {
            output.flag("bounded", ack.bounded);
            output.flag("resigns", ack.resigns);
            let values = [ack.number, ack.id.term.token(), ack.id.seq];
            numbers(output, "number id_term id_seq", &values);
        }
    }
}

fn vote_report(output: &mut Output<'_>, report: &Report) {
    output.hex("holder", report.holder, 16);
    let values = [
        report.term.token(),
        report.value.hold.as_micros(),
        report.value.true_ns as u64,
        report.floor.hold.as_micros(),
        report.floor.true_ns as u64,
    ];
    let keys = "holder_term value_hold_us value_true_ns floor_hold_us floor_true_ns";
    numbers(output, keys, &values);
}

fn append(output: &mut Output<'_>, append: &Append) {
    output.flag("stand", append.stand);
    let values = [
        append.number,
        append.id.term.token(),
        append.id.seq,
        append.committed.term.token(),
        append.committed.seq,
        append.promise.hold.as_micros(),
        append.promise.true_ns as u64,
        append.floor.hold.as_micros(),
        append.floor.true_ns as u64,
    ];
    let keys = "number id_term id_seq committed_term committed_seq promise_hold_us \
                promise_true_ns floor_hold_us floor_true_ns";
    numbers(output, keys, &values);
    if let Some(state) = &append.state {
        replicated_state(output, state);
    }
}

fn version(output: &mut Output<'_>, id: Version) {
    numbers(output, "id_term id_seq", &[id.term.token(), id.seq]);
}

fn constants(output: &mut Output<'_>, constants: &Constants) {
    let values = [
        constants.lease_ms,
        constants.promise_ms,
        constants.drift_ppm,
        constants.heartbeat_ms,
        u32::from(constants.voters),
    ];
    let keys = "lease_ms longest_promise_ms drift_ppm heartbeat_ms voters";
    numbers(output, keys, &values.map(u64::from));
}

fn replicated_state(output: &mut Output<'_>, state: &State) {
    constants(output, &state.constants);
    if let Some(release) = &state.release {
        output.hex("release_holder", release.holder, 16);
        let told = release.told;
        let values = [release.term.token(), told.hold.as_micros(), told.true_ns as u64];
        numbers(output, "release_term release_hold_us release_true_ns", &values);
    }
    voters(output, "old", state.configuration.old_set());
    voters(output, "new", state.configuration.new_set());
}

#[inline(never)]
fn voters(output: &mut Output<'_>, set: &str, voters: &Voters) {
    for voter in voters {
        output.begin(2);
        output.text("set", set);
        output.hex("id", voter.id, 16);
        output.display("addr", &voter.address);
    }
}

/// Writes numbers. `keys` has their names, separated by spaces.
#[inline(never)]
fn numbers(output: &mut Output<'_>, keys: &str, values: &[u64]) {
    for (key, value) in parts(keys, b' ').zip(values) {
        output.number(key, *value);
    }
}
