//! The holding server's end of control links: the connections that it holds, across one link after the other.
//!
//! While a connection has no link its node's messages are dropped. The node says them again when it is resumed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_broker::ConnId;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::DecodeError;
use meetpoint_raft::Channel;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::frames::{self, Down, HEARTBEAT_INTERVAL, MAX_BATCH, SHARED_SLOTS, Up};
use crate::broker_channel::{Connection, Gone, MAX_WAITING_MESSAGES, Outgoing};
use crate::http::control::Inbox;
use crate::http::control::secret_proof::Verdict;

/// Messages of nodes that wait for the link. A full queue slows the nodes down: their sockets are read later.
const MAX_WAITING_UP: usize = 1024;
/// Resumptions that the leader has not answered. Those of four servers fit into its registry's queue.
const MAX_OPEN_RESUMPTIONS: usize = 256;

/// The control connections that this server holds. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct HeldConnections {
    state: Arc<Mutex<State>>,
    /// The queue of the present link.
    link: watch::Sender<Option<mpsc::Sender<Up>>>,
}

#[derive(Default)]
struct State {
    /// The oldest connection is the first.
    held: BTreeMap<u64, Held>,
    /// The requests that wait for the leader's verdict on their proofs.
    proving: BTreeMap<u64, oneshot::Sender<Result<Verdict, String>>>,
    last_id: u64,
}

struct Held {
    source: SocketAddr,
    /// Dropping it closes the connection, after the queued messages.
    messages: Option<mpsc::Sender<Outgoing>>,
    too_slow: CancellationToken,
    /// The queue of the link on which the connection is open.
    link: Option<mpsc::Sender<Up>>,
    record: Option<String>,
    /// Held until the leader has answered the resumption.
    resuming: Option<OwnedSemaphorePermit>,
}

impl Held {
    fn close(&mut self) {
        (self.messages, self.record, self.resuming) = (None, None, None);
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
            self.resume_all(&link).await;
            std::future::pending().await
        };
        let Err(error): io::Result<Infallible> = tokio::select! {
            ended = self.receive(Channel::on(read)) => ended,
            ended = send(Channel::on(write), queued) => ended,
            never = resume => never,
        };
        error
    }

    /// Closes all connections, because no leader resumes them.
    pub(crate) fn close_all(&self) {
        self.state.lock().held.values_mut().for_each(Held::close);
    }

    async fn resume_all(&self, link: &mpsc::Sender<Up>) {
        let window = Arc::new(Semaphore::new(MAX_OPEN_RESUMPTIONS));
        let ids: Vec<u64> = self.state.lock().held.keys().copied().collect();
        for id in ids {
            let (Ok(turn), Ok(place)) = (window.clone().acquire_owned().await, link.reserve().await) else {
                return;
            };
            let mut state = self.state.lock();
            let Some(held) = state.held.get_mut(&id).filter(|held| held.link.is_none()) else { continue };
            let Some(record) = held.record.clone() else { continue };
            (held.link, held.resuming) = (Some(link.clone()), Some(turn));
            place.send(Up::Resume { id, source: held.source, record });
        }
    }

    async fn receive(&self, mut channel: Channel<impl AsyncRead + Unpin>) -> io::Result<Infallible> {
        let mut shared: Vec<Option<Arc<str>>> = vec![None; SHARED_SLOTS];
        let no_slot = || io::Error::new(io::ErrorKind::InvalidData, "the leader names no shared text");
        loop {
            let batch = frames::receive(&mut channel).await?;
            let state = &mut *self.state.lock();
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
                    Down::Record { id, record } if let Some(held) = state.held.get_mut(&id) => {
                        held.record = held.messages.is_some().then_some(record);
                    }
                    Down::Close { id } if let Some(held) = state.held.get_mut(&id) => held.close(),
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
            // The sender is here, so this does not fail.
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
        const GONE: &str = "the leading server has changed";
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
        let (messages, outbound) = mpsc::channel(MAX_WAITING_MESSAGES);
        let held = Held {
            source,
            messages: Some(messages),
            too_slow: too_slow.clone(),
            link: Some(link.clone()),
            record: None,
            resuming: None,
        };
        state.held.insert(id, held);
        place.send(Up::Open { id, source, is_exposed });
        Ok(Connection { id: ConnId(id), outbound, too_slow })
    }

    /// Forgets a connection that has ended, and tells the leader.
    pub(super) async fn closed(&self, ConnId(id): ConnId) {
        let link = self.state.lock().held.remove(&id).and_then(|held| held.link);
        send_on(link, Up::Closed { id }).await;
    }

    async fn pass_on(&self, id: u64, message: Up) -> Result<(), Gone> {
        let link = self.state.lock().held.get(&id).ok_or(Gone)?.link.clone();
        send_on(link, message).await;
        Ok(())
    }
}

impl Inbox for HeldConnections {
    async fn text(&self, ConnId(id): ConnId, text: &str) -> Result<(), Gone> {
        self.pass_on(id, Up::Text { id, text: text.to_owned() }).await
    }

    async fn invalid(&self, ConnId(id): ConnId, error: DecodeError) -> Result<(), Gone> {
        let message = match error {
            DecodeError::TooLarge { len } => Up::TooLarge { id, len },
            DecodeError::Malformed(reason) => Up::Malformed { id, reason },
            other => Up::Malformed { id, reason: other.to_string() },
        };
        self.pass_on(id, message).await
    }
}

/// Ends the present link when it is dropped: members wait for the next one, and all other connections are closed.
struct Detach<'a>(&'a HeldConnections);

impl Drop for Detach<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        self.0.link.send_replace(None);
        state.proving.clear();
        for held in state.held.values_mut() {
            (held.link, held.resuming) = (None, None);
            if held.record.is_none() {
                held.close();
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
    mut channel: Channel<impl AsyncWrite + Unpin>,
    mut queued: mpsc::Receiver<Up>,
) -> io::Result<Infallible> {
    let mut batch = Vec::new();
    loop {
        // Without messages the frame is a heartbeat.
        let _ = timeout(HEARTBEAT_INTERVAL, queued.recv_many(&mut batch, MAX_BATCH)).await;
        channel.send(&batch).await?;
        batch.clear();
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{DuplexStream, duplex};
    use tokio::task::JoinHandle;

    use super::*;

    const SOURCE: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

    /// Starts a link, and returns the leader's end.
    async fn link(held: &HeldConnections) -> (Channel<DuplexStream>, JoinHandle<io::Error>) {
        let ((near, far), carried) = (duplex(1 << 16), held.clone());
        let task = tokio::spawn(async move { carried.carry(near).await });
        held.link().await;
        (Channel::on(far), task)
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_link_is_given_up_and_only_members_wait_for_the_next() {
        let held = HeldConnections::default();
        let (mut leader, task) = link(&held).await;
        let (mut member, mut joining) =
            (held.open(SOURCE, false).await.unwrap(), held.open(SOURCE, false).await.unwrap());
        leader.send(&vec![Down::Record { id: member.id.0, record: "its record".to_owned() }]).await.unwrap();
        assert_eq!(task.await.unwrap().kind(), io::ErrorKind::TimedOut);
        assert!(joining.outbound.recv().await.is_none());
        held.text(member.id, "for nobody").await.unwrap();

        let (mut leader, _task) = link(&held).await;
        let first: Vec<Up> = leader.receive().await.unwrap();
        assert!(matches!(&first[..], [Up::Resume { record, .. }] if record == "its record"));
        assert!(leader.receive::<Vec<Up>>().await.unwrap().is_empty(), "a heartbeat follows");
        leader.send(&vec![Down::Text { id: member.id.0, text: "resumed".to_owned() }]).await.unwrap();
        assert!(member.outbound.recv().await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_does_not_read_is_cut_off_alone() {
        let held = HeldConnections::default();
        let (mut leader, _task) = link(&held).await;
        let (slow, mut other) =
            (held.open(SOURCE, false).await.unwrap(), held.open(SOURCE, false).await.unwrap());
        let mut batch = vec![Down::Share { slot: 3, text: "for all".to_owned() }];
        batch.extend((0..=MAX_WAITING_MESSAGES).map(|_| Down::Shared { id: slow.id.0, slot: 3 }));
        batch.push(Down::Shared { id: other.id.0, slot: 3 });
        leader.send(&batch).await.unwrap();
        assert!(matches!(other.outbound.recv().await, Some(Outgoing::Frame(text)) if &*text == "for all"));
        assert!(slow.too_slow.is_cancelled() && !other.too_slow.is_cancelled());
    }
}
