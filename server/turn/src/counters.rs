//! Monotonic counters for the server's activity, which the I/O layer exports as metrics.

use meetpoint_proto::explain::RelayLimit;

use crate::auth::LoginFault;
use crate::message::{ALLOCATE, CHANNEL_BIND, CREATE_PERMISSION, REFRESH};
use crate::relay::Quota;

/// All counters of a server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Datagrams given to the server.
    pub datagrams_in: u64,
    /// Bytes of the received datagrams.
    pub bytes_in: u64,
    /// Datagrams that the server sent.
    pub datagrams_out: u64,
    /// Bytes of the sent datagrams.
    pub bytes_out: u64,
    /// Success responses to Binding requests.
    pub binding: BindingCounters,
    /// Error responses by code.
    pub errors: ErrorCounters,
    /// Error responses by the request's method.
    pub errors_by_method: MethodErrors,
    /// Requests with bad credentials, except those of nodes, by reason.
    pub failed_logins: LoginCounters,
    /// Datagrams that got no response, by reason.
    pub dropped: DropCounters,
    /// Dial-backs.
    pub dial_back: DialBackCounters,
    /// Relaying.
    pub relay: RelayCounters,
}

/// Success responses to Binding requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BindingCounters {
    /// Responses to requests without credentials.
    pub anonymous: u64,
    /// Responses to requests with valid credentials.
    pub authenticated: u64,
    /// Responses of either kind sent from another listener or to another port (RFC 5780).
    pub redirected: u64,
    /// Responses of either kind sent without the addresses of RFC 5780 because the budget was spent.
    pub trimmed: u64,
}

/// Error responses by code.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErrorCounters {
    /// 400 Bad Request.
    pub bad_request: u64,
    /// 401 Unauthenticated.
    pub unauthenticated: u64,
    /// 420 Unknown Attribute.
    pub unknown_attribute: u64,
    /// 403 Forbidden.
    pub forbidden: u64,
    /// 405 Mobility Forbidden.
    pub mobility_forbidden: u64,
    /// 437 Allocation Mismatch.
    pub allocation_mismatch: u64,
    /// 438 Stale Nonce.
    pub stale_nonce: u64,
    /// 440 Address Family not Supported.
    pub address_family_not_supported: u64,
    /// 441 Wrong Credentials.
    pub wrong_credentials: u64,
    /// 442 Unsupported Transport Protocol.
    pub unsupported_transport: u64,
    /// 443 Peer Address Family Mismatch.
    pub peer_family_mismatch: u64,
    /// 486 Allocation Quota Reached.
    pub allocation_quota_reached: u64,
    /// 508 Insufficient Capacity.
    pub insufficient_capacity: u64,
}

/// Requests with bad credentials, by reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoginCounters {
    /// Credentials for another realm.
    pub realm: u64,
    /// Expired credentials.
    pub expired: u64,
    /// Unknown users.
    pub unknown_user: u64,
    /// Wrong passwords.
    pub password: u64,
}

impl LoginCounters {
    pub(crate) const fn count(&mut self, fault: LoginFault) {
        *match fault {
            LoginFault::Realm => &mut self.realm,
            LoginFault::Expired => &mut self.expired,
            LoginFault::UnknownUser => &mut self.unknown_user,
            LoginFault::Password => &mut self.password,
        } += 1;
    }
}

/// Error responses by method and code.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MethodErrors {
    /// To Binding requests.
    pub binding: ErrorCounters,
    /// To Allocate requests.
    pub allocate: ErrorCounters,
    /// To Refresh requests.
    pub refresh: ErrorCounters,
    /// To CreatePermission requests.
    pub create_permission: ErrorCounters,
    /// To ChannelBind requests.
    pub channel_bind: ErrorCounters,
}

impl MethodErrors {
    /// The counters of a method that the server has.
    pub(crate) const fn of(&mut self, method: u16) -> &mut ErrorCounters {
        match method {
            ALLOCATE => &mut self.allocate,
            REFRESH => &mut self.refresh,
            CREATE_PERMISSION => &mut self.create_permission,
            CHANNEL_BIND => &mut self.channel_bind,
            _ => &mut self.binding,
        }
    }
}

impl ErrorCounters {
    /// Each code and how often it was sent.
    #[must_use]
    pub const fn by_code(&self) -> [(u16, u64); 13] {
        [
            (400, self.bad_request),
            (401, self.unauthenticated),
            (403, self.forbidden),
            (405, self.mobility_forbidden),
            (420, self.unknown_attribute),
            (437, self.allocation_mismatch),
            (438, self.stale_nonce),
            (440, self.address_family_not_supported),
            (441, self.wrong_credentials),
            (442, self.unsupported_transport),
            (443, self.peer_family_mismatch),
            (486, self.allocation_quota_reached),
            (508, self.insufficient_capacity),
        ]
    }

    /// Counts a response with this code.
    pub(crate) const fn count(&mut self, code: u16) {
        *match code {
            401 => &mut self.unauthenticated,
            403 => &mut self.forbidden,
            405 => &mut self.mobility_forbidden,
            420 => &mut self.unknown_attribute,
            437 => &mut self.allocation_mismatch,
            438 => &mut self.stale_nonce,
            440 => &mut self.address_family_not_supported,
            441 => &mut self.wrong_credentials,
            442 => &mut self.unsupported_transport,
            443 => &mut self.peer_family_mismatch,
            486 => &mut self.allocation_quota_reached,
            508 => &mut self.insufficient_capacity,
            _ => &mut self.bad_request,
        } += 1;
    }
}

/// Success responses of TURN, and relayed traffic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RelayCounters {
    /// Success responses to Allocate, without those to retransmissions.
    pub allocate: u64,
    /// Success responses to Refresh.
    pub refresh: u64,
    /// Success responses to CreatePermission.
    pub create_permission: u64,
    /// Success responses to ChannelBind.
    pub channel_bind: u64,
    /// Allocations that ended, for whatever reason.
    pub ended: u64,
    /// Introductions that were evicted before they expired, because the table was full.
    pub evicted_pairs: u64,
    /// From clients to peers.
    pub to_peer: Traffic,
    /// From peers to clients.
    pub to_client: Traffic,
    /// The part of both directions that went between two clients of this server without leaving it. Counted at the receiver's shard.
    pub inside: Traffic,
    /// The part of both directions that the shell relayed by itself ([`crate::Offload`]).
    pub offloaded: Traffic,
    /// ICMP messages that were passed on to clients.
    pub icmp: u64,
    /// Datagrams that were not relayed, by reason.
    pub dropped: RelayDropCounters,
    /// Requests that were refused because a quota is used up.
    pub refused: QuotaCounters,
}

/// Requests that were refused because a quota is used up, by quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaCounters {
    /// Allocations of the user.
    pub allocations_per_user: u64,
    /// Allocations of the source.
    pub allocations_per_source: u64,
    /// Allocations of the server.
    pub allocations: u64,
    /// Allocations while the server drains.
    pub draining: u64,
    /// Relay ports: there is none left, or the shell could open none.
    pub ports: u64,
    /// Permissions of the allocation or of the server.
    pub permissions: u64,
    /// Channels of the allocation or of the server.
    pub channels: u64,
    /// Requests and packets for which no shared port was available.
    pub shared_ports: u64,
    /// Requests and packets that exceeded the number of peer addresses on shared ports.
    pub flows: u64,
    /// Requests and packets for a shared port that did not identify one allocation.
    pub ambiguous_peer: u64,
    /// Allocations on a server that has no relay.
    pub disabled: u64,
}

impl QuotaCounters {
    pub(crate) const fn count(&mut self, quota: Quota) {
        *match quota {
            Quota::User => &mut self.allocations_per_user,
            Quota::Source => &mut self.allocations_per_source,
            Quota::Server => &mut self.allocations,
            Quota::Draining => &mut self.draining,
            Quota::Ports => &mut self.ports,
            Quota::Permissions => &mut self.permissions,
            Quota::Channels => &mut self.channels,
            Quota::SharedPorts => &mut self.shared_ports,
            Quota::Flows => &mut self.flows,
            Quota::AmbiguousPeer => &mut self.ambiguous_peer,
            Quota::Disabled => &mut self.disabled,
        } += 1;
    }
}

/// Relayed traffic in one direction, without headers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Datagrams.
    pub packets: u64,
    /// Payload bytes.
    pub bytes: u64,
}

impl Traffic {
    #[inline]
    pub(crate) const fn count(&mut self, len: usize) {
        self.packets += 1;
        self.bytes += len as u64;
    }

    pub(crate) const fn since(self, earlier: Self) -> Self {
        Self {
            packets: self.packets.saturating_sub(earlier.packets),
            bytes: self.bytes.saturating_sub(earlier.bytes),
        }
    }
}

impl std::ops::AddAssign for Traffic {
    fn add_assign(&mut self, more: Self) {
        self.packets += more.packets;
        self.bytes += more.bytes;
    }
}

/// Datagrams that were not relayed, by reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RelayDropCounters {
    /// The sender has no allocation, or the relayed address belongs to none.
    pub no_allocation: u64,
    /// The packet has no route through the shared ports.
    pub no_route: u64,
    /// The channel is not bound.
    pub no_channel: u64,
    /// There is no permission for the peer.
    pub no_permission: u64,
    /// The rules forbid this peer.
    pub forbidden: u64,
    /// The lengths of ChannelData or the attributes of a Send indication are wrong.
    pub malformed: u64,
    /// The allocation's rate was spent.
    pub rate: u64,
    /// Between two relayed addresses of this server, at least one of them a node's, without an introduction.
    pub not_introduced: u64,
    /// ICMP messages of a type that is not passed on, or too many of them.
    pub icmp: u64,
    /// The user's rate was spent.
    pub rate_per_user: u64,
    /// The source's rate was spent.
    pub rate_per_source: u64,
    /// The server's rate was spent.
    pub rate_total: u64,
}

impl RelayDropCounters {
    pub(crate) const fn by_rate(&mut self, spent: RelayLimit) -> &mut u64 {
        match spent {
            RelayLimit::Allocation => &mut self.rate,
            RelayLimit::User => &mut self.rate_per_user,
            RelayLimit::Source => &mut self.rate_per_source,
            _ => &mut self.rate_total,
        }
    }
}

/// Datagrams without a response, by reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DropCounters {
    /// Not STUN.
    pub not_stun: u64,
    /// STUN with wrong lengths or order.
    pub malformed: u64,
    /// The FINGERPRINT was wrong.
    pub fingerprint: u64,
    /// An indication, which gets no response.
    pub indication: u64,
    /// A response, though the server sends no requests.
    pub response: u64,
    /// A method the server does not have.
    pub unsupported_method: u64,
    /// The source is not a single host, or its port is 0.
    pub unusable_source: u64,
    /// The listener does not exist.
    pub unknown_listener: u64,
    /// The source's budget was spent.
    pub source_budget: u64,
    /// The budget of responses that are longer than their request was spent.
    pub amplified_budget: u64,
    /// The budget of redirected responses was spent.
    pub redirected_budget: u64,
    /// Credentials cannot be checked before the wall time is known.
    pub no_wall_time: u64,
    /// The shell left too many outputs waiting.
    pub outputs_full: u64,
}

/// Dial-backs, and their probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DialBackCounters {
    /// Dial-backs begun.
    pub started: u64,
    /// Probes sent; up to three for each dial-back.
    pub probes: u64,
    /// Dial-backs for which there is no alternate address.
    pub impossible: u64,
    /// Dial-backs refused: the target is not a single host, or too many run.
    pub refused: u64,
}
