//! Recognizes ICE connectivity checks (RFC 8445) among the relayed packets.
//!
//! The USERNAME of a check consists of the receiver's and the sender's username fragments. They are
//! random, and the agents exchange them when they set up a call, so they identify that call.

use siphasher::sip::SipHasher13;

use crate::attr;
use crate::message::{BINDING, Class, MAGIC_COOKIE, Message};

/// One side of a call, identified by keyed hashes of the two username fragments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Session {
    local: u64,
    remote: u64,
}

impl Session {
    /// Returns the other side of the same call.
    pub(super) const fn opposite(self) -> Self {
        Self { local: self.remote, remote: self.local }
    }
}

/// What a relayed packet means for routing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PacketKind {
    /// A connectivity check, with the session of its sender.
    Check(Session),
    /// A response to a Binding request.
    Response,
    Data,
}

impl PacketKind {
    pub(super) fn of(payload: &[u8], hasher: &SipHasher13) -> Self {
        if payload.get(4..8) != Some(&MAGIC_COOKIE) {
            return Self::Data;
        }
        let Ok(message) = Message::parse(payload) else { return Self::Data };

        match (message.class(), message.method()) {
            (Class::Request, BINDING) => session_of(&message, hasher).map_or(Self::Data, Self::Check),
            (Class::Success | Class::Error, BINDING) => Self::Response,
            _ => Self::Data,
        }
    }
}

fn session_of(request: &Message<'_>, hasher: &SipHasher13) -> Option<Session> {
    let username = std::str::from_utf8(request.attribute(attr::USERNAME)?).ok()?;
    let (remote, local) = username.split_once(':')?;
    Some(Session { local: hasher.hash(local.as_bytes()), remote: hasher.hash(remote.as_bytes()) })
}
