//! Validated types for user-chosen names.
//!
//! Names of nodes, seeds, clusters and services are compared with [`is_same_name`], which ignores
//! case and a trailing dot. This is necessary because OpenSSH, browsers and resolvers convert host
//! names to lowercase and may append a dot, and because users do not capitalize names consistently.
//! Names are still stored and displayed with their original casing.
//!
//! The cluster name is also an input to signatures and key derivation. A node that is configured
//! with different casing therefore switches to the casing registered on the server.
//!
//! Lease names are compared exactly, because applications generate them and may include
//! case-sensitive IDs.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use crate::access::InvalidName;
use crate::id::NodeId;

/// Longest name, in characters: a DNS label's bound (RFC 1035, section 2.3.4).
pub const MAX_NAME_LEN: usize = 63;

/// Why a text is not a name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NameError {
    /// The text is empty.
    #[error("name must not be empty")]
    Empty,
    /// Longer than [`MAX_NAME_LEN`].
    #[error("name is too long: {len} characters (limit {MAX_NAME_LEN})")]
    TooLong {
        /// The text's length in characters.
        len: usize,
    },
    /// A character outside letters, digits, `.`, `_` and `-`.
    #[error(
        "unexpected character at position {}; names must start with a letter or digit and contain only ASCII \
         letters, digits, '.', '_' and '-'",
        position + 1
    )]
    BadCharacter {
        /// Zero-based, in characters.
        position: usize,
    },
    /// A name that may be free text, such as a room name, is empty, is too long or contains a
    /// control character.
    #[error(transparent)]
    Text(#[from] InvalidName),
}

/// Whether two texts are the same name: neither case nor a final dot makes a difference, as in DNS (RFC 4343; RFC 1034,
/// section 3.1).
#[must_use]
pub fn is_same_name(a: &str, b: &str) -> bool {
    without_final_dot(a).eq_ignore_ascii_case(without_final_dot(b))
}

/// The name in small letters and without a final dot. It is equal for all texts that are the same name.
#[must_use]
pub fn folded_name(text: &str) -> String {
    without_final_dot(text).to_ascii_lowercase()
}

/// Whether `text` refers to the node with this id and name. Text that parses as an id never matches a name,
/// so that a node can't impersonate another by taking its id as a name.
#[must_use]
pub fn means_node(text: &str, id: &NodeId, name: &str) -> bool {
    text.parse::<NodeId>().map_or_else(|_| is_same_name(text, name), |meant| meant == *id)
}

/// Derives a valid name from a text, such as the name that people give their machine: `Anna's MacBook` becomes `Annas-MacBook`.
#[must_use]
pub fn name_like(text: &str) -> Option<NodeName> {
    let mut name = String::new();
    for c in text.chars() {
        match c {
            'a'..='z' | 'A'..='Z' | '0'..='9' | '.' | '_' => name.push(c),
            '\'' | '"' | '`' | '\u{2018}'..='\u{201F}' => {}
            // No other letters are guessed.
            c if c.is_alphanumeric() => return None,
            _ if name.ends_with('-') => {}
            _ => name.push('-'),
        }
    }
    name.trim_matches(['-', '.', '_']).parse().ok()
}

fn without_final_dot(text: &str) -> &str {
    text.strip_suffix('.').unwrap_or(text)
}

pub(crate) fn check(text: &str) -> Result<(), NameError> {
    if text.is_empty() {
        return Err(NameError::Empty);
    }
    let len = text.chars().count();
    if len > MAX_NAME_LEN {
        return Err(NameError::TooLong { len });
    }
    let fits = |(position, c): (usize, char)| {
        c.is_ascii_alphanumeric() || (position > 0 && matches!(c, '.' | '_' | '-'))
    };
    match text.chars().enumerate().find(|&at| !fits(at)) {
        Some((position, _)) => Err(NameError::BadCharacter { position }),
        None => Ok(()),
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(String);

        impl $name {
            /// The text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl FromStr for $name {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                check(text).map(|()| Self(text.to_owned()))
            }
        }
    };
}

name!(
    /// A cluster's name.
    ClusterName
);
name!(
    /// A node's name, unique in its cluster.
    NodeName
);
name!(
    /// A seed's name, unique in its cluster.
    SeedName
);
name!(
    /// A lease's name, unique in its cluster.
    LeaseName
);
name!(
    /// A capability: something that a node says it can do.
    Capability
);

/// Which names a join token may give: a name in which each `*` stands for any characters, or none.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NamePattern(String);

impl NamePattern {
    /// The text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the name fits, by the rule of [`is_same_name`]. Its cost is bounded by the product of both lengths.
    #[must_use]
    pub fn matches(&self, name: &NodeName) -> bool {
        let (pattern, name) = (folded_name(&self.0), folded_name(&name.0));
        let (pattern, name) = (pattern.as_bytes(), name.as_bytes());
        let (mut p, mut n) = (0, 0);
        // The position of the last `*`, and the end of its match in the name. Backtracking retries only that
        // `*`.
        let mut star: Option<(usize, usize)> = None;
        while n < name.len() {
            if pattern.get(p) == Some(&b'*') {
                star = Some((p, n));
                p += 1;
            } else if pattern.get(p) == Some(&name[n]) {
                (p, n) = (p + 1, n + 1);
            } else if let Some((at, taken)) = star {
                star = Some((at, taken + 1));
                (p, n) = (at + 1, taken + 1);
            } else {
                return false;
            }
        }
        pattern[p..].iter().all(|&byte| byte == b'*')
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for NamePattern {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let len = text.chars().count();
        if len > MAX_NAME_LEN {
            return Err(NameError::TooLong { len });
        }
        // A star is allowed wherever a letter is.
        check(&text.replace('*', "a")).map(|()| Self(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_in_patterns_match_any_characters() {
        let cases = [
            ("web-1", "web-1", true),
            ("web-1", "web-2", false),
            ("web-*", "web-", true),
            ("web-*", "web-12", true),
            ("web-*", "db-web-1", false),
            ("*", "anything", true),
            ("*-eu", "web-1-eu", true),
            ("*-eu", "web-1-eu2", false),
            ("a*b*c", "aXbYbZc", true),
            ("a*b*c", "aXcYb", false),
            ("**a**", "bab", true),
            ("a", "A", true),
            ("Web-*", "web-1.", true),
        ];
        for (pattern, name, expect) in cases {
            let pattern: NamePattern = pattern.parse().unwrap();
            assert_eq!(pattern.matches(&name.parse().unwrap()), expect, "{pattern} {name}");
        }
        let worst: NamePattern = format!("{}b", "*a".repeat(31)).parse().unwrap();
        assert!(!worst.matches(&"a".repeat(63).parse().unwrap()));
        for (text, error) in [
            ("", NameError::Empty),
            ("a b", NameError::BadCharacter { position: 1 }),
            ("-*", NameError::BadCharacter { position: 0 }),
        ] {
            assert_eq!(text.parse::<NamePattern>(), Err(error), "{text:?}");
        }
        assert!("*".repeat(64).parse::<NamePattern>().is_err());
    }

    #[test]
    fn an_id_is_no_name() {
        let (alice, mallory) = (NodeId::from_bytes([1; 32]), NodeId::from_bytes([2; 32]));
        let posing = alice.to_string();
        assert!(means_node("Alice.", &alice, "alice") && means_node(&posing.to_uppercase(), &alice, "alice"));
        assert!(!means_node(&posing, &mallory, &posing));
    }

    #[test]
    fn machine_names_become_valid_node_names() {
        for (text, expect) in [
            ("Anna's MacBook Pro", Some("Annas-MacBook-Pro")),
            ("living\u{2011}pc", Some("living-pc")),
            ("(old) NAS!", Some("old-NAS")),
            ("M\u{fc}ller", None),
            ("\u{6211}", None),
            ("?", None),
        ] {
            assert_eq!(name_like(text).as_ref().map(NodeName::as_str), expect, "{text}");
        }
    }

    #[test]
    fn case_and_final_dot_do_not_distinguish_names() {
        let cases = [
            ("Living-PC", "living-pc", true),
            ("living-pc.", "LIVING-PC", true),
            ("a.b", "a.b.", true),
            ("a", "a..", false),
            ("ab", "a", false),
            ("", ".", true),
            ("straße", "STRASSE", false),
        ];
        for (a, b, expect) in cases {
            assert_eq!(is_same_name(a, b), expect, "{a} {b}");
            assert_eq!(folded_name(a) == folded_name(b), expect, "{a} {b}");
        }
    }

    #[test]
    fn valid_texts_parse_and_others_are_refused() {
        let long = "a".repeat(64);
        let cases: &[(&str, Result<(), NameError>)] = &[
            ("alice", Ok(())),
            ("A-1_b.c", Ok(())),
            ("9", Ok(())),
            ("", Err(NameError::Empty)),
            ("-a", Err(NameError::BadCharacter { position: 0 })),
            ("a\nb", Err(NameError::BadCharacter { position: 1 })),
            ("a\u{0}", Err(NameError::BadCharacter { position: 1 })),
            ("<b>", Err(NameError::BadCharacter { position: 0 })),
            ("../x", Err(NameError::BadCharacter { position: 0 })),
            ("a/b", Err(NameError::BadCharacter { position: 1 })),
            ("né", Err(NameError::BadCharacter { position: 1 })),
            (&long, Err(NameError::TooLong { len: 64 })),
        ];
        for (text, expect) in cases {
            assert_eq!(text.parse::<NodeName>().map(|_| ()), *expect, "{text:?}");
        }
    }
}
