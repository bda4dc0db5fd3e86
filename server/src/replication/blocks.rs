//! Replication of the block directory: the leader has it, and all others that may lead keep a copy that is some milliseconds old.
//!
//! The leader waits for no follower. The protocol is in `meetpoint-directory`; this module carries it over a connection. An empty frame
//! from the leader asks the follower for a full comparison, and an empty frame from the follower ends it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_directory::{Commits, Comparison, Replica};
use meetpoint_raft::{Address, Channel, Consensus};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::addons::blocks::service::{LedBlocks, folder};

/// The interval of checks whether a directory exists yet, and of attempts to follow.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit for sending or receiving one frame.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// Full comparisons take at most a tenth of the time, however far a follower falls behind.
const COMPARISON_PAUSE_FACTOR: u32 = 10;

/// Waits until there is a directory.
async fn begin(led: &LedBlocks) -> io::Result<(Comparison, Commits)> {
    loop {
        let blocks = led.get().ok_or_else(|| io::Error::other("this server does not lead"))?;
        if let Some(directory) = blocks.existing().await.map_err(io::Error::other)? {
            return directory.follow().await.map_err(io::Error::other);
        }
        drop(blocks);
        sleep(POLL_INTERVAL).await;
    }
}

/// Sends all changes to another server, until that closes the connection or this server leads no longer.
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
            let answer = comparison.answer(question).await.map_err(io::Error::other)?;
            timeout(FRAME_TIMEOUT, to.send_frame(&answer)).await??;
        }
        drop(comparison);
        let pause = begun.elapsed() * COMPARISON_PAUSE_FACTOR;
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

/// This server's copy of the block directory while another server leads. Clones share their state.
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

    /// Closes the copy, so that this server can open the folder as its own directory.
    pub(super) async fn close(&self) {
        if let Some(replica) = self.replica.lock().await.take()
            && let Err(error) = replica.close().await
        {
            warn!(%error, "the copy of the directory of blocks does not close");
        }
    }

    /// Keeps the copy up to date from whichever server leads. Never returns.
    pub(super) async fn follow(&self, consensus: &Consensus) {
        consensus
            .follow_leader(
                POLL_INTERVAL,
                async |leader| self.copy(consensus, leader).await,
                |error| info!(%error, "the copy of the directory of blocks stays as it is for a moment"),
            )
            .await;
    }

    async fn copy(&self, consensus: &Consensus, leader: &Address) -> io::Result<()> {
        let mut channel = consensus.connect_blocks(leader).await?;
        loop {
            let frame = channel.receive_frame().await?;
            let replica = self.open().await?;
            if frame.is_empty() {
                compare(&replica, &mut channel).await?;
                info!("this server has a copy of the directory of blocks");
            } else {
                replica.commit(frame).await.map_err(io::Error::other)?;
            }
        }
    }

    async fn open(&self) -> io::Result<Replica> {
        let mut replica = self.replica.lock().await;
        if replica.is_none() {
            *replica = Some(Replica::open(&self.folder).await.map_err(io::Error::other)?);
        }
        replica.clone().ok_or_else(|| io::Error::other("the copy is closed"))
    }
}

async fn compare(replica: &Replica, channel: &mut Channel) -> io::Result<()> {
    replica.begin().await.map_err(io::Error::other)?;
    while let Some(question) = replica.question().await.map_err(io::Error::other)? {
        timeout(FRAME_TIMEOUT, channel.send_frame(&question)).await??;
        let answer = timeout(FRAME_TIMEOUT, channel.receive_frame()).await??;
        replica.answer(answer).await.map_err(io::Error::other)?;
    }
    channel.send_frame(&[]).await
}
