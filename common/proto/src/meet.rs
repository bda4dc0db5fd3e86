//! Peer-assisted signaling, which lets two nodes connect when no server is reachable.
//!
//! A publicly reachable node, the **introducer**, stands in for the server and forwards signaling
//! messages between the two nodes, called its **guests**.
//!
//! # Message flow
//!
//! A guest chooses an introducer from the peers it already has a direct path to. It opens a QUIC
//! connection over that path using a dedicated [`ALPN`] identifier, and the TLS handshake
//! authenticates its key. All messages are sent on a single stream as JSON with a four-byte
//! big-endian length prefix.
//!
//! The introducer assigns each connection attempt an ID, called a ticket. The guests then exchange
//! signed connection details in [`Half`] messages, much like the offer and answer in WebRTC. In
//! this example, C introduces A and B:
//!
//! ```text
//! A -> C        hello     A's membership certificate
//! B -> C        hello     B's membership certificate
//! A -> C        connect   "B"
//! C -> A        meeting   ticket, B's certificate, A's address as observed by C
//! C -> B        meeting   ticket, A's certificate, B's address as observed by C
//! A -> C -> B   half      A's connection details, signed by A
//! B -> C -> A   half      B's connection details, signed by B
//! ```
//!
//! After this exchange, both nodes start hole punching, just as they would after an introduction by
//! a server.
//!
//! # Trust model
//!
//! **The guests do not trust the introducer.** The signature on a [`Half`] covers the intended
//! peer, the sender's addresses, the expiry time, the ticket and the introducer's ID. This prevents
//! the introducer from forging an introduction, altering an address or replaying an old message.
//! The guests also ignore an introduction that neither of them requested (see [`Half::asks`]).
//!
//! Connectivity checks are authenticated with keys derived from an X25519 exchange between the two
//! guests, so the introducer cannot forge checks or their responses. The introducer also reports
//! each guest's observed address, but a guest only accepts that address if it already knows the IP
//! address to be its own.
//!
//! **The introducer does not trust its guests.** It verifies their certificates and rate-limits
//! their requests. It only forwards a [`Half`] if the addresses in it match the sender's observed
//! IP address. Private addresses are also allowed if both guests appear to be on the same network.

use std::net::SocketAddr;

use curve25519_dalek::montgomery::MontgomeryPoint;
use ed25519_dalek::{Signer, SigningKey};
use hkdf::Hkdf;
use serde::{Deserialize, Serialize};
use sha2::Sha256;

use crate::id::{AgreementKey, NodeId, PublicKey, Signature, TicketId, TicketKey};
use crate::join::{field, verify_strict};
use crate::name::ClusterName;
use crate::wire::{CertificateText, DecodeError, Refusal};

/// The protocol's name in TLS; the number changes with the messages.
pub const ALPN: &[u8] = b"meetpoint-meet/1";
/// Largest message either side sends or takes. The largest has one certificate, some 2 KiB.
pub const MAX_MEET_BYTES: usize = 8 * 1024;
/// Candidates in one half: the observed address, those mapped by a router, and the node's own on the link.
pub const MAX_HALF_CANDIDATES: usize = 8;
/// How long a half is valid: it has to reach the peer through the introducer, and the punch has to succeed.
pub const HALF_LIFETIME_MS: u64 = 10_000;
/// A half that is valid for longer than this is refused. Both ends use the clock of one server, known to within a round
/// trip.
pub const MAX_HALF_LIFETIME_MS: u64 = 20_000;

const DOMAIN: &[u8] = b"meetpoint/v1/half";
const CHECK_DOMAIN: &[u8] = b"meetpoint/v1/half-check";

/// A message from a guest to an introducer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum GuestMessage {
    /// The first message: shows that the key on this connection is a member's.
    Hello {
        /// The guest's membership.
        certificate: Box<CertificateText>,
    },
    /// Asks to be introduced as soon as the peer is a guest too.
    Connect {
        /// Comes back in the answer.
        request: u32,
        /// The peer's name or id.
        peer: String,
    },
    /// Withdraws a [`GuestMessage::Connect`].
    Cancel {
        /// The number of the connect request.
        request: u32,
    },
    /// The guest's half, for the other end of the ticket.
    Half(Box<Half>),
    /// A message of a newer guest. Ignored.
    #[serde(other)]
    Unknown,
}

/// A message from an introducer to a guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum IntroducerMessage {
    /// Sign a half for this peer, and wait for the peer's.
    Meeting(Box<Meeting>),
    /// The half of the ticket's other end.
    Half(Box<Half>),
    /// Refuses a connect request.
    Refused {
        /// The number of the connect request.
        request: u32,
        /// The reason.
        refusal: Refusal,
    },
    /// A message of a newer introducer. Ignored.
    #[serde(other)]
    Unknown,
}

/// Proposes that two guests connect. Nobody sends anything to a peer because of it alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meeting {
    /// For the guest that asked: the requests that this answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<u32>,
    /// Single use.
    pub ticket: TicketId,
    /// The peer's membership.
    pub certificate: CertificateText,
    /// The source address of this guest's path, as the introducer sees it.
    pub observed: SocketAddr,
    /// Whether both nodes have the same public address, and so may be on the same link.
    #[serde(default)]
    pub near: bool,
}

/// One node's half of a ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Half {
    /// The ticket.
    pub ticket: TicketId,
    /// The node that introduces the two.
    pub introducer: NodeId,
    /// The node that has made and signed this half.
    pub from: NodeId,
    /// The node that this half is for.
    pub to: NodeId,
    /// This node has asked for the other one. If neither has, nothing happens.
    pub asks: bool,
    /// The sender's X25519 public key, from which the keys of the checks are made; a fresh one for each ticket.
    pub key: AgreementKey,
    /// The addresses at which the sender can be reached. At most [`MAX_HALF_CANDIDATES`].
    pub candidates: Vec<SocketAddr>,
    /// Milliseconds since 1970, by the server's clock; not valid from then on.
    pub not_after_unix_ms: u64,
    /// By the node's own key, over all of this and the cluster's name.
    pub signature: Signature,
}

impl Half {
    /// This half, signed by its sender's key.
    #[must_use]
    pub fn signed(mut self, cluster: &ClusterName, key: &SigningKey) -> Self {
        self.signature = Signature::from_bytes(key.sign(&self.message(cluster)).to_bytes());
        self
    }

    /// Whether the sender has signed this half for this cluster.
    #[must_use]
    pub fn is_signed(&self, cluster: &ClusterName) -> bool {
        verify_strict(&PublicKey::from(self.from), &self.message(cluster), &self.signature)
    }

    /// True if the half is valid at this time.
    #[must_use]
    pub fn is_fresh(&self, now_unix_ms: u64) -> bool {
        let latest = now_unix_ms.saturating_add(MAX_HALF_LIFETIME_MS);
        now_unix_ms < self.not_after_unix_ms && self.not_after_unix_ms <= latest
    }

    fn message(&self, cluster: &ClusterName) -> Vec<u8> {
        let mut message = Vec::with_capacity(512);
        field(&mut message, DOMAIN);
        field(&mut message, cluster.as_str().as_bytes());
        field(&mut message, self.ticket.as_bytes());
        field(&mut message, self.introducer.as_bytes());
        field(&mut message, self.from.as_bytes());
        field(&mut message, self.to.as_bytes());
        field(&mut message, &[u8::from(self.asks)]);
        field(&mut message, self.key.as_bytes());
        field(&mut message, &self.not_after_unix_ms.to_be_bytes());
        for candidate in &self.candidates {
            field(&mut message, candidate.to_string().as_bytes());
        }
        message
    }
}

/// A node's secret X25519 key for one ticket.
#[derive(Clone)]
pub struct AgreementSecret([u8; 32]);

impl std::fmt::Debug for AgreementSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AgreementSecret(..)")
    }
}

impl AgreementSecret {
    /// From 32 unpredictable bytes.
    #[must_use]
    pub const fn from_random(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The public key, for the other node.
    #[must_use]
    pub fn key(&self) -> AgreementKey {
        AgreementKey::from_bytes(MontgomeryPoint::mul_base_clamped(self.0).to_bytes())
    }

    /// The keys of the checks that this node sends, and of those that it receives: one for each direction, so that its own
    /// checks can't be reflected to it. `None` if the other node's key alone determines the secret (RFC 7748, section 6.1).
    #[must_use]
    pub fn agree(&self, own: &Half, peer: &Half) -> Option<(TicketKey, TicketKey)> {
        let shared = MontgomeryPoint(*peer.key.as_bytes()).mul_clamped(self.0).to_bytes();
        if shared == [0; 32] {
            return None;
        }
        Some((check_key(&shared, own, peer), check_key(&shared, peer, own)))
    }
}

/// Keys the checks from the maker of one half to the maker of the other.
fn check_key(shared: &[u8; 32], from: &Half, to: &Half) -> TicketKey {
    let mut key = [0; 32];
    let parts: [&[u8]; 5] =
        [CHECK_DOMAIN, from.from.as_bytes(), to.from.as_bytes(), from.key.as_bytes(), to.key.as_bytes()];
    #[allow(clippy::expect_used, reason = "HKDF-SHA256 can produce up to 8160 bytes")]
    Hkdf::<Sha256>::new(Some(from.ticket.as_bytes()), shared)
        .expand_multi_info(&parts, &mut key)
        .expect("32 bytes is a valid HKDF output length");
    TicketKey::from_bytes(key)
}

/// Reads a message of either side.
///
/// # Errors
/// [`DecodeError`]; the connection is to be closed.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, DecodeError> {
    if bytes.len() > MAX_MEET_BYTES {
        return Err(DecodeError::TooLarge { len: bytes.len() });
    }
    serde_json::from_slice(bytes).map_err(|error| DecodeError::Malformed(error.to_string()))
}

/// Like [`decode`], for an introducer's message.
///
/// This function is not generic, so the calling crate does not get its own copy of the parser.
///
/// # Errors
/// Returns an error if the message is malformed or too large.
pub fn decode_introducer(bytes: &[u8]) -> Result<IntroducerMessage, DecodeError> {
    decode(bytes)
}

/// Writes a message with its length before it, as it goes on the stream.
#[must_use]
pub fn encode<T: Serialize>(message: &T) -> Vec<u8> {
    let text = crate::wire::encode(message);
    let len = u32::try_from(text.len()).unwrap_or(u32::MAX);
    let mut frame = len.to_be_bytes().to_vec();
    frame.extend_from_slice(text.as_bytes());
    frame
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u8) -> (SigningKey, NodeId) {
        let key = SigningKey::from_bytes(&[number; 32]);
        let id = NodeId::from(&key);
        (key, id)
    }

    fn half(from: u8, to: u8, secret: &AgreementSecret) -> Half {
        let (key, id) = node(from);
        let half = Half {
            ticket: TicketId::from_bytes([7; 16]),
            introducer: node(9).1,
            from: id,
            to: node(to).1,
            asks: true,
            key: secret.key(),
            candidates: vec!["20.0.0.1:4000".parse().unwrap()],
            not_after_unix_ms: 10_000,
            signature: Signature::from_bytes([0; 64]),
        };
        half.signed(&"default".parse().unwrap(), &key)
    }

    #[test]
    fn each_field_is_signed() {
        let cluster: ClusterName = "default".parse().unwrap();
        let good = half(1, 2, &AgreementSecret::from_random([3; 32]));
        assert!(good.is_signed(&cluster));
        assert!(!good.is_signed(&"other".parse().unwrap()));
        let changes: [fn(&mut Half); 9] = [
            |half| half.ticket = TicketId::from_bytes([8; 16]),
            |half| half.introducer = node(8).1,
            |half| half.from = node(3).1,
            |half| half.to = node(3).1,
            |half| half.asks = false,
            |half| half.key = AgreementKey::from_bytes([1; 32]),
            |half| half.candidates[0].set_port(4001),
            |half| half.candidates.push("20.0.0.1:4001".parse().unwrap()),
            |half| half.not_after_unix_ms += 1,
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut changed = good.clone();
            change(&mut changed);
            assert!(!changed.is_signed(&cluster), "change {number}");
        }
    }

    #[test]
    fn freshness_table() {
        let half = half(1, 2, &AgreementSecret::from_random([3; 32]));
        let cases = [(0, true), (9_999, true), (10_000, false), (20_000, false)];
        for (now, expect) in cases {
            assert_eq!(half.is_fresh(now), expect, "{now}");
        }
        let far = Half { not_after_unix_ms: MAX_HALF_LIFETIME_MS + 1, ..half };
        assert!(!far.is_fresh(0) && far.is_fresh(1));
    }

    #[test]
    fn both_ends_agree_and_each_direction_has_its_key() {
        let (a, b) = (AgreementSecret::from_random([3; 32]), AgreementSecret::from_random([4; 32]));
        let (of_a, of_b) = (half(1, 2, &a), half(2, 1, &b));
        let (a_sends, a_receives) = a.agree(&of_a, &of_b).unwrap();
        let (b_sends, b_receives) = b.agree(&of_b, &of_a).unwrap();
        assert!(a_sends == b_receives && b_sends == a_receives && a_sends != b_sends);
        let stranger = AgreementSecret::from_random([5; 32]).agree(&of_a, &of_b).unwrap();
        assert!(stranger.0 != a_sends && stranger.1 != a_receives);
    }

    /// Points of small order give the same secret whatever the other end's is.
    #[test]
    fn small_order_agreement_key_is_refused() {
        let a = AgreementSecret::from_random([3; 32]);
        let own = half(1, 2, &a);
        for small in [[0; 32], std::array::from_fn(|at| u8::from(at == 0))] {
            let peer = Half { key: AgreementKey::from_bytes(small), ..half(2, 1, &a) };
            assert!(a.agree(&own, &peer).is_none(), "{small:?}");
        }
    }

    #[test]
    fn messages_round_trip() {
        let half = Box::new(half(1, 2, &AgreementSecret::from_random([3; 32])));
        let message = GuestMessage::Half(half);
        let frame = encode(&message);
        assert_eq!(frame[..4], u32::try_from(frame.len() - 4).unwrap().to_be_bytes());
        assert_eq!(decode::<GuestMessage>(&frame[4..]), Ok(message));
        assert_eq!(decode(br#"{"type":"of_tomorrow","more":1}"#), Ok(IntroducerMessage::Unknown));
        assert!(decode::<GuestMessage>(&[b' '; MAX_MEET_BYTES + 1]).is_err());
        assert!(decode::<GuestMessage>(b"\xff").is_err());
    }
}
