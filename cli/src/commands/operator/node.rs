//! The REST representation of a node, and helpers to look up a node by ID or name.

use serde::Deserialize;

use super::or_dash;
use crate::exit::Failure;

/// A registered or a refused node. The list of refusals has only `id`, `name` and `refused`.
#[derive(Deserialize)]
pub(super) struct Node {
    pub(super) id: String,
    pub(super) name: String,
    #[serde(default)]
    pub(super) ephemeral: bool,
    pub(super) join_token: Option<String>,
    pub(super) owner: Option<String>,
    #[serde(default)]
    pub(super) tags: Vec<String>,
    pub(super) reachability: Option<String>,
    pub(super) public_address: Option<String>,
    pub(super) observed: Option<String>,
    pub(super) presence: Option<Presence>,
    announced_unix_ms: Option<i64>,
    pub(super) refused: Option<Refusal>,
}

/// A node's connection to the server. Earlier releases omit some fields.
#[derive(Deserialize)]
pub(super) struct Presence {
    #[serde(default)]
    pub(super) long_polling: bool,
    #[serde(default)]
    pub(super) offers: Vec<Offer>,
    pub(super) source: Option<String>,
    pub(super) page: Option<Page>,
}

#[derive(Deserialize)]
pub(super) struct Page {
    pub(super) origin: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Offer {
    pub(super) name: String,
    pub(super) used_by: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Refusal {
    pub(super) code: String,
    pub(super) reason: String,
    pub(super) remedy: String,
    pub(super) source: String,
}

/// The answer to a removal of several nodes.
#[derive(Deserialize)]
pub(super) struct RemovedNodes {
    pub(super) removed: u64,
}

impl Node {
    /// Returns the session of a node that runs in a web page.
    pub(super) fn page_session(&self) -> Option<&Presence> {
        self.presence.as_ref().filter(|presence| presence.page.is_some())
    }

    pub(super) fn reachability_text(&self) -> String {
        match self.page_session() {
            Some(_) => "web page".to_owned(),
            None => reachability_text(self.reachability.as_deref()),
        }
    }

    pub(super) fn tags_text(&self) -> Option<String> {
        tags_text(&self.tags)
    }

    pub(super) fn state(&self) -> &'static str {
        // A node that speaks only HTTP has no connection, and announces itself.
        let is_away = self.presence.is_none() && self.announced_unix_ms.is_none();
        match (is_away, self.refused.is_some()) {
            (false, _) => "online",
            (true, true) => "rejected",
            (true, false) => "offline",
        }
    }
}

/// Formats tags as `--tag` takes them, if there are any.
pub(super) fn tags_text(tags: &[String]) -> Option<String> {
    let escaped: Vec<String> = tags.iter().map(|tag| tag.replace(',', r"\,")).collect();
    (!escaped.is_empty()).then(|| escaped.join(","))
}

/// The reachability of a node or of its event, in words.
pub(super) fn reachability_text(reachability: Option<&str>) -> String {
    or_dash(reachability).replace('_', " ")
}

/// Whether a user's word is this id or this name.
pub(super) fn is_id_or_name(word: &str, id: &str, name: &str) -> bool {
    id == word || name.eq_ignore_ascii_case(word)
}

/// The node that a user names by its id or its name.
pub(super) fn named<'a>(nodes: &'a [Node], word: &str) -> Result<&'a Node, Failure> {
    Ok(&nodes[index_of(nodes, word)?])
}

/// The index of the node that [`named`] returns.
pub(super) fn index_of(nodes: &[Node], word: &str) -> Result<usize, Failure> {
    nodes.iter().position(|node| is_id_or_name(word, &node.id, &node.name)).ok_or_else(|| {
        Failure::failed(format!("node {word} not found; run `meetpoint nodes` to list registered nodes"))
    })
}
