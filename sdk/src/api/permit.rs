//! Enforces access rules on connections.
//!
//! For each peer, the server sends a *permit*: a list of the actions that the two nodes may perform
//! on each other. A connection stays open only as long as the permit allows it.
//!
//! Streams, datagrams and WebRTC flows need no separate checks, because they close together with
//! their connection.

use meetpoint_proto::access::{Action, Permit};
use tokio::sync::watch;

use crate::quic::{DEFAULT_PROTOCOL, PING_PROTOCOL, ROOM_PROTOCOL};

/// The protocol name of a byte stream is this prefix followed by the service name.
pub(crate) const STREAM_PREFIX: &str = "meetpoint-stream/1/";

/// Whether a connection was opened by the peer (inbound) or by this node (outbound).
#[derive(Debug, Clone, Copy)]
pub(super) enum Direction {
    Inbound,
    Outbound,
}

/// Returns `true` if the permit allows the connection. The protocols for shared services and the
/// cluster add-on also check permissions for each service or operation themselves.
pub(super) fn allows(permit: &Permit, direction: Direction, protocol: &str) -> bool {
    let allowed = match direction {
        Direction::Inbound => &permit.inbound,
        Direction::Outbound => &permit.outbound,
    };
    let is_named =
        allowed.contains(Action::Protocol(protocol.strip_prefix(STREAM_PREFIX).unwrap_or(protocol)));
    match protocol {
        DEFAULT_PROTOCOL | PING_PROTOCOL => allowed.contains(Action::Connect),
        ROOM_PROTOCOL => is_named || allowed.contains(Action::Connect),
        "offers/1" | "offers/2" | "udp-offers/1" => is_named || allowed.contains_kind(Action::Offer("")),
        "cluster/1" | "messages/1" | "messages-low/1" => {
            is_named || allowed.contains_kind(Action::Cluster(""))
        }
        _ => is_named,
    }
}

/// Waits until `is_allowed` returns `false` for the permit. Node shutdown does not count as a
/// denial.
pub(super) async fn denied(mut permit: watch::Receiver<Permit>, is_allowed: impl Fn(&Permit) -> bool) {
    let has_ended = permit.wait_for(move |permit| !is_allowed(permit)).await.is_err();
    if has_ended {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::access::Allowed;

    use super::*;

    #[test]
    fn a_pattern_opens_only_its_protocols_in_its_direction() {
        let cases = [
            ("connect", DEFAULT_PROTOCOL),
            ("protocol:chat/*", "chat/1"),
            ("protocol:ssh", "meetpoint-stream/1/ssh"),
            ("offer:ssh", "offers/2"),
            ("cluster:messages", "cluster/1"),
        ];
        for (pattern, opened) in cases {
            let permit = Permit { inbound: Allowed(vec![pattern.to_owned()]), ..Permit::default() };
            for (_, protocol) in cases {
                assert_eq!(allows(&permit, Direction::Inbound, protocol), protocol == opened, "{pattern}");
                assert!(!allows(&permit, Direction::Outbound, protocol));
            }
        }
    }
}
