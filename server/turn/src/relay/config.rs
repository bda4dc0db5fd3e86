//! Configuration of the relay's addresses, ports, peer rules and quotas.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::config::ConfigError;
use crate::relay::{ByteRate, Cidr, Family};

/// The ports of relayed addresses if the configuration names none (RFC 8656, section 7.2: the dynamic ports of
/// RFC 6335).
pub const DEFAULT_PORTS: RangeInclusive<u16> = 49152..=65535;
/// The most blocks in each of the two lists of peers, since each is compared with every new peer.
pub const MAX_PEER_BLOCKS: usize = 256;

/// The IP address of the relayed addresses of one family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelayIp {
    /// The address to open sockets on.
    pub bind: IpAddr,
    /// The address that peers know. Behind a cloud's 1:1 NAT it is another one.
    pub seen: IpAddr,
}

/// New addresses for a running server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addresses {
    /// The addresses by which clients know the listeners, those for datagrams first, in the order of their ids. Their ports and
    /// families stay the same.
    pub listeners: Vec<SocketAddr>,
    /// The IP addresses for new allocations, IPv4 first. An entry is ignored if the relay was not set up with
    /// its family. `None` keeps the current address.
    pub relays: [Option<RelayIp>; 2],
    /// See [`RelayConfig::own_ips`].
    pub own_ips: Vec<IpAddr>,
}

/// The relay's addresses, ports and peer rules. Its quotas are in [`RelayLimits`].
#[derive(Debug, Clone, Default)]
pub struct RelayConfig {
    /// The IP address of relayed IPv4 addresses, if there are any.
    pub ipv4: Option<RelayIp>,
    /// The IP address of relayed IPv6 addresses, if there are any.
    pub ipv6: Option<RelayIp>,
    /// The ports of relayed addresses, [`DEFAULT_PORTS`] if none are given.
    pub ports: Option<RangeInclusive<u16>>,
    /// The ports that all allocations share, if any. The I/O layer must open a
    /// [`crate::SharedSocket`] for each of them. [`Self::ports`] then only identify allocations, so
    /// it must confirm each [`crate::Output::OpenRelay`] without opening a socket.
    pub shared_ports: Option<RangeInclusive<u16>>,
    /// Addresses of this machine, as far as the shell knows them. They are not allowed as peers, except where another
    /// client has a relayed address. Those of listeners and relayed addresses need not be repeated here.
    pub own_ips: Vec<IpAddr>,
    /// The addresses at which this machine listens besides [`crate::Config::listeners`]. These are not allowed as peers, even if
    /// [`Self::allow`] has their IP address.
    pub own_listeners: Vec<SocketAddr>,
    /// Peers that are allowed although the rules forbid them.
    pub allow: Vec<Cidr>,
    /// Peers that are always forbidden.
    pub deny: Vec<Cidr>,
    /// The shell can send a datagram that must not be fragmented. Without this, DONT-FRAGMENT is treated as an unknown
    /// attribute (RFC 8656, section 7.2).
    pub dont_fragment: bool,
    /// The most channels of one shard that the shell can relay by itself ([`crate::Offload`]). 0 if it can't.
    pub max_offloads: usize,
}

impl RelayConfig {
    pub(crate) fn validate(&self, limits: &RelayLimits) -> Result<(), ConfigError> {
        let is_of = |ip: Option<RelayIp>, family| {
            ip.is_none_or(|ip| {
                [ip.bind, ip.seen].iter().all(|ip| Family::of(*ip) == family)
                    && !ip.seen.is_unspecified()
                    && !ip.seen.is_multicast()
            })
        };
        let is_any = self.ipv4.is_some() || self.ipv6.is_some();
        if !is_any || !is_of(self.ipv4, Family::V4) || !is_of(self.ipv6, Family::V6) {
            return Err(ConfigError::RelayAddress);
        }
        if self.ports.iter().chain(&self.shared_ports).any(|ports| ports.is_empty() || *ports.start() == 0) {
            return Err(ConfigError::RelayPorts);
        }
        if self.allow.len() > MAX_PEER_BLOCKS || self.deny.len() > MAX_PEER_BLOCKS {
            return Err(ConfigError::PeerBlocks);
        }
        if limits.is_usable() { Ok(()) } else { Err(ConfigError::RelayLimits) }
    }
}

/// The relay's quotas and rates, over all shards. None of them is unlimited by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelayLimits {
    /// Allocations of one user, who is the part of a username behind its expiry. Usernames without a user are not counted
    /// here. Conference servers, telephone systems and households have one account for everybody, and a browser makes
    /// three to six allocations for each connection: one for each interface and transport that it tries. The default is
    /// an eighth of all, which serves some 200 callers, and leaves the rest to others if the account's password leaks.
    pub allocations_per_user: u32,
    /// Allocations of one source, which is an IPv4 address or an IPv6 /64: behind a carrier's NAT there are many clients.
    pub allocations_per_source: u32,
    /// All allocations. Each takes 2 KB and a socket, so the default suits a small machine.
    pub allocations: u32,
    /// Introduced pairs of nodes, some 200 bytes each. Beyond them the oldest are dropped, and such nodes are introduced again when they ask.
    pub introductions: usize,
    /// Permissions of one allocation. A node may have 512 times as many, up to 65,535.
    pub permissions: u16,
    /// All permissions. The default is 32 for each possible allocation.
    pub permissions_total: u32,
    /// Channels of one allocation. A node may have 512 times as many, up to 65,535.
    pub channels: u16,
    /// All channels, as for permissions.
    pub channels_total: u32,
    /// Bytes per second that one allocation relays, both ways together: 100 Mbit/s, more than a call needs and than most
    /// uplinks have.
    pub rate: ByteRate,
    /// Bytes per second of one user's allocations: twice as much, since several of them are seldom busy at once.
    pub rate_per_user: ByteRate,
    /// Bytes per second of one source's allocations: half of what the server relays, so that the other half is left for
    /// others.
    pub rate_per_source: ByteRate,
    /// Bytes per second that the server relays: 1 Gbit/s, which is what most machines' lines carry. A relay that fills its
    /// line delays everything else on it, and what the line cannot carry is dropped anyway, at random.
    pub rate_total: ByteRate,
    /// How long an allocation can be refreshed after the time-limited credentials that it was made with have expired.
    /// Clients of the REST form cannot get new credentials during a call, so without this a call would end with them. The
    /// default covers the longest calls, and bounds how long a leaked credential can be used.
    pub credential_grace: Duration,
}

impl Default for RelayLimits {
    fn default() -> Self {
        Self {
            allocations_per_user: 1024,
            allocations_per_source: 512,
            allocations: 8192,
            introductions: 65_536,
            permissions: 128,
            permissions_total: 262_144,
            channels: 128,
            channels_total: 262_144,
            rate: ByteRate::new(12_500_000, 2_500_000),
            rate_per_user: ByteRate::new(25_000_000, 5_000_000),
            rate_per_source: ByteRate::new(62_500_000, 12_500_000),
            rate_total: ByteRate::new(125_000_000, 25_000_000),
            credential_grace: Duration::from_secs(24 * 60 * 60),
        }
    }
}

impl RelayLimits {
    const fn is_usable(&self) -> bool {
        self.allocations_per_user > 0
            && self.allocations_per_source > 0
            && self.allocations > 0
            && self.permissions > 0
            && self.permissions_total > 0
            && self.channels > 0
            && self.channels_total > 0
            && self.rate.is_usable()
            && self.rate_per_user.is_usable()
            && self.rate_per_source.is_usable()
            && self.rate_total.is_usable()
    }
}

/// The settings that can change while a server relays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayPolicy {
    /// The quotas and rates.
    pub limits: RelayLimits,
    /// Peers that are allowed although the rules forbid them.
    pub allow: Vec<Cidr>,
    /// Peers that are always forbidden.
    pub deny: Vec<Cidr>,
    /// Set if the server is about to exit. Existing allocations keep working and can be refreshed.
    pub draining: Option<Draining>,
}

/// The clients that get no new allocations while a server drains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Draining {
    /// All clients.
    All,
    /// All clients except nodes, which have no other server to use.
    ExceptNodes,
}
