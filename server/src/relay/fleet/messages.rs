//! The JSON requests that the leader sends to a relay, and their responses.
//!
//! A relay responds with `null` to any request that it does not recognize.

use std::net::{IpAddr, SocketAddr};

use data_encoding::HEXLOWER;
use meetpoint_acme::HostName;
use meetpoint_proto::seed::Host;
use meetpoint_proto::wire::StunServer;
use meetpoint_relay::AllocationSnapshot;
use meetpoint_turn::Transport;
use serde::{Deserialize, Serialize};

use crate::net::identity::CertificateSummary;

/// The start of a path that carries a request to another server. A server of an earlier release answers 404.
const PATH_PREFIX: &str = "/fleet/";
/// The bytes of the items in one message. A frame of a seed's link has at most 64 KiB.
pub(super) const MAX_PART_BYTES: usize = 48 * 1024;
/// The characters of a user's pseudonym.
pub(super) const PSEUDONYM_LEN: usize = 16;

/// A request of the leader.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Request {
    /// The answer is a [`Status`].
    Status,
    /// The answer is a [`Part`] of the [`Session`]s behind `after`.
    Sessions { after: Option<u64>, limit: u32 },
    /// The answer says whether the session existed.
    End { number: u64 },
    /// The response is a list of [`ReasonReport`]s.
    Refusals,
    /// For seeds. The answer is a [`Part`] of the bytes by user that are not reported yet.
    Usage,
    /// For seeds: changes since the start of the link. They take effect with the last part, and the answer is `true`.
    Restrict { changes: Part<Restriction> },
    #[serde(other)]
    Unknown,
}

impl Request {
    pub(crate) fn to_path(&self) -> String {
        format!("{PATH_PREFIX}{}", HEXLOWER.encode(&serde_json::to_vec(self).unwrap_or_default()))
    }

    pub(crate) fn from_path(path: &str) -> Option<Self> {
        serde_json::from_slice(&HEXLOWER.decode(path.strip_prefix(PATH_PREFIX)?.as_bytes()).ok()?).ok()
    }
}

/// A user's pseudonym, the time of the revocation in milliseconds, and the end of the exhausted quota in seconds.
pub(super) type Restriction = (String, Option<u64>, Option<u64>);

/// As much of a list as fits into a message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Part<T> {
    pub(super) items: Vec<T>,
    pub(super) has_more: bool,
}

impl<T: Serialize> Part<T> {
    /// Takes items from the front of a list.
    pub(super) fn take(list: &mut Vec<T>) -> Self {
        let mut bytes = 0;
        let fits = |item: &&T| {
            bytes += serde_json::to_vec(item).map_or(0, |json| json.len()) + 1;
            bytes <= MAX_PART_BYTES
        };
        let count = list.iter().take_while(fits).count();
        let items = list.drain(..count).collect();
        Self { items, has_more: !list.is_empty() }
    }
}

/// A relay's description of itself.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) version: String,
    pub(super) allocations: u32,
    pub(super) idle_allocations: u32,
    pub(super) max_allocations: u32,
    pub(super) quota_percent: u32,
    pub(super) relayed_bytes: u64,
    pub(super) disk_free_bytes: Option<u64>,
    /// Only a server's counts.
    pub(super) location: Option<Location>,
    pub(super) web: WebAccess,
    /// The names and IP addresses for which the leader should obtain certificates. Ignored for seeds.
    pub(super) acme_names: Vec<String>,
}

/// How WebRTC clients reach a relay, in addition to the addresses that nodes use.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WebAccess {
    /// A host name of the relay that its certificate covers.
    pub(crate) name: Option<HostName>,
    /// An IP address of the relay that its automatic certificate covers.
    pub(crate) certified_ip: Option<IpAddr>,
    /// The certificate that clients receive.
    pub(crate) certificate: Option<CertificateSummary>,
    /// The first and last UDP port of relayed addresses.
    pub(crate) relay_ports: Option<(u16, u16)>,
    /// Whether all allocations share those ports.
    pub(crate) shares_ports: bool,
    /// The TCP ports that clients are known to be unable to reach.
    pub(crate) closed: Vec<ClosedPort>,
    /// An additional port for TURN over TCP. Ignored for seeds.
    pub(crate) tcp: Option<u16>,
    /// An additional port for TURN over TLS.
    pub(crate) tls: Option<u16>,
    /// Whether TURN over UDP is disabled.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_udp: bool,
}

impl WebAccess {
    /// Returns the host for `turns:` URLs, if the relay's certificate covers one.
    pub(crate) fn certified_host(&self) -> Option<Host> {
        let name = self.name.as_ref().map(|name| Host::Dns(name.to_string()));
        name.or(self.certified_ip.map(Host::Ip))
    }
}

/// A TCP port that is not advertised.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ClosedPort {
    pub(crate) port: u16,
    pub(crate) reason: ClosedReason,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClosedReason {
    Loopback,
    ProxyDown,
    HttpDisabled,
    #[serde(other)]
    Unknown,
}

/// A server's region and addresses.
#[derive(Serialize, Deserialize)]
pub(super) struct Location {
    pub(super) region: Option<String>,
    pub(super) stun: Vec<StunServer>,
    pub(super) ips: Vec<IpAddr>,
    pub(super) tcp: Option<u16>,
    pub(super) tls: Option<u16>,
}

/// An allocation.
#[derive(Serialize, Deserialize)]
pub(crate) struct Session {
    /// Unique at its relay.
    pub(super) number: u64,
    pub(crate) user: String,
    pub(crate) client: SocketAddr,
    #[serde(with = "TransportName")]
    pub(crate) transport: Transport,
    pub(crate) relayed: Vec<SocketAddr>,
    pub(crate) lifetime_left_s: u32,
    /// Packets and bytes.
    pub(crate) to_peer: [u64; 2],
    pub(crate) to_client: [u64; 2],
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Transport", rename_all = "snake_case")]
enum TransportName {
    Udp,
    Tcp,
    Tls,
}

impl From<AllocationSnapshot> for Session {
    fn from(allocation: AllocationSnapshot) -> Self {
        Self {
            number: allocation.id,
            user: allocation.user,
            client: allocation.client,
            transport: allocation.transport,
            relayed: allocation.relayed,
            lifetime_left_s: u32::try_from(allocation.lifetime_left.as_secs()).unwrap_or(u32::MAX),
            to_peer: [allocation.to_peer.packets, allocation.to_peer.bytes],
            to_client: [allocation.to_client.packets, allocation.to_client.bytes],
        }
    }
}
