//! Starts clusters, with or without a council, and sends requests to the first node of a cluster.

use midge::council::Constants;

use super::*;

/// A cluster of `count` nodes. The node `founder` has founded a council, and leads it.
pub(super) fn founded(count: usize, founder: usize) -> World<Cluster> {
    founded_by(started(count), founder)
}

/// Lets the node `founder` found a council, and runs the cluster until that node leads.
pub(super) fn founded_by(mut cluster: Cluster, founder: usize) -> World<Cluster> {
    cluster.nodes[founder].found(START, Constants::DEFAULT).unwrap();
    cluster.run(Duration::from_secs(12));
    world(cluster)
}

/// A cluster of `count` nodes without a council. The nodes join through the first one.
pub(super) fn started(count: usize) -> Cluster {
    let nodes = (0..count).map(|at| {
        let mut node = Box::new(Node::EMPTY);
        let name = format!("node-{at}");
        let tags = if at == 0 { "port=5432" } else { "" };
        let config = Config {
            tags,
            id: id(at),
            // The founder of a council takes the first fencing token from its clock. With the epoch 0, the founder does
            // not know the time, so the first leader has the token 2.
            epoch: 0,
            ..Config::new(&name, address(at))
        };
        node.init(&config, [at as u8; 32], at as u64, START).unwrap();
        if at > 0 {
            node.join(START, address(0)).unwrap();
        }
        node
    });
    Cluster { now: START, ready: true, ..Cluster::of(nodes.collect()) }
}

/// A server with the API of the first node of this cluster.
pub(super) fn world(cluster: Cluster) -> World<Cluster> {
    let now = cluster.now;
    let mut world = World::with(cluster);
    world.now = now;
    world
}

/// The id of the node `at`.
pub(super) fn id(at: usize) -> u64 {
    0x0123_4567_89ab_cd00 + at as u64 * 0x1_0000_0001
}

impl World<Cluster> {
    pub(super) fn run_ms(&mut self, ms: u64) {
        self.app.run(Duration::from_millis(ms));
        self.now = self.app.now;
    }

    /// Runs the nodes while the network loses all datagrams.
    pub(super) fn run_ms_without_network(&mut self, ms: u64) {
        for _ in 0..ms / 20 {
            self.now += Duration::from_millis(20);
            for node in &mut self.app.nodes {
                node.handle_timeout(self.now);
                while let Some((change, _)) = node.poll_persist() {
                    node.handle_persisted(self.now, change);
                }
                while node.poll_transmit(self.now, &mut [0; MTU_BYTES]).is_some() {}
            }
        }
        self.app.now = self.now;
    }

    /// Sends a request to the first node, and runs the cluster until there is an answer. Returns the answer, and how
    /// many milliseconds of simulated time this took.
    pub(super) fn request_with_time(&mut self, request: &str) -> (Answer, u64) {
        let mut client = self.connect();
        client.send(format!("{request} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes());
        for round in 0..500 {
            self.exchange(&mut client);
            if let Some(answer) = client.take() {
                return (answer, round * 20);
            }
            self.run_ms(20);
        }
        panic!("{request} is never answered");
    }

    /// Sends a request like [`request_with_time`](Self::request_with_time). Returns the status and the JSON of the
    /// answer.
    pub(super) fn request_json(&mut self, request: &str) -> (u16, Value) {
        let (answer, _) = self.request_with_time(request);
        (answer.status, json(&answer))
    }

    /// Why the first node knows no leader.
    pub(super) fn trouble(&mut self) -> String {
        let (_, answer) = self.request_json("GET /v1/leader");
        answer["trouble"].as_str().unwrap_or_else(|| panic!("no trouble: {answer}")).into()
    }

    /// Removes all nodes but the first `count` ones.
    pub(super) fn keep_first(&mut self, count: usize) {
        self.app.nodes.truncate(count);
    }

    pub(super) fn leads(&self, at: usize) -> bool {
        matches!(self.app.nodes[at].leader(self.now, None).valid, Validity::Yes(_))
    }
}
