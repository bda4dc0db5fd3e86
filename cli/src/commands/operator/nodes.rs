//! Implements `meetpoint nodes`, which lists and manages a cluster's nodes.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use meetpoint_io::date;
use meetpoint_io::http::Method;
use meetpoint_proto::shown::printable;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::answer::parse;
use super::client::{Access, Client};
use super::machines::{self, PendingMachine};
use super::node::{Node, Refusal, RemovedNodes, index_of};
use super::{PAGE_SIZE, or_dash, show_answer};
use crate::args::{ClusterArgs, NodesArgs, NodesCommand};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// A registered node.
#[derive(Deserialize)]
struct NodeDetails {
    #[serde(flatten)]
    node: Node,
    class: Option<String>,
    evidence: Option<String>,
    issuer: Option<String>,
    version: String,
    first_seen_unix_ms: i64,
    last_seen_unix_ms: i64,
}

/// `meetpoint nodes`.
pub(crate) async fn nodes(args: NodesArgs) -> Result<(), Failure> {
    let (ClusterArgs { server, cluster }, owner) = match args.command {
        Some(NodesCommand::Machine(command)) => return machines::run(command).await,
        Some(NodesCommand::List { at, owner }) => (at, owner),
        None => (args.at, args.owner),
    };

    let path = format!("/v1/clusters/{}", segment(&cluster));
    if let Some(days) = args.remove_offline {
        let path = format!("{path}/nodes?away_days={days}");
        let answer = Client::new(&server, Access::Change)?.call(Method::DELETE, &path, None).await?;
        return show_answer(&server, &answer, |RemovedNodes { removed }| {
            format!("removed {}", output::plural(removed, "offline node", "offline nodes"))
        });
    }
    let client = Client::new(&server, Access::Read)?;
    if let Some(owner) = &owner {
        let list = client.list(&format!("{path}/nodes?owner={}", segment(owner)), PAGE_SIZE).await?;
        return show_answer(&server, &list, |nodes: Vec<Node>| node_text(&nodes));
    }

    let list = client.list(&format!("{path}/nodes"), PAGE_SIZE).await?;
    if let Some(name) = &args.name {
        let nodes: Vec<Node> = parse(&list)?;
        return show_answer(&server, &list[index_of(&nodes, name)?], details_text);
    }
    if server.json {
        return output::print(list);
    }
    let mut nodes: Vec<Node> = parse(&list)?;
    let mut strangers: Vec<Node> = optional_list(&client, &format!("{path}/refusals")).await?;
    let registered: BTreeSet<&String> = nodes.iter().map(|node| &node.id).collect();
    strangers.retain(|refused| !registered.contains(&refused.id));
    nodes.extend(strangers);
    let pending: Vec<PendingMachine> = optional_list(&client, &format!("{path}/pending")).await?;
    output::print(node_text(&nodes).trim_end())?;
    pending.iter().try_for_each(|machine| output::print(machines::pending_sentence(machine)))
}

/// A list that earlier releases don't have. It is empty if the request fails.
async fn optional_list<T: DeserializeOwned>(client: &Client, path: &str) -> Result<Vec<T>, Failure> {
    client.list(path, PAGE_SIZE).await.map_or_else(|_| Ok(Vec::new()), |list| parse(&list))
}

/// The table, and below it why nodes are refused.
fn node_text(list: &[Node]) -> String {
    let mut lines = vec![node_table(list)];
    for node in list {
        if let Some(Refusal { code, reason, remedy, source }) = &node.refused {
            lines.push(format!(
                "{} was rejected when joining from {source} ({code}): {reason}; {remedy}",
                node.name
            ));
        }
    }
    lines.join("\n")
}

/// The table of nodes. Ids and classes are left out so that it fits a terminal; commands accept names.
fn node_table(list: &[Node]) -> String {
    let mut table = Table::new(&["NAME", "STATE", "REACHABILITY", "ADDRESS"]);
    for node in list {
        // Other nodes of the machine have other ports.
        let observed = node.public_address.as_ref().or(node.observed.as_ref());
        let observed = observed.or_else(|| node.page_session()?.source.as_ref());
        let observed = observed.and_then(|addr| addr.parse::<SocketAddr>().ok());
        let address = or_dash(observed.map(|addr| addr.ip()));
        let reachability = node.reachability_text();
        table.row([node.name.clone(), node.state().to_owned(), reachability, address]);
    }
    table.optional_column("OWNER", list.iter().map(|node| node.owner.clone()));
    table.optional_column("TAGS", list.iter().map(Node::tags_text));
    table.to_string()
}

/// The details of one node, one per line.
fn details_text(details: NodeDetails) -> String {
    let node = details.node;
    let state = node.state();
    let tags = node.tags_text();
    let reachability = node.reachability_text();
    let origin = node.page_session().and_then(|session| session.page.as_ref()?.origin.clone());
    let mut lines = vec![
        ("name", node.name),
        ("id", node.id),
        ("state", state.to_owned()),
        ("reachability", reachability),
        ("class", format!("{} ({})", or_dash(details.class), or_dash(details.evidence))),
        ("address", or_dash(node.observed)),
        ("version", details.version),
        ("first seen", date::utc(details.first_seen_unix_ms)),
        ("last seen", date::utc(details.last_seen_unix_ms)),
        ("join token", or_dash(node.join_token)),
    ];
    for (what, value) in
        [("owner", node.owner), ("tags", tags), ("issuer", details.issuer), ("origin", origin)]
    {
        lines.extend(value.map(|value| (what, printable(&value))));
    }
    if node.presence.as_ref().is_some_and(|presence| presence.long_polling) {
        lines.push(("channel", "HTTP long polling (WebSockets to the server are blocked)".to_owned()));
    }
    for offer in node.presence.into_iter().flat_map(|presence| presence.offers) {
        let users = offer.used_by;
        let users = if users.is_empty() { String::new() } else { format!(", used by {}", users.join(", ")) };
        lines.push(("offers", format!("{}{users}", offer.name)));
    }
    lines.iter().map(|(what, value)| format!("{what:<12} {value}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_is_present_by_its_connection_or_its_announcement_or_refused() {
        let nodes = [
            json!({"id": "s", "name": "sdk", "presence": {"since_unix_ms": 1}}),
            json!({"id": "h", "name": "http", "presence": null, "announced_unix_ms": 1}),
            json!({"id": "g", "name": "gone", "presence": null, "announced_unix_ms": null}),
            json!({"id": "o", "name": "out", "refused": {"code": "c", "reason": "r", "remedy": "do", "source": "20.0.0.7"}}),
        ];
        let nodes = nodes.map(|node| parse::<Node>(&node).unwrap());
        let table = node_table(&nodes);
        let states: Vec<_> = table.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
        assert_eq!(states, ["STATE", "online", "online", "offline", "rejected"]);
        assert!(node_text(&nodes).ends_with("\nout was rejected when joining from 20.0.0.7 (c): r; do"));
    }

    #[test]
    fn nodes_fit_a_terminal() {
        let node = json!({
            "name": "living-room-pc", "id": "a".repeat(52), "reachability": "hole_punching",
            "observed": "[2001:db8:1234:5678:1234:5678:9abc:def0]:40001",
        });
        let table = node_table(&[parse(&node).unwrap()]);
        assert!(table.lines().all(|line| line.chars().count() <= 80), "{table}");
    }
}
