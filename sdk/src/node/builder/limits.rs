//! Builder methods for timeouts and memory limits.

use std::time::Duration;

use super::Builder;
#[cfg(doc)]
use crate::node::Node;
use crate::quic::ReceiveLimits;

/// Minimum delay between connection attempts, which prevents a busy loop.
const MIN_RETRY: Duration = Duration::from_millis(10);
/// Upper limit for the path loss timeout, the linger timeout and the maximum age of a datagram.
const MAX_WAIT: Duration = Duration::from_secs(24 * 60 * 60);
/// Upper limit for [`Builder::max_streams`]. Each connection allocates some state for every stream.
const MAX_STREAMS: u32 = 65_536;
/// Upper limit for [`Builder::max_peers`], which keeps the derived limits from overflowing.
const MAX_PEERS: usize = 1 << 20;
/// Stands in for an unlimited duration. `Duration::MAX` would overflow an `Instant`.
const FOREVER: Duration = Duration::from_hours(24 * 365 * 30);

impl Builder {
    /// Sets the initial and maximum delay between attempts to reach a server.
    ///
    /// The delay doubles after each failure, with random jitter. The defaults are 1 second and 30
    /// seconds. Values below 10 ms are raised to 10 ms.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .backoff(Duration::from_millis(200), Duration::from_secs(5))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn backoff(mut self, base: Duration, max: Duration) -> Self {
        (self.backoff.base, self.backoff.max) = (base.max(MIN_RETRY), max.max(MIN_RETRY));
        self
    }

    /// Shuts the node down if it is unable to join through any server within `limit`.
    ///
    /// During startup, this limit replaces [`Builder::start_timeout`]. If the limit is reached
    /// after the node has started, the node emits [`Event::GivenUp`]. By default, a node that has
    /// started keeps reconnecting indefinitely.
    ///
    /// [`Event::GivenUp`]: crate::Event::GivenUp
    pub fn give_up_after(mut self, limit: Duration) -> Self {
        self.backoff.give_up_after = Some(limit.min(FOREVER));
        self
    }

    /// Sets how long [`Builder::start`] keeps trying to join the cluster.
    ///
    /// Defaults to 30 seconds. If [`Builder::give_up_after`] is set, that limit applies instead.
    /// Time spent waiting for the operator to approve the node does not count toward the start
    /// timeout, but it does count toward `give_up_after`.
    ///
    /// If no server is listening at any of the configured addresses, the node logs a warning
    /// immediately but keeps trying, because the server may still be starting. To fail quickly
    /// instead, use a timeout of about one second.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start_timeout(Duration::from_secs(5))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn start_timeout(mut self, timeout: Duration) -> Self {
        self.start_timeout = timeout.min(FOREVER);
        self
    }

    /// Sets how long a connection stays open after it loses its path to the peer.
    ///
    /// If a new path is found in time, all streams continue where they left off. With a long
    /// timeout, such as two hours, connections can survive while a laptop is asleep, as idle TCP
    /// connections do.
    ///
    /// Defaults to 40 seconds and is capped at one day. If the two nodes use different timeouts,
    /// the shorter one applies. If the server reports that the peer has shut down, the connection
    /// closes within 40 seconds regardless of this setting.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .path_loss_timeout(Duration::from_secs(2 * 60 * 60))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn path_loss_timeout(mut self, timeout: Duration) -> Self {
        self.quic.path_loss_timeout = timeout.min(MAX_WAIT);
        self
    }

    /// Limits the total time that a closing connection spends delivering data that has already been
    /// written.
    ///
    /// A connection *lingers* in this way when its last handle is dropped, when you call
    /// [`Connection::close_gracefully`], and when the node or its Tokio runtime shuts down. It
    /// closes as soon as the peer has acknowledged all data. During a graceful close or a node
    /// shutdown, it also gives up if the peer does not respond for 10 seconds, unless a
    /// [`Stream`](crate::Stream) still has unacknowledged data.
    /// [`Node::undelivered`] lists the connections that closed with unacknowledged data.
    ///
    /// By default, a connection lingers for as long as it makes progress, and gives up when no data
    /// has been acknowledged for 60 seconds. The limit replaces that rule, and is capped at one
    /// day.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .linger(Duration::from_secs(5))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Connection::close_gracefully`]: crate::Connection::close_gracefully
    pub fn linger(mut self, limit: Duration) -> Self {
        self.connections.linger = Some(limit.min(MAX_WAIT));
        self
    }

    /// Sets how many peers this node can be connected to at the same time.
    ///
    /// A peer counts once, regardless of its number of connections and of which side opened them.
    /// At the limit, connecting to or from another peer fails, and [`Node::limits_reached`] counts
    /// the failure. The node derives the sizes of its tables and queues from this setting, but only
    /// allocates memory for the peers that it has.
    ///
    /// A peer's state is freed a minute after its path is gone, provided that you have dropped the
    /// peer's connections.
    ///
    /// Defaults to 16,384. The value is clamped to the range from 1 to 1,048,576.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let hub = meetpoint::Node::builder("https://rendezvous.example:8080")
    ///     .name("hub")
    ///     .join_token(token)
    ///     .max_peers(2_000)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn max_peers(mut self, peers: usize) -> Self {
        self.max_peers = peers.clamp(1, MAX_PEERS);
        self
    }

    /// Sets how many streams a peer may have open on each connection to this node.
    ///
    /// The limit applies separately to bidirectional and unidirectional streams. A peer can always
    /// open this many, and at times up to a seventh more. Beyond that, it waits for streams to
    /// close, and logs a warning after two seconds. Streams from [`Node::dial`] are not limited,
    /// because each of them has its own connection.
    ///
    /// Defaults to 256. The value is clamped to the range from 1 to 65,536. A higher limit makes
    /// every connection use more memory.
    pub fn max_streams(mut self, streams: u32) -> Self {
        self.quic.max_streams = streams.clamp(1, MAX_STREAMS);
        self
    }

    /// Limits the memory for received data that the application has not read yet, across all peers.
    ///
    /// The default is 1 GiB, and the minimum is 1 MiB. The budget is not allocated in advance. One
    /// peer can use at most three quarters of it. See also [`Builder::receive_budget_per_peer`].
    ///
    /// # Flow control
    ///
    /// The node follows three rules, in order of priority:
    ///
    /// 1. A stream that you are reading makes progress. If that is impossible, its connection
    ///    closes with a reason.
    /// 2. An idle connection costs other peers nothing, because only unread data counts.
    /// 3. Memory is bounded. As the budget fills up, the peers with the most unread data must wait.
    ///
    /// An unread stream buffers up to 2 MiB. Its sender then waits, while the other streams
    /// continue. For example, if a peer sends a directory with one stream per file and you read
    /// them in turn, 250 paused files hold 500 MiB. If the directories of several peers do not fit
    /// into the budget together, they take turns.
    ///
    /// If a connection starts with a round-trip time above 20 ms, a stream that you are reading can
    /// buffer 8 MiB for higher throughput. Only seven streams per connection get this window at a
    /// time.
    ///
    /// # When the budget is exhausted
    ///
    /// If the streams of a connection block each other, and no memory becomes free for 30 seconds,
    /// the connection closes with [`CloseReason::OverBudget`]. A connection that is waiting for its
    /// turn stays open while the one ahead of it makes progress, and for 40 seconds after that.
    ///
    /// A connection with a single paused stream waits for you to read. Streams from [`Node::dial`]
    /// never block each other, because each has its own connection.
    ///
    /// As in TCP, peers are allowed to send more in total than the node can hold. If too many of
    /// them do so, the node discards their packets, and they retransmit the data later. This can
    /// also stall the opposite direction. A connection closes with `OverBudget` if this continues
    /// for two minutes without progress, even if it has only one stream.
    ///
    /// # What the budget counts
    ///
    /// The budget counts the payload of unread streams and datagrams. With the `webrtc` feature,
    /// datagrams only count until you first read from that connection. The data of a closed
    /// connection counts until you drop the connection and its streams.
    ///
    /// Each connection also uses memory outside the budget:
    ///
    /// - Its own state, the first 40 KiB of unread stream data, and the first 8 KiB of unread
    ///   datagrams.
    /// - Up to 14 MiB that you have written, and that the peer has not acknowledged yet.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Node::builder("https://rendezvous.example:8080")
    ///     .name("sensor")
    ///     .join_token(token)
    ///     .receive_budget(32 << 20)
    ///     .receive_budget_per_peer(8 << 20)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`CloseReason::OverBudget`]: crate::CloseReason::OverBudget
    pub fn receive_budget(mut self, bytes: u64) -> Self {
        self.quic.receive.total = bytes.max(ReceiveLimits::MIN);
        self
    }

    /// Limits the part of the [receive budget](Builder::receive_budget) that one peer can use.
    ///
    /// The default is 768 MiB, and the minimum is 1 MiB. The limit covers all connections with that
    /// peer. A peer that reaches it must wait until the application reads some of its data.
    ///
    /// An unread stream holds up to 2 MiB. If you lower this limit, lower [`Builder::max_streams`]
    /// too, so that the streams of a connection cannot block each other.
    pub fn receive_budget_per_peer(mut self, bytes: u64) -> Self {
        self.quic.receive.per_peer = bytes.max(ReceiveLimits::MIN);
        self
    }

    /// Sets how long an outgoing datagram may be queued on a slow path before it is dropped.
    ///
    /// Defaults to 250 ms and is capped at one day. Dropped datagrams are counted in
    /// [`ConnectionStats::dropped_datagrams`].
    ///
    /// Datagrams move from this queue to the QUIC layer in batches of at most 5 ms of traffic, and
    /// no longer expire once they are there. The peer may therefore still receive a few stale
    /// datagrams after an outage.
    ///
    /// [`ConnectionStats::dropped_datagrams`]: crate::ConnectionStats::dropped_datagrams
    pub fn datagram_max_age(mut self, age: Duration) -> Self {
        self.connections.datagram_max_age = age.min(MAX_WAIT);
        self
    }
}
