//! A TURN client of a few lines, over UDP, TCP or TLS. The tests of the binary use it too.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Mutex;
use std::time::{SystemTime, UNIX_EPOCH};

use meetpoint_turn::credentials::{PasswordAlgorithm, long_term_key, mint};
use meetpoint_turn::frame::frame_len;
use meetpoint_turn::message::{ALLOCATE, Class, Message, REFRESH, SEND, TransactionId};
use meetpoint_turn::{IntegrityKey, IntegrityKind, Secret, Writer, attr};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::binary::STEP_TIMEOUT;
/// UDP between relay and peer, which each Allocate asks for.
pub const TRANSPORT: (u16, &[u8]) = (attr::REQUESTED_TRANSPORT, &[17, 0, 0, 0]);

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub enum Wire {
    Udp(UdpSocket),
    /// A stream, with the bytes of an incomplete frame.
    Stream(Box<dyn Stream>, Vec<u8>),
}

/// Connects a socket from a port that `server` has not seen. The allocation of a dropped client lives on, so a client that got the
/// same port from the kernel would be refused with 437 (RFC 8656, section 7.2).
pub fn fresh_socket(server: SocketAddr, bind: impl Fn() -> std::net::UdpSocket) -> UdpSocket {
    static USED: Mutex<BTreeSet<(SocketAddr, SocketAddr)>> = Mutex::new(BTreeSet::new());
    let is_fresh = |socket: &std::net::UdpSocket| {
        USED.lock().expect("a lock").insert((socket.local_addr().expect("an address"), server))
    };
    let socket = std::iter::repeat_with(bind).find(is_fresh).expect("a socket");
    socket.connect(server).expect("a route");
    socket.set_nonblocking(true).expect("a socket that does not block");
    UdpSocket::from_std(socket).expect("a runtime")
}

impl Wire {
    pub fn udp(server: SocketAddr) -> Self {
        Self::Udp(fresh_socket(server, || std::net::UdpSocket::bind("127.0.0.1:0").expect("a socket")))
    }

    pub fn stream(stream: impl Stream + 'static) -> Self {
        Self::Stream(Box::new(stream), Vec::new())
    }

    pub async fn send(&mut self, message: &[u8]) {
        match self {
            Self::Udp(socket) => assert_eq!(socket.send(message).await.expect("sent"), message.len()),
            Self::Stream(stream, _) => {
                // RFC 8656, section 12.5: over a stream ChannelData is padded to four bytes.
                let mut padded = message.to_vec();
                padded.resize(message.len().next_multiple_of(4), 0);
                stream.write_all(&padded).await.expect("written");
                stream.flush().await.expect("written");
            }
        }
    }

    pub async fn receive(&mut self) -> Vec<u8> {
        match self {
            Self::Udp(socket) => {
                let mut buffer = vec![0; 65_536];
                let received = timeout(STEP_TIMEOUT, socket.recv(&mut buffer)).await.expect("lost");
                buffer.truncate(received.expect("received"));
                buffer
            }
            Self::Stream(stream, read) => loop {
                if let Some(len) = frame_len(read).expect("frames").filter(|len| *len <= read.len()) {
                    return read.drain(..len).collect();
                }
                let more = timeout(STEP_TIMEOUT, stream.read_buf(read)).await.expect("lost").expect("read");
                assert!(more > 0, "the server has closed the stream");
            },
        }
    }
}

pub struct Client {
    pub wire: Wire,
    username: String,
    key: IntegrityKey,
    realm: Vec<u8>,
    pub nonce: Vec<u8>,
    next_id: u32,
}

impl Client {
    /// By UDP, with credentials that it mints for itself by the secret in the data directory.
    pub async fn new(server: SocketAddr, data: &Path, user: &str) -> Self {
        Self::over(Wire::udp(server), data, user).await
    }

    /// Like [`Self::new`], over any transport.
    pub async fn over(wire: Wire, data: &Path, user: &str) -> Self {
        let secret = std::fs::read_to_string(data.join("credential-secret")).expect("a secret");
        let secret = Secret::new(secret.trim().as_bytes()).expect("a secret");
        let now_unix_s = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs();
        let (username, password) = mint(&secret, user, now_unix_s + 600);
        Self::log_in_over(wire, &username, &password).await
    }

    /// By UDP, with these credentials.
    pub async fn with(server: SocketAddr, username: &str, password: &str) -> Self {
        Self::log_in_over(Wire::udp(server), username, password).await
    }

    /// Like [`Self::with`], over any transport.
    pub async fn log_in_over(wire: Wire, username: &str, password: &str) -> Self {
        let (username, key) = (username.to_owned(), IntegrityKey::new(IntegrityKind::Sha1, b""));
        let mut client = Self { wire, username, key, realm: vec![], nonce: vec![], next_id: 0 };
        let mut writer = client.writer(Class::Request, ALLOCATE);
        writer.attribute(TRANSPORT.0, TRANSPORT.1);
        client.wire.send(&writer.finish()).await;
        let challenge = client.wire.receive().await;
        let challenge = Message::parse(&challenge).expect("STUN");
        client.realm = challenge.attribute(attr::REALM).expect("a challenge").to_vec();
        client.nonce = challenge.attribute(attr::NONCE).expect("a challenge").to_vec();
        client.log_in(password);
        client
    }

    /// Uses this password from now on.
    pub fn log_in(&mut self, password: &str) {
        let realm = std::str::from_utf8(&self.realm).expect("UTF-8");
        let (algorithm, kind) = (PasswordAlgorithm::Md5, IntegrityKind::Sha1);
        self.key = long_term_key(algorithm, kind, &self.username, realm, password.as_bytes());
    }

    fn writer(&mut self, class: Class, method: u16) -> Writer {
        self.next_id += 1;
        let mut id = [0; 12];
        id[..4].copy_from_slice(&self.next_id.to_be_bytes());
        Writer::new(class, method, TransactionId(id))
    }

    /// The response to a signed request.
    pub async fn signed(
        &mut self,
        method: u16,
        attributes: &[(u16, &[u8])],
        peer: Option<SocketAddr>,
    ) -> Vec<u8> {
        let mut writer = self.writer(Class::Request, method);
        for (kind, value) in attributes {
            writer.attribute(*kind, value);
        }
        if let Some(peer) = peer {
            writer.xor_address(attr::XOR_PEER_ADDRESS, peer);
        }
        writer.attribute(attr::USERNAME, self.username.as_bytes());
        writer.attribute(attr::REALM, &self.realm);
        writer.attribute(attr::NONCE, &self.nonce);
        writer.integrity(&self.key);
        self.wire.send(&writer.finish()).await;
        self.wire.receive().await
    }

    /// The error code in the response, if there is one.
    pub async fn code(
        &mut self,
        method: u16,
        attributes: &[(u16, &[u8])],
        peer: Option<SocketAddr>,
    ) -> Option<u16> {
        let response = self.signed(method, attributes, peer).await;
        error_code(&Message::parse(&response).expect("STUN"))
    }

    pub async fn refresh(&mut self) -> Option<u16> {
        self.code(REFRESH, &[], None).await
    }

    /// Ends its allocation.
    pub async fn release(&mut self) {
        assert_eq!(self.code(REFRESH, &[(attr::LIFETIME, &[0; 4])], None).await, None);
    }

    /// The class of the response, and the relayed address if it has one.
    pub async fn ask(
        &mut self,
        method: u16,
        attributes: &[(u16, &[u8])],
        peer: Option<SocketAddr>,
    ) -> (Class, Option<SocketAddr>) {
        let response = self.signed(method, attributes, peer).await;
        let response = Message::parse(&response).expect("STUN");
        assert!(response.method() == method && response.verify(&self.key));
        (response.class(), relayed_address(&response))
    }

    pub async fn allocate(&mut self) -> SocketAddr {
        let response = self.signed(ALLOCATE, &[TRANSPORT], None).await;
        let response = Message::parse(&response).expect("STUN");
        assert_eq!(error_code(&response), None, "the allocation is refused");
        assert!(response.method() == ALLOCATE && response.verify(&self.key));
        relayed_address(&response).expect("a relayed address")
    }

    pub async fn send(&mut self, peer: SocketAddr, data: &[u8]) {
        let mut writer = self.writer(Class::Indication, SEND);
        writer.xor_address(attr::XOR_PEER_ADDRESS, peer);
        writer.attribute(attr::DATA, data);
        self.wire.send(&writer.finish()).await;
    }

    pub async fn data(&mut self) -> Vec<u8> {
        let datagram = self.wire.receive().await;
        Message::parse(&datagram).expect("STUN").attribute(attr::DATA).expect("data").to_vec()
    }
}

fn error_code(response: &Message<'_>) -> Option<u16> {
    response.attribute(attr::ERROR_CODE).map(|value| u16::from(value[2]) * 100 + u16::from(value[3]))
}

fn relayed_address(response: &Message<'_>) -> Option<SocketAddr> {
    // Port and address are masked with the magic cookie.
    let value = response.attribute(attr::XOR_RELAYED_ADDRESS)?;
    let ip = [value[4] ^ 0x21, value[5] ^ 0x12, value[6] ^ 0xA4, value[7] ^ 0x42];
    Some(SocketAddr::from((ip, u16::from_be_bytes([value[2] ^ 0x21, value[3] ^ 0x12]))))
}
