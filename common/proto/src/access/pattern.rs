//! The wildcard syntax of actions, and of the rooms in a pass.

use std::borrow::Cow;

/// A name, or a set of names with a common prefix.
///
/// Only the end of the text is special: `*` matches any suffix, and `\*` is a literal asterisk.
pub(super) enum Pattern<'a> {
    Exact(Cow<'a, str>),
    Prefix(&'a str),
}

impl<'a> Pattern<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let Some(prefix) = text.strip_suffix('*') else { return Self::Exact(text.into()) };
        prefix.strip_suffix('\\').map_or(Self::Prefix(prefix), |stem| Self::Exact(format!("{stem}*").into()))
    }
}

pub(super) fn matches(pattern: &str, name: &str) -> bool {
    match Pattern::new(pattern) {
        Pattern::Exact(exact) => exact == name,
        Pattern::Prefix(prefix) => name.starts_with(prefix),
    }
}
