//! The arguments of etcd, and the request that shows whether a member leads.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::time::Duration;

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// Where clients reach a member.
pub fn client_url(member: Ipv4Addr) -> String {
    format!("http://{member}:{CLIENT_PORT}")
}

/// The arguments of one member, except for its data directory and [`initial_cluster`].
pub(crate) fn arguments(address: Ipv4Addr) -> [String; 6] {
    [
        format!("--name={address}"),
        format!("--listen-peer-urls=http://{address}:{PEER_PORT}"),
        format!("--initial-advertise-peer-urls=http://{address}:{PEER_PORT}"),
        format!("--listen-client-urls={}", client_url(address)),
        format!("--advertise-client-urls={}", client_url(address)),
        "--log-level=error".into(),
    ]
}

/// The argument that lists all members.
pub fn initial_cluster(members: &[Ipv4Addr]) -> String {
    let member = |address: &Ipv4Addr| format!("{address}=http://{address}:{PEER_PORT}");
    format!("--initial-cluster={}", members.iter().map(member).collect::<Vec<_>>().join(","))
}

/// Whether a member considers itself the leader.
pub(crate) fn leads(member: Ipv4Addr) -> io::Result<bool> {
    let address = SocketAddrV4::new(member, CLIENT_PORT).into();
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(b"POST /v3/maintenance/status HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(is_leader(&answer))
}

/// Whether the member that sent this answer is the leader. Ids are decimal numbers in quotes. If there is no leader,
/// the field `leader` is missing.
fn is_leader(answer: &str) -> bool {
    let value = |key: &str| answer.split_once(key)?.1.split('"').next();
    let own = value("\"member_id\":\"");
    own.is_some() && own == value("\"leader\":\"")
}

#[cfg(test)]
mod tests {
    use super::is_leader;

    #[test]
    fn member_leads_if_the_leader_id_is_its_own() {
        let answer = |leader| {
            format!(
                "HTTP/1.0 200 OK\r\n\r\n{{\"header\":{{\"cluster_id\":\"5\",\"member_id\":\"71\"}}{leader}}}"
            )
        };
        assert!(is_leader(&answer(",\"leader\":\"71\"")));
        assert!(!is_leader(&answer(",\"leader\":\"7\"")));
        assert!(!is_leader(&answer("")));
        assert!(!is_leader(""));
    }
}
