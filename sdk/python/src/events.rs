//! Converts events for use in Python.
//!
//! Each event is passed as the name of a class in `meetpoint.events`, together with its fields as
//! JSON.

use meetpoint::{Event, Peer, Refusal};
use serde_json::{Value, json};

/// An event.
pub(crate) fn named(event: &Event) -> (&'static str, String) {
    let (name, fields) = match event {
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
    };
    (name, fields.to_string())
}

/// A list of peers.
pub(crate) fn peers(peers: &[Peer]) -> String {
    peers.iter().map(peer).collect::<Value>().to_string()
}

fn peer(peer: &Peer) -> Value {
    json!({ "id": peer.id.to_string(), "name": peer.name, "class_": peer.class, "relayed": peer.relayed })
}

/// Why a server does not take a node.
pub(crate) fn refusal(refusal: &Refusal) -> Value {
    json!({ "code": refusal.code, "hint": refusal.hint })
}
