//! The wire format of a control link.
//!
//! Each frame is a list of messages encoded with postcard, so new enum variants must always be
//! added at the end. Connection IDs are assigned by the server the nodes are connected to.
//! Resumption records are encoded as JSON so that servers running different Meetpoint versions can
//! read them.
//!
//! An empty frame is a heartbeat. Each link needs its own heartbeats because a stateful firewall
//! can silently drop one connection between two servers while the others keep working.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::{NodeId, PresenceId};
use meetpoint_raft::Channel;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep, timeout};

use crate::http::control::secret_proof::Verdict;

/// A holding server that takes the broker's orders begins by closing this connection, which never exists. A leader of an earlier release
/// ignores that, whereas an unknown variant would break the link.
pub(super) const TAKES_ORDERS: u64 = u64::MAX;

/// A leader that accepts [`Up::Arrived`] and the variants after it announces that in the same way.
pub(super) const TAKES_REPORTS: u64 = u64::MAX;

/// The most messages in one frame.
pub(super) const MAX_BATCH: usize = 512;
/// The texts for many connections that both ends remember: the pages of several directories.
pub(super) const SHARED_SLOTS: usize = 64;

/// The longest time in which an end sends nothing.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The silence of the leader after which a link is given up. Nodes wait for 45 s.
pub(super) const SILENT_LEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// The same for a holding server. It is shorter than a ticket, so a node that is connecting to a peer
/// at a dead server learns the cause before its attempt fails.
pub(super) const SILENT_HOLDER_TIMEOUT: Duration = Duration::from_secs(8);

/// Frames that may follow each other at once.
const FRAME_BURST: u32 = 64;
/// The time between two frames after the burst. Each costs both servers a system call and a wake-up, which is more than its messages cost.
const FRAME_INTERVAL: Duration = Duration::from_millis(2);

/// The sending half of a link.
pub(super) struct FrameWriter<W> {
    channel: Channel<W>,
    frames: TokenBucket,
}

impl<W: AsyncWrite + Unpin> FrameWriter<W> {
    pub(super) fn new(write: W) -> Self {
        Self { channel: Channel::on(write), frames: TokenBucket::new(FRAME_BURST, FRAME_INTERVAL) }
    }

    /// Sends the messages as one frame, and empties `batch`. On a busy link it then pauses, so that the next frame has more of them.
    pub(super) async fn send<T: Serialize + Sync>(&mut self, batch: &mut Vec<T>) -> io::Result<()> {
        self.channel.send(batch).await?;
        let pause = if batch.len() < MAX_BATCH { self.frames.delay(Instant::now()) } else { Duration::ZERO };
        batch.clear();
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(())
    }
}

/// Receives the messages of one frame.
pub(super) async fn receive<T: DeserializeOwned>(
    channel: &mut Channel<impl AsyncRead + Unpin>,
    silence_timeout: Duration,
) -> io::Result<Vec<T>> {
    timeout(silence_timeout, channel.receive()).await?
}

/// A message of the holding server.
#[derive(Serialize, Deserialize)]
pub(super) enum Up {
    /// Asks to check a node's proofs of a cluster secret, before its connection opens.
    Prove {
        id: u64,
        source: SocketAddr,
        binding: Option<[u8; ChannelBinding::LEN]>,
        proofs: String,
    },
    /// `is_exposed`: the connection has neither TLS nor a trusted proxy.
    Open {
        id: u64,
        source: SocketAddr,
        is_exposed: bool,
    },
    /// Opens a connection that was a member's on an earlier link.
    Resume {
        id: u64,
        source: SocketAddr,
        record: String,
    },
    Text {
        id: u64,
        text: String,
    },
    /// The node's frame is too large.
    TooLarge {
        id: u64,
        len: usize,
    },
    /// The node's frame is no text.
    Malformed {
        id: u64,
        reason: String,
    },
    Closed {
        id: u64,
    },
    /// The round trip to the node has changed. Only after [`Down::KeepAlive`].
    RoundTrip {
        id: u64,
        rtt: Duration,
    },
    /// The node has been silent for too long. Only after [`Down::KeepAlive`].
    Silent {
        id: u64,
    },
    /// A node has sent a request with this `Host` header. Only after [`TAKES_REPORTS`].
    Arrived {
        source: IpAddr,
        host: String,
    },
    /// The holding server has enforced a limit. Only after [`TAKES_REPORTS`].
    LimitReached {
        id: u64,
        limit: HeldLimit,
    },
    /// The node has left a draining server, and is expected at another. Only after [`TAKES_REPORTS`].
    Moving {
        id: u64,
    },
}

/// The limits that a holding server enforces itself.
#[derive(Serialize, Deserialize)]
pub(super) enum HeldLimit {
    MessageRate,
    SendQueue,
}

/// A message of the leader.
#[derive(Serialize, Deserialize)]
pub(super) enum Down {
    /// The answer to [`Up::Prove`]: a verdict, or the reason why the proofs can't be checked now.
    Verdict {
        id: u64,
        verdict: Result<Verdict, String>,
    },
    Text {
        id: u64,
        text: String,
    },
    /// Puts a text that many connections get into one of the [`SHARED_SLOTS`].
    Share {
        slot: usize,
        text: String,
    },
    /// Sends the text of a slot.
    Shared {
        id: u64,
        slot: usize,
    },
    /// Replaces the record by which the connection is resumed.
    Record {
        id: u64,
        node: NodeId,
        record: String,
    },
    Close {
        id: u64,
    },
    /// Whether many nodes are joining. Sent when that changes.
    Crowded(bool),
    /// A connect request waits for this node: its connection is to be resumed first.
    Awaited {
        node: NodeId,
    },
    /// This variant and the next three are a [`meetpoint_broker::HolderOrder`]. Only after [`TAKES_ORDERS`].
    KeepAlive {
        id: u64,
        ping_after_ms: u32,
        close_after_ms: u32,
        rtt: Duration,
    },
    Mute {
        id: u64,
        presence: PresenceId,
        source: SocketAddr,
    },
    Unmute {
        id: u64,
    },
    Report {
        id: u64,
    },
}
