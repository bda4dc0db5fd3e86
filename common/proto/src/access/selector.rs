//! Selectors, which specify the nodes that an access rule applies to.

use std::str::FromStr;

use super::pattern::Pattern;
use super::{Attributes, check_tag};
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
    /// `same-tag:PREFIX`, only in `to`: the nodes that share a tag with the caller, where that tag
    /// starts with the prefix.
    SameTag(String),
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match (text, text.split_once(':')) {
            ("*", _) => Ok(Self::Any),
            ("same-owner", _) => Ok(Self::SameOwner),
            ("same-room", _) => Ok(Self::SameRoom),
            (_, Some(("same-tag", prefix))) => Self::same_tag(prefix),
            (_, Some(("tag", tag))) => Self::tag(tag),
            _ if text.ends_with('*') => {
                Err("selectors do not support patterns; tag the nodes instead, or use * to match all nodes"
                    .to_owned())
            }
            (_, Some(("owner", owner))) => Attributes::new(Some(owner.to_owned()), Vec::new())
                .map(|_| Self::Owner(owner.to_owned()))
                .map_err(|error| error.to_string()),
            (_, Some(("name", name))) => name
                .parse::<NodeName>()
                .map(|_| Self::Name(name.to_ascii_lowercase()))
                .map_err(|error| error.to_string()),
            _ => Err("expected *, tag:NAME, owner:USER, name:NAME, same-owner, same-room or same-tag:PREFIX"
                .to_owned()),
        }
    }
}

impl Selector {
    fn tag(text: &str) -> Result<Self, String> {
        let Pattern::Exact(tag) = Pattern::new(text) else {
            return Err("selectors do not support patterns; list each tag, or use same-tag:PREFIX in `to` \
                        to select the peers that share a tag with the caller"
                .to_owned());
        };
        check_tag(&tag).map_err(|error| error.to_string())?;
        Ok(Self::Tag(tag.into_owned()))
    }

    /// A trailing `*` is optional, except that it is required to match every tag.
    fn same_tag(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("same-tag requires a prefix, as in same-tag:team-".to_owned());
        }
        check_tag(text).map_err(|error| error.to_string())?;

        Ok(Self::SameTag(match Pattern::new(text) {
            Pattern::Exact(prefix) => prefix.into_owned(),
            Pattern::Prefix(prefix) => prefix.to_owned(),
        }))
    }
}
