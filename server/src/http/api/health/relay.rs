//! Readiness check for the relay: the server creates two allocations and sends a datagram from one
//! to the other.
//!
//! The allocations use a reserved username, so they do not count toward any real user's quota. If
//! the relay rejects them because it is at capacity, the check still passes. If the deny list
//! includes the relayed addresses, the check only creates the allocations.

use std::io;
use std::net::SocketAddr;

use meetpoint_turn::credentials::{PasswordAlgorithm, long_term_key};
use meetpoint_turn::message::{
    ALLOCATE, BINDING, CREATE_PERMISSION, Class, Message, REFRESH, SEND, TransactionId,
};
use meetpoint_turn::{Cidr, IntegrityKey, IntegrityKind, Payload, Writer, attr, read_xor_address};
use tokio::net::UdpSocket;

use super::socket_towards;
use crate::service::Service;
use crate::util::clock::UnixMs;
use crate::util::random;

/// The probe's user. It contains a space, which issued user names can't have.
const USER: &str = "the server itself";
/// The lifetime of the probe's credentials.
const LIFETIME_S: u64 = 60;
/// UDP (RFC 8656, section 18.8).
const UDP: [u8; 4] = [17, 0, 0, 0];
/// The error codes 486 (Allocation Quota Reached) and 508 (Insufficient Capacity) of RFC 8656, section 19.
const CAPACITY_ERRORS: [[u8; 2]; 2] = [[4, 86], [5, 8]];
/// The error code 440 (Address Family not Supported).
const FAMILY_NOT_SUPPORTED: [u8; 2] = [4, 40];
/// IPv6 (RFC 8656, section 18.6).
const IPV6: [u8; 4] = [2, 0, 0, 0];
const MAX_ANSWER_BYTES: usize = 1500;

/// One of the probe's two TURN clients.
struct Client {
    socket: UdpSocket,
    username: String,
    realm: Vec<u8>,
    nonce: Vec<u8>,
    key: IntegrityKey,
}

/// The result of an Allocate request.
enum Allocated {
    At(SocketAddr),
    Full,
}

fn unexpected(what: &'static str) -> io::Error {
    io::Error::other(what)
}

/// Carries a datagram from one allocation to another, and ends both.
pub(super) async fn round_trip(service: &Service, server: SocketAddr, denied: &[Cidr]) -> io::Result<()> {
    let until_s = UnixMs::now().unsigned() / 1000 + LIFETIME_S;
    let (username, password) = service.mint_for_probe(USER, until_s);
    let mut one = Client::new(server, &username, &password).await?;
    let mut other = Client::new(server, &username, &password).await?;
    let (Allocated::At(here), Allocated::At(there)) = (one.allocate().await?, other.allocate().await?) else {
        one.release().await?;
        return other.release().await;
    };

    let is_denied = denied.iter().any(|block| block.contains(here.ip()));
    let carried = if is_denied { Ok(()) } else { carry(&mut one, here, &mut other, there).await };

    one.release().await?;
    other.release().await?;
    carried
}

async fn carry(one: &mut Client, here: SocketAddr, other: &mut Client, there: SocketAddr) -> io::Result<()> {
    one.permit(there).await?;
    other.permit(here).await?;

    // On shared ports, the relay only connects two clients after both have sent an ICE check. It
    // drops the check that it handles first.
    let call = u64::from_be_bytes(random::bytes().map_err(io::Error::other)?);
    let from_one = one.send_check(there, &format!("b{call}:a{call}")).await?;
    let from_other = other.send_check(here, &format!("a{call}:b{call}")).await?;
    let (datagram, sent) = tokio::select! {
        datagram = other.receive() => (datagram?, from_one),
        datagram = one.receive() => (datagram?, from_other),
    };

    let message = Message::parse(&datagram).map_err(|_| unexpected("received an invalid STUN message"))?;
    if message.attribute(attr::DATA) == Some(&sent[..]) {
        Ok(())
    } else {
        Err(unexpected("relayed data does not match the data that was sent"))
    }
}

fn writer(class: Class, method: u16) -> io::Result<Writer> {
    let id: [u8; 12] = random::bytes().map_err(io::Error::other)?;
    Ok(Writer::new(class, method, TransactionId(id)))
}

fn allocate_request(family: Option<[u8; 4]>) -> io::Result<Writer> {
    let mut request = writer(Class::Request, ALLOCATE)?;
    request.attribute(attr::REQUESTED_TRANSPORT, &UDP);
    if let Some(family) = family {
        request.attribute(attr::REQUESTED_ADDRESS_FAMILY, &family);
    }
    Ok(request)
}

impl Client {
    /// Opens a socket, and gets realm and nonce from the relay's challenge.
    async fn new(server: SocketAddr, username: &str, password: &str) -> io::Result<Self> {
        let socket = socket_towards(server).await?;
        let mut ask = writer(Class::Request, ALLOCATE)?;
        ask.attribute(attr::REQUESTED_TRANSPORT, &UDP);
        socket.send(&ask.finish()).await?;
        let mut answer = [0; MAX_ANSWER_BYTES];
        let len = socket.recv(&mut answer).await?;
        let challenge = Message::parse(&answer[..len]).map_err(|_| unexpected("invalid STUN challenge"))?;
        let part = |kind| challenge.attribute(kind).map(<[u8]>::to_vec);
        let (Some(realm), Some(nonce)) = (part(attr::REALM), part(attr::NONCE)) else {
            return Err(unexpected("STUN challenge is missing REALM or NONCE"));
        };
        let name = std::str::from_utf8(&realm).map_err(io::Error::other)?;
        let (algorithm, kind) = (PasswordAlgorithm::Md5, IntegrityKind::Sha1);
        let key = long_term_key(algorithm, kind, username, name, password.as_bytes());
        Ok(Self { socket, username: username.to_owned(), realm, nonce, key })
    }

    async fn receive(&self) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; MAX_ANSWER_BYTES];
        let len = self.socket.recv(&mut buffer).await?;
        buffer.truncate(len);
        Ok(buffer)
    }

    /// Signs a request, sends it, and gives the answer. The caller bounds the time.
    async fn ask(&self, mut request: Writer) -> io::Result<Vec<u8>> {
        request.attribute(attr::USERNAME, self.username.as_bytes());
        request.attribute(attr::REALM, &self.realm);
        request.attribute(attr::NONCE, &self.nonce);
        request.integrity(&self.key);
        self.socket.send(&request.finish()).await?;

        loop {
            let datagram = self.receive().await?;
            if !Message::parse(&datagram).is_ok_and(|message| message.class() == Class::Indication) {
                return Ok(datagram);
            }
        }
    }

    /// Allocates an IPv4 address, or an IPv6 address if the relay has no IPv4.
    async fn allocate(&mut self) -> io::Result<Allocated> {
        let mut answer = self.ask(allocate_request(None)?).await?;
        let first = Message::parse(&answer).map_err(|_| unexpected("invalid Allocate response"))?;
        if let Some([_, _, class, number, ..]) = first.attribute(attr::ERROR_CODE)
            && [*class, *number] == FAMILY_NOT_SUPPORTED
        {
            answer = self.ask(allocate_request(Some(IPV6))?).await?;
        }
        let answer = Message::parse(&answer).map_err(|_| unexpected("invalid Allocate response"))?;
        if let Some([_, _, class, number, ..]) = answer.attribute(attr::ERROR_CODE)
            && CAPACITY_ERRORS.contains(&[*class, *number])
        {
            return Ok(Allocated::Full);
        }
        let relayed = answer.attribute(attr::XOR_RELAYED_ADDRESS);
        let relayed = relayed.and_then(|value| read_xor_address(value, answer.transaction_id()));
        relayed.map(Allocated::At).ok_or_else(|| unexpected("Allocate response has no relayed address"))
    }

    async fn permit(&mut self, peer: SocketAddr) -> io::Result<()> {
        let mut request = writer(Class::Request, CREATE_PERMISSION)?;
        request.xor_address(attr::XOR_PEER_ADDRESS, peer);
        let answer = self.ask(request).await?;
        match Message::parse(&answer) {
            Ok(answer) if answer.class() == Class::Success => Ok(()),
            _ => Err(unexpected("CreatePermission request was rejected")),
        }
    }

    /// Sends a Binding request through the relay, and returns it.
    async fn send_check(&self, peer: SocketAddr, username: &str) -> io::Result<Payload> {
        let mut check = writer(Class::Request, BINDING)?;
        check.attribute(attr::USERNAME, username.as_bytes());
        let check = check.finish();

        let mut indication = writer(Class::Indication, SEND)?;
        indication.xor_address(attr::XOR_PEER_ADDRESS, peer);
        indication.attribute(attr::DATA, &check);
        self.socket.send(&indication.finish()).await?;
        Ok(check)
    }

    /// Ends the allocation, if there is one.
    async fn release(&mut self) -> io::Result<()> {
        let mut request = writer(Class::Request, REFRESH)?;
        request.attribute(attr::LIFETIME, &[0; 4]);
        self.ask(request).await.map(drop)
    }
}
