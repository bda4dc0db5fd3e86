//! Selectors, which specify the nodes that an access rule applies to.

use std::str::FromStr;

use super::Attributes;
use crate::name::NodeName;

/// An entry of a rule's `from` or `to`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Selector {
    /// `*`: every node.
    Any,
    /// `tag:NAME`
    Tag(String),
    /// `owner:USER`
    Owner(String),
    /// `name:NAME`, in lower case.
    Name(String),
    /// `same-owner`, only in `to`: the nodes of the caller's owner. Nodes without an owner have none in common.
    SameOwner,
    /// `same-room`, only in `to`: the nodes that are in a room with the caller.
    SameRoom,
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let check = |owner, tags| Attributes::new(owner, tags).map_err(|error| error.to_string());
        match (text, text.split_once(':')) {
            ("*", _) => Ok(Self::Any),
            ("same-owner", _) => Ok(Self::SameOwner),
            ("same-room", _) => Ok(Self::SameRoom),
            _ if text.ends_with('*') => {
                Err("selectors do not support patterns; tag the nodes instead, or use * to match all nodes"
                    .to_owned())
            }
            (_, Some(("tag", tag))) => check(None, vec![tag.to_owned()]).map(|_| Self::Tag(tag.to_owned())),
            (_, Some(("owner", owner))) => {
                check(Some(owner.to_owned()), Vec::new()).map(|_| Self::Owner(owner.to_owned()))
            }
            (_, Some(("name", name))) => name
                .parse::<NodeName>()
                .map(|_| Self::Name(name.to_ascii_lowercase()))
                .map_err(|error| error.to_string()),
            _ => Err("expected *, tag:NAME, owner:USER, name:NAME, same-owner or same-room".to_owned()),
        }
    }
}
