//! Configuration of the STUN and TURN server, and its validation errors.

use std::net::SocketAddr;

use thiserror::Error;

use crate::budget::Rate;
use crate::credentials::Secrets;
use crate::relay::{MAX_PEER_BLOCKS, RelayConfig, RelayLimits};
use crate::shared::MAX_SHARDS;

/// Two addresses by two ports by two families.
pub const MAX_LISTENERS: usize = 8;
/// A REALM has fewer than 128 characters (RFC 8489, section 14.9).
pub const MAX_REALM_LEN: usize = 127;
/// Slots of the source table, see [`Limits::source_slots`].
pub const MAX_SOURCE_SLOTS: u32 = 1 << 24;

/// Two ports on two addresses of two families, each with and without TLS; and the HTTP port.
pub const MAX_STREAM_LISTENERS: usize = 18;

/// Identifies a listener: an index into [`Config::listeners`], and beyond them into [`Config::streams`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenerId(pub u8);

/// Which of the two addresses and two ports of RFC 5780 a listener has. Each address family has its own four.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ListenerRole {
    /// Primary address, main port: the one clients are told about.
    PrimaryMain,
    /// Primary address, alternate port.
    PrimaryAlt,
    /// Alternate address, main port.
    AlternateMain,
    /// Alternate address, alternate port.
    AlternateAlt,
}

/// A UDP socket of the shell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listener {
    /// The listener's index in [`Config::listeners`].
    pub id: ListenerId,
    /// The listener's role among the four of RFC 5780.
    pub role: ListenerRole,
    /// The address as clients see it. Behind a cloud's 1:1 NAT that is not the bound one. With an unspecified address the
    /// listener is at each address of the machine, and clients are not told any.
    pub addr: SocketAddr,
}

/// The transport between a client and a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    /// Datagrams.
    Udp,
    /// A stream.
    Tcp,
    /// An encrypted stream.
    Tls,
}

impl Transport {
    /// True for TCP and TLS. Messages follow one another there ([`crate::frame`]), and the handshake has proven that the
    /// client receives at its source address.
    #[must_use]
    pub const fn is_stream(self) -> bool {
        match self {
            Self::Udp => false,
            Self::Tcp | Self::Tls => true,
        }
    }
}

/// A listening TCP socket of the shell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamListener {
    /// The listener's index in [`Config::streams`], counted on from the number of [`Config::listeners`].
    pub id: ListenerId,
    /// TCP or TLS.
    pub transport: Transport,
    /// The address as clients see it.
    pub addr: SocketAddr,
}

/// Budgets and quotas. The reasons for the defaults are in [`crate::budget`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Responses to one source: an IPv4 address or an IPv6 /64, or an address and port that a valid nonce has proven.
    pub source: Rate,
    /// Responses that are longer than their request, to all unproven sources together. A plain Binding response does not
    /// count.
    pub amplified: Rate,
    /// Responses sent from another listener or to another port than the request's, to all unproven sources together.
    pub redirected: Rate,
    /// Slots in each of the two rows of the source table, 8 bytes each. Rounded up to a power of two.
    pub source_slots: u32,
    /// The relay's quotas.
    pub relay: RelayLimits,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            source: Rate::new(200, 400),
            amplified: Rate::new(1_000, 2_000),
            redirected: Rate::new(200, 400),
            source_slots: 1 << 15,
            relay: RelayLimits::default(),
        }
    }
}

/// The configuration for [`crate::StunServer::new`].
#[derive(Debug, Clone)]
pub struct Config {
    /// The UDP listeners, each at the index that its id says.
    pub listeners: Vec<Listener>,
    /// The TCP and TLS listeners, if there are any.
    pub streams: Vec<StreamListener>,
    /// The realm of the credentials.
    pub realm: String,
    /// The secrets of time-limited credentials.
    pub secrets: Secrets,
    /// Budgets and quotas.
    pub limits: Limits,
    /// The relay, if there is one.
    pub relay: Option<RelayConfig>,
}

/// Why a [`Config`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// There is no listener, or more than two addresses by two ports by two families.
    #[error("invalid number of listeners: expected 1 to {MAX_LISTENERS}")]
    ListenerCount,
    /// More stream listeners than two addresses by two transports by two families.
    #[error("too many stream listeners (limit {MAX_STREAM_LISTENERS})")]
    StreamCount,
    /// A stream listener has UDP as its transport.
    #[error("stream listener {0} must use TCP or TLS, not UDP")]
    NoStream(SocketAddr),
    /// A listener's id is not its index.
    #[error("listener ID {id} does not match its index {index}")]
    ListenerId {
        /// The listener's index.
        index: usize,
        /// The listener's id.
        id: u8,
    },
    /// A listener has port 0.
    #[error("listener {0} must have a nonzero port")]
    NoPort(SocketAddr),
    /// Two listeners of one family have the same role.
    #[error("two {family} listeners have the same role ({role:?})")]
    DuplicateRole {
        /// The role.
        role: ListenerRole,
        /// `IPv4` or `IPv6`.
        family: &'static str,
    },
    /// A family has alternate listeners without a primary one.
    #[error("alternate {0} listeners require a listener on the primary address and port")]
    NoPrimary(&'static str),
    /// The listeners' addresses contradict their roles: two differ that should be equal, or the reverse.
    #[error(
        "invalid {0} listeners for NAT behavior discovery: expected two IP addresses, each using the same \
         two ports"
    )]
    NotASquare(&'static str),
    /// The realm is empty, too long, or not plain printable text.
    #[error(
        "invalid realm: must be 1 to {MAX_REALM_LEN} printable ASCII characters without quotes or backslashes"
    )]
    Realm,
    /// The source table would have no slot or take more than a quarter of a gigabyte.
    #[error("invalid size for the per-source rate limit table: expected 1 to {MAX_SOURCE_SLOTS}")]
    SourceSlots,
    /// A budget that never allows anything.
    #[error("invalid response budget: the rate per second and the burst size must both be at least 1")]
    Budget,
    /// There is no relay address, or one of the other family, or one that is not a single host's.
    #[error("missing or invalid relay address: expected a single host address in the correct IP family")]
    RelayAddress,
    /// The range of relay ports is empty or has port 0.
    #[error("invalid relay port range: must not be empty or include port 0")]
    RelayPorts,
    /// Too many blocks of peers.
    #[error("too many allowed or denied peer address ranges (limit {MAX_PEER_BLOCKS} each)")]
    PeerBlocks,
    /// There is no such shard, or its configuration differs from that of the others.
    #[error(
        "invalid shard setup: expected 1 to {MAX_SHARDS} shards, numbered from 0, that share the same \
         configuration"
    )]
    Shards,
    /// A limit that never allows anything.
    #[error("invalid relay limits: every limit must be at least 1")]
    RelayLimits,
}

/// Checks that a realm can be sent to clients without quoting or normalization.
///
/// # Errors
/// [`ConfigError::Realm`].
pub fn check_realm(realm: &str) -> Result<(), ConfigError> {
    let is_plain = |b: u8| (b == b' ' || b.is_ascii_graphic()) && b != b'"' && b != b'\\';
    if realm.is_empty() || realm.len() > MAX_REALM_LEN || !realm.bytes().all(is_plain) {
        return Err(ConfigError::Realm);
    }
    Ok(())
}

impl Config {
    /// Checks everything but the listeners, which [`crate::listeners`] checks.
    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        check_realm(&self.realm)?;
        let limits = &self.limits;
        if !(1..=MAX_SOURCE_SLOTS).contains(&limits.source_slots) {
            return Err(ConfigError::SourceSlots);
        }
        let budgets = [limits.source, limits.amplified, limits.redirected];
        if budgets.iter().any(|rate| !rate.is_usable()) {
            return Err(ConfigError::Budget);
        }
        self.relay.as_ref().map_or(Ok(()), |relay| relay.validate(&limits.relay))
    }
}
