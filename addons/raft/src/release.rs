//! The release information that two servers exchange, so that different releases can form one service.
//!
//! A server that offers [`ALPN`] in the TLS handshake sends its [`Release`] first. A server of the first release offers and expects none:
//! that means version 1 of the messages, and the schema that the registry had then ([`Release::first`]).

use std::{fmt, io};

use serde::{Deserialize, Serialize};

use crate::FIRST_SCHEMA;

/// The protocol's name in TLS (RFC 7301).
pub const ALPN: &[u8] = b"meetpoint-servers";
/// The version of the messages since which a server ends the TLS of the clients that it passes on, and holds control connections.
pub(crate) const TERMINATES_CLIENTS: u32 = 4;
/// The version since which stores have Raft groups, histories are compared, and a receiver reports its progress.
pub(crate) const STORE_GROUPS: u32 = 5;
/// The version since which the leader reports a server's lag to that server.
pub(crate) const REPORTS_LAG: u32 = 6;

/// A server's version, and the messages and the schema that it knows. Further fields may be appended: older servers ignore them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Release {
    /// The version that `meetpoint --version` prints.
    version: String,
    /// The oldest version of the messages that the server speaks.
    oldest: u32,
    /// The newest version that it speaks. Version 2 introduced this exchange.
    newest: u32,
    /// The newest migration of the registry that the server knows.
    pub(crate) schema: i64,
}

impl Release {
    /// The release of this server.
    pub(crate) fn own(schema: i64) -> Self {
        Self { version: env!("CARGO_PKG_VERSION").to_owned(), oldest: 1, newest: REPORTS_LAG, schema }
    }

    /// The release of servers that do not announce one.
    pub(crate) fn first() -> Self {
        Self { version: "0.1.0".to_owned(), oldest: 1, newest: 1, schema: FIRST_SCHEMA }
    }

    /// Whether the server knows requests of this version.
    pub(crate) fn speaks(&self, version: u32) -> bool {
        version <= self.newest
    }

    /// # Errors
    /// This server and the other one have no version of the messages in common.
    pub(crate) fn check(&self, other: &Self) -> io::Result<()> {
        if self.oldest <= other.newest && other.oldest <= self.newest {
            return Ok(());
        }
        let (older, newer) = if self.newest < other.newest { (self, other) } else { (other, self) };
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!(
                "incompatible Meetpoint versions: the other server runs {other} and this server runs \
                 {self}. {newer} no longer supports {older}, so upgrade the older server to an \
                 intermediate version first"
            ),
        ))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (protocol versions {} to {})", self.version, self.oldest, self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{from_bytes, to_bytes};

    fn speaking(oldest: u32, newest: u32) -> Release {
        Release { version: format!("0.{newest}.0"), oldest, newest, schema: 10 }
    }

    #[test]
    fn releases_need_a_version_in_common() {
        assert!(Release::own(FIRST_SCHEMA).check(&Release::first()).is_ok());
        assert!(speaking(1, 2).check(&speaking(2, 3)).is_ok());
        for (own, other) in [((1, 2), (3, 4)), ((3, 4), (1, 2))] {
            let refused = speaking(own.0, own.1).check(&speaking(other.0, other.1)).expect_err("too far");
            assert!(["0.2.0", "0.4.0"].iter().all(|release| refused.to_string().contains(release)));
        }
    }

    /// A later release may append fields.
    #[test]
    fn appended_fields_of_a_release_are_ignored() {
        let own = Release::own(FIRST_SCHEMA);
        let later = [to_bytes(&own).expect("bytes"), b"more".to_vec()].concat();
        assert_eq!(from_bytes::<Release>(&later).expect("a release"), own);
    }
}
