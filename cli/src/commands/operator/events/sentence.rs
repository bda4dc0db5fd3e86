//! Formats server events as human-readable sentences.
//!
//! Scripts should use the JSON output instead.

use std::collections::HashMap;

use meetpoint_io::date;
use meetpoint_proto::shown::printable;
use meetpoint_proto::url::segment;
use serde::Deserialize;

use super::super::answer::parse;
use super::super::client::Client;
use super::super::node::{Node, reachability_text};
use super::super::or_dash;
use super::super::rooms::label;
use super::Event;

/// Most names in the cache. Beyond that, it is cleared.
const MAX_NAMES: usize = 10_000;
const DEFAULT_CLUSTER: &str = "default";

/// The events that have a sentence.
#[derive(Deserialize)]
#[serde(tag = "type", content = "data")]
enum Known {
    #[serde(rename = "node:announce")]
    NodeAnnounce { node: String },
    #[serde(rename = "node:leave")]
    NodeLeave { node: String, graceful: bool },
    #[serde(rename = "node:class")]
    NodeClass { node: String, class: String, observed: Option<String>, reachability: Option<String> },
    #[serde(rename = "node:status")]
    NodeStatus { node: String, status: String, peer: Option<String>, reason: Option<String> },
    #[serde(rename = "node:approval")]
    NodeApproval { node: String, status: String },
    #[serde(rename = "node:rename")]
    NodeRename { node: String, former: String },
    #[serde(rename = "room:join")]
    RoomJoin { room: String, node: String },
    #[serde(rename = "room:leave")]
    RoomLeave { room: String, node: String, cause: String },
    #[serde(rename = "room:close")]
    RoomClose { room: String },
    #[serde(rename = "path:change")]
    PathChange { nodes: [String; 2], path: String, rtt_ms: Option<f64> },
    #[serde(rename = "path:end")]
    PathEnd { nodes: [String; 2] },
    #[serde(rename = "seed:status")]
    SeedStatus { name: String, host: String, port: u16, status: String, reason: Option<String> },
    #[serde(rename = "seed:relay")]
    SeedRelay { name: String, state: String },
    #[serde(rename = "cluster:state")]
    ClusterState { effective: String, reason: Option<String> },
    #[serde(rename = "system:gap")]
    SystemGap { from: u64, to: u64, reason: Option<String> },
}

/// The fields by which an event of any kind refers to nodes.
#[derive(Deserialize)]
struct Subjects {
    node: Option<String>,
    name: Option<String>,
    peer: Option<String>,
    #[serde(default)]
    nodes: Vec<String>,
}

/// A cache of the nodes' names by their ids, because events have only ids.
#[derive(Default)]
pub(super) struct Names(HashMap<String, String>);

impl Names {
    /// Looks up the names of the nodes that an event is about: in the event, or else at the server.
    pub(super) async fn learn(&mut self, client: &Client, event: &Event) {
        if self.0.len() >= MAX_NAMES {
            self.0.clear();
        }
        let Ok(subjects) = parse::<Subjects>(&event.data) else { return };
        let cluster = or_dash(event.cluster.as_ref());
        if let (Some(id), Some(name)) = (&subjects.node, subjects.name) {
            self.0.insert(id.clone(), name);
        }
        for id in subjects.nodes.iter().chain(&subjects.node).chain(&subjects.peer) {
            if !self.0.contains_key(id) {
                let path = format!("/v1/clusters/{}/nodes/{id}", segment(&cluster));
                let found = client.get(&path).await.and_then(|node| parse::<Node>(&node));
                // A node that the server has forgotten is called by the beginning of its id.
                let name = found.map_or_else(|_| id.chars().take(8).collect(), |node| node.name);
                self.0.insert(id.clone(), name);
            }
        }
    }

    fn of<'a>(&'a self, id: &'a str) -> &'a str {
        self.0.get(id).map_or(id, String::as_str)
    }

    fn of_pair(&self, [a, b]: &[String; 2]) -> String {
        format!("{} and {}", self.of(a), self.of(b))
    }
}

/// An event as one line, with its time.
pub(super) fn line(event: &Event, names: &Names) -> String {
    let at = event.timestamp.map(|at| format!("{}  ", date::utc(at))).unwrap_or_default();
    let cluster = match &event.cluster {
        Some(cluster) if cluster != DEFAULT_CLUSTER => format!(" (cluster {cluster})"),
        _ => String::new(),
    };
    let line = format!("{at}{}{cluster}", sentence(event, names));
    // Control characters from the server could manipulate the terminal.
    printable(&line)
}

fn sentence(event: &Event, names: &Names) -> String {
    let Ok(known) = parse(&event.json) else { return format!("{} {}", event.kind, event.data) };
    let because = |reason: Option<String>| reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    match known {
        Known::NodeAnnounce { node } => format!("{} joined", names.of(&node)),
        Known::NodeLeave { node, graceful: true } => format!("{} left", names.of(&node)),
        Known::NodeLeave { node, graceful: false } => {
            format!("{} disconnected unexpectedly", names.of(&node))
        }
        Known::NodeClass { node, class, observed, reachability } => {
            let seen = observed.map(|addr| format!(", seen as {addr}")).unwrap_or_default();
            let reachability = reachability_text(reachability.as_deref());
            format!("{} classified as {class}{seen}; reachability: {reachability}", names.of(&node))
        }
        Known::NodeStatus { node, status, peer, .. } if status == "introduced" => {
            format!("{} requested a connection to {}", names.of(&node), names.of(&or_dash(peer)))
        }
        Known::NodeStatus { node, status, reason, .. } => {
            format!("{} is {}{}", names.of(&node), status.replace('_', " "), because(reason))
        }
        Known::NodeApproval { node, status } if status == "pending" => {
            format!("{} is waiting for approval", names.of(&node))
        }
        Known::NodeApproval { node, status } => format!("{} was {status}", names.of(&node)),
        Known::NodeRename { node, former } => format!("{former} was renamed to {}", names.of(&node)),
        Known::RoomJoin { room, node } => format!("{} entered {}", names.of(&node), label(&room)),
        Known::RoomLeave { room, node, cause } => {
            let verb = match cause.as_str() {
                "removed" | "closed" => "was removed from",
                "denied" => "lost access to",
                _ => "left",
            };
            format!("{} {verb} {}", names.of(&node), label(&room))
        }
        Known::RoomClose { room } => format!("{} was closed", label(&room)),
        Known::PathChange { nodes, path, rtt_ms } => {
            let rtt = rtt_ms.map(|ms| format!(" (RTT {ms:.0} ms)")).unwrap_or_default();
            let how = match path.as_str() {
                "direct" => "are connected directly",
                "relay" => "are connected via the relay",
                _ => "failed to connect to each other",
            };
            format!("{} {how}{rtt}", names.of_pair(&nodes))
        }
        Known::PathEnd { nodes } => format!("{} closed their connection", names.of_pair(&nodes)),
        Known::SeedStatus { name, host, port, status, reason } => {
            format!("seed {name} at {host}:{port} is {status}{}", because(reason))
        }
        Known::SeedRelay { name, state } => format!("seed {name} is {state}"),
        Known::ClusterState { effective, reason } => {
            let reason = reason.map(|reason| format!(" (reason: {reason})")).unwrap_or_default();
            format!("effective cluster type is {effective}{reason}")
        }
        // Sequence numbers start over after a restart, so the range does not describe the loss.
        Known::SystemGap { from: 0, .. } => {
            "events may be missing because the server restarted or the leader changed".to_owned()
        }
        Known::SystemGap { from, to, reason } => {
            format!("events {from} to {to} are missing{}", because(reason))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn events_are_sentences() {
        let names = [("a1", "home"), ("b2", "laptop")].map(|(id, name)| (id.to_owned(), name.to_owned()));
        let names = Names(HashMap::from(names));
        for (kind, data, expect) in [
            ("node:announce", json!({ "node": "a1" }), "home joined"),
            ("node:leave", json!({ "node": "b2", "graceful": false }), "laptop disconnected unexpectedly"),
            (
                "node:class",
                json!({ "node": "a1", "class": "Private", "observed": "20.0.0.7:4000", "reachability": "hole_punching" }),
                "home classified as Private, seen as 20.0.0.7:4000; reachability: hole punching",
            ),
            (
                "node:status",
                json!({ "node": "a1", "status": "on_probation", "peer": null, "reason": "unreachable" }),
                "home is on probation: unreachable",
            ),
            (
                "path:change",
                json!({ "nodes": ["a1", "b2"], "path": "relay", "rtt_ms": 12.4 }),
                "home and laptop are connected via the relay (RTT 12 ms)",
            ),
            (
                "cluster:state",
                json!({ "effective": "PUBLIC", "reason": "seeds" }),
                "effective cluster type is PUBLIC (reason: seeds)",
            ),
            ("cluster:state", json!({ "effective": "PRIVATE" }), "effective cluster type is PRIVATE"),
            (
                "system:gap",
                json!({ "from": 3, "to": 8, "reason": "expired" }),
                "events 3 to 8 are missing: expired",
            ),
            (
                "system:gap",
                json!({ "from": 0, "to": 0, "reason": "restarted" }),
                "events may be missing because the server restarted or the leader changed",
            ),
            (
                "room:leave",
                json!({ "node": "a1", "room": "a\u{202E} b", "cause": "removed" }),
                "home was removed from room \"a\u{FFFD} b\"",
            ),
            ("block:new", json!({ "x": "\u{1b}" }), "block:new {\"x\":\"\\u001b\"}"),
        ] {
            let event = json!({ "type": kind, "cluster": "default", "timestamp": 0, "data": data });
            let event = Event::from_json(event).unwrap();
            assert_eq!(line(&event, &names), format!("1970-01-01 00:00:00 UTC  {expect}"));
        }
        let elsewhere = json!({ "type": "node:announce", "cluster": "lab", "data": { "node": "c3" } });
        assert_eq!(line(&Event::from_json(elsewhere).unwrap(), &names), "c3 joined (cluster lab)");
    }
}
