//! A STUN and TURN client that only finds out whether a server accepts a request.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use meetpoint_io::tls::client_config;
use meetpoint_turn::credentials::{PasswordAlgorithm, long_term_key, mint};
use meetpoint_turn::message::{ALLOCATE, BINDING, CREATE_PERMISSION, Class, Message, TransactionId};
use meetpoint_turn::{IntegrityKind, Secret, Transport, Writer, attr};
use rustls::{ClientConnection, StreamOwned};

pub(super) const SECRET: &str = "0123456789abcdef0123";

const UDP: (u16, &[u8]) = (attr::REQUESTED_TRANSPORT, &[17, 0, 0, 0]);
const TCP: (u16, &[u8]) = (attr::REQUESTED_TRANSPORT, &[6, 0, 0, 0]);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Binding,
    /// A Binding request without the magic cookie (RFC 3489).
    Classic,
    /// A Binding request whose response must contain the other address (RFC 5780).
    Discovery,
    Allocate,
    Mobility,
    TcpRelay,
    Permission(Ipv4Addr),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Probe {
    pub(super) server: SocketAddr,
    pub(super) transport: Transport,
    pub(super) request: Request,
}

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

enum Connection {
    Udp(UdpSocket),
    Stream(Box<dyn Stream>),
}

impl Probe {
    pub(super) fn is_accepted(&self, timeout: Duration) -> bool {
        let response =
            Connection::open(self, timeout).and_then(|mut connection| connection.send(self.request));
        let Ok(response) = response else { return false };

        let has = |kind| Message::parse(&response).is_ok_and(|message| message.attribute(kind).is_some());
        is_success(&response) && (self.request != Request::Discovery || has(attr::OTHER_ADDRESS))
    }
}

fn is_success(response: &[u8]) -> bool {
    matches!(response, [1, low, ..] if low & 0x10 == 0)
}

fn request(method: u16, attributes: &[(u16, &[u8])]) -> Writer {
    let mut id = [0; 12];
    getrandom::fill(&mut id).expect("random bytes");

    let mut writer = Writer::new(Class::Request, method, TransactionId(id));
    for (kind, value) in attributes {
        writer.attribute(*kind, value);
    }
    writer
}

impl Connection {
    fn open(probe: &Probe, timeout: Duration) -> io::Result<Self> {
        if probe.transport == Transport::Udp {
            let socket = UdpSocket::bind("0.0.0.0:0")?;
            socket.connect(probe.server)?;
            socket.set_read_timeout(Some(timeout))?;
            return Ok(Self::Udp(socket));
        }

        let tcp = TcpStream::connect_timeout(&probe.server, timeout)?;
        tcp.set_read_timeout(Some(timeout))?;
        if probe.transport == Transport::Tcp {
            return Ok(Self::Stream(Box::new(tcp)));
        }

        let config = Arc::new(client_config(|_| Ok(())).expect("a TLS configuration"));
        let tls = ClientConnection::new(config, probe.server.ip().into()).map_err(io::Error::other)?;
        Ok(Self::Stream(Box::new(StreamOwned::new(tls, tcp))))
    }

    fn send(&mut self, kind: Request) -> io::Result<Vec<u8>> {
        match kind {
            Request::Binding | Request::Discovery => self.exchange(&request(BINDING, &[]).finish()),
            Request::Classic => self.exchange(&[&[0, 1, 0, 0][..], &[7; 16]].concat()),
            Request::Allocate => self.signed(request(ALLOCATE, &[UDP])),
            Request::Mobility => self.signed(request(ALLOCATE, &[UDP, (attr::MOBILITY_TICKET, &[])])),
            Request::TcpRelay => self.signed(request(ALLOCATE, &[TCP])),
            Request::Permission(peer) => {
                let mut permission = request(CREATE_PERMISSION, &[]);
                permission.xor_address(attr::XOR_PEER_ADDRESS, (peer, 7000).into());
                self.signed_all(vec![request(ALLOCATE, &[UDP]), permission])
            }
        }
    }

    fn signed(&mut self, writer: Writer) -> io::Result<Vec<u8>> {
        self.signed_all(vec![writer])
    }

    /// Requests a challenge, sends the requests with credentials, and returns the last response.
    fn signed_all(&mut self, writers: Vec<Writer>) -> io::Result<Vec<u8>> {
        let challenge = self.exchange(&request(ALLOCATE, &[UDP]).finish())?;
        let challenge = Message::parse(&challenge).map_err(|_| io::ErrorKind::InvalidData)?;
        let realm = challenge.attribute(attr::REALM).ok_or(io::ErrorKind::InvalidData)?;
        let nonce = challenge.attribute(attr::NONCE).ok_or(io::ErrorKind::InvalidData)?;

        let until_s = SystemTime::UNIX_EPOCH.elapsed().expect("a clock").as_secs() + 3600;
        let (username, password) = mint(&Secret::new(SECRET.as_bytes()).expect("a secret"), "anna", until_s);
        let name = String::from_utf8_lossy(realm);
        let key =
            long_term_key(PasswordAlgorithm::Md5, IntegrityKind::Sha1, &username, &name, password.as_bytes());

        let mut response = Vec::new();
        for mut writer in writers {
            writer.attribute(attr::USERNAME, username.as_bytes());
            writer.attribute(attr::REALM, realm);
            writer.attribute(attr::NONCE, nonce);
            writer.integrity(&key);
            response = self.exchange(&writer.finish())?;
        }
        Ok(response)
    }

    fn exchange(&mut self, request: &[u8]) -> io::Result<Vec<u8>> {
        let mut response = vec![0; 2048];
        let len = match self {
            Self::Udp(socket) => {
                socket.send(request)?;
                socket.recv(&mut response)?
            }
            Self::Stream(stream) => {
                stream.write_all(request)?;
                stream.read(&mut response)?
            }
        };

        response.truncate(len);
        Ok(response)
    }
}
