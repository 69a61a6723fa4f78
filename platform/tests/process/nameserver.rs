//! A nameserver on loopback that answers correctly, wrongly or not at all.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The record type for IPv4 addresses.
pub(crate) const A: u8 = 1;
/// The record type for IPv6 addresses.
pub(crate) const AAAA: u8 = 28;

/// The address in forged answers. No agent has this address.
const LIE: [u8; 4] = [127, 9, 9, 9];

/// How the nameserver answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Manner {
    /// Correct answers. An answer that is too long for a datagram comes over TCP only.
    Honest,
    /// No answers.
    Silent,
    /// No answers for names that begin with `silent`, correct ones for others.
    SilentAboutSome,
    /// Each name has every third address of the list. `n0` has the first and the fourth one, `n1` the second and the
    /// fifth one, `n2` the third and the sixth one, and so on.
    EveryThird,
    /// The name does not exist (NXDOMAIN).
    NoName,
    /// The nameserver fails (SERVFAIL).
    Failure,
    /// Forged and malformed answers, then the correct one, then another forged one.
    Lying,
    /// The last record is cut off, and the answer is marked as truncated. There is no answer over TCP.
    Truncating,
    /// Correct answers about IPv4 addresses, no answers about IPv6 addresses.
    HalfDeaf,
}

#[derive(Debug)]
struct Zone {
    manner: Manner,
    addresses: Vec<IpAddr>,
    asked: Vec<(String, u8)>,
}

/// A nameserver with one list of addresses for all names. It stops when dropped.
pub(crate) struct Nameserver {
    address: SocketAddr,
    zone: Arc<Mutex<Zone>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Nameserver {
    pub(crate) fn start(manner: Manner, addresses: &[IpAddr]) -> Self {
        Self::start_at("127.0.0.1:0", manner, addresses)
    }

    /// The port in `bind` must be 0: the system chooses one.
    pub(crate) fn start_at(bind: &str, manner: Manner, addresses: &[IpAddr]) -> Self {
        // UDP and TCP need the same port number. If the TCP port is in use, the next try gets another number.
        let (socket, listener) = (0..100)
            .find_map(|_| {
                let socket = UdpSocket::bind(bind).expect("a socket");
                let address = socket.local_addr().expect("an address");
                Some((socket, TcpListener::bind(address).ok()?))
            })
            .expect("a free port");
        socket.set_read_timeout(Some(Duration::from_millis(20))).expect("a time-out");
        listener.set_nonblocking(true).expect("a listener that does not block");
        let address = socket.local_addr().expect("an address");
        let addresses = addresses.to_vec();
        let zone = Arc::new(Mutex::new(Zone { manner, addresses, asked: Vec::new() }));
        let stop = Arc::new(AtomicBool::new(false));
        let (served, stopped) = (Arc::clone(&zone), Arc::clone(&stop));
        let thread = thread::spawn(move || {
            let wrong_port = UdpSocket::bind("127.0.0.1:0").expect("a socket");
            let mut query = [0; 2048];
            while !stopped.load(Ordering::Relaxed) {
                // This fails if there is no connection, or if the agent has closed it.
                let _ = served.lock().expect("no thread has panicked").serve_stream(&listener);
                let Ok((len, from)) = socket.recv_from(&mut query) else { continue };
                let mut zone = served.lock().expect("no thread has panicked");
                zone.serve(&query[..len], &mut |answer, from_wrong_port| {
                    let socket = if from_wrong_port { &wrong_port } else { &socket };
                    let _ = socket.send_to(answer, from);
                });
            }
        });
        Self { address, zone, stop, thread: Some(thread) }
    }

    /// The option that makes an agent use this nameserver.
    pub(crate) fn option(&self) -> String {
        format!("--dns={}", self.address)
    }

    pub(crate) fn set(&self, manner: Manner, addresses: &[IpAddr]) {
        let mut zone = self.zone.lock().expect("no thread has panicked");
        (zone.manner, zone.addresses) = (manner, addresses.to_vec());
    }

    /// All queries so far: names and record types.
    pub(crate) fn asked(&self) -> Vec<(String, u8)> {
        self.zone.lock().expect("no thread has panicked").asked.clone()
    }
}

impl Drop for Nameserver {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Zone {
    /// Answers both queries of a connection, if there is one.
    fn serve_stream(&mut self, listener: &TcpListener) -> io::Result<()> {
        let (mut stream, _) = listener.accept()?;
        if self.manner == Manner::Truncating {
            return Ok(());
        }
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        for _ in [A, AAAA] {
            let mut length = [0; 2];
            stream.read_exact(&mut length)?;
            let mut query = vec![0; u16::from_be_bytes(length).into()];
            stream.read_exact(&mut query)?;
            let (name, end) = question(&query);
            let kind = query[end - 3];
            self.asked.push((name, kind));
            let addresses: Vec<_> =
                self.addresses.iter().filter_map(|ip| octets(*ip, kind)).collect();
            let answer = answer(&query[..end], 0, &addresses);
            stream.write_all(&(answer.len() as u16).to_be_bytes())?;
            // The client must accept an answer that arrives in pieces.
            answer.chunks(700).try_for_each(|piece| stream.write_all(piece))?;
        }
        Ok(())
    }

    /// Answers a query over UDP. If the second argument of `send` is `true`, the answer comes from a wrong port.
    fn serve(&mut self, query: &[u8], send: &mut dyn FnMut(&[u8], bool)) {
        let (name, end) = question(query);
        let kind = query[end - 3];
        let is_silent = self.manner == Manner::SilentAboutSome && name.starts_with("silent");
        let number: usize =
            name.strip_prefix('n').and_then(|rest| rest.get(..1)?.parse().ok()).unwrap_or(0);
        self.asked.push((name, kind));
        if is_silent {
            return;
        }
        let question = &query[..end];
        let (skipped, step) = if self.manner == Manner::EveryThird { (number, 3) } else { (0, 1) };
        let addresses = self.addresses.iter().skip(skipped).step_by(step);
        let honest: Vec<_> = addresses.filter_map(|ip| octets(*ip, kind)).collect();
        match self.manner {
            Manner::HalfDeaf if kind == AAAA => {}
            Manner::Silent => {}
            Manner::Honest | Manner::HalfDeaf | Manner::SilentAboutSome | Manner::EveryThird => {
                let whole = answer(question, 0, &honest);
                if whole.len() <= 512 {
                    return send(&whole, false);
                }
                let mut empty = answer(question, 0, &[]);
                // This bit marks the answer as truncated.
                empty[2] |= 2;
                send(&empty, false);
            }
            Manner::NoName => send(&answer(question, 3, &[]), false),
            Manner::Failure => send(&answer(question, 2, &[]), false),
            Manner::Truncating => {
                let mut cut = answer(question, 0, &honest);
                cut[2] |= 2;
                cut.truncate(cut.len() - 3);
                send(&cut, false);
            }
            Manner::Lying => {
                let lie = Ipv4Addr::from(LIE);
                let lie = [lie.into(), lie.to_ipv6_mapped().into()];
                let lie: Vec<_> = lie.iter().filter_map(|ip| octets(*ip, kind)).collect();
                let lie = answer(question, 0, &lie);
                let mut other_id = lie.clone();
                other_id[0] ^= 1;
                send(&other_id, false);
                send(&lie[..lie.len() - 1], false);
                send(&[], false);
                // A well-formed answer from another port.
                send(&lie, true);
                send(&answer(question, 0, &honest), false);
                // A well-formed answer that comes after the correct one.
                send(&lie, false);
            }
        }
    }
}

/// The name in the question, and the position where the question ends. The last four bytes of a question are the record
/// type and the class. So the lower byte of the type is three bytes before the end.
fn question(query: &[u8]) -> (String, usize) {
    let (mut at, mut labels) = (12, Vec::new());
    while query[at] != 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8_lossy(&query[at + 1..end]).into_owned());
        at = end;
    }
    (labels.join("."), at + 5)
}

fn octets(ip: IpAddr, kind: u8) -> Option<Vec<u8>> {
    match ip {
        IpAddr::V4(ip) if kind == A => Some(ip.octets().to_vec()),
        IpAddr::V6(ip) if kind == AAAA => Some(ip.octets().to_vec()),
        _ => None,
    }
}

/// An answer with these addresses. `code` is 0 without an error, 2 for SERVFAIL, and 3 for NXDOMAIN.
fn answer(question: &[u8], code: u8, addresses: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = question.to_vec();
    let [high, low] = u16::try_from(addresses.len()).unwrap().to_be_bytes();
    bytes[2..12].copy_from_slice(&[0x81, 0x80 | code, 0, 1, high, low, 0, 0, 0, 0]);
    for octets in addresses {
        // A pointer to the name in the question, the record type, the class, and a time to live of 60 s.
        bytes.extend([0xc0, 12, 0, if octets.len() == 4 { A } else { AAAA }, 0, 1, 0, 0, 0, 60, 0]);
        bytes.push(octets.len() as u8);
        bytes.extend(octets);
    }
    bytes
}
