//! A notification, and the text for each kind.

use std::fmt::Write as _;

use meetpoint_io::date::{rfc3339, span, utc};
use meetpoint_proto::shown::is_unprintable;
use meetpoint_proto::{ClusterName, NodeName};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::survey::{Node, Refusal};
use super::watch::Report;
use crate::net::identity::overdue::OverdueCertificate;
use crate::service::DEFAULT_CLUSTER;
use crate::store::pending::Candidate;
use crate::types::warning::Trouble;
use crate::util::clock::UnixMs;

/// The subjects that `data` lists. Standard Webhooks recommends bodies below 20 KB.
const MAX_LISTED: usize = 20;
/// The lines about subjects in a text. ntfy makes an attachment of more than 4,096 bytes, and some chats take only 2,000 characters.
const MAX_LINES_BYTES: usize = 1500;
/// The longest quotation of another program's words.
const MAX_QUOTE_CHARS: usize = 300;

/// A notification, as webhooks and commands get it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notification {
    /// The notification's id, which all attempts and channels share.
    pub(crate) id: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) timestamp: String,
    pub(crate) server: String,
    /// One line.
    pub(crate) title: String,
    pub(crate) text: String,
    /// Whether something is wrong, and not only new.
    pub(crate) is_problem: bool,
    pub(crate) data: Value,
}

/// The part of a notification that depends on its kind.
pub(super) struct Content {
    kind: &'static str,
    is_problem: bool,
    title: String,
    text: String,
    data: Value,
}

/// One of the subjects of a report.
struct Item {
    /// The title, if it is the only one.
    title: String,
    line: String,
    data: Value,
}

impl Notification {
    pub(super) fn new(id: String, now: UnixMs, server: &str, content: Content) -> Self {
        let Content { kind, is_problem, title, text, data } = content;
        let text = format!("{text}\n\nSent by Meetpoint on {server} at {}", utc(now.0));
        let (kind, timestamp, server) = (kind.to_owned(), rfc3339(now.0), server.to_owned());
        Self { id, kind, timestamp, server, title, text, is_problem, data }
    }

    pub(super) fn json(&self) -> String {
        json!(self).to_string()
    }
}

impl Content {
    pub(super) fn test() -> Self {
        let (title, text) =
            ("Test notification".to_owned(), "This notification channel is working.".to_owned());
        Self { kind: "test", is_problem: false, title, text, data: json!({}) }
    }

    pub(super) fn of(now: UnixMs, report: &Report) -> Self {
        match report {
            Report::Offline(all) => {
                Self::list("node.offline", true, "nodes are offline", all.iter().map(offline))
            }
            Report::Online(all) => {
                Self::list("node.online", false, "nodes are back online", all.iter().map(online))
            }
            Report::Joined(all) => Self::list("node.joined", false, "nodes joined", all.iter().map(joined)),
            Report::Pending(all) => {
                Self::list("node.pending", false, "nodes are waiting for approval", all.iter().map(pending))
            }
            Report::Refused(all) => {
                Self::list("node.refused", true, "nodes were rejected", all.iter().map(refused))
            }
            Report::Certificates(all) => {
                let items = all.iter().map(|one| certificate(now, one));
                Self::list("certificate.expiring", true, "certificates need attention", items)
            }
            Report::Server(name, trouble) => {
                let (kind, title) = match trouble {
                    Trouble::DiskHung => {
                        ("disk.hung", format!("The disk on server {name} is not responding"))
                    }
                    Trouble::Diverged { .. } => {
                        ("disk.diverged", format!("Server {name} has detected lost changes"))
                    }
                };
                let mut data = json!(trouble);
                data["name"] = json!(name);
                Self { kind, is_problem: true, title, text: format!("Server {name}: {trouble}."), data }
            }
            Report::Disk { free_bytes } => Self {
                kind: "disk.low",
                is_problem: true,
                title: "The server is low on disk space".to_owned(),
                text: format!(
                    "Only {} MB is free on the disk that contains the data directory. Nodes cannot \
                     join once the disk is full.",
                    free_bytes / 1_000_000
                ),
                data: json!({ "free_bytes": free_bytes }),
            },
        }
    }

    /// The content about one or more subjects. The title of several is their number and `plural`.
    fn list(
        kind: &'static str,
        is_problem: bool,
        plural: &str,
        items: impl ExactSizeIterator<Item = Item>,
    ) -> Self {
        let count = items.len();
        let items: Vec<Item> = items.take(MAX_LISTED).collect();
        let title = match &items[..] {
            [only] => only.title.clone(),
            _ => format!("{count} {plural}"),
        };
        let mut bytes = 0;
        let fits = |line: &&str| {
            bytes += line.len() + 1;
            bytes <= MAX_LINES_BYTES
        };
        let lines: Vec<&str> = items.iter().map(|item| item.line.as_str()).take_while(fits).collect();
        let mut text = lines.join("\n");
        if lines.len() < count {
            // Writing to a string can't fail.
            let _ = write!(text, "\nAnd {} more.", count - lines.len());
        }
        let listed: Vec<Value> = items.into_iter().map(|item| item.data).collect();
        Self { kind, is_problem, title, text, data: json!({ "count": count, "items": listed }) }
    }
}

fn offline((node, since): &(Node, UnixMs)) -> Item {
    let name = full_name(&node.cluster, &node.name);
    let why = node.refused.map(|code| format!(" It was rejected: {}.", code.hint())).unwrap_or_default();
    let line = format!("{name} has been offline since {}.{why}", utc(since.0));
    Item { title: format!("{name} is offline"), line, data: absence(node, *since) }
}

fn online((node, since): &(Node, UnixMs)) -> Item {
    let name = full_name(&node.cluster, &node.name);
    let line = format!("{name} is back online after being offline since {}.", utc(since.0));
    Item { title: format!("{name} is back online"), line, data: absence(node, *since) }
}

fn absence(node: &Node, since: UnixMs) -> Value {
    let mut data = identity(node);
    data["offline_since"] = rfc3339(since.0).into();
    data
}

fn identity(node: &Node) -> Value {
    json!({ "cluster": node.cluster.as_str(), "name": node.name.as_str(), "id": node.id.to_string() })
}

fn joined(node: &Node) -> Item {
    let name = full_name(&node.cluster, &node.name);
    let line = format!("{name} joined for the first time (node ID {}).", node.id);
    Item { title: format!("{name} joined"), line, data: identity(node) }
}

fn pending((cluster, Candidate { id, name, source, .. }): &(ClusterName, Candidate)) -> Item {
    let data =
        json!({ "cluster": cluster.as_str(), "name": name.as_str(), "id": id.to_string(), "source": source });
    let name = full_name(cluster, name);
    let line = format!(
        "{name} (node ID {id}, address {source}) is waiting for approval. Run `meetpoint nodes \
         pending` to review it."
    );
    Item { title: format!("{name} is waiting for approval"), line, data }
}

fn refused(Refusal { cluster, id, name, code, source }: &Refusal) -> Item {
    let data = json!({
        "cluster": cluster.as_str(), "name": name.as_str(), "id": id.to_string(), "code": code.as_str(), "source": source,
    });
    let name = full_name(cluster, name);
    let line = format!("A node at {source} claiming to be {name} was rejected: {}.", code.hint());
    Item { title: format!("{name} was rejected"), line, data }
}

fn certificate(now: UnixMs, OverdueCertificate { name, not_after, reason }: &OverdueCertificate) -> Item {
    let (name, reason) = (quote(name), reason.as_deref().map(quote));
    let title = match *not_after {
        None => format!("No certificate is available for {name}"),
        Some(end) if end <= now => format!("The certificate for {name} has expired"),
        Some(end) => format!("The certificate for {name} expires in {}", span((end.0 - now.0) / 1000)),
    };
    let end = not_after.map(|end| format!(" ({})", utc(end.0))).unwrap_or_default();
    let advice = reason.as_deref().unwrap_or("renew it and check why it was not renewed automatically");
    let line = format!("{title}{end}: {advice}.");
    let data = json!({ "name": name, "not_after": not_after.map(|end| rfc3339(end.0)), "reason": reason });
    Item { title, line, data }
}

/// A node's name, with its cluster unless that is the usual one.
fn full_name(cluster: &ClusterName, name: &NodeName) -> String {
    match cluster.as_str() {
        DEFAULT_CLUSTER => name.to_string(),
        cluster => format!("{name} (cluster {cluster})"),
    }
}

/// Another program's words as one short line.
pub(super) fn quote(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || is_unprintable(c)).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ").chars().take(MAX_QUOTE_CHARS).collect()
}
