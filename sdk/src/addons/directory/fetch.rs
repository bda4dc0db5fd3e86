//! Gets a block from one of its holders.

use std::io;
use std::path::Path;
use std::time::Duration;

use meetpoint_proto::directory::{BlockId, Metadata};
use quinn::RecvStream;
use thiserror::Error;
use tokio::time::{error::Elapsed, timeout};

use super::Inner;
use super::client::{Block, Holder};
use super::error::FetchError;
use super::part::{CHUNK_LEN, Part, digest};
use super::serve::PROTOCOL;
use super::work::Work;
use crate::api::connect_error::ConnectError;
use crate::api::connection::Connection;
use crate::api::dialer::{Dialer, Wait};
use crate::api::path_info::PathKind;

/// Holders that are asked, the nearest first. The others are hardly better.
const MAX_HOLDERS: usize = 16;
/// Timeout for the introduction and the handshake. Only a holder that is gone takes this long.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for a direct path. Hole punching has usually ended by then, so the path then counts as relayed.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a holder has not sent the block.
#[derive(Debug, Error)]
enum Miss {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("timed out")]
    Slow(#[from] Elapsed),
    /// The holder does not serve the block, or the connection broke.
    #[error("transfer failed: {0}")]
    Broken(#[source] io::Error),
    /// Size or checksum differ.
    #[error("size or checksum mismatch")]
    Wrong,
    /// This is not the holder's fault.
    #[error(transparent)]
    File(io::Error),
}

/// The block that is wanted, and how to get it.
struct Wanted<'a> {
    id: &'a BlockId,
    size: Option<u64>,
    digest: Option<[u8; 32]>,
    target: &'a Path,
    patience: Duration,
    work: &'a Work,
}

/// Gets the block as a new file.
pub(super) async fn fetch(node: &Inner, block: Block, target: &Path) -> Result<Holder, FetchError> {
    let Inner { dialer, links, tasks, cancel, patience, work, .. } = node;
    let Metadata { size, checksum, .. } = block.metadata.unwrap_or_default();
    let digest =
        checksum.map(|checksum| digest(&checksum).ok_or(FetchError::Checksum(checksum))).transpose()?;
    let wanted = Wanted { id: &block.block_id, size, digest, target, patience: *patience, work };
    let is_usable = |holder: &Holder| holder.connected && holder.node_id != dialer.id;
    let others = block.holders.into_iter().filter(is_usable);
    let (mut misses, mut relayed) = (Vec::new(), Vec::new());
    for holder in others.take(MAX_HOLDERS) {
        if let Some(connection) = links.get(&holder.node_id) {
            let outcome = wanted.take(&connection).await;
            // The holder may have started anew, and not know the connection any more. Then another one is made.
            let is_lost = matches!(outcome, Err(Miss::Slow(_))) || connection.close_reason().is_some();
            if outcome.is_ok() || !is_lost {
                if wanted.judge(outcome, &holder, &mut misses)? {
                    links.keep(connection, tasks, cancel);
                    return Ok(holder);
                }
                continue;
            }
            links.forget(&holder.node_id);
        }
        match connect(dialer, &holder).await {
            Ok(connection) if is_direct(&connection).await => {
                if wanted.judge(wanted.take(&connection).await, &holder, &mut misses)? {
                    links.keep(connection, tasks, cancel);
                    return Ok(holder);
                }
            }
            Ok(connection) => relayed.push((holder, connection)),
            Err(miss) => misses.push(format!("{}: {miss}", holder.name)),
        }
    }
    for (holder, connection) in relayed {
        if wanted.judge(wanted.take(&connection).await, &holder, &mut misses)? {
            return Ok(holder);
        }
    }
    Err(if misses.is_empty() { FetchError::NoHolder } else { FetchError::Failed(misses) })
}

async fn connect(dialer: &Dialer, holder: &Holder) -> Result<Connection, Miss> {
    let connecting = dialer.connect(PROTOCOL, holder.node_id.into(), Wait::ForServer);
    Ok(timeout(CONNECT_TIMEOUT, connecting).await??)
}

async fn is_direct(connection: &Connection) -> bool {
    let mut path = connection.path();
    let direct = path.wait_for(|path| path.kind != PathKind::Relayed);
    timeout(DIRECT_TIMEOUT, direct).await.is_ok_and(|path| path.is_ok())
}

impl Wanted<'_> {
    /// Returns true if the file is there. A holder's failure is added to the misses; the only errors are those of the file.
    fn judge(
        &self,
        outcome: Result<(), Miss>,
        holder: &Holder,
        misses: &mut Vec<String>,
    ) -> Result<bool, FetchError> {
        match outcome {
            Ok(()) => Ok(true),
            Err(Miss::File(source)) => Err(FetchError::File { path: self.target.to_owned(), source }),
            Err(miss) => {
                tracing::debug!(
                    block = %self.id,
                    holder = %holder.name,
                    error = %miss,
                    "failed to fetch block; trying the next holder"
                );
                misses.push(format!("{}: {miss}", holder.name));
                Ok(false)
            }
        }
    }

    async fn take(&self, connection: &Connection) -> Result<(), Miss> {
        let (mut send, mut recv) = connection.open_bi().await.map_err(broken)?;
        send.write_all(self.id.as_str().as_bytes()).await.map_err(broken)?;
        send.finish().map_err(broken)?;
        let mut len = [0; 8];
        timeout(self.patience, recv.read_exact(&mut len)).await?.map_err(broken)?;
        let mut rest = u64::from_be_bytes(len);
        if self.size.is_some_and(|size| size != rest) {
            return Err(Miss::Wrong);
        }
        let mut part = Part::create(self.target).map_err(Miss::File)?;
        while rest > 0 {
            let chunk = timeout(self.patience, next(&mut recv, rest)).await??;
            rest -= chunk.len() as u64;
            self.work.received(chunk.len());
            part.write(chunk).await.map_err(Miss::File)?;
        }
        if self.digest.is_some() && self.digest != part.digest() {
            return Err(Miss::Wrong);
        }
        part.publish().await.map_err(Miss::File)
    }
}

async fn next(recv: &mut RecvStream, rest: u64) -> Result<Vec<u8>, Miss> {
    let len = usize::try_from(rest).map_or(CHUNK_LEN, |rest| rest.min(CHUNK_LEN));
    let mut chunk = vec![0; len];
    recv.read_exact(&mut chunk).await.map_err(broken)?;
    Ok(chunk)
}

fn broken(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Miss {
    Miss::Broken(io::Error::other(error))
}
