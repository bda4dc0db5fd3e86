//! The follower side of a control link, which keeps node connections open while the link is being
//! reestablished.
//!
//! While the link is down, messages from a node are dropped. The node resends them after its
//! connection has been resumed.
//!
//! After a failover, nodes that were connected directly to the old leader all reconnect, which
//! keeps the new leader busy. To avoid adding to that load, the follower resumes idle connections
//! gradually. A connection gets priority if its node sends anything other than a keep-alive, or if
//! a peer tries to connect to that node.

mod keepalives;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{ConnId, Disconnect, KeepaliveTiming};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{DecodeError, Refusal, ServerMessage, encode};
use meetpoint_proto::{Code, NodeId, PresenceId, addr};
use meetpoint_raft::Channel;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::frames::{
    self, Down, FrameWriter, HEARTBEAT_INTERVAL, HeldLimit, MAX_BATCH, SHARED_SLOTS, TAKES_ORDERS,
    TAKES_REPORTS, Up,
};
use crate::http::control::secret_proof::Verdict;
use crate::http::control::{EarlyRequest, Inbox};
use crate::service::broker_channel::{Connection, Gone, MAX_WAITING_MESSAGES, Outgoing, queue};
use crate::util::clock::millis;

use keepalives::{Delegated, Handling};

/// Messages of nodes that wait for the link. A full queue slows the nodes down: their sockets are read later.
const MAX_WAITING_UP: usize = 1024;
/// Resumptions of idle connections that the leader has not answered.
const MAX_IDLE_RESUMPTIONS: usize = 64;
/// Resumptions of needed connections that the leader has not answered. The open resumptions of four servers fit into the queue of the
/// leader's registry.
const MAX_NEEDED_RESUMPTIONS: usize = 192;
/// The time between two resumptions of idle connections while many nodes are joining.
const CROWDED_RESUMPTION_INTERVAL: Duration = Duration::from_millis(5);
/// The pause of idle connections while needed ones wait for their turn.
const NEEDED_BACKLOG_PAUSE: Duration = Duration::from_millis(100);
/// The time after which the idle nodes of a lost leader are joining, by their backoff.
const NEEDED_HEAD_START: Duration = Duration::from_millis(250);
/// The longest time in which idle connections give way. Their permits have to be confirmed within a minute.
const MAX_SLOW_TIME: Duration = Duration::from_secs(10);
/// How long connections are held without a link. A server begins to serve alone sooner, unless it can't.
const HOLD_TIMEOUT: Duration = Duration::from_secs(10);
/// The length of a DNS name with a port.
const MAX_HOST_LEN: usize = 253 + ":65535".len();

/// The control connections that this server holds. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct HeldConnections {
    state: Arc<Mutex<State>>,
    /// The queue of the present link.
    link: watch::Sender<Option<mpsc::Sender<Up>>>,
    has_needed: Arc<Notify>,
}

#[derive(Default)]
struct State {
    /// The oldest connection is the first.
    held: BTreeMap<u64, Held>,
    /// The connections that had a record when the last link ended, by their nodes.
    resumable: BTreeSet<(NodeId, u64)>,
    /// The connections that are to be resumed first.
    needed: BTreeSet<u64>,
    /// The requests that wait for the leader's verdict on their proofs.
    proving: BTreeMap<u64, oneshot::Sender<Result<Verdict, String>>>,
    /// The leader has said that many nodes are joining.
    is_crowded: bool,
    /// The leader has sent [`TAKES_REPORTS`] on the present link.
    takes_reports: bool,
    /// This server has asked its members to move.
    is_draining: bool,
    /// Whether a link has ended, and the next one has not resumed all connections yet.
    is_resuming: bool,
    /// When the last frame of the present link came.
    leader_heard: Option<Instant>,
    /// The observations that the broker does not need.
    muted: BTreeSet<(PresenceId, SocketAddr)>,
    last_id: u64,
}

struct Held {
    source: SocketAddr,
    /// Dropping it closes the connection, after the queued messages.
    messages: Option<queue::Sender<Outgoing>>,
    too_slow: CancellationToken,
    /// The queue of the link on which the connection is open.
    link: Option<mpsc::Sender<Up>>,
    record: Option<(NodeId, String)>,
    /// Held until the leader has answered the resumption.
    resuming: Option<OwnedSemaphorePermit>,
    keepalive: Option<Box<Delegated>>,
    /// A ping that arrived while there was no leader. It gets its pong when there is one again.
    deferred_ping: Option<u64>,
    /// This connection's entries in [`State::muted`].
    muted: Vec<(PresenceId, SocketAddr)>,
}

impl Held {
    fn close(&mut self) {
        (self.messages, self.record, self.resuming) = (None, None, None);
        self.keepalive = None;
    }

    fn deliver(&mut self, text: Arc<str>) {
        self.resuming = None;
        let Some(messages) = &self.messages else { return };
        if let Err(mpsc::error::TrySendError::Full(_)) = messages.try_send(Outgoing::Frame(text)) {
            self.too_slow.cancel();
            self.close();
        }
    }
}

impl State {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

impl HeldConnections {
    /// Carries the messages of all connections on a link, until that fails or this is dropped. Members are resumed first.
    pub(crate) async fn carry(&self, stream: impl AsyncRead + AsyncWrite) -> io::Error {
        let (read, write) = tokio::io::split(stream);
        let (link, queued) = mpsc::channel(MAX_WAITING_UP);
        let _detach = Detach(self);
        self.link.send_replace(Some(link.clone()));
        let resume = async {
            tokio::join!(self.resume_all(&link), self.resume_needed(&link), self.watch_silence(&link));
            std::future::pending().await
        };
        let Err(error): io::Result<Infallible> = tokio::select! {
            ended = self.receive(Channel::on(read)) => ended,
            ended = send(FrameWriter::new(write), queued) => ended,
            never = resume => never,
        };
        error
    }

    /// Closes all connections, because no leader resumes them.
    pub(crate) fn close_all(&self) {
        self.state.lock().held.values_mut().for_each(Held::close);
    }

    /// The number of open connections.
    pub(crate) fn count(&self) -> usize {
        self.state.lock().held.len()
    }

    /// Tells the members that this server will shut down at `until`.
    pub(crate) fn announce_drain(&self, until: std::time::Instant) {
        let in_ms = millis(until.saturating_duration_since(std::time::Instant::now()));
        let text: Arc<str> = encode(&ServerMessage::Draining { in_ms }).into();

        let mut state = self.state.lock();
        state.is_draining = true;
        for held in state.held.values_mut().filter(|held| held.record.is_some()) {
            held.deliver(Arc::clone(&text));
        }
    }

    /// Closes all connections, and tells their nodes that this server shuts down.
    pub(crate) fn shut_down(&self) {
        let text: Arc<str> = encode(&ServerMessage::Closing(Refusal::new(Code::Shutdown))).into();
        for held in self.state.lock().held.values_mut() {
            held.deliver(Arc::clone(&text));
            held.close();
        }
    }

    /// Closes all connections whenever there has been no link for [`HOLD_TIMEOUT`]. Never returns.
    pub(crate) async fn close_when_unlinked(&self) {
        let mut links = self.link.subscribe();
        // The waits can't fail, because the channel's sender outlives them.
        while links.wait_for(Option::is_none).await.is_ok() {
            if timeout(HOLD_TIMEOUT, links.wait_for(Option::is_some)).await.is_err() {
                self.close_all();
            }
        }
    }

    async fn resume_all(&self, link: &mpsc::Sender<Up>) {
        let window = Arc::new(Semaphore::new(MAX_IDLE_RESUMPTIONS));
        let ids: Vec<u64> = self.state.lock().held.keys().copied().collect();
        // With many connections, start slowly: a burst of joins is likely before the leader can report it.
        let head_start = if ids.len() > MAX_IDLE_RESUMPTIONS { NEEDED_HEAD_START } else { Duration::ZERO };
        let begun = Instant::now();
        for id in ids {
            while begun.elapsed() < MAX_SLOW_TIME && !self.state.lock().needed.is_empty() {
                sleep(NEEDED_BACKLOG_PAUSE).await;
            }
            let is_crowded = {
                let state = self.state.lock();
                if state.held.get(&id).is_none_or(|held| held.link.is_some()) {
                    continue;
                }
                state.is_crowded
            };
            let slow_time = if is_crowded { MAX_SLOW_TIME } else { head_start };
            if begun.elapsed() < slow_time {
                sleep(CROWDED_RESUMPTION_INTERVAL).await;
            }
            self.resume(id, link, &window).await;
        }

        self.state.lock().is_resuming = false;
    }

    /// Never returns.
    async fn resume_needed(&self, link: &mpsc::Sender<Up>) {
        let window = Arc::new(Semaphore::new(MAX_NEEDED_RESUMPTIONS));
        loop {
            let next = self.state.lock().needed.pop_first();
            match next {
                Some(id) => self.resume(id, link, &window).await,
                None => self.has_needed.notified().await,
            }
        }
    }

    /// Has a connection resumed when `window` has room, unless it is on the link by then.
    async fn resume(&self, id: u64, link: &mpsc::Sender<Up>, window: &Arc<Semaphore>) {
        let (Ok(turn), Ok(place)) = (window.clone().acquire_owned().await, link.reserve().await) else {
            return;
        };
        let mut state = self.state.lock();
        let Some(held) = state.held.get_mut(&id).filter(|held| held.link.is_none()) else { return };
        let Some((_, record)) = held.record.clone() else { return };
        (held.link, held.resuming) = (Some(link.clone()), Some(turn));
        place.send(Up::Resume { id, source: held.source, record });
    }

    /// Has a connection resumed first, if it waits for that.
    fn need(&self, state: &mut State, id: u64) {
        if state.held.get(&id).is_some_and(|held| held.link.is_none()) {
            state.needed.insert(id);
            self.has_needed.notify_one();
        }
    }

    async fn receive(&self, mut channel: Channel<impl AsyncRead + Unpin>) -> io::Result<Infallible> {
        let mut shared: Vec<Option<Arc<str>>> = vec![None; SHARED_SLOTS];
        let no_slot =
            || io::Error::new(io::ErrorKind::InvalidData, "leader referenced an unknown shared message slot");
        loop {
            let batch = frames::receive(&mut channel, frames::SILENT_LEADER_TIMEOUT).await?;
            let state = &mut *self.state.lock();
            state.leader_heard = Some(Instant::now());
            for message in batch {
                match message {
                    Down::Verdict { id, verdict } => {
                        // The node may be gone.
                        let _ = state.proving.remove(&id).map(|request| request.send(verdict));
                    }
                    Down::Share { slot, text } => {
                        *shared.get_mut(slot).ok_or_else(no_slot)? = Some(text.into());
                    }
                    Down::Shared { id, slot } if let Some(held) = state.held.get_mut(&id) => {
                        held.deliver(shared.get(slot).cloned().flatten().ok_or_else(no_slot)?);
                    }
                    Down::Text { id, text } if let Some(held) = state.held.get_mut(&id) => {
                        held.deliver(text.into());
                    }
                    Down::Record { id, node, record } if let Some(held) = state.held.get_mut(&id) => {
                        held.record = held.messages.is_some().then_some((node, record));
                    }
                    Down::Crowded(is_crowded) => state.is_crowded = is_crowded,
                    Down::Awaited { node } => {
                        let conns: Vec<_> =
                            state.resumable.range((node, 0)..=(node, u64::MAX)).copied().collect();
                        conns.into_iter().for_each(|(_, id)| self.need(state, id));
                    }
                    Down::Close { id: TAKES_REPORTS } => state.takes_reports = true,
                    Down::Close { id } if let Some(held) = state.held.get_mut(&id) => held.close(),
                    Down::KeepAlive { id, ping_after_ms, close_after_ms, rtt } => {
                        state.keep_alive(id, KeepaliveTiming { ping_after_ms, close_after_ms }, rtt);
                    }
                    Down::Mute { id, presence, source } => state.mute(id, presence, source),
                    Down::Unmute { id } => state.unmute(id),
                    Down::Report { id } => state.plan_report(id),
                    // The connection has ended here.
                    Down::Shared { .. } | Down::Text { .. } | Down::Record { .. } | Down::Close { .. } => {}
                }
            }
        }
    }

    /// Waits until there is a link.
    pub(super) async fn link(&self) -> mpsc::Sender<Up> {
        let mut links = self.link.subscribe();
        loop {
            if let Some(link) = links.borrow_and_update().clone() {
                return link;
            }
            // The wait can't fail, because the channel's sender outlives it.
            let _ = links.changed().await;
        }
    }

    /// Has the leader check a node's proofs of a cluster secret. The error is the reason why it can't.
    pub(super) async fn prove(
        &self,
        link: &mpsc::Sender<Up>,
        source: SocketAddr,
        binding: Option<ChannelBinding>,
        proofs: &str,
    ) -> Result<Verdict, String> {
        const GONE: &str = "the leader changed during the request";
        let place = link.reserve().await.map_err(|_| GONE)?;
        let (request, verdict) = oneshot::channel();
        {
            let mut state = self.state.lock();
            let id = state.next_id();
            state.proving.insert(id, request);
            let (binding, proofs) = (binding.map(ChannelBinding::to_bytes), proofs.to_owned());
            place.send(Up::Prove { id, source, binding, proofs });
        }
        verdict.await.map_err(|_| GONE)?
    }

    /// Holds a new connection, and opens it at the leader. [`Self::closed`] has to follow.
    pub(super) async fn open(&self, source: SocketAddr, is_exposed: bool) -> Result<Connection, Gone> {
        let link = self.link.borrow().clone().ok_or(Gone)?;
        let place = link.reserve().await.map_err(|_| Gone)?;
        let mut state = self.state.lock();
        if !self.link.borrow().as_ref().is_some_and(|present| present.same_channel(&link)) {
            return Err(Gone);
        }
        let (id, too_slow) = (state.next_id(), CancellationToken::new());
        let (messages, outbound) = queue::channel(MAX_WAITING_MESSAGES);
        let held = Held {
            source,
            messages: Some(messages),
            too_slow: too_slow.clone(),
            link: Some(link.clone()),
            record: None,
            resuming: None,
            keepalive: None,
            deferred_ping: None,
            muted: Vec::new(),
        };
        state.held.insert(id, held);
        place.send(Up::Open { id, source, is_exposed });
        Ok(Connection { id: ConnId(id), outbound, too_slow })
    }

    /// Reports the `Host` header of a node's request, which can confirm the address of a seed.
    pub(super) async fn report_arrival(&self, source: IpAddr, host: &str) {
        if addr::is_public(source) && host.len() <= MAX_HOST_LEN {
            self.report(Up::Arrived { source, host: host.to_owned() }).await;
        }
    }

    /// Sends a message that leaders of earlier releases cannot decode, unless the leader is one.
    async fn report(&self, message: Up) {
        let link = {
            let state = self.state.lock();
            if !state.takes_reports {
                return;
            }
            self.link.borrow().clone()
        };
        send_on(link, message).await;
    }

    /// Forgets a connection that has ended, and tells the leader.
    pub(super) async fn closed(&self, ConnId(id): ConnId, cause: Disconnect) {
        let held = {
            let mut state = self.state.lock();
            state.needed.remove(&id);
            state.unmute(id);
            state.held.remove(&id)
        };
        let Some(Held { link, keepalive, too_slow, .. }) = held else { return };

        if too_slow.is_cancelled() {
            self.report(Up::LimitReached { id, limit: HeldLimit::SendQueue }).await;
        }

        let is_draining = self.state.lock().is_draining;
        if is_draining {
            self.report(Up::Moving { id }).await;
        }

        // The leader takes `Closed` alone for an exit. Only one that delegates pings knows `Silent`.
        if cause != Disconnect::Exited && keepalive.is_some() {
            send_on(link.clone(), Up::Silent { id }).await;
        }
        send_on(link, Up::Closed { id }).await;
    }

    async fn pass_on(&self, id: u64, message: Up) -> Result<(), Gone> {
        let link = {
            let mut state = self.state.lock();
            // The link may have changed meanwhile, to a leader that does not know this variant.
            if matches!(message, Up::RoundTrip { .. }) && state.held.get(&id).ok_or(Gone)?.keepalive.is_none()
            {
                return Ok(());
            }
            self.need(&mut state, id);
            state.held.get(&id).ok_or(Gone)?.link.clone()
        };
        send_on(link, message).await;
        Ok(())
    }
}

impl Inbox for HeldConnections {
    /// Only forwards `hello`, because the link has no message for a proof and its channel binding.
    async fn early(&self, conn: ConnId, request: &EarlyRequest) -> Result<(), Gone> {
        self.text(conn, &request.hello).await
    }

    async fn text(&self, ConnId(id): ConnId, text: &str) -> Result<(), Gone> {
        let message = match self.intercept(id, text) {
            Handling::Done => return Ok(()),
            Handling::Report(rtt) => Up::RoundTrip { id, rtt },
            Handling::PassOn => Up::Text { id, text: text.to_owned() },
        };
        self.pass_on(id, message).await
    }

    async fn invalid(&self, ConnId(id): ConnId, error: DecodeError) -> Result<(), Gone> {
        let message = match error {
            DecodeError::TooLarge { len } => Up::TooLarge { id, len },
            DecodeError::Malformed(reason) => Up::Malformed { id, reason },
            other => Up::Malformed { id, reason: other.to_string() },
        };
        self.pass_on(id, message).await
    }

    async fn throttled(&self, ConnId(id): ConnId) {
        self.report(Up::LimitReached { id, limit: HeldLimit::MessageRate }).await;
    }
}

/// Ends the present link when it is dropped: members wait for the next one, and all other connections are closed.
struct Detach<'a>(&'a HeldConnections);

impl Drop for Detach<'_> {
    fn drop(&mut self) {
        let state = &mut *self.0.state.lock();
        self.0.link.send_replace(None);
        state.proving.clear();
        state.resumable.clear();
        state.is_crowded = false;
        state.takes_reports = false;
        state.is_resuming = true;
        state.leader_heard = None;
        state.muted.clear();
        for (id, held) in &mut state.held {
            (held.link, held.resuming) = (None, None);
            held.keepalive = None;
            held.muted.clear();
            match held.record {
                Some((node, _)) => _ = state.resumable.insert((node, *id)),
                None => held.close(),
            }
        }
    }
}

async fn send_on(link: Option<mpsc::Sender<Up>>, message: Up) {
    if let Some(link) = link {
        // The link may have ended.
        let _ = link.send(message).await;
    }
}

/// Sends the nodes' messages, as many in a frame as wait.
async fn send(
    mut writer: FrameWriter<impl AsyncWrite + Unpin>,
    mut queued: mpsc::Receiver<Up>,
) -> io::Result<Infallible> {
    let mut batch = vec![Up::Closed { id: TAKES_ORDERS }];
    writer.send(&mut batch).await?;
    loop {
        // Without messages the frame is a heartbeat.
        let _ = timeout(HEARTBEAT_INTERVAL, queued.recv_many(&mut batch, MAX_BATCH)).await;
        writer.send(&mut batch).await?;
    }
}

#[cfg(test)]
mod tests;
