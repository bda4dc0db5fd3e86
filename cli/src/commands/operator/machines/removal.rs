//! Implements `meetpoint nodes replace` and `meetpoint nodes remove`.

use meetpoint_io::date;
use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use crate::args::ClusterArgs;
use crate::commands::operator::answer::parse;
use crate::commands::operator::client::{Access, Client};
use crate::commands::operator::node::{Node, is_id_or_name, named};
use crate::commands::operator::tokens::Token;
use crate::commands::operator::{PAGE_SIZE, cluster_path, show};
use crate::exit::Failure;

/// A `node.replace` entry in the audit log.
#[derive(Deserialize)]
struct Replacement {
    at_unix_ms: i64,
    /// The old node, as `CLUSTER/ID`.
    target: String,
    detail: Successor,
}

#[derive(Deserialize)]
struct Successor {
    name: String,
    join_token: String,
}

/// `meetpoint nodes replace`. Repeating the command succeeds without changing anything.
pub(super) async fn replace(at: &ClusterArgs, word: &str) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let nodes: Vec<Node> = parse(&client.list(&cluster_path(at, "nodes"), PAGE_SIZE).await?)?;

    let (current, failure) = match named(&nodes, word) {
        Ok(node) => match hand_over(&client, at, node).await {
            Err(failure) if lacks_successor(&failure) => (Some(node), failure),
            result => return result,
        },
        Err(failure) => (None, failure),
    };

    let (id, earlier) = earlier_replacement(&client, at, word, current).await.ok_or(failure)?;
    let name = &earlier.detail.name;
    show(&at.server, &json!({ "id": id, "name": name, "replaced": true, "changed": false }), || {
        format!(
            "{name} was already replaced at {}, so nothing was changed; to replace it again, first \
             invite another machine and log it in with `--name {name}`",
            date::utc(earlier.at_unix_ms)
        )
    })
}

/// `meetpoint nodes remove`.
pub(super) async fn delete(at: &ClusterArgs, word: &str) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let nodes_path = cluster_path(at, "nodes");
    let nodes: Vec<Node> = parse(&client.list(&nodes_path, PAGE_SIZE).await?)?;
    let tokens_path = cluster_path(at, "join-tokens");
    let tokens: Vec<Token> = parse(&client.list(&tokens_path, PAGE_SIZE).await?)?;

    let Ok(node) = named(&nodes, word) else {
        return delete_unregistered(&client, at, word, &nodes, &tokens).await;
    };

    // In earlier releases, the `name_taken` error tells the operator to delete the old node.
    match hand_over(&client, at, node).await {
        Err(failure) if lacks_successor(&failure) => {}
        result => return result,
    }

    let own_token = tokens.iter().find(|token| token.machine && node.join_token.as_ref() == Some(&token.id));
    let (path, revoked) = match own_token {
        Some(token) => (format!("{tokens_path}/{}/nodes", segment(&token.id)), "key and join token"),
        None => (format!("{nodes_path}/{}", segment(&node.id)), "key"),
    };
    client.delete(&path).await?;

    show(&at.server, &json!({ "id": node.id, "name": node.name, "removed": true }), || {
        format!("removed {} and revoked its {revoked}", node.name)
    })
}

/// Removes a machine that has logged in but never ran `meetpoint up`. It only has a join token,
/// which is labeled with its name.
async fn delete_unregistered(
    client: &Client,
    at: &ClusterArgs,
    name: &str,
    nodes: &[Node],
    tokens: &[Token],
) -> Result<(), Failure> {
    let is_own = |token: &&Token| {
        let has_node =
            nodes.iter().any(|node| !node.ephemeral && node.join_token.as_ref() == Some(&token.id));
        token.machine && token.state != "revoked" && token.label.eq_ignore_ascii_case(name) && !has_node
    };
    let own: Vec<&Token> = tokens.iter().filter(is_own).collect();
    if own.is_empty() {
        return Err(Failure::failed(format!(
            "node {name} not found; check the name with `meetpoint nodes`, which also lists a removed \
             node as rejected if it has tried to rejoin"
        )));
    }

    for token in own {
        client.delete(&format!("{}/{}/nodes", cluster_path(at, "join-tokens"), segment(&token.id))).await?;
    }
    show(&at.server, &json!({ "id": null, "name": name, "removed": true }), || {
        format!("removed {name} and revoked its join token")
    })
}

/// Transfers a node's name to the machine that has logged in under it, and prints the result.
async fn hand_over(client: &Client, at: &ClusterArgs, node: &Node) -> Result<(), Failure> {
    let Node { id, name, .. } = node;
    let path = format!("{}/{}/replace", cluster_path(at, "nodes"), segment(id));
    client.call(Method::POST, &path, None).await?;

    show(&at.server, &json!({ "id": id, "name": name, "replaced": true, "changed": true }), || {
        format!("removed the old {name}; run `meetpoint up` on the new machine")
    })
}

fn lacks_successor(failure: &Failure) -> bool {
    failure.message().contains("[no_successor]")
}

/// Finds the latest replacement of the node `word`, and returns it with the old node's ID. If a
/// node currently has that name, it must be the successor. An unreadable audit log counts as empty.
async fn earlier_replacement(
    client: &Client,
    at: &ClusterArgs,
    word: &str,
    current: Option<&Node>,
) -> Option<(String, Replacement)> {
    let entries = client.list("/v1/audit?action=node.replace", PAGE_SIZE).await.ok()?;
    let entries: Vec<Replacement> = parse(&entries).ok()?;

    entries.into_iter().rev().find_map(|entry| {
        let (cluster, id) = entry.target.split_once('/')?;
        let is_match = cluster.eq_ignore_ascii_case(&at.cluster)
            && is_id_or_name(word, id, &entry.detail.name)
            && current.is_none_or(|node| node.join_token.as_ref() == Some(&entry.detail.join_token));
        is_match.then_some((id.to_owned(), entry))
    })
}
