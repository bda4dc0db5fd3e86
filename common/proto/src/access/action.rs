//! Actions, and the patterns that allow them: `kind` or `kind:name`, where a final `*` stands for any rest.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The names of [`Action::Cluster`].
pub const CLUSTER_OPERATIONS: [&str; 6] =
    ["membership", "messages", "services", "sessions", "transactions", "admin"];
const MAX_ACTION_BYTES: usize = 128;

/// Something that a rule can allow, at a peer or at the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action<'a> {
    /// `connect`: a connection to a peer without a named protocol.
    Connect,
    /// `protocol:NAME`: a connection to a peer with this protocol.
    Protocol(&'a str),
    /// `offer:NAME`: the use of a peer's offer.
    Offer(&'a str),
    /// `cluster:NAME`: one of the [`CLUSTER_OPERATIONS`] at a peer.
    Cluster(&'a str),
    /// `log-read:NAME`: reading a log, also in a group.
    LogRead(&'a str),
    /// `log-append:NAME`: appending to a log.
    LogAppend(&'a str),
    /// `log-manage:NAME`: configuring or deleting a log.
    LogManage(&'a str),
    /// `lease:NAME`: the use of a lease or a decision.
    Lease(&'a str),
    /// `room:NAME`: entering a room that no pass names.
    Room(&'a str),
    /// `blocks`: the use of the block directory.
    Blocks,
}

impl<'a> Action<'a> {
    /// Reads an action or a pattern, except `*`.
    ///
    /// # Errors
    /// The text says what is expected.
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

    /// Whether the action is directed at a peer, and not at the server.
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

pub(super) fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}
