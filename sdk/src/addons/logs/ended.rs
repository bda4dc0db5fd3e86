//! The reasons why a session ends.

use meetpoint_proto::logs::frames::Malformed;
use thiserror::Error;
use tokio_tungstenite::tungstenite;

use crate::network::http::HttpError;
use crate::server::polling_session::SessionError;
use crate::server::stream::OpenError;

/// Why a session has ended, or could not begin.
#[derive(Debug, Error)]
pub(super) enum Ended {
    #[error("this node is not connected to its cluster's home server{0}")]
    NoServer(String),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("the server does not support logs")]
    Unsupported,
    #[error("the server rejected the session: {0}")]
    Refused(String),
    #[error("connection to the server failed: {0}")]
    Broken(Box<tungstenite::Error>),
    #[error("WebSocket upgrade failed with HTTP {0}")]
    NoUpgrade(u16),
    #[error("request to the server failed: {0}")]
    Http(#[from] HttpError),
    #[error("the server closed the connection")]
    Closed,
    #[error("the server is not responding")]
    Silent,
    #[error("the node switched to another server")]
    Moved,
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

impl From<SessionError> for Ended {
    fn from(error: SessionError) -> Self {
        match error {
            SessionError::Open(error) => error.into(),
            SessionError::Http(error) => error.into(),
            SessionError::Refused { status, body } => refusal(status, &body),
        }
    }
}

impl From<tungstenite::Error> for Ended {
    fn from(error: tungstenite::Error) -> Self {
        match error {
            tungstenite::Error::Http(response) => {
                refusal(response.status().as_u16(), response.body().as_deref().unwrap_or_default())
            }
            error => Self::Broken(Box::new(error)),
        }
    }
}

/// The reason in a server's problem details. An answer without them is a proxy's. A server that has the route, but not the cluster or the node,
/// names that.
fn refusal(status: u16, body: &[u8]) -> Ended {
    let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    match (problem["code"].as_str(), problem["detail"].as_str()) {
        (Some("not_found"), _) => Ended::Unsupported,
        (Some("upgrade_required"), _) => Ended::NoUpgrade(status),
        (None, _) if status < 500 => Ended::NoUpgrade(status),
        (_, detail) => Ended::Refused(detail.map_or_else(|| format!("HTTP {status}"), str::to_owned)),
    }
}
