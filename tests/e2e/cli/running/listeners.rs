//! No address can keep other clients away from a listener by stalling.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::deployment::Pair;
use super::server::{STEP_TIMEOUT, Server};
use super::turn::tls;
use crate::cli::scratch::Scratch;

/// The header of a TLS handshake record whose content never arrives.
const STALLED_HELLO: &[u8] = &[0x16, 3, 1, 1, 0];
/// The limit for one source at `--raft-addr`.
const RAFT_LIMIT: usize = 256;

/// Connects from 127.0.9.`host`, and sends `start`.
async fn stall(host: u8, to: SocketAddr, start: &[u8]) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind((Ipv4Addr::new(127, 0, 9, host), 0).into()).expect("a loopback address");
    let mut stream = socket.connect(to).await.expect("a connection");
    // The server may have closed the connection already.
    let _ = stream.write_all(start).await;
    stream
}

fn is_open(stream: &TcpStream) -> bool {
    stream.try_read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Checks that the server closes a connection beyond `limit` while the earlier ones are still open,
/// which shows that a limit closed it and not a timeout.
async fn check_limit(host: u8, to: SocketAddr, start: &[u8], limit: usize) {
    let mut streams = Vec::new();
    for _ in 0..=limit {
        streams.push(stall(host, to, start).await);
    }

    let closed = streams.iter_mut().map(|stream| Box::pin(stream.read_u8()));
    let (_, index, _) =
        timeout(STEP_TIMEOUT, futures_util::future::select_all(closed)).await.expect("a close");
    streams.swap_remove(index);
    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    assert!(streams.iter().all(is_open), "{to} has no limit of {limit} for one source");
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_handshakes_do_not_delay_other_clients() {
    let dir = Scratch::new();
    let pair = Pair::start(dir.path(), &[]);

    for to in [pair.leader.http, pair.follower.http, pair.leader.stun_tls] {
        let mut stalled = Vec::new();
        for number in 0..320_u16 {
            stalled.push(stall((number % 10) as u8 + 1, to, STALLED_HELLO).await);
        }

        tls(to).await;
        assert!(stalled.iter().all(is_open), "{to} served the client only after others had timed out");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_count_against_their_source() {
    let dir = Scratch::new();
    let pair = Pair::start(dir.path(), &["--limit-connections", "8"]);

    for server in [&pair.leader, &pair.follower] {
        check_limit(1, server.http, b"", 8).await;
        check_limit(1, server.raft.expect("an address"), b"", RAFT_LIMIT).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_behind_a_tcp_proxy_have_their_own_limits() {
    let dir = Scratch::new();
    let flags = ["--limit-connections", "8", "--trusted-proxy", "127.0.9.1"];
    let server = Server::start_with(&dir.path().join("data"), 0, &flags);

    check_limit(1, server.http, b"PROXY TCP4 192.0.2.7 127.0.0.1 40001 443\r\n", 8).await;
}
