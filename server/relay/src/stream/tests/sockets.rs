//! Tests of the listeners with real TCP and TLS connections on loopback.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_io::tls::crypto_provider;
use meetpoint_turn::StreamListener;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName};
use rustls::{ClientConfig, ProtocolVersion, RootCertStore, ServerConfig, SupportedProtocolVersion};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{LISTENER, MAGIC_COOKIE, STREAMS, Shard, binding, is_answer};
use crate::sockets::{StreamKind, StreamSocket, bind_stream};
use crate::stream::limiter::StreamLimits;
use crate::stream::{ListenerContext, Streams};
use crate::udp::Inboxes;

/// An address of this machine from which the tests connect as a proxy.
const PROXY: &str = "127.0.0.9/32";

/// TCP and TLS listeners on loopback, and the shard behind them.
struct Rig {
    tcp: SocketAddr,
    tls: SocketAddr,
    certificate: CertificateDer<'static>,
    tasks: TaskTracker,
    stop: CancellationToken,
    run: JoinHandle<()>,
}

/// A server's configuration with a new certificate for `localhost`, and that certificate.
fn tls_config() -> (Arc<ServerConfig>, CertificateDer<'static>) {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let certificate = made.cert.der().clone();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    (Arc::new(builder.with_single_cert(vec![certificate.clone()], key.into()).unwrap()), certificate)
}

/// A listener on a free port for each of these transports.
fn bind(ip: IpAddr, kinds: &[StreamKind]) -> Vec<StreamSocket> {
    kinds.iter().map(|kind| bind_stream(*kind, SocketAddr::new(ip, 0)).unwrap()).collect()
}

impl Rig {
    fn new(ip: impl Into<IpAddr>) -> Self {
        Self::with_limits(ip, StreamLimits::default())
    }

    fn with_limits(ip: impl Into<IpAddr>, limits: StreamLimits) -> Self {
        let (config, certificate) = tls_config();
        let sockets = bind(ip.into(), &[StreamKind::Tcp, StreamKind::Tls]);
        let (tcp, tls) = (sockets[0].addr, sockets[1].addr);
        let mut streams = Streams::new(sockets, LISTENER, config, vec![PROXY.parse().unwrap()]);
        streams.limits = limits;
        let addrs = [tcp, tls, tcp, tls];
        let expected: Vec<_> =
            STREAMS.into_iter().zip(addrs).map(|(of, addr)| StreamListener { addr, ..of }).collect();
        assert_eq!(streams.listeners(), expected);

        let (inbox, mut shard) = Shard::new();
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let inboxes = Inboxes::new(vec![inbox]);
        let context = ListenerContext { inboxes, tasks: tasks.clone(), stop: stop.clone() };
        let stopped = stop.clone();
        let run = tokio::spawn(async move {
            let turning = async {
                loop {
                    while shard.step() {}
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            tokio::select! {
                () = turning => {}
                run = streams.run(context) => run.unwrap(),
            }
            assert!(stopped.is_cancelled());
            while shard.closed < shard.opened {
                shard.step();
                tokio::task::yield_now().await;
            }
        });
        Self { tcp, tls, certificate, tasks, stop, run }
    }

    async fn handshake(
        &self,
        to: SocketAddr,
        version: &'static SupportedProtocolVersion,
        protocols: &[&str],
    ) -> std::io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).unwrap();
        let builder = ClientConfig::builder_with_provider(Arc::new(crypto_provider()));
        let builder = builder.with_protocol_versions(&[version]).unwrap();
        let mut config = builder.with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let stream = TcpStream::connect(to).await.unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        TlsConnector::from(Arc::new(config)).connect(name, stream).await
    }

    async fn end(self) {
        self.stop.cancel();
        self.run.await.unwrap();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Reads one answer.
async fn answer(stream: &mut (impl AsyncRead + Unpin)) -> Vec<u8> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await.unwrap();
    let mut rest = vec![0; 16 + usize::from(u16::from_be_bytes([head[2], head[3]]))];
    stream.read_exact(&mut rest).await.unwrap();
    [&head[..], &rest].concat()
}

async fn check(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    // Two frames in one segment, then one over three.
    stream.write_all(&[binding(1), binding(2)].concat()).await.unwrap();
    stream.flush().await.unwrap();
    for id in [1, 2] {
        assert!(is_answer(&answer(&mut stream).await, id));
    }
    let request = binding(3);
    for part in [&request[..3], &request[3..19], &request[19..]] {
        stream.write_all(part).await.unwrap();
        stream.flush().await.unwrap();
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(is_answer(&answer(&mut stream).await, 3));
}

#[tokio::test]
async fn bindings_are_answered_over_tcp_and_tls() {
    let loopbacks = [Ipv4Addr::LOCALHOST.into(), IpAddr::from(Ipv6Addr::LOCALHOST)];
    for ip in loopbacks {
        let rig = Rig::new(ip);
        check(TcpStream::connect(rig.tcp).await.unwrap()).await;
        check(rig.handshake(rig.tls, &rustls::version::TLS12, &[]).await.unwrap()).await;
        check(rig.handshake(rig.tls, &rustls::version::TLS13, &[]).await.unwrap()).await;
        // Each port accepts both transports.
        check(TcpStream::connect(rig.tls).await.unwrap()).await;
        check(rig.handshake(rig.tcp, &rustls::version::TLS13, &[]).await.unwrap()).await;
        rig.end().await;
    }
}

/// RFC 7443, section 3.
#[tokio::test]
async fn alpn_is_negotiated_if_offered() {
    let rig = Rig::new(Ipv4Addr::LOCALHOST);
    for (offered, expected) in [
        (&[][..], Some(None)),
        (&["stun.turn"], Some(Some("stun.turn"))),
        (&["stun.nat-discovery"], Some(Some("stun.nat-discovery"))),
        (&["h2", "stun.turn"], Some(Some("stun.turn"))),
        (&["http/1.1"], None),
    ] {
        let shaken = rig.handshake(rig.tls, &rustls::version::TLS13, offered).await.ok();
        let agreed = shaken.as_ref().map(|stream| stream.get_ref().1.alpn_protocol());
        assert_eq!(agreed, expected.map(|name: Option<&str>| name.map(str::as_bytes)), "{offered:?}");
        let version = shaken.map(|stream| stream.get_ref().1.protocol_version());
        assert!(version.is_none_or(|version| version == Some(ProtocolVersion::TLSv1_3)));
    }
    rig.end().await;
}

/// With TCP switched off, no port accepts a connection without TLS, and the reverse.
#[test]
fn a_transport_that_is_off_has_no_listener() {
    let check = |kinds: &[StreamKind], expect: &[Option<u8>]| {
        let sockets = bind(Ipv4Addr::LOCALHOST.into(), kinds);
        let streams = Streams::new(sockets, LISTENER, tls_config().0, Vec::new());
        let others: Vec<_> = streams.ports().iter().map(|port| port.other.map(|id| id.0)).collect();
        assert_eq!(others, expect);
    };
    check(&[StreamKind::Tcp, StreamKind::Tls], &[Some(3), Some(4)]);
    check(&[StreamKind::Tls], &[None]);
    check(&[StreamKind::Tcp], &[None]);
}

/// The XOR-MAPPED-ADDRESS that a client behind a proxy is told is its own.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
async fn proxies_name_the_client() {
    let rig = Rig::new(Ipv4Addr::LOCALHOST);
    let ask = async |from: [u8; 4]| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((from, 0).into()).unwrap();
        let mut stream = socket.connect(rig.tcp).await.unwrap();
        stream.write_all(b"PROXY TCP4 20.0.0.7 20.0.0.1 40001 3478\r\n").await.unwrap();
        stream.write_all(&binding(1)).await.unwrap();
        let mut head = [0; 32];
        stream.read_exact(&mut head).await.ok()?;
        let mapped: [u8; 4] = head[28..].try_into().unwrap();
        Some(std::array::from_fn(|at| mapped[at] ^ MAGIC_COOKIE[at]))
    };
    assert_eq!(ask([127, 0, 0, 9]).await, Some([20, 0, 0, 7]));
    assert_eq!(ask([127, 0, 0, 8]).await, None, "no trusted proxy");
    rig.end().await;
}

#[tokio::test]
async fn garbage_is_not_answered() {
    let rig = Rig::new(Ipv4Addr::LOCALHOST);
    for addr in [rig.tcp, rig.tls] {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        stream.write_all(b"\xFF\xFE\xFD\xFC\xFB\xFA\xF9\xF8").await.unwrap();
        let mut rest = Vec::new();
        // The only allowed answer is a TLS alert.
        let end = stream.read_to_end(&mut rest).await;
        assert!(end.is_err() || rest.len() <= 7, "{rest:?}");
    }
    rig.end().await;
}

/// The paused clock advances whenever all tasks wait.
#[tokio::test(start_paused = true)]
async fn stalled_handshake_times_out() {
    let rig = Rig::new(Ipv4Addr::LOCALHOST);
    for begun in [&b""[..], b"\x16\x03\x01\x02\x00\x01"] {
        let started = tokio::time::Instant::now();
        let mut stream = TcpStream::connect(rig.tls).await.unwrap();
        stream.write_all(begun).await.unwrap();
        assert!(!matches!(stream.read(&mut [0; 64]).await, Ok(1..)));
        let waited = started.elapsed();
        assert!((9..20).contains(&waited.as_secs()), "{waited:?}");
    }
    rig.end().await;
}

#[tokio::test]
async fn all_ports_share_the_limit_of_a_source() {
    let rig = Rig::with_limits(Ipv4Addr::LOCALHOST, StreamLimits { total: 3, per_source: 2 });
    let asks = async |addr| {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        stream.write_all(&binding(1)).await.unwrap();
        // A refused connection is reset or closed.
        let is_served = matches!(stream.read(&mut [0; 64]).await, Ok(1..));
        is_served.then_some(stream)
    };
    let (first, second) = (asks(rig.tcp).await.unwrap(), asks(rig.tcp).await.unwrap());
    for addr in [rig.tcp, rig.tls] {
        assert!(asks(addr).await.is_none());
    }
    drop(first);
    let third = loop {
        if let Some(third) = asks(rig.tcp).await {
            break third;
        }
    };
    drop((second, third));
    rig.end().await;
}
