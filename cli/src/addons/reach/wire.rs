//! Messages between nodes about offers.
//!
//! Each stream begins with a request and its answer: JSON, preceded by its length in two bytes. After [`OpenResponse::Opened`] both directions
//! belong to the two programs. The requester may send the first bytes right after the request. The module `stream` describes their framing.

use std::io;

use meetpoint::Offer;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncRead;

pub(super) use crate::framing::{finish, read, write};

/// The protocol (ALPN) of connections for offers.
pub(super) const PROTOCOL: &str = "offers/2";
/// The protocol of the first releases, which lack [`Ask::EachFile`].
pub(super) const FIRST_PROTOCOL: &str = "offers/1";
/// [`Ask::Open`] with this prefix and HOST:PORT asks an exit for a connection. No offer has such a name, so earlier releases answer by
/// [`OpenResponse::Refused`], which an exit never does. They would drop a request of a new kind without an answer.
pub(super) const EXIT_PREFIX: &str = "internet/";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Ask {
    /// Connect this stream with an offer.
    Open(String),
    /// List the offers that the requester may use.
    List,
    /// Receive files from this stream, all or none: see `files`.
    Files,
    /// Receive files from this stream. A file that fails does not stop the others.
    EachFile,
    /// As `EachFile`, with empty folders and links in the list. Earlier releases would store those as empty files.
    Tree,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OpenResponse {
    Opened,
    /// The stream is not connected, for this reason.
    Refused(String),
    Offers(Vec<Offer>),
    /// An exit has not connected the stream.
    Failed(ExitError),
}

/// Why an exit has made no connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExitError {
    cause: Cause,
    reason: String,
}

/// The causes that SOCKS5 and HTTP have codes for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cause {
    NotAllowed,
    NetworkUnreachable,
    HostUnreachable,
    ConnectionRefused,
    TimedOut,
    Busy,
    /// Also any cause that a later release adds.
    #[serde(other)]
    Other,
}

impl Cause {
    /// The cause of a failed `connect`.
    pub(super) fn of(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::PermissionDenied => Self::NotAllowed,
            // A machine without IPv6 has no source address for it.
            io::ErrorKind::NetworkUnreachable | io::ErrorKind::AddrNotAvailable => Self::NetworkUnreachable,
            io::ErrorKind::HostUnreachable => Self::HostUnreachable,
            io::ErrorKind::ConnectionRefused => Self::ConnectionRefused,
            io::ErrorKind::TimedOut => Self::TimedOut,
            _ => Self::Other,
        }
    }

    pub(super) fn because(self, reason: String) -> ExitError {
        ExitError { cause: self, reason }
    }
}

impl From<ExitError> for io::Error {
    fn from(ExitError { cause, reason }: ExitError) -> Self {
        let kind = match cause {
            Cause::NotAllowed => io::ErrorKind::PermissionDenied,
            Cause::NetworkUnreachable => io::ErrorKind::NetworkUnreachable,
            Cause::HostUnreachable => io::ErrorKind::HostUnreachable,
            Cause::ConnectionRefused => io::ErrorKind::ConnectionRefused,
            Cause::TimedOut => io::ErrorKind::TimedOut,
            Cause::Busy => io::ErrorKind::ResourceBusy,
            Cause::Other => io::ErrorKind::Other,
        };
        Self::new(kind, reason)
    }
}

/// Reads the answer to [`Ask::Open`].
///
/// # Errors
/// `ConnectionRefused`, with the reason, if the other node refuses.
pub(crate) async fn opened(recv: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    match read(recv).await? {
        OpenResponse::Opened => Ok(()),
        OpenResponse::Refused(reason) => Err(io::Error::new(io::ErrorKind::ConnectionRefused, reason)),
        OpenResponse::Failed(error) => Err(error.into()),
        OpenResponse::Offers(_) => Err(io::ErrorKind::InvalidData.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wire_format_is_stable() {
        for (ask, text) in [(Ask::Open("ssh".to_owned()), r#"{"open":"ssh"}"#), (Ask::List, r#""list""#)] {
            assert_eq!(serde_json::to_string(&ask).expect("JSON"), text);
            assert_eq!(serde_json::from_str::<Ask>(text).expect("a question"), ask);
        }
        let refused = OpenResponse::Refused("no".to_owned());
        assert_eq!(serde_json::to_string(&refused).expect("JSON"), r#"{"refused":"no"}"#);
        assert_eq!(serde_json::to_string(&OpenResponse::Opened).expect("JSON"), r#""opened""#);
        for (word, cause) in [("not_allowed", Cause::NotAllowed), ("of_a_later_release", Cause::Other)] {
            let text = format!(r#"{{"failed":{{"cause":"{word}","reason":"no"}}}}"#);
            let failed = OpenResponse::Failed(cause.because("no".to_owned()));
            assert_eq!(serde_json::from_str::<OpenResponse>(&text).expect("an answer"), failed);
        }
    }
}
