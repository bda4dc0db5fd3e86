//! The types with which the agent and its driver set up a WebRTC data channel.
//!
//! A page cannot send UDP datagrams, so its direct path to a peer is one unreliable data channel.
//! The agent decides when to open a channel, exchanges the two [`Description`]s with the peer, and
//! verifies the channel like any other candidate pair. The driver only provides the transport.

mod sdp;
mod signal;

use std::fmt;
use std::net::SocketAddr;

use meetpoint_proto::addr;

pub use signal::{Signal, SignalBody};

/// The maximum number of candidates in a description.
pub const MAX_CANDIDATES: usize = 8;

/// Identifies one data channel of a node. An ID is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DataChannelId(pub u32);

/// The implementation of data channels that a driver provides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataChannelEnd {
    /// The channels use the main UDP socket. This end only accepts offers from pages.
    Native,
    /// The browser provides the channels.
    Page,
}

/// The settings for a new data channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataChannelSetup {
    /// Whether this end creates the offer.
    pub is_offerer: bool,
    /// Whether the channel must not exchange packets with public addresses.
    pub is_private_only: bool,
    /// The STUN servers from which a page learns its public addresses.
    pub stun_servers: Vec<SocketAddr>,
}

/// An action that the driver has to perform on a data channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataChannelCommand {
    /// Create the channel, and report its description.
    Open(DataChannelSetup),
    /// Connect to the peer. This is repeated with the complete list when candidates are added.
    Connect(Description),
    /// Close the channel. The agent ignores any further events for it.
    Close,
}

/// A change of a data channel that the driver reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataChannelEvent {
    /// This end's description. It is reported again whenever a candidate has been appended.
    Described(Description),
    /// The channel can carry messages.
    Opened,
    /// The channel has closed, or has failed to open.
    Closed,
}

/// The parameters that are needed to connect to one end of a data channel.
#[derive(Clone, PartialEq, Eq)]
pub struct Description {
    /// The ICE username fragment.
    pub ufrag: String,
    /// The ICE password.
    pub password: String,
    /// The SHA-256 hash of the DTLS certificate.
    pub fingerprint: [u8; 32],
    /// At most [`MAX_CANDIDATES`] UDP candidates.
    pub candidates: Vec<IceCandidate>,
}

/// A UDP address at which one end of a data channel may be reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IceCandidate {
    /// An IP address and a port.
    Addr(SocketAddr),
    /// A local address that the browser hides behind the mDNS name `UUID.local`.
    Mdns {
        /// The UUID in the name.
        uuid: u128,
        /// The UDP port.
        port: u16,
    },
}

impl IceCandidate {
    /// Returns whether this is a public IP address.
    #[must_use]
    pub fn is_public(self) -> bool {
        matches!(self, Self::Addr(addr) if addr::is_public(addr.ip()))
    }
}

impl Description {
    /// Returns whether the fields follow RFC 8839, section 5.4. Only then is it safe to insert
    /// them into SDP.
    fn is_valid(&self) -> bool {
        let is_ice_text = |text: &str, min_len| {
            (min_len..=usize::from(u8::MAX)).contains(&text.len())
                && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'))
        };

        is_ice_text(&self.ufrag, 4)
            && is_ice_text(&self.password, 22)
            && self.candidates.len() <= MAX_CANDIDATES
    }
}

impl fmt::Debug for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Description").field("candidates", &self.candidates).finish_non_exhaustive()
    }
}
