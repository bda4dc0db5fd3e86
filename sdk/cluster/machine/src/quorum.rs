//! Quorum rules, and the record by which members agree on one.
//!
//! A change has two phases, as in Raft's joint consensus (Ongaro, 2014, section 4.3). In the joint phase a side needs the previous rule
//! and the new one. That phase ends when every registered member has confirmed it. So a member that goes by the previous rule alone
//! and one that goes by the new rule alone never exist at the same time.
//!
//! A majority of confirmations would not do: a member forgets the rule when it restarts, and learns it from the side that it finds.

use std::fmt;
use std::str::FromStr;

use meetpoint_proto::NodeName;
use meetpoint_proto::name::is_same_name;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::view::View;

/// Which side of a partition has the quorum. As text: `majority`, `members 3`, `with seed1` or `always`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Quorum {
    /// More than half of the registered members: those that have neither left gracefully nor been removed.
    #[default]
    Majority,
    /// At least this many members, this one included.
    Members(usize),
    /// The side with this member.
    With(NodeName),
    /// Every side.
    Always,
}

impl Quorum {
    /// Whether the members that this one sees may go on.
    pub(crate) fn is_met(&self, view: &View) -> bool {
        match self {
            Self::Majority => view.present() * 2 > view.registered(),
            Self::Members(count) => view.present() >= *count,
            Self::With(name) => view.iter().any(|member| {
                member.standing.is_present() && is_same_name(member.profile.name.as_str(), name.as_str())
            }),
            Self::Always => true,
        }
    }

    /// Whether two sides of a cluster of this size can meet the rule at once.
    pub(crate) const fn allows_two_sides(&self, members: usize) -> bool {
        match self {
            Self::Majority | Self::With(_) => false,
            Self::Members(count) => *count <= members / 2,
            Self::Always => members > 1,
        }
    }
}

impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Majority => f.write_str("majority"),
            Self::Members(count) => write!(f, "members {count}"),
            Self::With(name) => write!(f, "with {name}"),
            Self::Always => f.write_str("always"),
        }
    }
}

/// The text is no quorum rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid quorum rule: expected `majority`, `members NUMBER`, `with MEMBER` or `always`")]
pub struct ParseQuorumError;

impl FromStr for Quorum {
    type Err = ParseQuorumError;

    fn from_str(text: &str) -> Result<Self, ParseQuorumError> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let (kind, value) = words.split_first().ok_or(ParseQuorumError)?;
        match (kind.to_ascii_lowercase().as_str(), value) {
            ("majority", []) => Ok(Self::Majority),
            ("members", [count]) => count.parse().map(Self::Members).map_err(|_| ParseQuorumError),
            ("with", [name]) => name.parse().map(Self::With).map_err(|_| ParseQuorumError),
            ("always", []) => Ok(Self::Always),
            _ => Err(ParseQuorumError),
        }
    }
}

/// The rule of a cluster, as members pass it on and the registry stores it. The default says that none was ever set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuorumRecord {
    /// Rises with each change.
    pub(crate) version: u64,
    /// `None`: each member goes by its own [`Config::quorum`](crate::Config::quorum). The same holds for `previous`.
    pub(crate) rule: Option<Quorum>,
    pub(crate) previous: Option<Quorum>,
    /// The change is in its joint phase: a side needs `previous` too.
    pub(crate) is_joint: bool,
}

/// A [`QuorumRecord`] as it travels. Later versions may append fields.
#[derive(Serialize, Deserialize)]
struct RecordText {
    version: u64,
    rule: Option<String>,
    previous: Option<String>,
    is_joint: bool,
}

impl QuorumRecord {
    /// Orders records: the later one has the greater epoch. It is never 0, which stands for a member that has no record.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.version.saturating_mul(2).saturating_add(u64::from(!self.is_joint)).max(1)
    }

    /// Whether a change is in its joint phase.
    #[must_use]
    pub const fn is_joint(&self) -> bool {
        self.is_joint
    }

    /// The record as bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let [rule, previous] = [&self.rule, &self.previous].map(|rule| rule.as_ref().map(Quorum::to_string));
        let text = RecordText { version: self.version, rule, previous, is_joint: self.is_joint };
        postcard::to_vec(&text).unwrap_or_default()
    }

    /// `None` if the bytes are no record, or have a rule that this version does not know.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (RecordText { version, rule, previous, is_joint }, _later) =
            postcard::take_from_bytes(bytes).ok()?;
        let parse = |rule: Option<String>| rule.map(|rule| rule.parse()).transpose().ok();
        Some(Self { version, rule: parse(rule)?, previous: parse(previous)?, is_joint })
    }
}

/// The quorum rule that a member goes by.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumStatus {
    /// The rule.
    pub rule: Quorum,
    /// The rule was set for the whole cluster. Otherwise it is this member's [`Config::quorum`](crate::Config::quorum).
    pub is_agreed: bool,
    /// While the rule is being changed: the previous one, which a side needs too.
    pub previous: Option<Quorum>,
    /// While the rule is being changed: the members that have not confirmed that, by name, or by id if that is all that is known.
    pub waiting_for: Vec<String>,
    /// Members that are known to run a release without agreed rules. They go by their own configuration.
    pub outdated: Vec<String>,
    /// With the present number of members, both sides of a partition can meet the rule.
    pub allows_two_sides: bool,
}

/// Why a change of the quorum rule does not begin. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum QuorumRefusal {
    /// This member does not know the cluster yet, or has left it.
    #[error("this member has not joined the cluster or has already left; use another member")]
    NotJoined,
    /// These members are suspect or dead.
    #[error(
        "every member must confirm a new rule, but there is no response from {}; restart unresponsive \
         members, or remove them if they are permanently gone",
        listed(.0)
    )]
    Absent(Vec<String>),
    /// These members run a release that can't change its rule.
    #[error("every member must confirm a new rule, which older builds cannot do; upgrade {}", listed(.0))]
    Outdated(Vec<String>),
    /// An earlier change is not complete.
    #[error("the change to `{rule}` is still in progress; waiting for {}", listed(.waiting_for))]
    Changing {
        /// The rule of that change.
        rule: Quorum,
        /// The members that have not confirmed it.
        waiting_for: Vec<String>,
    },
    /// Not even all members together meet the rule.
    #[error(
        "`{rule}` cannot be satisfied even by the whole cluster, so all work would stop (members: {})",
        listed(.members)
    )]
    NotMet {
        /// The rule.
        rule: Quorum,
        /// All members.
        members: Vec<String>,
    },
}

/// Names for a message: the first ones, and the number of the rest.
#[must_use]
pub fn listed(names: &[String]) -> String {
    const MAX_LISTED: usize = 8;
    match names.split_at_checked(MAX_LISTED) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_read_as_people_type_them() {
        for (typed, read) in [
            (" Majority\n", Some("majority")),
            ("members   3", Some("members 3")),
            ("WITH Seed1", Some("with Seed1")),
            ("always", Some("always")),
            ("", None),
            ("3", None),
            ("members -1", None),
            ("with", None),
            ("with a b", None),
            ("majority 3", None),
        ] {
            assert_eq!(typed.parse::<Quorum>().ok().map(|rule| rule.to_string()).as_deref(), read, "{typed}");
        }
    }

    /// Registries keep these bytes.
    #[test]
    fn stored_records_stay_readable() {
        let rule = Some(Quorum::Members(3));
        let record = QuorumRecord { version: 7, rule, previous: None, is_joint: true };
        assert_eq!(record.encode(), b"\x07\x01\x09members 3\x00\x01");
        assert_eq!(QuorumRecord::decode(b"\x07\x01\x09members 3\x00\x01later"), Some(record));
        assert_eq!(QuorumRecord::decode(b"\x07\x01\x07racks 2\x00\x01"), None);
    }
}
