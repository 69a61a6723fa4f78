//! Creates hostile datagrams. Some are random bytes. Others have a valid checksum, because their sender knows the
//! cluster name.

use std::net::Ipv4Addr;

use midge::limits::MTU_BYTES;
use midge::wire::{
    Builder, Details, Header, Hello, PROTOCOL, Refusal, Refused, Rumour, Token, VERSION, header,
    kind,
};
use midge::{Address, Incarnation, Reject, State};

/// The default cluster name of the agents.
const CLUSTER: &str = "default";
/// The port of all agents.
pub(crate) const PORT: u16 = 6434;
/// Datagrams of random bytes are shorter than this. Some of them are longer than any valid datagram.
const NOISE_BYTES_END: u64 = 1_400;

/// The reason for which an agent must reject a datagram. `None` = the datagram is a valid hello, and the agent must
/// answer it with a challenge.
pub(crate) type Fate = Option<Reject>;

/// The reasons for which agents reject the datagrams of a [`Stranger`].
pub(crate) const REASONS: [Reject; 7] = [
    Reject::Own,
    Reject::Short,
    Reject::Long,
    Reject::Version,
    Reject::Checksum,
    Reject::Malformed,
    Reject::Unproven,
];

/// Creates the datagrams of a sender that is no member, but knows the addresses of all members.
pub(crate) struct Stranger<'a> {
    /// The address of the sender.
    pub(crate) own: Address,
    /// The addresses of the members.
    pub(crate) cluster: &'a [Ipv4Addr],
    /// The state of the random number generator.
    pub(crate) random: u64,
}

/// The address of an agent.
fn address(of: Ipv4Addr) -> Address {
    Address::v4(of.octets(), PORT)
}

impl Stranger<'_> {
    /// Returns 32 random bits.
    fn next(&mut self) -> u64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        self.random >> 32
    }

    fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }

    fn token(&mut self) -> Token {
        Token((self.next() as u32).to_le_bytes())
    }

    fn member(&mut self) -> Address {
        let at = self.below(self.cluster.len() as u64) as usize;
        address(self.cluster[at])
    }

    /// Creates a datagram to this agent. One in three has the right checksum.
    pub(crate) fn datagram(&mut self, to: Ipv4Addr) -> (Vec<u8>, Fate) {
        match self.below(3) {
            0 => self.with_checksum(address(to)),
            _ => self.noise(),
        }
    }

    /// Creates a datagram of random bytes. Half of these datagrams begin with the right version.
    fn noise(&mut self) -> (Vec<u8>, Fate) {
        let length = self.below(NOISE_BYTES_END) as usize;
        let mut bytes: Vec<u8> = (0..length).map(|_| self.next() as u8).collect();
        if let Some(version) = bytes.first_mut().filter(|version| **version & 1 == 1) {
            *version = VERSION;
        }
        let reason = match bytes.len() {
            ..header::BYTES_MIN => Reject::Short,
            len if len > MTU_BYTES => Reject::Long,
            _ if bytes[0] != VERSION => Reject::Version,
            _ => Reject::Checksum,
        };
        (bytes, Some(reason))
    }

    fn with_checksum(&mut self, to: Address) -> (Vec<u8>, Fate) {
        let mut header = Header { incarnation: self.incarnation(), ..Header::default() };
        header.digest = self.next() as u32;
        let mut fate = Some(Reject::Unproven);
        // Half of the datagrams advertise the address of a member.
        if self.below(2) == 0 {
            let member = self.member();
            header.advertised = Some(member);
            if member == to {
                fate = Some(Reject::Own);
            }
        }
        let mut space = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut space);
        // 0: a valid hello. 1 to 3: a malformed body. 4 to 7: a valid body, but its sender is not verified.
        let body = self.below(8);
        if body == 0 {
            // The agent may refuse a hello that advertises the address of a live member. So this hello advertises the
            // sender's own address.
            header.advertised = Some(self.own);
            fate = None;
        } else if body <= 3 {
            fate = Some(Reject::Malformed);
        }
        assert!(header.encode(&mut builder), "there is room");
        let fits = match body {
            0 => self.hello(&mut builder),
            1 => self.cut_section(&mut builder),
            // This is malformed, because a datagram may have only one section of each type.
            2 => self.ping(&mut builder) && self.ping(&mut builder),
            3 => builder.section(kind::RUMOURS, |b| b.put_bytes(&[0xff; 14])),
            4 => self.ping(&mut builder),
            5 => self.rumours(&mut builder, State::Alive, None),
            6 => {
                let accuser = self.member();
                self.rumours(&mut builder, State::Failed, Some(accuser))
            }
            _ => {
                let refused = Refused { echo: self.token(), reason: Refusal::Conflict };
                self.rumours(&mut builder, State::Left, None) && refused.encode(&mut builder)
            }
        };
        assert!(fits, "there is room");
        header::write_checksum(CLUSTER, &mut builder);
        (builder.bytes().to_vec(), fate)
    }

    /// Returns a random incarnation. In half of the cases, it is newer than that of any member.
    fn incarnation(&mut self) -> Incarnation {
        let epoch = if self.below(2) == 0 { (1 << 42) - 1 } else { self.next() };
        Incarnation { epoch, refutation: self.next() as u32 >> 1 }
    }

    fn ping(&mut self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::PING, &self.token())
    }

    /// Appends rumours that all members have this state. `accuser` is the member that suspects them.
    fn rumours(
        &mut self,
        builder: &mut Builder<'_>,
        state: State,
        accuser: Option<Address>,
    ) -> bool {
        builder.section(kind::RUMOURS, |b| {
            self.cluster.iter().all(|member| {
                let address = address(*member);
                let incarnation = Incarnation { epoch: (1 << 42) - 1, refutation: 0 };
                Rumour { address, incarnation, state, accuser }.encode(b)
            })
        })
    }

    /// Appends a hello. Half of these hellos claim to answer a challenge, and guess its token.
    fn hello(&mut self, builder: &mut Builder<'_>) -> bool {
        let echo = if self.below(2) == 0 { Some(self.token()) } else { None };
        let life = self.token();
        let details = Details {
            life,
            id: self.next(),
            protocol_low: PROTOCOL,
            protocol_high: PROTOCOL,
            period_ms: 1_000,
            name: "node1",
            tags: "",
            long: None,
            later: &[],
        };
        Hello { token: self.token(), echo, uptime_s: 1, details }.encode(builder)
    }

    /// Appends a section whose body is shorter than its header says.
    fn cut_section(&mut self, builder: &mut Builder<'_>) -> bool {
        const STATED_BYTES: u8 = 127;
        let kind = 1 + self.below(u64::from(kind::REFUSED)) as u8;
        let length = self.below(u64::from(STATED_BYTES));
        let body: Vec<u8> = (0..length).map(|_| self.next() as u8).collect();
        builder.put_bytes(&[kind, STATED_BYTES]) && builder.put_bytes(&body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use midge::wire::{Section, open};

    #[test]
    fn decoder_accepts_or_rejects_each_datagram_as_predicted() {
        let cluster: Vec<_> = (1..=10).map(|host| Ipv4Addr::new(10, 77, 0, host)).collect();
        let own = Address::v4([10, 77, 255, 254], 5_000);
        let mut stranger = Stranger { own, cluster: &cluster, random: 1 };
        let mut counts = [0_u32; Reject::COUNT];
        let mut hellos = 0;
        for round in 0..20_000 {
            let to = cluster[round % cluster.len()];
            let (bytes, fate) = stranger.datagram(to);
            let opened = open(CLUSTER, &bytes);
            match fate {
                None => {
                    let is_hello = |section| matches!(section, Section::Hello(_));
                    assert!(opened.expect("a hello").sections().any(is_hello));
                    hellos += 1;
                }
                // The decoder accepts these datagrams. Only an agent can reject them, because it knows its own address
                // and the verified senders.
                Some(Reject::Unproven) => assert!(opened.is_ok()),
                Some(Reject::Own) => {
                    assert_eq!(opened.expect("valid").header.advertised, Some(address(to)));
                }
                Some(reason) => assert_eq!(opened.map(drop), Err(reason)),
            }
            fate.inspect(|reason| counts[reason.index()] += 1);
        }
        assert!(hellos > 100, "{hellos} hellos");
        for reason in REASONS {
            assert!(counts[reason.index()] > 100, "{reason}: {}", counts[reason.index()]);
        }
    }
}
