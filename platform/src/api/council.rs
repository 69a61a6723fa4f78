//! The leader, the voters, and the requests that this node passes to the leader.

use core::fmt::{self, Display};

use midge::council::{Answered, ChangeError, Changes, Constants, LeaderRequest, NOBODY, Now};
use midge::council::{REQUEST_TIMEOUT, RecoverError, Reply, Role, Round, Term, Version};
use midge::limits::OWN_REQUESTS;
use midge::node::VoterStatus;
use midge::wire::Token;
use midge::{Address, Duration, Leadership, Validity};

use super::call::{Call, Outcome, Refused};
use super::summary::has_lost_vote;
use super::types::{self, Valid};
use super::{Api, UNIX, members};
use crate::http::{Basis, Cursor, StatusCode};
use crate::state::council_file::Trouble;
use crate::sys::json::{Id, Tags, Text, Texts};

/// While a client waits for the leader or a quorum, the agent looks for the answer at this interval.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

// Values of `Cursor::kind`. In `/v1/leader`, 0 means that this node has asked the leader once.
/// This node has asked again, because the first confirmation was over when it came.
const ASKED_AGAIN: u8 = 1;
/// This node leads, and waits until a quorum has acknowledged its heartbeat.
const ROUND: u8 = 2;
/// In a change: this node has known a leader while it waited.
const HAD_LEADER: u8 = 1;

/// What this node says about the leader.
struct Verdict {
    leader: Option<Address>,
    term: Term,
    valid: Valid,
    /// With `yes`: until when, Unix milliseconds.
    until_ms: u64,
}

pub(super) fn leader<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let for_ms = call.number("for", 0..=LeaderRequest::CONFIRM_MS_MAX.into())?.unwrap_or(0) as u32;
    let must_confirm = call.switch("confirm")?;
    // A job must not wait for what can never happen.
    if call.switch("job")?
        && call.is_new
        && let Some(why) =
            api.holds.never_leads(api.node.status().own.tags, api.node.lacks_claim_store())
    {
        return Err(call.refuse(StatusCode::Conflict, &why));
    }
    let unix_ms = api.read_clocks();
    if !call.is_new && call.cursor.kind != ROUND {
        return pass_on_confirmation(api, call, for_ms, unix_ms);
    }
    let Leadership { leader, term, valid } = api.leadership();
    let is_confirmed = match valid {
        Validity::Unknown if must_confirm => return ask_to_confirm(api, call, for_ms, 0),
        Validity::Yes(_) if must_confirm => match confirm_by_quorum(api, call) {
            Some(is_confirmed) => is_confirmed,
            None => return call.wait(api.now + CHECK_INTERVAL),
        },
        _ => valid != Validity::Unknown,
    };
    // With `yes`, the client gets a client lease: the next leader waits until `for_ms` is over.
    let Now { mono, window } = api.clocks();
    let valid = match is_confirmed {
        false => Valid::Unknown,
        true if api.node.grant_client_lease(mono, window, for_ms).is_some() => Valid::Yes,
        true => Valid::No,
    };
    write_verdict(
        api,
        call,
        &Verdict { leader, term, valid, until_ms: unix_ms + u64::from(for_ms) },
    )
}

/// Whether a quorum has acknowledged this leader since the request came. `None` = not yet.
///
/// In the cursor, `at` is the number of the heartbeat, and `number` the time of the request.
fn confirm_by_quorum<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
) -> Option<bool> {
    if call.is_new {
        let Now { mono, window } = api.clocks();
        let Some(round) = api.node.confirm(mono, window) else { return Some(false) };
        call.cursor = Cursor { kind: ROUND, number: api.now_ms(), at: round.number, ..call.cursor };
    }
    // If the term has changed since the request, all heartbeats of the new one were sent after it.
    let round = Round { term: api.node.record().term, number: call.cursor.at };
    let is_confirmed = api.node.is_confirmed(round);
    let waited_ms = u64::from(api.now_ms().wrapping_sub(call.cursor.number));
    (is_confirmed || waited_ms >= REQUEST_TIMEOUT.as_millis()).then_some(is_confirmed)
}

/// For how long the leader has to confirm that it leads. A shorter confirmation could end before it arrives.
fn confirmed_ms(for_ms: u32, kind: u8) -> u32 {
    for_ms.max(if kind == ASKED_AGAIN { 500 } else { 100 })
}

fn ask_to_confirm<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
    for_ms: u32,
    kind: u8,
) -> Outcome {
    call.cursor.kind = kind;
    ask(api, call, LeaderRequest::Confirm { for_ms: confirmed_ms(for_ms, kind) })
}

/// The confirmed time counts from when this node asked, because it does not know when the leader answered.
fn pass_on_confirmation<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
    for_ms: u32,
    unix_ms: u64,
) -> Outcome {
    let Cursor { kind, mask, at, .. } = call.cursor;
    // After a disruption, such as a pause of the machine, the confirmed time may be over although no clock shows it.
    let is_disrupted = mask != api.true_time.disruptions() as u8;
    let mut is_late = is_disrupted;
    match api.node.reply(api.now, token_in(call.cursor)) {
        Reply::Pending(until) => return call.wait(until.min(api.now + CHECK_INTERVAL)),
        Reply::Answered(Answered { outcome: Ok(()), term, constants, .. }, by) => {
            // The leader's clock may run faster than this one.
            let span =
                constants.shortened(Duration::from_millis(confirmed_ms(for_ms, kind).into()));
            let left_ms = (midge::Instant::from_micros(at) + span).since(api.now).as_millis();
            if left_ms > 0 && !is_disrupted {
                let until = api.now + Duration::from_millis(left_ms);
                call.reply.set_basis(Basis { kind: api.led_by_another(), until });
                let (leader, until_ms) = (Some(by), unix_ms + left_ms);
                return write_verdict(
                    api,
                    call,
                    &Verdict { leader, term, valid: Valid::Yes, until_ms },
                );
            }
            is_late = true;
        }
        Reply::Answered(..) | Reply::Unanswered => {}
    }
    if is_late && kind != ASKED_AGAIN {
        return ask_to_confirm(api, call, for_ms, ASKED_AGAIN);
    }
    let Leadership { leader, term, valid } = api.leadership();
    let valid = if valid == Validity::No { Valid::No } else { Valid::Unknown };
    write_verdict(api, call, &Verdict { leader, term, valid, until_ms: 0 })
}

fn write_verdict<const N: usize>(
    api: &Api<'_, N>,
    call: &mut Call<'_, '_>,
    verdict: &Verdict,
) -> Outcome {
    let member = verdict.leader.and_then(|leader| api.node.member(leader));
    let (name, tags, is_self) = member.map_or(("", "", false), |it| (it.name, it.tags, it.own));
    let summary = api.summary();
    let answer = types::Leader {
        leader: Text::maybe(verdict.leader.as_ref()),
        name: Text::unless_empty(&name),
        tags: Tags(tags),
        term: verdict.term.number(),
        token: types::unless_zero(verdict.term.token()),
        valid: verdict.valid,
        valid_until: (verdict.valid == Valid::Yes).then_some(verdict.until_ms),
        disruptions: api.true_time.disruptions().into(),
        is_self,
        trouble: match (verdict.valid, api.leadership().valid) {
            (Valid::No, Validity::No) => Text::Of(&summary),
            (Valid::No, _) => Text::Of(&"this node leads, but not certainly for so long"),
            _ => Text::Null,
        },
    };
    call.answer(&answer, &answer)
}

/// Sends a request to the leader, which may be this node. In the cursor, `number` is the token of the request, `at` its
/// time, and `mask` counts the disruptions until then.
fn ask<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
    request: LeaderRequest,
) -> Outcome {
    // A node has room for only a few such requests. Clients over TCP must not take it.
    if call.request.listener != UNIX {
        let why = "only clients of the Unix socket can ask the leader";
        return Err(call.refuse(StatusCode::Forbidden, &why));
    }
    need_council(api, call)?;
    let Some(Token(token)) = api.node.ask(api.now, request) else {
        let why = format_args!(
            "this node is at its limit of {OWN_REQUESTS} open requests to the leader; try again"
        );
        return Err(call.refuse(StatusCode::Busy, &why));
    };
    let (number, mask) = (u32::from_le_bytes(token), api.true_time.disruptions() as u8);
    call.cursor = Cursor { number, mask, at: api.now.as_micros(), ..call.cursor };
    // If this node leads, it has the answer as soon as the loop has sent its datagrams.
    call.wait(api.now)
}

fn token_in(cursor: Cursor) -> Token {
    Token(cursor.number.to_le_bytes())
}

pub(super) fn abandon<const N: usize>(api: &mut Api<'_, N>, cursor: Cursor) {
    if cursor.kind != ROUND {
        api.node.cancel(token_in(cursor));
    }
}

fn need_council<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if api.node.knows_council() {
        return Ok(());
    }
    Err(call.refuse(StatusCode::NoLeader, &api.summary()))
}

/// Asks the leader for a change, and returns its answer and its address. `None` = the client waits.
fn change<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
    request: LeaderRequest,
) -> Outcome<Option<(Answered, Address)>> {
    if call.is_new {
        return ask(api, call, request).map(|()| None);
    }
    if api.leadership().valid != Validity::No {
        call.cursor.kind = HAD_LEADER;
    }
    match api.node.reply(api.now, token_in(call.cursor)) {
        Reply::Pending(until) => call.wait(until.min(api.now + CHECK_INTERVAL)).map(|()| None),
        Reply::Answered(answered, by) => Ok(Some((answered, by))),
        Reply::Unanswered => {
            let silent = "the leader did not answer, or still waits for the disks of the voters. It may have carried \
                out the request; ";
            let silent = if call.cursor.kind == HAD_LEADER { silent } else { "" };
            Err(call.refuse(StatusCode::NoLeader, &format_args!("{silent}{}", api.summary())))
        }
    }
}

fn refuse_change(call: &mut Call<'_, '_>, error: ChangeError, advice: &str) -> Refused {
    let status = match error {
        ChangeError::NotLeader => StatusCode::NoLeader,
        ChangeError::Invalid | ChangeError::TooShort => StatusCode::BadRequest,
        ChangeError::Busy | ChangeError::NotReady | ChangeError::NoVoter | ChangeError::TooSoon => {
            StatusCode::Conflict
        }
    };
    call.refuse(status, &format_args!("{error}{advice}"))
}

pub(super) fn transfer<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let successor = call.get("to").map(|node| find_successor(api, node));
    // Without a successor, the leader chooses one.
    let (to, address) = match successor {
        Some(Ok(found)) => found,
        Some(Err((status, why))) if call.is_new => {
            return Err(call.refuse_value(status, "to", &why));
        }
        _ => (NOBODY, Address::NONE),
    };
    let Some((answered, leader)) = change(api, call, LeaderRequest::Transfer { to })? else {
        return Ok(());
    };
    answered.outcome.map_err(|error| refuse_change(call, error, "; see: midge voters"))?;
    let transferring = address != leader;
    let words = if transferring { "transfers its leadership" } else { "leads already" };
    call.begin(if transferring { StatusCode::Accepted } else { StatusCode::Ok });
    let answer = types::Transfer { transferring, from: Text::Of(&leader) };
    call.line(&answer, &format_args!("{leader} {words}"));
    Ok(())
}

/// The id and the address of a member. Of several with this name, the live voter is meant.
fn find_successor<const N: usize>(
    api: &Api<'_, N>,
    node: &str,
) -> Result<(u64, Address), (StatusCode, &'static str)> {
    let voters = api.node.voters(api.now);
    let voter = |address| voters.iter().find(|voter| voter.address == address);
    let address = members::find(api, node, &|it| voter(it.address).is_some_and(|it| it.is_live))?;
    // The member table may not have the id yet.
    let id = voter(address).map(|it| it.id).or_else(|| api.node.member(address).map(|it| it.id));
    Ok((id.filter(|id| *id != NOBODY).ok_or(members::UNKNOWN)?, address))
}

pub(super) fn config<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    need_council(api, call)?;
    let answer = config_of(&api.node.record().state.constants);
    call.answer(&answer, &answer)
}

/// Changes the constants that the request names.
pub(super) fn change_config<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
) -> Outcome {
    // The leader checks the lower limits, and whether the constants fit each other.
    let mut read = |name, most| Ok(call.number(name, 0..=most)?.map(|number| number as u32));
    let changes = Changes {
        lease_ms: read("lease_ms", 600_000)?,
        promise_ms: read("promise_ms", 600_000)?,
        drift_ppm: read("drift_ppm", 100_000)?,
        heartbeat_ms: read("heartbeat_ms", 150_000)?,
        voters: read("voters", 7)?.map(|voters| voters as u8),
    };
    if changes == Changes::default() {
        let why = "say what to change: lease_ms, promise_ms, drift_ppm, heartbeat_ms or voters";
        return Err(call.refuse(StatusCode::BadRequest, &why));
    }
    let Some((answered, _)) = change(api, call, LeaderRequest::Change(changes))? else {
        return Ok(());
    };
    if answered.outcome == Err(ChangeError::Invalid) {
        // The request may name only one of the constants that do not fit each other.
        let types::Config { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters, .. } =
            config_of(&changes.apply_to(&answered.constants));
        let why = format_args!(
            "out of range: lease_ms is 200 to promise_ms; promise_ms is lease_ms to 600000; drift_ppm is 1 to \
             100000; heartbeat_ms is 20 to lease_ms / 4; voters is 0, 1, 3, 5 or 7; the change would give \
             lease_ms={lease_ms} promise_ms={promise_ms} drift_ppm={drift_ppm} heartbeat_ms={heartbeat_ms} \
             voters={voters}"
        );
        return Err(call.refuse(StatusCode::BadRequest, &why));
    }
    answered.outcome.map_err(|error| refuse_change(call, error, ""))?;
    let answer = config_of(&answered.constants);
    call.answer(&answer, &answer)
}

fn config_of(constants: &Constants) -> types::Config {
    types::Config {
        lease_ms: constants.lease_ms.into(),
        promise_ms: constants.promise_ms.into(),
        drift_ppm: constants.drift_ppm.into(),
        heartbeat_ms: constants.heartbeat_ms.into(),
        voters: constants.voters.into(),
        claim_lease_ms: constants.claim_lease_ms.map(u64::from),
    }
}

const VOTER_TITLES: &str =
    "NAME                ADDRESS               STATE   ROLE    ANSWERED    ACCEPTED";

pub(super) fn voters<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let record = api.node.record();
    let version = Accepted(record.state.version);
    let head = types::Voters {
        cluster: Id(record.council.id),
        generation: record.council.recoveries.into(),
        term: record.term.number(),
        accepted: version.text(),
        fault_tolerant: api.node.is_fault_tolerant(api.now),
        voters: Texts::default(),
    };
    call.begin_list(&head, &VOTER_TITLES);
    write_voters(api, call);
    let types::Voters { cluster, generation, term, accepted, .. } = head;
    call.end_list(format_args!(
        "{}\nterm {term}, generation {generation}, cluster {cluster}, accepted here {accepted}\n",
        Text::Of(&api.summary())
    ))
}

fn write_voters<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>) {
    for voter in &api.node.voters(api.now) {
        write_voter(api, call, voter);
    }
}

fn write_voter<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>, voter: &VoterStatus) {
    let kernel = api.node.kernel();
    let is_self = voter.id == kernel.me().id;
    // A follower asks the other voters only while it has no leader, so their answers are outdated afterwards.
    let is_asking = kernel.role() == Role::Leader || kernel.followed(api.now).is_none();
    let answered = voter.answered.filter(|_| is_asking && !is_self);
    let own = if is_self { api.node.record().state.version } else { Version::ZERO };
    let version = Accepted(answered.map_or(own, |(_, stored)| stored));
    let (name, state) = (api.name_of(voter.address), voter.state.map(|(state, _)| state));
    let row = types::Voter {
        name: Text::Of(&name),
        addr: Text::Of(&voter.address),
        id: Id(voter.id),
        state: Text::maybe(state.as_ref()),
        leader: api.leads(voter),
        is_self,
        there: voter.is_live,
        answered_ms_ago: answered.map(|(at, _)| api.now.since(at).as_millis()),
        accepted: version.text(),
    };
    let role = if has_lost_vote(voter) { "no vote" } else { "voter  " };
    let ago_ms = row.answered_ms_ago.unwrap_or(0);
    let ago = format_args!("{ago_ms} ms ago");
    let text = format_args!(
        "{:19} {:21} {:7} {} {:11} {}",
        Text::unless_empty(&name),
        row.addr,
        row.state,
        if row.leader { "leader " } else { role },
        if is_self { Text::Of(&"self") } else { Text::maybe(answered.and(Some(&ago))) },
        row.accepted,
    );
    call.item(&row, &text);
}

/// A version of the replicated state: `TOKEN.NUMBER`.
struct Accepted(Version);

impl Accepted {
    fn text(&self) -> Text<'_> {
        Text::maybe((self.0 != Version::ZERO).then_some(self))
    }
}

impl Display for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0.term.token(), self.0.seq)
    }
}

pub(super) fn recovery_plan<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
) -> Outcome {
    let (state, refusal) = (&api.node.record().state, check_recovery(api).err());
    let version = Accepted(state.version);
    let plan = types::RecoveryPlan {
        possible: refusal.is_none(),
        trouble: Text::maybe(refusal.as_ref()),
        accepted: version.text(),
        voters: Texts::default(),
    };
    call.begin_list(&plan, &VOTER_TITLES);
    write_voters(api, call);
    if !plan.possible {
        return call.end_list(format_args!("No recovery here: {}\n", plan.trouble));
    }
    call.end_list(if state.configuration.old.is_empty() {
        format_args!(
            "This node does not know the voters. If one is left, ask there. If all are lost\n\
             for good, make sure that they stay off. Then run: midge recover --force\n"
        )
    } else {
        format_args!(
            "Too few voters are left to elect a leader. If you can, start the missing ones.\n\
             If they are lost for good, make sure that they stay off. Then run this on one\n\
             node only, which becomes the only voter: midge recover --force\n"
        )
    })
}

pub(super) fn recover<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if !call.switch("force")? {
        let why = "GET /v1/recover shows which voters remain; if the others are lost for good, \
            POST /v1/recover?force=1";
        return Err(call.refuse(StatusCode::BadRequest, &why));
    }
    check_recovery(api)
        .and_then(|()| api.node.recover(api.now).map_err(NoRecovery::Node))
        .map_err(|why| call.refuse(StatusCode::Conflict, &why))?;
    let text = "this node becomes the only voter, and leads when earlier leases are over. It may have missed a \
        change of the settings, so check them: midge config get";
    call.begin(StatusCode::Accepted);
    call.line(&types::Recovering { recovering: true }, &text);
    Ok(())
}

fn check_recovery<const N: usize>(api: &Api<'_, N>) -> Result<(), NoRecovery> {
    let broken_disk = api.voting.disk.filter(|trouble| *trouble != Trouble::Slow);
    match (api.node.check_recovery(api.now), broken_disk) {
        (Ok(()) | Err(RecoverError::Unfit(_)), Some(trouble)) => Err(NoRecovery::Disk(trouble)),
        (checked, _) => checked.map_err(NoRecovery::Node),
    }
}

enum NoRecovery {
    Node(RecoverError),
    Disk(Trouble),
}

impl Display for NoRecovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(error @ RecoverError::Leader) => {
                write!(f, "{error}, so it needs no recovery")
            }
            Self::Node(error) => error.fmt(f),
            Self::Disk(trouble) => write!(
                f,
                "this node cannot store its vote: {trouble}. Repair the disk, or recover on another node"
            ),
        }
    }
}
