//! `meetpoint nodes` and `meetpoint explain`: the nodes of a cluster, and the path between two of them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use meetpoint_server::date;
use serde_json::Value;

use super::client::{Access, Client};
use super::{PAGE_SIZE, machines, show, text};
use crate::args::{ClusterArgs, ExplainArgs, NodesArgs};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// `meetpoint nodes`.
pub(crate) async fn nodes(args: NodesArgs) -> Result<(), Failure> {
    if let Some(command) = args.command {
        return machines::run(command).await;
    }
    let ClusterArgs { server, cluster } = args.at;
    let path = format!("/v1/clusters/{}", segment(&cluster));
    if let Some(days) = args.forget_away {
        let path = format!("{path}/nodes?away_days={days}");
        let answer = Client::new(&server, Access::Change)?.call(Method::DELETE, &path, None).await?;
        return show(&server, &answer, || format!("forgot {} nodes", text(&answer, "removed")));
    }
    let client = Client::new(&server, Access::Read)?;
    let list = client.list(&format!("{path}/nodes"), PAGE_SIZE).await?;
    if let Some(name) = &args.name {
        let node = named(&list, name)?;
        return show(&server, node, || details(node));
    }
    if server.json {
        return output::print(Value::Array(list));
    }
    // A server of an earlier release does not list them.
    let mut strangers = client.list(&format!("{path}/refusals"), PAGE_SIZE).await.unwrap_or_default();
    let registered: BTreeSet<&str> = list.iter().filter_map(|node| node["id"].as_str()).collect();
    strangers.retain(|refused| refused["id"].as_str().is_some_and(|id| !registered.contains(id)));
    let pending = client.list(&format!("{path}/pending"), PAGE_SIZE).await.unwrap_or_default();
    output::print(node_text(&[list, strangers].concat()).trim_end())?;
    pending.iter().try_for_each(|machine| output::print(machines::pending_sentence(machine)))
}

/// The entry that a user names by its id or its name, of nodes or of removed ones.
pub(super) fn named<'a>(list: &'a [Value], word: &str) -> Result<&'a Value, Failure> {
    let is_it = |entry: &&Value| {
        entry["id"] == *word || entry["name"].as_str().is_some_and(|name| name.eq_ignore_ascii_case(word))
    };
    let unknown = || {
        Failure::failed(format!(
            "no node is called {word}: `meetpoint nodes` lists those that are registered"
        ))
    };
    list.iter().find(is_it).ok_or_else(unknown)
}

/// `meetpoint explain`.
pub(crate) async fn explain(args: ExplainArgs) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = args.at;
    let [cluster, a, b] = [&cluster, &args.a, &args.b].map(|word| segment(word));
    let path = format!("/v1/clusters/{cluster}/paths/{a}/{b}");
    let pair = Client::new(&server, Access::Read)?.get(&path).await?;
    show(&server, &pair, || text(&pair, "text"))
}

/// The table, and below it why nodes are refused.
fn node_text(list: &[Value]) -> String {
    let mut lines = vec![node_table(list)];
    for node in list.iter().filter(|node| node["refused"].is_object()) {
        let refused = &node["refused"];
        let [code, reason, remedy, source] =
            ["code", "reason", "remedy", "source"].map(|field| text(refused, field));
        lines.push(format!("{} is refused from {source} ({code}): {reason}; {remedy}", text(node, "name")));
    }
    lines.join("\n")
}

/// The table of nodes. Ids and classes are left out so that it fits a terminal; commands accept names.
fn node_table(list: &[Value]) -> String {
    let mut table = Table::new(&["NAME", "STATE", "REACHABILITY", "ADDRESS"]);
    for node in list {
        // Other nodes of the machine have other ports.
        let observed = node["public_address"].as_str().or_else(|| node["observed"].as_str());
        let observed = observed.and_then(|addr| addr.parse::<SocketAddr>().ok());
        let address = observed.map_or_else(|| "-".to_owned(), |addr| addr.ip().to_string());
        table.row([text(node, "name"), state(node).to_owned(), reachability(node), address]);
    }
    table.to_string()
}

/// The reachability of a node or of its event, in words.
pub(super) fn reachability(node: &Value) -> String {
    text(node, "reachability").replace('_', " ")
}

fn state(node: &Value) -> &'static str {
    // A node that speaks only HTTP has no connection, and announces itself.
    let is_away = node["presence"].is_null() && node["announced_unix_ms"].is_null();
    match (is_away, node["refused"].is_object()) {
        (false, _) => "present",
        (true, true) => "refused",
        (true, false) => "away",
    }
}

/// The details of one node, one per line.
fn details(node: &Value) -> String {
    let when = |field: &str| node[field].as_i64().map_or_else(|| "-".to_owned(), date::utc);
    let presence = &node["presence"];
    let mut lines = vec![
        ("name", text(node, "name")),
        ("id", text(node, "id")),
        ("state", state(node).to_owned()),
        ("reachable", reachability(node)),
        ("class", format!("{} ({})", text(node, "class"), text(node, "evidence"))),
        ("address", text(node, "observed")),
        ("version", text(node, "version")),
        ("first seen", when("first_seen_unix_ms")),
        ("last seen", when("last_seen_unix_ms")),
        ("join token", text(node, "join_token")),
    ];
    if presence["long_polling"] == true {
        lines
            .push(("channel", "HTTP long polling: no WebSocket passes between it and the server".to_owned()));
    }
    for offer in presence["offers"].as_array().into_iter().flatten() {
        let users: Vec<&str> =
            offer["used_by"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let users = if users.is_empty() { String::new() } else { format!(", used by {}", users.join(", ")) };
        lines.push(("offers", format!("{}{users}", text(offer, "name"))));
    }
    lines.iter().map(|(what, value)| format!("{what:<10} {value}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_is_present_by_its_connection_or_its_announcement_or_refused() {
        let nodes = [
            json!({"name": "sdk", "presence": {"since_unix_ms": 1}}),
            json!({"name": "http", "presence": null, "announced_unix_ms": 1}),
            json!({"name": "gone", "presence": null, "announced_unix_ms": null}),
            json!({"name": "out", "refused": {"code": "c", "reason": "r", "remedy": "do", "source": "20.0.0.7"}}),
        ];
        let table = node_table(&nodes);
        let states: Vec<_> = table.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
        assert_eq!(states, ["STATE", "present", "present", "away", "refused"]);
        assert!(node_text(&nodes).ends_with("\nout is refused from 20.0.0.7 (c): r; do"));
    }

    #[test]
    fn nodes_fit_a_terminal() {
        let node = json!({
            "name": "living-room-pc", "id": "a".repeat(52), "reachability": "hole_punching",
            "observed": "[2001:db8:1234:5678:1234:5678:9abc:def0]:40001",
        });
        let table = node_table(&[node]);
        assert!(table.lines().all(|line| line.chars().count() <= 80), "{table}");
    }
}
