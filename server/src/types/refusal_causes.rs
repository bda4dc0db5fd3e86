//! Describes each reason for which the relay rejects a client. The log, the metrics and the REST
//! API all use these descriptions.

use meetpoint_turn::{LoginFault, PeerRestriction, Quota, RefusalReason};
use tracing::Level;

/// The description of a [`RefusalReason`].
pub(crate) struct Cause {
    pub(crate) reason: RefusalReason,
    /// The stable identifier in the API, in metric labels and in the messages between relays.
    pub(crate) code: &'static str,
    /// The flag or command that controls the refusal.
    pub(crate) setting: Option<&'static str>,
    pub(crate) message: &'static str,
    /// The level of the hourly summary in the log. Failed logins have their own log messages.
    pub(crate) level: Level,
}

impl Cause {
    pub(crate) fn of(reason: RefusalReason) -> Option<&'static Self> {
        CAUSES.iter().find(|cause| cause.reason == reason)
    }

    pub(crate) fn with_code(code: &str) -> Option<&'static Self> {
        CAUSES.iter().find(|cause| cause.code == code)
    }
}

pub(crate) const CAUSES: &[Cause] = &[
    Cause {
        reason: RefusalReason::Login(LoginFault::Password),
        code: "wrong_password",
        setting: Some("--relay-secret"),
        message: "login rejected (401): wrong password; check the application's shared secret, or set \
            a static user's password again with `meetpoint relay users set`",
        level: Level::DEBUG,
    },
    Cause {
        reason: RefusalReason::Login(LoginFault::UnknownUser),
        code: "unknown_user",
        setting: Some("meetpoint relay users"),
        message: "login rejected (401): there is no static user with this name",
        level: Level::DEBUG,
    },
    Cause {
        reason: RefusalReason::Login(LoginFault::Expired),
        code: "expired_credentials",
        setting: None,
        message: "login rejected (401): the credentials have expired; refresh them more often, or check \
            the clocks",
        level: Level::DEBUG,
    },
    Cause {
        reason: RefusalReason::Login(LoginFault::Realm),
        code: "wrong_realm",
        setting: Some("--relay-realm"),
        message: "login rejected (401): the client uses a different realm",
        level: Level::DEBUG,
    },
    Cause {
        reason: RefusalReason::Revoked,
        code: "revoked",
        setting: Some("meetpoint relay revoke"),
        message: "request rejected (403): the credentials were revoked",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::DailyQuota,
        code: "daily_quota",
        setting: Some("meetpoint relay quotas"),
        message: "request rejected (486): the user's daily quota is used up",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::Peer(PeerRestriction::Denied),
        code: "denied_peer",
        setting: Some("--relay-deny-peer"),
        message: "peer rejected (403): its address is on the deny list",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::Peer(PeerRestriction::Private),
        code: "private_peer",
        setting: Some("--relay-allow-peer"),
        message: "peer rejected (403): private addresses are blocked by default; WebRTC clients \
            routinely try them, so allow this one only if it belongs to your media server",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::Peer(PeerRestriction::ThisHost),
        code: "local_peer",
        setting: Some("--relay-allow-peer"),
        message: "peer rejected (403): the relay's own host is blocked by default, apart from active \
            allocations; allow its address if your media server runs there",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::Peer(PeerRestriction::Listener),
        code: "listener_peer",
        setting: None,
        message: "peer rejected (403): the relay never forwards to the server's own listeners",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::User),
        code: "allocations_per_user",
        setting: Some("--relay-allocations-per-user"),
        message: "allocation rejected (486): per-user allocation limit reached",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Source),
        code: "allocations_per_source",
        setting: Some("--relay-allocations-per-source"),
        message: "allocation rejected (486): per-address allocation limit reached",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Server),
        code: "allocations",
        setting: Some("--relay-allocations"),
        message: "allocation rejected (508): total allocation limit reached",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Draining),
        code: "draining",
        setting: None,
        message: "allocation rejected (508): the relay is draining",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Ports),
        code: "ports",
        setting: Some("--relay-ports"),
        message: "allocation rejected (508): no relay port available",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Permissions),
        code: "permissions",
        setting: Some("--relay-peers"),
        message: "permission rejected (508): per-allocation permission limit reached, or the total \
            limit, which grows with --relay-allocations",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Channels),
        code: "channels",
        setting: Some("--relay-peers"),
        message: "channel binding rejected (508): per-allocation channel limit reached, or the total \
            limit, which grows with --relay-allocations",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::SharedPorts),
        code: "shared_ports",
        setting: Some("--relay-shared-ports"),
        message: "no shared port is free for a peer's address and port (508); WebRTC clients may still \
            connect using another candidate, but if calls fail, share more ports",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Flows),
        code: "flows",
        setting: Some("--relay-shared-ports"),
        message: "peer rejected (508): too many peer addresses on the shared ports; use --relay-ports \
            instead",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::AmbiguousPeer),
        code: "ambiguous_peer",
        setting: Some("--relay-shared-ports"),
        message: "dropping relayed packets: a client that does not use ICE is sending to a relayed \
            address that several allocations share; share more ports, or use --relay-ports instead",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Quota(Quota::Disabled),
        code: "disabled",
        setting: Some("--relay-ip"),
        message: "allocation rejected (403): the relay is disabled; enable it with --relay-ip auto",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::Rate,
        code: "rate",
        setting: Some("--relay-rate"),
        message: "dropping relayed packets: per-allocation rate limit exceeded",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::UserRate,
        code: "rate_per_user",
        setting: Some("--relay-rate-per-user"),
        message: "dropping relayed packets: per-user rate limit exceeded",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::SourceRate,
        code: "rate_per_source",
        setting: Some("--relay-rate-per-source"),
        message: "dropping relayed packets: per-address rate limit exceeded",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::TotalRate,
        code: "rate_total",
        setting: Some("--relay-rate-total"),
        message: "dropping relayed packets: total rate limit exceeded",
        level: Level::WARN,
    },
    Cause {
        reason: RefusalReason::UdpDisabled,
        code: "udp_disabled",
        setting: Some("--relay-no-udp"),
        message: "request dropped: TURN over UDP is disabled",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::PeerTransport,
        code: "peer_transport",
        setting: None,
        message: "allocation rejected (442): the relay only uses UDP to reach peers",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::AddressFamily,
        code: "address_family",
        setting: Some("--relay-ip"),
        message: "request rejected (440 or 443): there is no relayed address of this IP version; clients \
            that have both versions routinely cause this",
        level: Level::INFO,
    },
    Cause {
        reason: RefusalReason::AllocationMismatch,
        code: "allocation_mismatch",
        setting: None,
        message: "request rejected (437 or 441): the allocation has expired or belongs to someone else, \
            or the client's address has changed",
        level: Level::DEBUG,
    },
    Cause {
        reason: RefusalReason::InvalidRequest,
        code: "invalid_request",
        setting: None,
        message: "request rejected: it is malformed or uses an unsupported feature",
        level: Level::DEBUG,
    },
];
