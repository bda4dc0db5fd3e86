//! Messages and requests between members.
//!
//! * `message`: the types that programs send and receive, and the errors.
//! * `mailbox`: where a program takes messages of one name.
//! * `sender`, `receiver`: the two ends of a stream. Which message is sent again, and which came before, is decided in
//!   `meetpoint_cluster_machine` (`delivery`).
//! * `answer`: requests. `kept`: messages that the servers keep.
//! * `connections`: the QUIC connections that carry the streams.
//! * `transfer`: streams for data that is longer than a message.
//! * `drain`: the work that a stopping member waits for.
//! * `gossip`: topics and shared state.
//! * `names`, `rules`: which names the program takes, and from whom.
//! * `counters`: for metrics. `trace`: OpenTelemetry's context.
//! * `frame`: the wire format.
//!
//! A message stays with its sender until the other program has taken it, so a slow receiver slows its senders down, and nobody's
//! memory fills.

mod answer;
mod connections;
mod counters;
mod drain;
mod frame;
mod gossip;
mod kept;
mod mailbox;
mod message;
mod names;
mod receiver;
mod rules;
mod sender;
mod trace;
mod transfer;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::tasks::Tasks;
use meetpoint::{ConnectionStats, Node, NodeId, PathInfo, ProtocolError};
use meetpoint_cluster_machine::{Inbox, Member as MemberRecord, Standing};
use meetpoint_proto::NodeName;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast, oneshot};

use crate::event::Event;
use crate::member::Member;
use crate::shared::SharedMembership;
use answer::{InboundRequests, PendingRequests, ReplySlot};
use connections::Connections;
use counters::Counters;
pub use counters::MessageCounters;
pub(crate) use drain::DrainGuard;
use frame::Head;
pub(crate) use gossip::Gossip;
pub use gossip::{MissedCount, State as SharedState, StateChange, StateChanges, Subscription, TopicMessage};
use kept::Kept;
use mailbox::{Delivery, Receipt};
pub use mailbox::{Held, Mailbox};
use message::Lane;
pub use message::{
    CodecError, MAX_NAME_LEN, MAX_PAYLOAD_LEN, Message, NotSent, Priority, Received, Refusal, RequestError,
    SendError,
};
pub(crate) use message::{from_bytes, to_bytes};
pub use names::NameInUse;
use names::Names;
use rules::Rules;
use sender::{Outgoing, Reservation, Sender};
use trace::Trace;
pub use transfer::{IncomingStream, Streams, TransferError};

/// How long a request waits for its answer if the program does not say.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of messages from all members that wait for the program.
const MAX_RECEIVED_LEN: usize = 64 << 20;
/// The memory that such a message uses in addition to its payload.
const RECEIVED_OVERHEAD_LEN: usize = 256;

/// The traffic within a few seconds that counts as progress. It exceeds that of keepalives.
const MIN_PROGRESS_BYTES: u64 = 2_000;

/// The inbox of one lane of a peer. It outlives the lane's streams.
type SharedInbox = Arc<Mutex<Inbox>>;

/// The messages of one member. Clones are the same.
#[derive(Debug, Clone)]
pub(crate) struct Messenger(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    own: (NodeId, String),
    /// Tells this process from an earlier one with the same key.
    process: u64,
    /// The counter for the senders' series. It starts at a random number, so that they differ from those of an earlier process.
    last_series: AtomicU64,
    members: SharedMembership,
    connections: Connections,
    senders: Mutex<HashMap<(NodeId, Lane), Arc<Sender>>>,
    inboxes: Mutex<HashMap<(NodeId, Lane), SharedInbox>>,
    mailboxes: Arc<Names<Delivery>>,
    streams: Arc<Names<IncomingStream>>,
    rules: Rules,
    counters: Counters,
    room: Arc<Semaphore>,
    waiting: PendingRequests,
    inbound_requests: InboundRequests,
    gossip: Arc<Gossip>,
    kept: Kept,
    tasks: Tasks,
    drain_guard: DrainGuard,
    is_leaving: AtomicBool,
    /// Whether this member has given up on data without returning an error for it.
    has_undelivered: AtomicBool,
}

impl Messenger {
    pub(crate) fn start(
        node: &Node,
        process: u64,
        members: SharedMembership,
        events: &broadcast::Sender<Event>,
        gossip: Arc<Gossip>,
        tasks: Tasks,
    ) -> Result<Self, ProtocolError> {
        let messenger = Self(Arc::new(Inner {
            own: (node.id(), node.name().to_owned()),
            process,
            last_series: AtomicU64::new(process),
            members,
            connections: Connections::new(node)?,
            senders: Mutex::default(),
            inboxes: Mutex::default(),
            mailboxes: Names::new(MAX_RECEIVED_LEN / RECEIVED_OVERHEAD_LEN),
            streams: Names::new(transfer::MAX_WAITING),
            rules: Rules::default(),
            counters: Counters::default(),
            room: Arc::new(Semaphore::new(MAX_RECEIVED_LEN)),
            waiting: PendingRequests::default(),
            inbound_requests: InboundRequests::default(),
            gossip: gossip.clone(),
            kept: Kept::new(node.logs(), events.downgrade()),
            tasks,
            drain_guard: DrainGuard::default(),
            is_leaving: AtomicBool::new(false),
            has_undelivered: AtomicBool::new(false),
        }));
        let tasks = messenger.tasks();
        for is_low in [false, true] {
            tasks.spawn_essential("message acceptor", Connections::accept(messenger.clone(), is_low));
        }
        tasks.spawn_essential("unclaimed messages", messenger.0.mailboxes.clone().drop_unclaimed());
        tasks.spawn_essential("unclaimed streams", messenger.0.streams.clone().drop_unclaimed());
        tasks.spawn_essential("messages", follow(messenger.clone(), events.subscribe()));
        tasks.spawn_essential("gossip", gossip.run(messenger.clone()));
        Ok(messenger)
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.0.is_leaving.load(Relaxed)
    }

    /// The connections for messages: with whom, and what they have carried.
    pub(crate) fn connection_stats(&self) -> Vec<(NodeId, PathInfo, ConnectionStats)> {
        self.connections().stats()
    }

    /// The members that seem to be unreachable.
    pub(crate) fn without_connection(&self) -> Vec<NodeId> {
        self.connections().missing()
    }

    pub(crate) fn read_counters(&self) -> MessageCounters {
        let mut counters = self.counters().read();
        for ((_, lane), sender) in self.0.senders.lock().iter().filter(|((_, lane), _)| !lane.is_inner) {
            counters.waiting[lane.priority as usize] += sender.waiting();
        }
        counters.active_connections = self.connections().active();
        counters
    }

    /// Cancels all tasks. Messages that were not taken are lost.
    pub(crate) fn stop(&self) {
        self.0.tasks.cancel();
        self.0.mailboxes.close();
        self.0.streams.close();
        self.0.gossip.close();
        for sender in self.0.senders.lock().values() {
            sender.give_up(self);
        }
        self.waiting().clear();
    }

    /// The tasks that are cancelled when the member ends.
    pub(crate) fn tasks(&self) -> &Tasks {
        &self.0.tasks
    }

    fn process(&self) -> u64 {
        self.0.process
    }

    fn connections(&self) -> &Connections {
        &self.0.connections
    }

    pub(crate) fn members(&self) -> &SharedMembership {
        &self.0.members
    }

    fn mailboxes(&self) -> &Names<Delivery> {
        &self.0.mailboxes
    }

    fn streams(&self) -> &Arc<Names<IncomingStream>> {
        &self.0.streams
    }

    fn rules(&self) -> &Rules {
        &self.0.rules
    }

    fn counters(&self) -> &Counters {
        &self.0.counters
    }

    fn waiting(&self) -> &PendingRequests {
        &self.0.waiting
    }

    fn inbound_requests(&self) -> &InboundRequests {
        &self.0.inbound_requests
    }

    fn inbox(&self, peer: NodeId, lane: Lane) -> SharedInbox {
        self.0.inboxes.lock().entry((peer, lane)).or_default().clone()
    }

    fn sender(&self, peer: NodeId, lane: Lane) -> Arc<Sender> {
        let mut senders = self.0.senders.lock();
        if let Some(sender) = senders.get(&(peer, lane)) {
            return sender.clone();
        }
        let series = self.0.last_series.fetch_add(1, Relaxed);
        let sender = Arc::new(Sender::new(peer, lane, series));
        // No further `Down` event comes for a member that has left, so messages to it would wait forever. A member that is only
        // presumed dead keeps its sender, because it may still send requests.
        if self.has_left(&peer) {
            sender.give_up(self);
        } else {
            senders.insert((peer, lane), sender.clone());
        }
        sender
    }

    /// Takes back a request that was never sent. False if it was, or has ended.
    fn withdraw(&self, peer: NodeId, priority: Priority, request: u64) -> bool {
        let sender = self.0.senders.lock().get(&(peer, Lane { priority, is_inner: false })).cloned();
        sender.is_some_and(|sender| sender.withdraw(request))
    }

    fn has_left(&self, peer: &NodeId) -> bool {
        self.0.members.lock().member(peer).is_some_and(|known| known.standing > Standing::Dead)
    }

    fn is_gone(&self, peer: &NodeId) -> bool {
        self.0.members.lock().member(peer).is_none_or(|known| known.standing > Standing::Suspect)
    }

    /// A member is gone.
    fn lost(&self, member: NodeId) {
        for lane in Lane::all() {
            let sender = self.0.senders.lock().remove(&(member, lane));
            if let Some(sender) = sender {
                sender.give_up(self);
            }
        }
        self.forget_inboxes();
        self.waiting().lost(member);
        self.connections().close(self, member);
    }

    /// Drops the inboxes of members that will not return. The other inboxes are needed to detect duplicates.
    fn forget_inboxes(&self) {
        let mut inboxes = self.0.inboxes.lock();
        let members = self.0.members.lock();
        let may_return =
            |peer: &NodeId| members.member(peer).is_some_and(|known| known.standing <= Standing::Dead);
        inboxes.retain(|(peer, _), _| may_return(peer));
    }

    /// Waits for room among the messages that wait for the program.
    async fn room_for(&self, len: usize) -> Option<OwnedSemaphorePermit> {
        let cost = (len + RECEIVED_OVERHEAD_LEN).min(MAX_RECEIVED_LEN);
        self.0.room.clone().acquire_many_owned(cost as u32).await.ok()
    }

    /// Fails if this member has ended.
    fn check_running(&self) -> Result<(), NotSent> {
        match self.0.tasks.failure() {
            Some(failure) => Err(NotSent::TaskFailed(failure)),
            None if self.0.tasks.is_cancelled() => Err(NotSent::Left),
            None => Ok(()),
        }
    }

    /// Names the true reason if a message was given up because a task has failed.
    fn with_task_failure(&self, error: SendError) -> SendError {
        match (error, self.0.tasks.failure()) {
            (SendError::NotSent(_), Some(failure)) => NotSent::TaskFailed(failure).into(),
            (error, _) => error,
        }
    }

    /// Finds a living member by name or id. If two have the name, because one of them has crashed, the one that answers is preferred.
    pub(crate) fn find(&self, member: &str) -> Result<NodeId, NotSent> {
        self.check_running()?;
        let members = self.0.members.lock();
        let is_there = |known: &&MemberRecord| matches!(known.standing, Standing::Alive | Standing::Suspect);
        let newest = |known: &&MemberRecord| {
            let is_so_written = known.profile.name.as_str() == member;
            (is_so_written, known.standing == Standing::Alive, known.profile.started_unix_ms)
        };
        let found = match (member.parse::<NodeId>(), member.parse::<NodeName>()) {
            (Ok(id), _) => members.member(&id).filter(is_there),
            (_, Ok(name)) => members.named(&name).filter(is_there).max_by_key(newest),
            _ => None,
        };
        found.map(|known| known.id).ok_or_else(|| NotSent::NoMember(member.to_owned()))
    }

    /// Sends an answer or another internal message.
    fn post(&self, to: NodeId, priority: Priority, head: &Head, payload: Bytes) {
        if to == self.0.own.0 {
            return self.post_to_own(head, payload);
        }
        let (head, drain_guard) = (frame::head(head, &[]), Some(self.drain_guard()));
        let message = Outgoing { head, payload, request: None, done: None, _room: None, drain_guard };
        self.sender(to, Lane { priority, is_inner: true }).push(self, message);
    }

    /// Handles an internal message that this member sends to itself.
    fn post_to_own(&self, head: &Head, payload: Bytes) {
        let own = self.0.own.0;
        match head {
            Head::Answer { id } => self.waiting().answered(own, *id, Ok(payload)),
            Head::Dropped { id } => self.waiting().answered(own, *id, Err(RequestError::Dropped)),
            Head::Failed { id } => self.waiting().answered(own, *id, Err(RequestError::failed(&payload))),
            Head::Cancel { id } => self.inbound_requests().cancel(own, *id),
            Head::Message { .. } | Head::Request { .. } | Head::Gossip => {}
        }
    }

    /// Sends a neighbour gossip about topics or shared state. `is_own` makes a stop wait for it.
    fn gossip(&self, to: NodeId, payload: Bytes, charge: gossip::Charge, is_own: bool) {
        let message = Outgoing {
            head: frame::head(&Head::Gossip, &[]),
            payload,
            request: None,
            done: None,
            _room: Some(Reservation::Gossip { _charge: charge }),
            drain_guard: is_own.then(|| self.drain_guard()),
        };
        self.sender(to, Lane { priority: Priority::Normal, is_inner: true }).push(self, message);
    }

    /// Waits for a future. Gives up after an `interval` without traffic, or once `may_succeed` fails.
    async fn while_data_flows<F: Future>(
        &self,
        interval: Duration,
        future: F,
        may_succeed: impl Fn() -> bool,
    ) -> Option<F::Output> {
        let mut future = std::pin::pin!(future);
        let mut traffic = self.connections().traffic();

        loop {
            if let Ok(output) = tokio::time::timeout(interval, &mut future).await {
                return Some(output);
            }

            let before = std::mem::replace(&mut traffic, self.connections().traffic());
            if traffic.abs_diff(before) < MIN_PROGRESS_BYTES || !may_succeed() {
                return None;
            }
        }
    }

    /// Waits until this member has the shared state of another one.
    pub(crate) async fn synchronize(&self) {
        self.topics().synchronize(self).await;
    }

    fn topics(&self) -> &Gossip {
        &self.0.gossip
    }

    /// Takes messages and requests of this name from now on.
    pub(crate) fn receive(&self, name: &str) -> Result<Mailbox, NameInUse> {
        Mailbox::open(&self.0.mailboxes, name)
    }

    /// Lets only some members send messages of these names.
    pub(crate) fn allow(&self, names: &str, from: impl Fn(&Member) -> bool + Send + Sync + 'static) {
        self.rules().add(names, Arc::new(from));
    }

    /// Sends a message to all members that have subscribed to the topic.
    pub(crate) async fn publish(&self, topic: &str, payload: Bytes) -> Result<(), NotSent> {
        check(topic, &payload)?;
        self.check_running()?;
        self.topics().publish(self, topic, payload).await;
        Ok(())
    }

    /// The messages of a topic from now on.
    pub(crate) fn subscribe(&self, topic: &str) -> Result<Subscription, NotSent> {
        check(topic, &Bytes::new())?;
        self.check_running()?;
        Ok(self.topics().subscribe(topic))
    }

    /// The newest message of a topic that this member has seen.
    pub(crate) fn last_published(&self, topic: &str) -> Option<TopicMessage> {
        self.topics().last(topic)
    }

    /// The map that all members share.
    pub(crate) fn state(&self) -> SharedState<'_> {
        SharedState { gossip: self.topics(), messenger: self }
    }

    /// Sends a message without waiting for anything.
    pub(crate) fn try_send(&self, to: &str, message: Message) -> Result<(), NotSent> {
        check_unkept(&message)?;
        let to = self.find(to)?;
        if to == self.0.own.0 {
            let own = self.clone();
            self.tasks()
                .spawn("message to itself", async move { drop(own.send_to_own(message, None).await) });
            return Ok(());
        }
        let Message { name, payload, priority, .. } = message;
        let sender = self.sender(to, Lane { priority, is_inner: false });
        let room = Some(sender.try_reserve(&name, payload.len()).ok_or(NotSent::Full)?);
        let head = frame::head(&Head::Message { name }, &[]);
        let drain_guard = Some(self.drain_guard());
        sender.push(self, Outgoing { head, payload, request: None, done: None, _room: room, drain_guard });
        Ok(())
    }

    /// Sends a message, and waits until the other program has taken it.
    pub(crate) async fn send(
        &self,
        to: NodeId,
        message: Message,
        request: Option<(u64, Duration)>,
    ) -> Result<(), SendError> {
        check_unkept(&message)?;
        if to == self.0.own.0 {
            return self.send_to_own(message, request).await.map_err(|error| self.with_task_failure(error));
        }
        let Message { name, payload, priority, key, .. } = message;
        let sender = self.sender(to, Lane { priority, is_inner: false });
        let room = sender.reserve(&name, payload.len()).await;
        let head = match request {
            Some((id, within)) => {
                let within_ms = within.as_millis().min(u32::MAX.into()) as u32;
                Head::Request { id, name, within_ms, key }
            }
            None => Head::Message { name },
        };
        let (done, outcome) = oneshot::channel();
        let trace = if request.is_some() { Trace::current() } else { Trace::default() };
        let head = frame::head(&head, trace.as_bytes());
        let (request, drain_guard) = (request.map(|(id, _)| id), Some(self.drain_guard()));
        sender.push(self, Outgoing { head, payload, request, done: Some(done), _room: room, drain_guard });
        outcome.await.unwrap_or(Err(NotSent::Left.into())).map_err(|error| self.with_task_failure(error))
    }

    async fn send_to_own(&self, message: Message, request: Option<(u64, Duration)>) -> Result<(), SendError> {
        let Message { name, payload, priority, key, .. } = message;
        let (own, own_name) = &self.0.own;
        let answer =
            request.map(|(id, within)| ReplySlot::new(self, (*own, id), priority, Instant::now() + within));
        let (done, outcome) = oneshot::channel();
        let Some(room) = self.room_for(payload.len()).await else { return Err(NotSent::Left.into()) };
        let (from_name, trace) = (own_name.clone(), Trace::current());
        let (key, shared_by) = key.unzip();
        let shared_by = shared_by.unwrap_or(1);
        let received =
            Received { from: *own, from_name, name, payload, key, shared_by, answer, kept: None, trace };
        let (to, receipt) = (received.name.clone(), Receipt::own(done));
        self.mailboxes().put(&to, Delivery { received, receipt, _room: room }).await;
        match outcome.await {
            Ok(outcome) => outcome.map_err(SendError::Refused),
            Err(_) => Err(NotSent::Left.into()),
        }
    }
}

fn check_unkept(message: &Message) -> Result<(), NotSent> {
    if message.keep.is_some() { Err(NotSent::CannotKeep) } else { check(&message.name, &message.payload) }
}

fn check(name: &str, payload: &Bytes) -> Result<(), NotSent> {
    if name.is_empty() || name.len() > MAX_NAME_LEN {
        return Err(NotSent::Name);
    }
    if payload.len() > MAX_PAYLOAD_LEN {
        return Err(NotSent::TooLong { len: payload.len() });
    }
    Ok(())
}

/// Stops the messages when it is dropped: the member has ended, or the runtime that it was started in.
struct StopGuard(Messenger);

impl Drop for StopGuard {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Fails pending messages to members that are down, and closes connections to processes that were replaced.
async fn follow(messenger: Messenger, mut events: broadcast::Receiver<Event>) {
    let StopGuard(messenger) = &StopGuard(messenger);
    let mut started = HashMap::new();
    loop {
        match events.recv().await {
            Ok(Event::Down { member, .. }) => {
                started.remove(&member.id);
                messenger.lost(member.id);
            }
            Ok(Event::Up { member, .. } | Event::Updated(member) | Event::Trusted(member)) => {
                let former = started.insert(member.id, member.started_unix_ms);
                if former.is_some_and(|former| former != member.started_unix_ms) {
                    messenger.connections().close(messenger, member.id);
                }
            }
            Ok(_) => {}
            Err(broadcast::error::RecvError::Lagged(_)) => {
                // The missed events may have reported members as gone.
                let peers: BTreeSet<NodeId> =
                    messenger.0.senders.lock().keys().map(|(peer, _)| *peer).collect();
                for peer in peers.into_iter().filter(|peer| messenger.is_gone(peer)) {
                    messenger.lost(peer);
                }
            }
            Err(broadcast::error::RecvError::Closed) => return,
        }
    }
}
