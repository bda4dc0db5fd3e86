//! TURN over HTTP long polling on the control port, for networks that block both UDP and
//! WebSockets.

use std::time::Duration;

use meetpoint_proto::wire::SEED_RELAY_HEADER;
use meetpoint_proto::wire::polling::RELAY_PATH;
use meetpoint_proto::wire::polling::session::FULL_BODY_LEN;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::timeout;

use super::polling_session::{self, ClosesConnections, Requester, SessionError};
use super::stream::OpenOptions;

/// The longest pause between two requests that send. Apache closes an idle connection after 5 s.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(4);

/// Opens a session. Returns its bytes as a stream, and the future that moves them.
pub(crate) async fn open(
    options: &OpenOptions,
    seed_login: Option<&str>,
    closes_connections: &ClosesConnections,
) -> Result<(DuplexStream, impl Future<Output = Option<()>> + use<>), SessionError> {
    let header = seed_login.map(|login| (SEED_RELAY_HEADER, login));
    let (sending, receiving) =
        polling_session::open(options, None, header, RELAY_PATH, closes_connections).await?;
    let (near, far) = tokio::io::duplex(FULL_BODY_LEN);
    Ok((near, copy(sending, receiving, far)))
}

/// Copies in both directions until one ends.
async fn copy(mut sending: Requester, mut receiving: Requester, node: DuplexStream) -> Option<()> {
    let (mut from_node, mut to_node) = tokio::io::split(node);
    let downstream = async {
        loop {
            to_node.write_all(&receiving.post(Vec::new()).await.ok()?).await.ok()?;
        }
    };
    let upstream = async {
        loop {
            let mut bytes = Vec::with_capacity(FULL_BODY_LEN);
            if let Ok(Ok(0) | Err(_)) = timeout(KEEPALIVE_INTERVAL, from_node.read_buf(&mut bytes)).await {
                return None;
            }
            sending.post(bytes).await.ok()?;
        }
    };
    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}
