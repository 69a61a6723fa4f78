//! Datagrams that no member has sent.

use std::net::UdpSocket;

use midge::Address;
use midge::limits::MTU_BYTES;
use midge::rng::Rng;

use crate::flood::hello;
use crate::harness::{
    Agent, Options, cluster, cluster_with, eventually, wait_for_names, wait_for_one_view,
};

/// Sends all datagrams. After every 50 datagrams, waits until the agent answers a request. So the agent has time to
/// read the datagrams before they fill the buffer of its socket.
fn blast(socket: &UdpSocket, agent: &Agent, datagrams: impl Iterator<Item = Vec<u8>>) {
    for (i, datagram) in datagrams.enumerate() {
        // An error does not matter: the tests do not need every single datagram.
        let _ = socket.send_to(&datagram, agent.addr());
        if i % 50 == 0 {
            agent.get("/v1/status").expect("an answer");
        }
    }
}

#[test]
fn invalid_datagrams_change_nothing_and_are_counted() {
    let agents = cluster_with(3, |_| Options { period_ms: 1_000, ..Options::default() });
    wait_for_names(&agents);
    // The test does not compare states and refutations. On a busy machine, they can change without any invalid
    // datagram.
    let names_and_epochs = |agent: &Agent| -> Vec<_> {
        let rows = agent.members().unwrap();
        rows.into_iter().map(|row| (row.addr, row.name, row.epoch)).collect()
    };
    let before: Vec<_> = agents.iter().map(names_and_epochs).collect();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let own = Address::from(socket.local_addr().unwrap());
    let target = &agents[0];
    let valid = hello(own, Address::from(target.addr().parse::<std::net::SocketAddr>().unwrap()));

    let mut rng = Rng::new(6434);
    let noise = (0..5_000).map(|_| {
        let len = rng.below(MTU_BYTES as u32 + 400) as usize;
        (0..len).map(|_| rng.next() as u8).collect()
    });
    blast(&socket, target, noise);
    // The checksum covers the whole datagram, so every cut or damaged copy of the hello must be rejected.
    blast(&socket, target, (0..valid.len()).map(|len| valid[..len].to_vec()));
    let flipped = (0..valid.len() * 8).map(|bit| {
        let mut bytes = valid.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    });
    blast(&socket, target, flipped);
    let oversize = [MTU_BYTES + 1, 1_472, 9_000, 60_000].map(|len| {
        let mut bytes = valid.clone();
        bytes.resize(len, 0);
        bytes
    });
    blast(&socket, target, oversize.into_iter());

    for reason in ["short", "long", "bad_version", "bad_tag"] {
        assert!(target.rejected(reason) > 0, "{reason} was not counted");
    }
    // The checksum includes the cluster name, so a damaged datagram looks like one of another cluster.
    target.wait_for_log(&["event=foreign_cluster", &own.to_string()]);
    for (agent, before) in agents.iter().zip(before) {
        assert_eq!(names_and_epochs(agent), before, "{}", agent.log());
        assert!(!agent.log().contains("event=member_failed"), "{}", agent.log());
    }
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}

/// The answers are not larger than the requests, so nobody can use the agent to multiply traffic to a forged address.
#[test]
fn unverified_sender_is_not_listed_and_gets_no_more_bytes_than_it_sends() {
    let agents = cluster(2);
    let target = &agents[0];
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_nonblocking(true).unwrap();
    let own = Address::from(socket.local_addr().unwrap());
    let valid = hello(own, Address::from(target.addr().parse::<std::net::SocketAddr>().unwrap()));
    let mut sent = 0;
    let mut received = 0;
    let mut buffer = [0; 2_000];
    eventually("the agent answers", || {
        for _ in 0..50 {
            sent += socket.send_to(&valid, target.addr()).map_err(|e| e.to_string())?;
        }
        target.get("/v1/status")?;
        while let Ok((len, _)) = socket.recv_from(&mut buffer) {
            received += len;
        }
        if received > 0 { Ok(()) } else { Err("no answer".into()) }
    });
    assert!(received <= sent, "{received} bytes for {sent}");
    assert_eq!(target.members().unwrap().len(), 2);
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}
