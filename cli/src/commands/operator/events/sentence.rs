//! The server's events as sentences for people. Programs get JSON.

use std::collections::HashMap;

use meetpoint_proto::url::segment;
use meetpoint_server::date;
use serde_json::Value;

use super::super::client::Client;
use super::super::nodes::reachability;
use super::super::text;

/// Most names in the cache. Beyond that, it is cleared.
const MAX_NAMES: usize = 10_000;
const DEFAULT_CLUSTER: &str = "default";

/// A cache of the nodes' names by their ids, because events have only ids.
#[derive(Default)]
pub(super) struct Names(HashMap<String, String>);

impl Names {
    /// Looks up the names of the nodes that an event is about: in the event, or else at the server.
    pub(super) async fn learn(&mut self, client: &Client, event: &Value) {
        if self.0.len() >= MAX_NAMES {
            self.0.clear();
        }
        let (cluster, data) = (text(event, "cluster"), &event["data"]);
        if let (Some(id), Some(name)) = (data["node"].as_str(), data["name"].as_str()) {
            self.0.insert(id.to_owned(), name.to_owned());
        }
        let several = data["nodes"].as_array().into_iter().flatten();
        for id in several.chain([&data["node"], &data["peer"]]).filter_map(Value::as_str) {
            if !self.0.contains_key(id) {
                let path = format!("/v1/clusters/{}/nodes/{id}", segment(&cluster));
                // A node that the server has forgotten is called by the beginning of its id.
                let found = client.get(&path).await.ok().map(|node| text(&node, "name"));
                self.0.insert(id.to_owned(), found.unwrap_or_else(|| id.chars().take(8).collect()));
            }
        }
    }

    fn of(&self, id: &Value) -> String {
        let id = id.as_str().unwrap_or("-");
        self.0.get(id).map_or(id, String::as_str).to_owned()
    }
}

/// An event as one line, with its time.
pub(super) fn line(event: &Value, names: &Names) -> String {
    let at = event["timestamp"].as_i64().map(|at| format!("{}  ", date::utc(at))).unwrap_or_default();
    let cluster = match event["cluster"].as_str() {
        Some(cluster) if cluster != DEFAULT_CLUSTER => format!(" (cluster {cluster})"),
        _ => String::new(),
    };
    let line = format!("{at}{}{cluster}", sentence(event, names));
    // Control characters from the server could manipulate the terminal.
    line.chars().map(|c| if c.is_control() { '\u{FFFD}' } else { c }).collect()
}

fn sentence(event: &Value, names: &Names) -> String {
    let data = &event["data"];
    let (node, word) = (names.of(&data["node"]), |field: &str| text(data, field));
    let because = data["reason"].as_str().map(|reason| format!(": {reason}")).unwrap_or_default();
    match event["type"].as_str().unwrap_or_default() {
        "node:announce" => format!("{node} has joined"),
        "node:leave" if data["graceful"] == true => format!("{node} has left"),
        "node:leave" => format!("{node} is gone without a word"),
        "node:class" => {
            let seen = data["observed"].as_str().map(|addr| format!(", seen as {addr}")).unwrap_or_default();
            format!("{node} is classified {}{seen}; reachability: {}", word("class"), reachability(data))
        }
        "node:status" if data["status"] == "introduced" => {
            format!("{node} asks for a path to {}", names.of(&data["peer"]))
        }
        "node:status" => format!("{node} is {}{because}", word("status").replace('_', " ")),
        "node:approval" if data["status"] == "pending" => format!("{node} waits for approval"),
        "node:approval" => format!("{node} is {}", word("status")),
        "node:rename" => format!("{} is called {node} from now on", word("former")),
        "path:change" => {
            let rtt = data["rtt_ms"].as_f64().map(|ms| format!(", {ms:.0} ms")).unwrap_or_default();
            let how = match data["path"].as_str() {
                Some("direct") => "are connected directly",
                Some("relay") => "are connected by the relay",
                _ => "found no path to each other",
            };
            format!("{} {how}{rtt}", pair(data, names))
        }
        "path:end" => format!("{} have closed their connection", pair(data, names)),
        "seed:status" => {
            format!(
                "the seed {} at {}:{} is {}{because}",
                word("name"),
                word("host"),
                word("port"),
                word("status")
            )
        }
        "cluster:state" => format!("the cluster is effectively {}{because}", word("effective")),
        "system:gap" => format!("events {} to {} are missing{because}", word("from"), word("to")),
        other => format!("{other} {data}"),
    }
}

fn pair(data: &Value, names: &Names) -> String {
    format!("{} and {}", names.of(&data["nodes"][0]), names.of(&data["nodes"][1]))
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
            ("node:announce", json!({ "node": "a1" }), "home has joined"),
            ("node:leave", json!({ "node": "b2", "graceful": false }), "laptop is gone without a word"),
            (
                "node:class",
                json!({ "node": "a1", "class": "Private", "observed": "20.0.0.7:4000", "reachability": "hole_punching" }),
                "home is classified Private, seen as 20.0.0.7:4000; reachability: hole punching",
            ),
            (
                "node:status",
                json!({ "node": "a1", "status": "on_probation", "peer": null, "reason": "unreachable" }),
                "home is on probation: unreachable",
            ),
            (
                "path:change",
                json!({ "nodes": ["a1", "b2"], "path": "relay", "rtt_ms": 12.4 }),
                "home and laptop are connected by the relay, 12 ms",
            ),
            (
                "system:gap",
                json!({ "from": 3, "to": 8, "reason": "expired" }),
                "events 3 to 8 are missing: expired",
            ),
            ("block:new", json!({ "x": "\u{1b}" }), "block:new {\"x\":\"\\u001b\"}"),
        ] {
            let event = json!({ "type": kind, "cluster": "default", "timestamp": 0, "data": data });
            assert_eq!(line(&event, &names), format!("1970-01-01 00:00:00 UTC  {expect}"));
        }
        let elsewhere = json!({ "type": "node:announce", "cluster": "lab", "data": { "node": "c3" } });
        assert_eq!(line(&elsewhere, &names), "c3 has joined (cluster lab)");
    }
}
