//! The actions that access rules can allow, and the patterns that match them.
//!
//! A pattern has the form `kind` or `kind:name`. A trailing `*` matches any suffix.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::check_room_pattern;
use super::pattern::matches;

/// The operation names that are valid in [`Action::Cluster`].
pub const CLUSTER_OPERATIONS: [&str; 6] =
    ["membership", "messages", "services", "sessions", "transactions", "admin"];
const MAX_ACTION_BYTES: usize = 128;

/// An action that an access rule can allow.
///
/// An action is performed either on a peer or on the server (see [`is_at_peer`](Self::is_at_peer)).
/// In access rules, it is written as `kind` or `kind:NAME`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action<'a> {
    /// Connecting to a peer without a named protocol (`connect`).
    Connect,
    /// Connecting to a peer with the given protocol (`protocol:NAME`).
    Protocol(&'a str),
    /// Using a service that a peer offers under the given name (`offer:NAME`).
    Offer(&'a str),
    /// Performing one of the [`CLUSTER_OPERATIONS`] on a peer (`cluster:NAME`).
    Cluster(&'a str),
    /// Reading the given log, either directly or as part of a group (`log-read:NAME`).
    LogRead(&'a str),
    /// Appending to the given log (`log-append:NAME`).
    LogAppend(&'a str),
    /// Configuring or deleting the given log (`log-manage:NAME`).
    LogManage(&'a str),
    /// Using the given lease or decision (`lease:NAME`).
    Lease(&'a str),
    /// Entering the given room, if the node's pass (JWT) does not already grant access to it
    /// (`room:NAME`).
    Room(&'a str),
    /// Using the block directory (`blocks`).
    Blocks,
}

impl<'a> Action<'a> {
    /// Parses an action such as `offer:ssh`, or a pattern such as `offer:*`.
    ///
    /// The bare wildcard `*` is not accepted.
    ///
    /// # Errors
    ///
    /// Returns a message that describes the expected format if `text` is not a valid action or
    /// pattern.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        let name = text.split_once(':').map_or("", |(_, name)| name);
        let named = [
            Self::Protocol,
            Self::Offer,
            Self::Cluster,
            Self::LogRead,
            Self::LogAppend,
            Self::LogManage,
            Self::Lease,
            Self::Room,
        ];
        let mut known = named
            .into_iter()
            .filter(|_| !name.is_empty())
            .map(|kind| kind(name))
            .chain([Self::Connect, Self::Blocks]);
        let action = known.find(|action| action.to_string() == text).ok_or(
            "invalid action: expected connect, blocks or KIND:NAME (such as offer:ssh), where KIND is \
             protocol, offer, cluster, log-read, log-append, log-manage, lease or room",
        )?;
        if matches!(action, Self::Room(_)) {
            check_room_pattern(name).map_err(|error| error.to_string())?;
            return Ok(action);
        }

        let stem = name.strip_suffix('*').unwrap_or(name);
        if text.len() > MAX_ACTION_BYTES
            || stem.contains(|c: char| matches!(c, '*' | '"' | '\\') || c.is_control() || c.is_whitespace())
        {
            return Err(format!(
                "invalid action: must be at most {MAX_ACTION_BYTES} bytes long, must not contain spaces or \
                 quotes, and may only use * at the end"
            ));
        }
        if matches!(action, Self::Cluster(_)) && !CLUSTER_OPERATIONS.iter().any(|known| matches(name, known))
        {
            return Err(format!(
                "unknown cluster operation: expected one of {}",
                CLUSTER_OPERATIONS.join(", ")
            ));
        }
        Ok(action)
    }

    /// Returns `true` if the action is performed on a peer, and `false` if it is performed on the
    /// server.
    #[must_use]
    pub const fn is_at_peer(self) -> bool {
        matches!(self, Self::Connect | Self::Protocol(_) | Self::Offer(_) | Self::Cluster(_))
    }

    const fn parts(self) -> (&'static str, &'a str) {
        match self {
            Self::Connect => ("connect", ""),
            Self::Protocol(name) => ("protocol:", name),
            Self::Offer(name) => ("offer:", name),
            Self::Cluster(name) => ("cluster:", name),
            Self::LogRead(name) => ("log-read:", name),
            Self::LogAppend(name) => ("log-append:", name),
            Self::LogManage(name) => ("log-manage:", name),
            Self::Lease(name) => ("lease:", name),
            Self::Room(name) => ("room:", name),
            Self::Blocks => ("blocks", ""),
        }
    }
}

impl fmt::Display for Action<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = self.parts();
        write!(f, "{kind}{name}")
    }
}

/// Patterns of actions. The default allows nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Allowed(pub Vec<String>);

impl Allowed {
    /// Allows every action.
    #[must_use]
    pub fn all() -> Self {
        Self(vec!["*".to_owned()])
    }

    /// Whether nothing is allowed.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this action is allowed.
    #[must_use]
    pub fn contains(&self, action: Action<'_>) -> bool {
        self.names_of(action).any(|pattern| matches(pattern, action.parts().1))
    }

    /// Whether an action of the same kind is allowed, whatever its name.
    #[must_use]
    pub fn contains_kind(&self, action: Action<'_>) -> bool {
        self.names_of(action).next().is_some()
    }

    fn names_of(&self, action: Action<'_>) -> impl Iterator<Item = &str> {
        let (kind, _) = action.parts();
        self.0
            .iter()
            .filter_map(move |pattern| if pattern == "*" { Some("*") } else { pattern.strip_prefix(kind) })
    }
}
