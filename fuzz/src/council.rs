//! Invents what the council takes from outside: sections, records and entries of the claim store. Their values are
//! close to those that the node has, or extreme, because the node would ignore random ones.

use midge::Address;
use midge::council::{
    Ack, Announcement, Answered, Append, Ask, Beat, Body, ChangeError, Changes, Configuration,
    Constants, CouncilId, Intent, LeaderRequest, Message, Mood, NOBODY, PROMISE_MS_MAX, Record,
    Report, Section, Standing, State, Term, Version, Voter, Voters, Word,
};

use crate::Input;

/// The greatest term that a node accepts.
const LAST_TOKEN: u64 = 8_191 << 40 | ((1 << 39) - 1);

pub struct Inventor<'i, 'a> {
    pub input: &'i mut Input<'a>,
    /// The node's record.
    pub own: Record,
    /// The ids and addresses of nodes that exist, or might.
    pub nodes: [Voter; 3],
}

impl Inventor<'_, '_> {
    pub fn section(&mut self) -> Section {
        let token = midge::wire::Token(self.input.bytes(4).try_into().unwrap_or_default());
        match self.input.byte() % 8 {
            0 | 1 => {
                let state = self.state();
                let leader = self.of(&state.configuration.old).id;
                let word = Word { leader, serial: self.number() as u32, state };
                let (council, word) = (self.council(), (!self.flag()).then_some(word));
                Section::Announcement(Announcement { council, word, has_leader: self.flag() })
            }
            2 => Section::Intent(Intent {
                is_answer: self.flag(),
                founder: self.id(),
                list: self.number(),
            }),
            3 => Section::Ask(Ask { token, version: self.version(), request: self.request() }),
            4 => {
                let outcome = self.of(&[Ok(()), Err(ChangeError::Busy), Err(ChangeError::Invalid)]);
                Section::Answered(Answered {
                    token,
                    outcome,
                    term: self.term(),
                    constants: self.constants(),
                })
            }
            _ => {
                let (council, from, term) = (self.council(), self.id(), self.term());
                Section::Message(Message { council, from, term, body: self.body(term) })
            }
        }
    }

    /// It may be invalid.
    pub fn record(&mut self) -> Record {
        let state = self.state();
        let term = self.term().max(state.version.term);
        Record { council: self.council(), node: self.id(), term, voted_for: self.id(), state }
    }

    pub fn entry(&mut self) -> String {
        let (CouncilId { recoveries, id }, term) = (self.council(), self.term().token());
        let lease_ms = self.of(&[3_000, 60_000, 0, 3_600_000, 1]);
        let entry =
            format!("{id:016x} v2-{recoveries:x}-{term:x}-{lease_ms:x}-{:x}", self.number());
        match self.input.byte() % 7 {
            0 => entry,
            1 => entry + " challenged",
            2 => format!("ended-{entry}"),
            3 => format!("{id:016x}"),
            4 => format!("ended-{id:016x}-{term:x}"),
            5 => format!("{id:016x} ended-{id:016x}-{term:x}"),
            _ => {
                let len = usize::from(self.input.byte() % 128);
                String::from_utf8_lossy(self.input.bytes(len)).into_owned()
            }
        }
    }

    fn body(&mut self, term: Term) -> Body {
        match self.input.byte() % 6 {
            0 => Body::PreVote { version: self.version() },
            1 => Body::PreVoted { is_granted: self.flag(), stored: self.version() },
            2 => Body::Vote { version: self.version(), is_transfer: self.flag() },
            3 => Body::Voted { candidate: self.id() },
            4 => {
                let mut state = self.state();
                state.version.term = term;
                Body::Append(Append {
                    beat: self.beat(),
                    has_committed: self.flag(),
                    leads: self.flag(),
                    elects: self.flag(),
                    dismisses: self.mood(),
                    state: self.flag().then_some(state),
                })
            }
            _ => {
                let (mood, is_able, has_window) = (self.mood(), !self.flag(), self.flag());
                let standing = self.of(&[Standing::Plain, Standing::Locks, Standing::Job]);
                let report = Report { mood, is_able, standing, has_window };
                let beat = self.flag().then(|| self.beat());
                Body::Ack(Ack { beat, stored: self.version(), report })
            }
        }
    }

    fn request(&mut self) -> LeaderRequest {
        let mut change = || self.flag().then(|| self.number() as u32);
        let [lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters] = [(); 5].map(|()| change());
        let voters = voters.map(|it| it as u8);
        let requests = [
            LeaderRequest::Confirm { for_ms: self.number() as u32 },
            LeaderRequest::Transfer { to: self.id() },
            LeaderRequest::Change(Changes {
                lease_ms,
                promise_ms,
                drift_ppm,
                heartbeat_ms,
                voters,
            }),
        ];
        self.of(&requests)
    }

    fn beat(&mut self) -> Beat {
        let span_ms = self.of(&[1_000, 0, 1_500, PROMISE_MS_MAX]);
        let true_ns = self.of(&[0, 1, 30_000_000_000_000, i64::MAX, i64::MIN]);
        Beat { round: self.number(), sent_ms: self.number(), span_ms, true_ns }
    }

    fn state(&mut self) -> State {
        let old = self.voters();
        let new = if self.flag() { self.voters() } else { Voters::new() };
        let (version, constants) = (self.version(), self.constants());
        State { version, configuration: Configuration { old, new }, constants }
    }

    /// At least one voter.
    fn voters(&mut self) -> Voters {
        let (chosen, first) = (self.input.byte().max(1), u64::from(self.input.byte()) + 10);
        let others =
            (first..).map(|id| Voter { id, address: Address::v4([10, 0, 1, 1], id as u16) });
        let all = self.nodes.into_iter().chain(others).zip(0..8);
        all.filter(|(_, at)| chosen >> at & 1 == 1).map(|(voter, _)| voter).take(7).collect()
    }

    fn constants(&mut self) -> Constants {
        let lease_ms = self.of(&[1_000, 200, 400_000]);
        Constants {
            drift_ppm: self.of(&[500, 1, 100_000]),
            voters: self.of(&[0, 1, 3, 7]),
            claim_lease_ms: self.of(&[None, Some(0), Some(3_000), Some(3_600_000)]),
            ..Constants::of_lease(lease_ms)
        }
    }

    fn council(&mut self) -> CouncilId {
        let CouncilId { recoveries, id } = self.own.council;
        let recoveries = self.of(&[recoveries, recoveries, recoveries.wrapping_add(1), u32::MAX]);
        CouncilId { recoveries, id: self.of(&[id.max(1), id.max(1), 1, u64::MAX, 0]) }
    }

    fn version(&mut self) -> Version {
        let own = self.own.state.version;
        let seq = self.of(&[own.seq, own.seq + 1, 0, (1 << 39) - 3]);
        Version { term: if self.flag() { self.term() } else { own.term }, seq }
    }

    fn term(&mut self) -> Term {
        let own = self.own.term.token();
        let near =
            [own, own + 1, own.saturating_sub(1), own + (1 << 40), 0, LAST_TOKEN - 1, LAST_TOKEN];
        Term::from_token(self.of(&near)).unwrap_or_default()
    }

    fn id(&mut self) -> u64 {
        let [own, peer, absent] = self.nodes.map(|it| it.id);
        let any = u64::from(self.input.byte());
        self.of(&[peer, own, absent, any, u64::MAX, NOBODY])
    }

    fn mood(&mut self) -> Mood {
        self.of(&[Mood::Stays, Mood::Stops, Mood::Leaves])
    }

    fn number(&mut self) -> u64 {
        let any = u64::from(self.input.number());
        self.of(&[0, 1, any, u64::MAX])
    }

    fn flag(&mut self) -> bool {
        self.input.byte() % 2 == 1
    }

    fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::from(self.input.byte()) % choices.len()]
    }
}
