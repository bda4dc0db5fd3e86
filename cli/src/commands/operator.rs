//! The operator's commands: they call the REST interface, and print the response as a table or as JSON.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use meetpoint_server::date;
use serde_json::{Value, json};

use crate::args::{
    ApiRole, ClusterArgs, ExplainArgs, NodesArgs, ServerArgs, StatusArgs, TokensArgs, TokensCommand,
};
use crate::exit::Failure;
use crate::output;

mod api_tokens;
mod audit;
pub(crate) mod backup;
pub(crate) mod bundle;
pub(crate) mod client;
pub(crate) mod events;
pub(crate) mod healthcheck;
pub(crate) mod identity;
pub(crate) mod invite;
pub(crate) mod leases;
pub(crate) mod logs;
mod machines;
pub(crate) mod notifications;
pub(crate) mod publishing;
mod relay;
pub(crate) mod seeds;
pub(crate) mod servers;

use crate::output::table::Table;
pub(crate) use audit::audit;
use client::{Access, Client};
pub(crate) use relay::relay;

/// Largest page the server gives.
const PAGE_SIZE: usize = 200;

/// `meetpoint tokens`.
pub(crate) async fn tokens(args: TokensArgs) -> Result<(), Failure> {
    match args.command {
        TokensCommand::Create {
            at: ClusterArgs { server, cluster },
            label,
            scope,
            name_pattern,
            expires_in,
            max_uses,
            approval,
        } => {
            let mut body = json!({
                "label": label.unwrap_or_default(),
                "scope": scope.as_str(),
                "name_pattern": name_pattern.as_ref().map(meetpoint_proto::NamePattern::as_str),
                "expires_in_s": expires_in,
                "max_uses": max_uses,
            });
            // A server of an earlier release refuses the member.
            if approval {
                body["approval"] = true.into();
            }
            let made = Client::new(&server, Access::Change)?.post(&tokens_path(&cluster), &body).await?;
            show(&server, &made, || text(&made, "secret"))?;
        }
        TokensCommand::List { at: ClusterArgs { server, cluster } } => {
            let list = Client::new(&server, Access::Read)?.list(&tokens_path(&cluster), PAGE_SIZE).await?;
            show(&server, &Value::Array(list.clone()), || token_table(&list))?;
        }
        TokensCommand::Revoke { at, with_nodes, id } => revoke(&at, with_nodes, &id).await?,
        TokensCommand::RotateAdmin { server, overlap } => {
            let file = server.admin_token_file.clone();
            api_tokens::rotate(&server, ApiRole::Admin, &overlap, Some(&file)).await?;
        }
        TokensCommand::RotateViewer { server, overlap } => {
            let file = server.viewer_token_file.clone();
            api_tokens::rotate(&server, ApiRole::Viewer, &overlap, file.as_deref()).await?;
        }
        TokensCommand::DropReplaced { server, role } => api_tokens::drop_replaced(&server, role).await?,
    }
    Ok(())
}

/// `meetpoint tokens revoke`.
async fn revoke(at: &ClusterArgs, with_nodes: bool, word: &str) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = at;
    let (client, tokens) = (Client::new(server, Access::Change)?, tokens_path(cluster));
    let id = token_id(&client.list(&tokens, PAGE_SIZE).await?, word)?;
    let path = format!("{tokens}/{}", segment(&id));
    if !with_nodes {
        client.delete(&path).await?;
        return show(server, &json!({ "id": id, "revoked": true }), || format!("revoked {id}"));
    }
    let removed = client.call(Method::DELETE, &format!("{path}/nodes"), None).await?["removed"].take();
    let answer = json!({ "id": id, "revoked": true, "removed": removed });
    show(server, &answer, || format!("revoked {id}; removed {removed} nodes that had joined with it"))
}

/// The id of the token that a user names by its id or by its label.
fn token_id(tokens: &[Value], word: &str) -> Result<String, Failure> {
    if tokens.iter().any(|token| token["id"] == word) {
        return Ok(word.to_owned());
    }
    let labelled: Vec<String> =
        tokens.iter().filter(|token| token["label"] == word).map(|token| text(token, "id")).collect();
    match &labelled[..] {
        [id] => Ok(id.clone()),
        // The server's error describes the format of an id.
        [] => Ok(word.to_owned()),
        several => Err(Failure::usage(format!(
            "{} tokens have the label {word}: give the id of one: {}",
            several.len(),
            several.join(", ")
        ))),
    }
}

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
fn named<'a>(list: &'a [Value], word: &str) -> Result<&'a Value, Failure> {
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

/// `meetpoint status`.
pub(crate) async fn status(args: StatusArgs) -> Result<(), Failure> {
    let status = Client::new(&args.server, Access::Public)?.get("/v1/status").await?;
    show(&args.server, &status, || status_text(&status))
}

fn tokens_path(cluster: &str) -> String {
    format!("/v1/clusters/{}/join-tokens", segment(cluster))
}

/// Prints a response as JSON, or as text.
fn show(server: &ServerArgs, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
    print(server.json, value, text)
}

/// Prints a value as JSON, or as text, for commands without a server.
fn print(as_json: bool, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
    if as_json { output::print(value) } else { output::print(text().trim_end()) }
}

/// A field for people, with times as dates.
fn text(value: &Value, field: &str) -> String {
    match &value[field] {
        Value::Number(at) if field.ends_with("_unix_ms") => {
            at.as_i64().map_or_else(|| at.to_string(), date::utc)
        }
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// A number of bytes for people.
fn size(bytes: u64) -> String {
    match bytes {
        ..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}

fn token_table(list: &[Value]) -> String {
    let mut table = Table::new(&["ID", "LABEL", "SCOPE", "NAMES", "STATE", "USES", "MAX", "KIND"]);
    for token in list {
        let fields = ["id", "label", "scope", "name_pattern", "state", "uses", "max_uses", "kind"];
        table.row(fields.map(|field| text(token, field)));
    }
    table.to_string()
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
fn reachability(node: &Value) -> String {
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

fn status_text(status: &Value) -> String {
    let now = status["now_unix_ms"].as_i64().unwrap_or_default();
    let uptime = status["uptime_ms"].as_i64().unwrap_or_default();
    let stun = ["udp", "tcp", "tls"].into_iter().filter(|kind| status["stun"][kind].is_u64());
    let stun: Vec<String> =
        stun.map(|kind| format!("{} {}", kind.to_uppercase(), status["stun"][kind])).collect();
    let mut lines = vec![
        format!(
            "Meetpoint {} runs since {}, for {}.",
            text(status, "version"),
            date::utc(now - uptime),
            date::span(uptime / 1000)
        ),
        format!("It answers STUN at {}.", stun.join(", ")),
    ];
    for cluster in status["clusters"].as_array().into_iter().flatten() {
        let [name, kind, effective, present] =
            ["name", "type", "effective", "nodes_present"].map(|field| text(cluster, field));
        lines.push(format!("Cluster {name} is {kind}, effectively {effective}; nodes present: {present}."));
    }
    lines.push(format!("seed_key {}", text(status, "seed_key")));
    for warning in status["warnings"].as_array().into_iter().flatten() {
        lines.push(format!("warning: {}", text(warning, "message")));
    }
    lines.join("\n")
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
