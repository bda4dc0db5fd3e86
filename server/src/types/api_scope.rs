//! API token scopes and names.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The longest name of a token.
const MAX_NAME_LEN: usize = 32;

/// A set of operations that an API token is allowed to perform. The `admin` scope includes all
/// other scopes. `relay-credentials` combines `relay-issue` and `relay-quotas`, and is deprecated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ApiScope {
    Read,
    RelayIssue,
    RelayQuotas,
    RelayCredentials,
    Invite,
    Seeds,
    Nodes,
    Logs,
    Admin,
}

impl ApiScope {
    const ALL: [Self; 9] = [
        Self::Read,
        Self::RelayIssue,
        Self::RelayQuotas,
        Self::RelayCredentials,
        Self::Invite,
        Self::Seeds,
        Self::Nodes,
        Self::Logs,
        Self::Admin,
    ];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::RelayIssue => "relay-issue",
            Self::RelayQuotas => "relay-quotas",
            Self::RelayCredentials => "relay-credentials",
            Self::Invite => "invite",
            Self::Seeds => "seeds",
            Self::Nodes => "nodes",
            Self::Logs => "logs",
            Self::Admin => "admin",
        }
    }

    const fn bit(self) -> u16 {
        1 << (self as u16)
    }
}

/// A set of scopes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scopes(u16);

impl Scopes {
    pub(crate) fn of(scopes: impl IntoIterator<Item = ApiScope>) -> Self {
        Self(scopes.into_iter().fold(0, |bits, scope| bits | scope.bit()))
    }

    /// Reads [`Self::words`]. A scope of a later release allows nothing.
    pub(crate) fn from_words(words: &str) -> Self {
        Self::of(
            ApiScope::ALL.into_iter().filter(|scope| words.split(' ').any(|word| word == scope.as_str())),
        )
    }

    /// The scopes, separated by spaces.
    pub(crate) fn words(self) -> String {
        self.iter().map(ApiScope::as_str).collect::<Vec<_>>().join(" ")
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = ApiScope> {
        ApiScope::ALL.into_iter().filter(move |scope| self.0 & scope.bit() != 0)
    }

    /// Replaces `relay-credentials` with the scope that can only create credentials.
    pub(crate) fn without_quotas(self) -> Self {
        Self::of(self.iter().map(|scope| match scope {
            ApiScope::RelayCredentials => ApiScope::RelayIssue,
            scope => scope,
        }))
    }

    pub(crate) const fn allow(self, scope: ApiScope) -> bool {
        self.0 & (scope.bit() | ApiScope::Admin.bit()) != 0
    }
}

/// The name of a scoped token. It is padded with zeros, so that the actors of the audit log are `Copy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TokenName([u8; MAX_NAME_LEN]);

impl FromStr for TokenName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fits = |(at, byte): (usize, u8)| {
            byte.is_ascii_lowercase() || byte.is_ascii_digit() || (at > 0 && b"._-".contains(&byte))
        };
        if !(1..=MAX_NAME_LEN).contains(&text.len()) || !text.bytes().enumerate().all(fits) {
            return Err(
                "expected 1 to 32 lowercase letters, digits, `.`, `_` or `-`, starting with a letter or \
                 digit",
            );
        }
        let mut bytes = [0; MAX_NAME_LEN];
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Ok(Self(bytes))
    }
}

impl fmt::Display for TokenName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(String::from_utf8_lossy(&self.0).trim_end_matches('\0'))
    }
}
