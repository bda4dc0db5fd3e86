//! The STUN messages of ICE connectivity checks (RFC 8445, section 7).

use std::net::SocketAddr;

use meetpoint_stun::message::{BINDING, Class};
use meetpoint_stun::{IntegrityKey, IntegrityKind, Message, TransactionId, Writer, attr};
use ring::hmac;

use crate::identity::Parameters;

/// Attribute types from RFC 8445, section 16.1.
const PRIORITY: u16 = 0x0024;
const ICE_CONTROLLED: u16 = 0x8029;
/// The priority of a peer-reflexive candidate of component 1 (RFC 8445, section 5.1.2.1).
const PEER_REFLEXIVE_PRIORITY: u32 = (110 << 24) | (0xFFFF << 8) | 0xFF;
/// Starts our transaction IDs, to distinguish responses from other STUN traffic on the socket.
const TRANSACTION_PREFIX: [u8; 4] = *b"mpdc";

/// Returns whether a datagram is a browser's check, or the response to a channel's check.
///
/// This does not authenticate the datagram.
#[must_use]
pub fn is_ice(datagram: &[u8]) -> bool {
    Message::parse(datagram).is_ok_and(|message| match message.class() {
        Class::Success | Class::Error => message.transaction_id().0.starts_with(&TRANSACTION_PREFIX),
        Class::Request | Class::Indication => request_ufrags(&message).is_some(),
    })
}

/// Returns the username fragment of the channel to which a browser's check is addressed.
///
/// This does not authenticate the datagram.
#[must_use]
pub fn requested_ufrag(datagram: &[u8]) -> Option<&str> {
    let (receiver, _sender) = request_ufrags(&Message::parse(datagram).ok()?)?;
    Some(receiver)
}

/// Returns the username fragments of a check's receiver and sender.
fn request_ufrags<'a>(message: &Message<'a>) -> Option<(&'a str, &'a str)> {
    if message.class() != Class::Request
        || message.method() != BINDING
        || message.attribute(PRIORITY).is_none()
    {
        return None;
    }
    str::from_utf8(message.attribute(attr::USERNAME)?).ok()?.split_once(':')
}

/// Writes and authenticates the checks of one channel.
pub(crate) struct Checks {
    local_ufrag: String,
    remote_ufrag: String,
    local_key: IntegrityKey,
    remote_key: IntegrityKey,
    /// Makes transaction IDs unpredictable, so that a response proves that the request arrived.
    id_key: hmac::Key,
    requests: u64,
}

impl Checks {
    pub(crate) fn new(local: &Parameters, remote: &Parameters, seed: [u8; 32]) -> Self {
        Self {
            local_ufrag: local.ufrag.clone(),
            remote_ufrag: remote.ufrag.clone(),
            local_key: IntegrityKey::new(IntegrityKind::Sha1, local.password.as_bytes()),
            remote_key: IntegrityKey::new(IntegrityKind::Sha1, remote.password.as_bytes()),
            id_key: hmac::Key::new(hmac::HMAC_SHA256, &seed),
            requests: 0,
        }
    }

    pub(crate) fn is_valid_request(&self, message: &Message<'_>) -> bool {
        request_ufrags(message) == Some((&self.local_ufrag, &self.remote_ufrag))
            && message.verify(&self.local_key)
    }

    pub(crate) fn is_valid_response(&self, message: &Message<'_>) -> bool {
        message.class() == Class::Success && message.method() == BINDING && message.verify(&self.remote_key)
    }

    pub(crate) fn request(&mut self) -> (TransactionId, Vec<u8>) {
        self.requests += 1;
        let random = hmac::sign(&self.id_key, &self.requests.to_be_bytes());
        let mut id = TransactionId([0; 12]);
        let (prefix, rest) = id.0.split_at_mut(TRANSACTION_PREFIX.len());
        prefix.copy_from_slice(&TRANSACTION_PREFIX);
        rest.copy_from_slice(&random.as_ref()[..rest.len()]);

        let mut writer = Writer::new(Class::Request, BINDING, id);
        writer.attribute(attr::USERNAME, format!("{}:{}", self.remote_ufrag, self.local_ufrag).as_bytes());
        writer.attribute(PRIORITY, &PEER_REFLEXIVE_PRIORITY.to_be_bytes());
        // With the lowest tiebreaker, the page would also win a role conflict.
        writer.attribute(ICE_CONTROLLED, &[0; 8]);
        (id, seal(writer, &self.remote_key))
    }

    pub(crate) fn response(&self, id: TransactionId, source: SocketAddr) -> Vec<u8> {
        let mut writer = Writer::new(Class::Success, BINDING, id);
        writer.xor_address(attr::XOR_MAPPED_ADDRESS, source);
        seal(writer, &self.local_key)
    }
}

fn seal(mut writer: Writer, key: &IntegrityKey) -> Vec<u8> {
    writer.integrity(key);
    writer.fingerprint();
    writer.finish().to_vec()
}
