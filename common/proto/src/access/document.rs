//! The format of the access rules document, and its validation.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{Action, Allowed, Selector};

/// The most rules of a document, and the most tests.
pub const MAX_RULES: usize = 2_000;
/// The most entries of a rule's `from`, `to` or `allow`.
const MAX_ENTRIES: usize = 64;
/// The bytes of all different actions at peers. A permit may have all of them twice, and has to fit a frame.
pub(super) const MAX_PEER_ACTION_BYTES: usize = 24 << 10;

/// A cluster's access rules. Whatever no rule allows is denied.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    /// The rules, whose order has no meaning.
    pub rules: Vec<Rule>,
    /// The document is refused unless all of these hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<Test>,
}

/// Allows some nodes some actions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Names the rule in explanations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The callers: [`Selector`]s, of which one has to match.
    pub from: Vec<String>,
    /// Their peers. A rule without `to` allows actions at the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Vec<String>>,
    /// Patterns of [`Action`]s.
    pub allow: Allowed,
}

/// States what an imagined node may and may not do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Test {
    /// The caller.
    pub from: TestNode,
    /// Its peer, for actions at a peer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<TestNode>,
    /// Actions that must be allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    /// Actions that must be denied. `*`: all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deny: Vec<String>,
}

/// A node of a [`Test`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TestNode {
    /// The node's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Its tags.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The rooms that it is in.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rooms: Vec<String>,
}

/// A mistake in a document, or a test that fails.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{place}: {reason}")]
pub struct DocumentError {
    /// For example `rules[2].to[0]`.
    pub place: String,
    /// What is wrong.
    pub reason: String,
}

impl DocumentError {
    pub(super) fn new(place: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { place: place.into(), reason: reason.into() }
    }
}

impl Document {
    pub(super) fn check_size(&self) -> Result<(), DocumentError> {
        for (place, len) in [("rules", self.rules.len()), ("tests", self.tests.len())] {
            if len > MAX_RULES {
                return Err(DocumentError::new(
                    place,
                    format!("too many entries: {len} (limit {MAX_RULES})"),
                ));
            }
        }
        let at_peers: BTreeSet<&String> =
            self.rules.iter().filter(|rule| rule.to.is_some()).flat_map(|rule| &rule.allow.0).collect();
        if at_peers.iter().map(|action| action.len() + r#""","#.len()).sum::<usize>() > MAX_PEER_ACTION_BYTES
        {
            let reason = format!(
                "the peer actions (those in rules with a `to` field) exceed {MAX_PEER_ACTION_BYTES} bytes \
                 in total (not counting duplicates); use a trailing * to combine similar actions"
            );
            return Err(DocumentError::new("rules", reason));
        }
        Ok(())
    }
}

impl Rule {
    /// Checks the rule at this place, and returns the selectors of `from` and `to`.
    pub(super) fn parse(&self, place: &str) -> Result<(Vec<Selector>, Vec<Selector>), DocumentError> {
        let from = each(&format!("{place}.from"), &self.from, |text| match text.parse()? {
            Selector::SameOwner | Selector::SameRoom | Selector::SameTag(_) => {
                Err(format!("{text} can only be used in `to`"))
            }
            selector => Ok(selector),
        })?;
        let to = self.to.as_ref().map(|to| each(&format!("{place}.to"), to, str::parse)).transpose()?;
        each(&format!("{place}.allow"), &self.allow.0, |text| parse_action(text, to.is_some()))?;
        Ok((from, to.unwrap_or_default()))
    }
}

/// Reads the action of a rule or test with or without `to`. `None` is `*`.
pub(super) fn parse_action(text: &str, has_peer: bool) -> Result<Option<Action<'_>>, String> {
    let action = (text != "*").then(|| Action::parse(text)).transpose()?;
    match action.map(Action::is_at_peer) {
        Some(true) if !has_peer => Err(format!("{text} is a peer action and requires `to`")),
        Some(false) if has_peer => Err(format!("{text} is a server action and cannot be used with `to`")),
        _ => Ok(action),
    }
}

/// Reads each entry of a list, and names the place of the first mistake.
pub(super) fn each<'a, T>(
    place: &str,
    list: &'a [String],
    read: impl Fn(&'a str) -> Result<T, String>,
) -> Result<Vec<T>, DocumentError> {
    if !(1..=MAX_ENTRIES).contains(&list.len()) {
        return Err(DocumentError::new(place, format!("expected 1 to {MAX_ENTRIES} entries")));
    }
    list.iter()
        .enumerate()
        .map(|(index, text)| {
            read(text).map_err(|reason| DocumentError::new(format!("{place}[{index}]"), reason))
        })
        .collect()
}
