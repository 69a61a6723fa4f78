//! Requests with random damage.

use super::*;

/// The tests damage copies of these requests. Without damage, the server accepts all of them except the last one, which
/// has a `Transfer-Encoding`.
const SEEDS: [&[u8]; 6] = [
    b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n",
    b"POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nabcde",
    b"HEAD /list HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
    b"GET /list HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
    b"POST /small?a=%41&b HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\nabcd",
    b"\r\nGET http://x/hello?y=1 HTTP/1.1\r\nHost: x\r\nAccept: text/plain\r\nTransfer-Encoding: a\r\n\r\n",
];

/// The tests insert these bytes at random places of a request.
const PIECES: [&[u8]; 12] = [
    b"\r\n",
    b"\n",
    b"\r",
    b"\r\n\r\n",
    b" ",
    b":",
    b"\0",
    b"\xff",
    b"HTTP/1.1",
    b"Content-Length: 3\r\n",
    b"Transfer-Encoding: chunked\r\n",
    b"Expect: 100-continue\r\n",
];

/// Pseudorandom numbers: xorshift64 (Marsaglia 2003). The first state must not be 0.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) as usize % bound
    }

    fn mutate(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..self.below(3) {
            let at = self.below(bytes.len() + 1);
            match self.below(5) {
                0 if at < bytes.len() => bytes[at] ^= 1 << self.below(8),
                1 if at < bytes.len() => drop(bytes.remove(at)),
                2 => drop(bytes.splice(at..at, PIECES[self.below(PIECES.len())].iter().copied())),
                3 => bytes.truncate(at),
                _ => drop(bytes.splice(at..at, SEEDS[self.below(SEEDS.len())].iter().copied())),
            }
        }
    }
}

#[test]
fn slots_are_free_after_clients_with_damaged_requests_have_gone() {
    let mut world = World::new();
    let mut random = Random(0x6d69_6467_6521);
    let mut clients: Vec<Client> = Vec::new();
    for _ in 0..100_000 {
        let mut bytes = SEEDS[random.below(SEEDS.len())].to_vec();
        random.mutate(&mut bytes);
        if clients.is_empty() || random.below(3) == 0 {
            clients.push(world.connect());
        }
        let at = random.below(clients.len());
        let split = random.below(bytes.len() + 1);
        // Sending fails if the server has closed the connection already.
        let client = &mut clients[at];
        let _ = client.try_send(&bytes[..split]);
        world.round();
        let _ = client.try_send(&bytes[split..]);
        world.round();
        client.read(random.below(20_000));
        if clients.len() > 2 * SERVED || random.below(16) == 0 {
            let gone = random.below(clients.len());
            clients.swap_remove(gone);
        }
        if random.below(8) == 0 {
            world.now += Duration::from_millis(random.below(500) as u64);
        }
    }
    let stats = world.server.stats();
    assert!(stats.requests > 10_000 && stats.refused > 10_000, "answers and refusals: {stats:?}");
    assert!(stats.timeouts > 0 && stats.evicted > 0, "time-outs and evictions: {stats:?}");

    drop(clients);
    world.settle();
    assert_eq!(world.server.poll_timeout(), None, "all slots are free");
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
}
