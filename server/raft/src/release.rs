//! What two servers tell each other of their releases, so that different ones can be one service.
//!
//! Who offers [`ALPN`] in the TLS handshake says this first. A server of the first release offers and expects none: that means
//! version 1 of the messages, and the schema that the registry had then ([`Release::FIRST`]).

use std::{fmt, io};

use serde::{Deserialize, Serialize};

use crate::store::newest_schema;
use crate::store::older::FIRST_SCHEMA;

/// The protocol's name in TLS (RFC 7301).
pub(super) const ALPN: &[u8] = b"meetpoint-servers";

/// What a server is. Further members may follow at the end: who does not know them ignores them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Release {
    /// As `meetpoint --version` tells it.
    version: String,
    /// The oldest version of the messages that it speaks.
    oldest: u32,
    /// The newest one. Version 2 begins with this.
    newest: u32,
    /// The newest migration of the registry that it knows.
    pub(super) schema: i64,
}

impl Release {
    /// This one.
    pub(super) fn own() -> Self {
        Self { version: env!("CARGO_PKG_VERSION").to_owned(), oldest: 1, newest: 2, schema: newest_schema() }
    }

    /// That of servers that say nothing of it.
    pub(super) fn first() -> Self {
        Self { version: "0.1.0".to_owned(), oldest: 1, newest: 1, schema: FIRST_SCHEMA }
    }

    /// Whether it knows requests of this version.
    pub(super) fn speaks(&self, version: u32) -> bool {
        version <= self.newest
    }

    /// # Errors
    /// This server and the other one have no version of the messages in common.
    pub(super) fn check(&self, other: &Self) -> io::Result<()> {
        if self.oldest <= other.newest && other.oldest <= self.newest {
            return Ok(());
        }
        let (older, newer) = if self.newest < other.newest { (self, other) } else { (other, self) };
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!(
                "the other server is of release {other}, this one of release {self}: {newer} can't talk with {older} any more. Upgrade the older one first to a release between them"
            ),
        ))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (messages {} to {})", self.version, self.oldest, self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::log::{from_bytes, to_bytes};

    fn speaking(oldest: u32, newest: u32) -> Release {
        Release { version: format!("0.{newest}.0"), oldest, newest, schema: 10 }
    }

    #[test]
    fn releases_need_a_version_in_common() {
        assert!(Release::own().check(&Release::first()).is_ok());
        assert!(speaking(1, 2).check(&speaking(2, 3)).is_ok());
        for (own, other) in [((1, 2), (3, 4)), ((3, 4), (1, 2))] {
            let refused = speaking(own.0, own.1).check(&speaking(other.0, other.1)).expect_err("too far");
            assert!(["0.2.0", "0.4.0"].iter().all(|release| refused.to_string().contains(release)));
        }
    }

    /// A later release may say more of itself.
    #[test]
    fn what_follows_is_ignored() {
        let own = Release::own();
        let later = [to_bytes(&own).expect("bytes"), b"more".to_vec()].concat();
        assert_eq!(from_bytes::<Release>(&later).expect("a release"), own);
    }
}
