//! Converts events, peers and counters to JSON.
//!
//! Times are in seconds. The field `class_` ends with an underscore, because `class` is a keyword
//! in other languages.

use meetpoint::diagnostics::Limit;
use meetpoint::{Event, Peer, Refusal};
use serde_json::{Value, json};

/// Returns the name of an event's variant, and its fields.
#[must_use]
pub fn named(event: &Event) -> (&'static str, Value) {
    match event {
        Event::Joined { id, cluster, kind, effective, again, server } => (
            "Joined",
            json!({
                "id": id.to_string(), "cluster": cluster, "kind": kind, "effective": effective, "again": again,
                "server": server,
            }),
        ),
        Event::Classified(found) => (
            "Classified",
            json!({
                "class_": found.class, "evidence": found.evidence, "observed": found.observed,
                "relayed": found.relayed, "reachability": found.reachability().as_str(),
                "public_address": found.reachability().public_address(),
            }),
        ),
        Event::ClusterChanged { effective } => ("ClusterChanged", json!({ "effective": effective })),
        Event::Behavior(nat) => ("Behavior", json!({ "nat": nat })),
        Event::PeerJoined(found) => ("PeerJoined", json!({ "peer": peer(found) })),
        Event::PeerLeft(id) => ("PeerLeft", json!({ "id": id.to_string() })),
        Event::PeerRemoved(id) => ("PeerRemoved", json!({ "id": id.to_string() })),
        Event::Disconnected { refusal: reason, retry_in } => {
            let mut fields = reason.as_ref().map_or_else(|| json!({ "code": null, "hint": null }), refusal);
            fields["retry_in"] = json!(retry_in.as_secs_f64());
            ("Disconnected", fields)
        }
        Event::Rejected(reason) => ("Rejected", refusal(reason)),
        Event::GivenUp(reason) => ("GivenUp", json!({ "reason": reason })),
        Event::Left => ("Left", json!({})),
        Event::TaskFailed(failure) => {
            ("TaskFailed", json!({ "task": failure.task, "reason": failure.reason }))
        }
        Event::Missed(count) => ("Missed", json!({ "count": count })),
        _ => ("Event", json!({})),
    }
}

/// Converts a list of peers.
#[must_use]
pub fn peers(peers: &[Peer]) -> Value {
    peers.iter().map(peer).collect()
}

fn peer(peer: &Peer) -> Value {
    json!({ "id": peer.id.to_string(), "name": peer.name, "class_": peer.class, "relayed": peer.relayed })
}

/// Converts the reason for which a server rejected a node.
#[must_use]
pub fn refusal(refusal: &Refusal) -> Value {
    json!({ "code": refusal.code, "hint": refusal.hint })
}

/// Converts the limits that a node has reached to an object with a count for each name.
#[must_use]
pub fn limits(reached: &[(Limit, u64)]) -> Value {
    reached.iter().map(|(limit, count)| (limit.name(), *count)).collect()
}
