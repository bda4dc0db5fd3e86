//! The directory of blocks: the leading server has it, and all others that may lead keep a copy, some milliseconds old.
//!
//! The leading server waits for none of them. What they say to each other is in `meetpoint-directory`; here it gets onto a connection. An empty
//! frame of the leading server means that the follower has to compare all, one of the follower that it has done so.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_directory::{Commits, Comparison, Replica};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use super::channel::Channel;
use super::log::failed;
use super::peer::Network;
use super::rpc::Request;
use super::types::{Address, Raft, follow_leader};
use crate::blocks::{LedBlocks, folder};

/// Between two looks whether a node has reported anything, and two attempts to follow.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// For the other server to take or send the next frame.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// Comparing all takes a tenth of the time at most, however far a follower falls behind.
const PAUSE_TIMES: u32 = 10;

/// Waits until there is a directory.
async fn begin(led: &LedBlocks) -> io::Result<(Comparison, Commits)> {
    loop {
        let blocks = led.get().ok_or_else(|| failed("this server does not lead"))?;
        if let Some(directory) = blocks.existing().await.map_err(failed)? {
            return directory.follow().await.map_err(failed);
        }
        drop(blocks);
        sleep(POLL_INTERVAL).await;
    }
}

/// Tells another server all changes, until it ends the connection or this server leads no longer.
pub(super) async fn serve(led: &LedBlocks, channel: Channel) -> io::Result<()> {
    let (mut from, mut to) = channel.split();
    loop {
        // The follower says nothing until it is asked to compare.
        let (comparison, mut commits) = tokio::select! {
            begun = begin(led) => begun?,
            _ = from.receive_frame() => return Ok(()),
        };
        let begun = Instant::now();
        to.send_frame(&[]).await?;
        loop {
            let question = timeout(FRAME_TIMEOUT, from.receive_frame()).await??;
            if question.is_empty() {
                break;
            }
            let answer = comparison.answer(question).await.map_err(failed)?;
            timeout(FRAME_TIMEOUT, to.send_frame(&answer)).await??;
        }
        drop(comparison);
        let pause = begun.elapsed() * PAUSE_TIMES;
        loop {
            let commit = tokio::select! {
                commit = commits.next() => commit,
                _ = from.receive_frame() => return Ok(()),
            };
            let Some(commit) = commit else { break };
            timeout(FRAME_TIMEOUT, to.send_frame(&commit)).await??;
        }
        debug!(?pause, "another server can't follow the directory of blocks, and compares all later");
        sleep(pause.saturating_sub(begun.elapsed())).await;
    }
}

/// The copy on this server, while another one leads. Clones are the same.
#[derive(Clone)]
pub(super) struct BlocksCopy {
    folder: PathBuf,
    replica: Arc<tokio::sync::Mutex<Option<Replica>>>,
}

impl BlocksCopy {
    pub(super) fn new(data: &Path) -> Self {
        Self { folder: folder(data), replica: Arc::default() }
    }

    /// Whether this server's copy of the directory is complete. A copy that has not been opened since the start counts as complete, because
    /// opening takes long.
    pub(super) async fn is_whole(&self) -> bool {
        match &*self.replica.lock().await {
            Some(replica) => replica.is_whole().await.unwrap_or(false),
            None => self.folder.is_dir(),
        }
    }

    /// Closes the folder, so that this server's own directory can be there.
    pub(super) async fn close(&self) {
        if let Some(replica) = self.replica.lock().await.take()
            && let Err(error) = replica.close().await
        {
            warn!(%error, "the copy of the directory of blocks does not close");
        }
    }

    /// Follows whichever server leads, again and again.
    pub(super) async fn follow(&self, raft: &Raft, network: &Network) {
        follow_leader(
            raft,
            POLL_INTERVAL,
            async |leader, _| self.copy(network, leader).await,
            |error| info!(%error, "the copy of the directory of blocks stays as it is for a moment"),
        )
        .await;
    }

    async fn copy(&self, network: &Network, leader: &Address) -> io::Result<()> {
        let mut channel = network.connect(leader).await?;
        channel.send(&Request::Blocks).await?;
        loop {
            let frame = channel.receive_frame().await?;
            let replica = self.open().await?;
            if frame.is_empty() {
                compare(&replica, &mut channel).await?;
                info!("this server has a copy of the directory of blocks");
            } else {
                replica.commit(frame).await.map_err(failed)?;
            }
        }
    }

    async fn open(&self) -> io::Result<Replica> {
        let mut replica = self.replica.lock().await;
        if replica.is_none() {
            *replica = Some(Replica::open(&self.folder).await.map_err(failed)?);
        }
        replica.clone().ok_or_else(|| failed("the copy is closed"))
    }
}

async fn compare(replica: &Replica, channel: &mut Channel) -> io::Result<()> {
    replica.begin().await.map_err(failed)?;
    while let Some(question) = replica.question().await.map_err(failed)? {
        timeout(FRAME_TIMEOUT, channel.send_frame(&question)).await??;
        let answer = timeout(FRAME_TIMEOUT, channel.receive_frame()).await??;
        replica.answer(answer).await.map_err(failed)?;
    }
    channel.send_frame(&[]).await
}
