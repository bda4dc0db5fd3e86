//! Two or more nodes on real sockets of the loopback interface.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use meetpoint_test_support::binary::STEP_TIMEOUT;
use quinn::{ConnectionError, RecvStream, SendStream};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::clock;
use crate::socket::demux::StunDatagram;
use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::mux::{BindAddrs, SocketStats};

mod abort;
mod admission;
mod budget;
mod datagrams;
#[cfg(target_os = "linux")]
mod jumbo;
mod key_exchange;
mod linger;
mod paths;
mod protocols;
#[cfg(target_os = "linux")]
mod replacement;

impl Quic {
    /// Closes a connection when its peer is lost, for as long as the result is held.
    fn watch(&self, peer: NodeId, connection: &Connection) -> AbortOnDropHandle<()> {
        let connection = Arc::new(connection.clone());
        let lost = self.lost(peer, Arc::clone(&connection));
        AbortOnDropHandle::new(tokio::spawn(
            async move { connection.close(CLOSE_LOST, lost.await.as_bytes()) },
        ))
    }

    /// Runs the flow control of a connection for as long as the result is held.
    fn tune(&self, peer: NodeId, connection: &Connection) -> AbortOnDropHandle<&'static str> {
        Flow::of(connection).multiplex(connection);
        // These tests accept streams from quinn directly.
        futures_util::FutureExt::now_or_never(
            Flow::of(connection).watch_accept(std::future::pending::<()>()),
        );

        let connection = Arc::new(connection.clone());
        let datagrams = Arc::new(Backlog::new(Arc::clone(&connection)));
        AbortOnDropHandle::new(tokio::spawn(self.control_flow(peer, connection, datagrams).unwrap()))
    }

    async fn connect_by_default(&self, peer: &NodeId, rtt: Duration) -> Result<Connection, ConnectError> {
        self.connect(peer, rtt, DEFAULT_PROTOCOL.as_bytes(), Liveness::WATCHED).await
    }
}

const LOOPBACK: BindAddrs = BindAddrs { v4: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0), v6: None };

struct Node {
    id: NodeId,
    mux: Arc<Mux>,
    allowlist: Arc<PeerAllowlist>,
    quic: Quic,
    acceptor: Acceptor,
    stun: mpsc::Receiver<StunDatagram>,
    _accepting: Accepting,
}

impl Node {
    fn new(secret: u8) -> Self {
        Self::bind(secret, LOOPBACK)
    }

    fn bind(secret: u8, addrs: BindAddrs) -> Self {
        Self::with(secret, addrs, PATH_LOSS_TIMEOUT)
    }

    fn with(secret: u8, addrs: BindAddrs, path_loss_timeout: Duration) -> Self {
        Self::with_limits(secret, addrs, QuicLimits { path_loss_timeout, ..QuicLimits::default() })
    }

    fn with_limits(secret: u8, addrs: BindAddrs, limits: QuicLimits) -> Self {
        let key = NodeKey::from_secret(&[secret; 32]);
        let (mux, stun) = Mux::bind(addrs, &key.id(), Arc::default(), Arc::default()).unwrap();
        let allowlist = Arc::<PeerAllowlist>::default();
        let (quic, acceptor) = Quic::start(Arc::clone(&mux), &key, Arc::clone(&allowlist), limits).unwrap();
        let accepting = quic.accept(DEFAULT_PROTOCOL.as_bytes()).unwrap();
        Self { id: key.id(), mux, allowlist, quic, acceptor, stun, _accepting: accepting }
    }

    /// The IPv4 address, or the last one bound.
    fn addr(&self) -> SocketAddr {
        self.mux.local_addrs().last().unwrap()
    }

    fn stats(&self) -> SocketStats {
        self.mux.stats()
    }

    fn path(&self, peer: NodeId, remote: SocketAddr) {
        self.mux.paths().set(&peer, meetpoint_agent::CandidatePair::main(remote)).unwrap();
    }
}

/// Both sides know and admit each other.
fn introduce(a: &Node, b: &Node) {
    for (node, peer) in [(a, b), (b, a)] {
        assert!(node.allowlist.admit(peer.id));
        node.path(peer.id, peer.addr());
    }
}

/// Both ends of a connection from `a` to `b`.
async fn connect(a: &Node, b: &mut Node) -> (Connection, Connection) {
    let (connecting, accepted) =
        tokio::join!(a.quic.connect_by_default(&b.id, MIN_INITIAL_RTT), b.acceptor.accept());
    let (peer, accepted) = accepted.unwrap();
    assert_eq!(peer, a.id);
    (connecting.unwrap(), accepted)
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let since = clock::now();
    while !condition() {
        assert!(clock::since(since) < STEP_TIMEOUT, "waited in vain until {what}");
        sleep(Duration::from_millis(1)).await;
    }
}

/// Bytes that tell their place, so that loss, repetition and mixing show.
fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|at| u8::try_from((at ^ (at >> 8) ^ (at >> 16)) & 0xff).unwrap()).collect()
}

async fn echo((mut send, mut recv): (SendStream, RecvStream)) {
    tokio::io::copy(&mut recv, &mut send).await.unwrap();
    send.finish().unwrap();
}

/// Sends `data` in chunks from `from` and reads it back, echoed by `to`; `between` runs before
/// each chunk.
async fn echo_between(from: &Connection, to: &Connection, data: &[u8], between: impl Fn(usize)) {
    let to = to.clone();
    let echoing = tokio::spawn(async move { echo(to.accept_bi().await.unwrap()).await });
    let (mut send, mut recv) = from.open_bi().await.unwrap();
    let sending = async {
        for (number, chunk) in data.chunks(64 << 10).enumerate() {
            between(number);
            send.write_all(chunk).await.unwrap();
        }
        send.finish().unwrap();
    };
    let ((), back) = tokio::join!(sending, recv.read_to_end(data.len() + 1));
    assert!(back.unwrap() == data, "the echo differs");
    echoing.await.unwrap();
}

/// Datagrams may be lost, so each is sent until its echo is there.
async fn datagrams_between(from: &Connection, to: &Connection) {
    let to = to.clone();
    let echoing = tokio::spawn(async move {
        while let Ok(datagram) = to.read_datagram().await {
            let _ = to.send_datagram(datagram);
        }
    });
    for number in 0..50 {
        let datagram = vec![number; max_datagram_len(from).unwrap()];
        timeout(STEP_TIMEOUT, async {
            loop {
                from.send_datagram(datagram.clone().into()).unwrap();
                let answer = timeout(Duration::from_millis(200), from.read_datagram()).await;
                if answer.is_ok_and(|bytes| bytes.unwrap() == datagram) {
                    return;
                }
            }
        })
        .await
        .unwrap();
    }
    echoing.abort();
}

async fn check_echo(addrs: BindAddrs) {
    let (a, mut b) = (Node::bind(1, addrs), Node::bind(2, addrs));
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    assert_eq!((raw_key::peer_of(&ab), raw_key::peer_of(&ba)), (Some(b.id), Some(a.id)));
    let _tuning = [a.quic.tune(b.id, &ab), b.quic.tune(a.id, &ba)];
    let data = pattern(4 << 20);
    let both_ways =
        async { tokio::join!(echo_between(&ab, &ba, &data, |_| ()), echo_between(&ba, &ab, &data, |_| ())) };
    timeout(STEP_TIMEOUT, both_ways).await.unwrap();
    datagrams_between(&ab, &ba).await;
    datagrams_between(&ba, &ab).await;

    tokio::join!(a.quic.close("done"), async {
        let reason = ba.closed().await;
        assert!(
            matches!(&reason, ConnectionError::ApplicationClosed(close) if close.error_code == CLOSE_DONE),
            "{reason}"
        );
    });
    assert_eq!((a.stats().unverified, b.stats().unverified), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn four_mebibytes_and_datagrams_both_ways_by_ipv4() {
    check_echo(BindAddrs { v4: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0), v6: None }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn four_mebibytes_and_datagrams_both_ways_by_ipv6() {
    let v6 = SocketAddrV6::new(Ipv6Addr::LOCALHOST, 0, 0, 0);
    if UdpSocket::bind(v6).await.is_err() {
        eprintln!("skipped: this host has no IPv6 loopback");
        return;
    }
    check_echo(BindAddrs { v4: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0), v6: Some(v6) }).await;
}
