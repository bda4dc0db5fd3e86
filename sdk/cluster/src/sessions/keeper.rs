//! The task that feeds the sessions machine with messages of other members, timers and changes of membership.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use meetpoint::NodeId;
use meetpoint_cluster_machine::{
    Host, Presence, SessionAnswer, SessionCounters, SessionMessage, SessionOutput, SessionRequest,
    Sessions as Machine,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, OnceCell, broadcast, oneshot, watch};
use tokio::time::{sleep, sleep_until, timeout};

use super::NAME;
use crate::core::Core;
use crate::details::MetadataError;
use crate::event::Event;
use crate::member::{Member, State};
use crate::messages::{Message, Messenger, Received};

/// Time after its last use until a session is forgotten, unless the program sets another one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Bytes of sessions that a member keeps.
const MAX_KEPT_LEN: usize = 256 << 20;
/// The metadata of a member that keeps sessions.
const METADATA: &str = "sessions";
const HERE: &str = "here";
const LEAVING: &str = "leaving";
/// Bytes of letters in one message.
const MAX_LETTERS_LEN: usize = 4 << 20;
/// The number of remembered greetings above which those of former members are dropped.
const MAX_GREETED: usize = 4_096;
/// Delay between a change of the members and the next reading of them, since they often come or change together.
const SETTLE_DELAY: Duration = Duration::from_millis(20);
/// Timeout for others to say whether they keep sessions.
const GREETING_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a leaving member to hand over its sessions, and the interval between two checks of what is left.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A message between members about sessions. All but the last kind are requests.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum KeeperMessage {
    /// The sender starts keeping sessions, or is handing them over. The receiver answers only if it keeps sessions too. This
    /// arrives sooner than the sender's metadata.
    Presence { is_leaving: bool },
    /// A request of the sender's program about a session that the receiver owns.
    Wish { key: String, wish: SessionRequest },
    /// For the receiver's machine.
    Letters(Vec<SessionMessage>),
}

/// The program that waits for an answer about a session.
#[derive(Debug)]
enum Requester {
    /// This member's program.
    Program(oneshot::Sender<SessionAnswer>),
    /// Another member's.
    Member(Box<Received>),
}

/// The sessions that this member keeps, and its view of who keeps the others.
#[derive(Debug)]
pub(crate) struct Keeper {
    machine: Mutex<Machine>,
    messenger: Messenger,
    requesters: Mutex<HashMap<u64, Requester>>,
    /// Messages to each member, queued behind the batch that is in flight.
    posted: Mutex<HashMap<NodeId, Vec<SessionMessage>>>,
    last: AtomicU64,
    /// This member keeps sessions of others also before its own program has any.
    helps: bool,
    /// The value of [`METADATA`] that this member tells the others. Empty: it does not keep sessions.
    advertised: Mutex<&'static str>,
    started: OnceCell<()>,
    /// This member knows the others that keep sessions.
    is_ready: AtomicBool,
    /// Members that have said themselves that they keep sessions, and whether they leave.
    greeted: Mutex<BTreeMap<NodeId, bool>>,
    /// Counts changes of who keeps sessions.
    hosts: watch::Sender<u64>,
    /// The machine has an earlier timer.
    wake: Notify,
}

impl Keeper {
    pub(crate) fn new(own: NodeId, messenger: Messenger, helps: bool) -> Self {
        Self {
            machine: Mutex::new(Machine::new(own, IDLE_TIMEOUT, MAX_KEPT_LEN)),
            messenger,
            requesters: Mutex::default(),
            posted: Mutex::default(),
            last: AtomicU64::new(0),
            helps,
            advertised: Mutex::new(""),
            started: OnceCell::new(),
            is_ready: AtomicBool::new(false),
            greeted: Mutex::default(),
            hosts: watch::Sender::new(0),
            wake: Notify::new(),
        }
    }

    pub(crate) fn set_idle(&self, idle: Duration) {
        self.machine.lock().set_idle(idle);
    }

    pub(crate) fn counters(&self) -> SessionCounters {
        self.machine.lock().counters()
    }

    /// All sessions are where they belong.
    pub(crate) fn is_settled(&self) -> bool {
        self.machine.lock().is_settled()
    }

    /// Begins to keep sessions, at their first use.
    pub(super) async fn start(self: &Arc<Self>, core: &Core) -> Result<(), MetadataError> {
        let start = || async {
            self.advertise(core, HERE).await?;
            self.meet(core).await;
            Ok(())
        };
        self.started.get_or_try_init(start).await.copied()
    }

    /// Finds the members that keep sessions, and announces this one to them. Until then this member cannot locate existing
    /// sessions.
    async fn meet(self: &Arc<Self>, core: &Core) {
        // Without an answer this member is alone for now.
        let _ = timeout(GREETING_TIMEOUT, core.joined()).await;
        // The server names all of them, also those that are not known as members yet.
        let others = core.node.peers().into_iter().map(|peer| peer.id).collect();
        let keepers = self.greet(others, false).await;
        let known = async {
            let is_known = |id: &NodeId| self.messenger.members().lock().member(id).is_some();
            while !keepers.iter().all(is_known) {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(GREETING_TIMEOUT, known).await;
        for keeper in keepers {
            self.greeted.lock().entry(keeper).or_insert(false);
        }
        self.see_members();
        self.is_ready.store(true, Relaxed);
    }

    /// Announces that this member keeps sessions or is leaving. Returns those of `others` that keep sessions.
    async fn greet(&self, others: Vec<NodeId>, is_leaving: bool) -> Vec<NodeId> {
        let greetings = others.into_iter().map(|other| async move {
            let greeting = Message::encode(NAME, &KeeperMessage::Presence { is_leaving }).ok()?;
            // Members that keep no sessions refuse.
            self.messenger.request(other, greeting, GREETING_TIMEOUT).await.is_ok().then_some(other)
        });
        join_all(greetings).await.into_iter().flatten().collect()
    }

    fn is_keeping(&self) -> bool {
        !self.advertised.lock().is_empty()
    }

    /// Starts keeping sessions because another member uses them. This member has none yet, and finds the other keepers in their
    /// metadata.
    async fn help(self: &Arc<Self>, core: &Core) {
        // Without room in its metadata it can't.
        if self.helps && !self.is_keeping() && self.advertise(core, HERE).await.is_ok() {
            self.see_members();
            self.is_ready.store(true, Relaxed);
        }
    }

    /// Tells the others by the metadata whether this member keeps sessions.
    async fn advertise(&self, core: &Core, what: &'static str) -> Result<(), MetadataError> {
        let before = self.set_advertised(core, what);
        let advertised = core.describe(|_| ()).await;
        if advertised.is_err() {
            self.set_advertised(core, before);
        }
        advertised
    }

    fn set_advertised(&self, core: &Core, what: &'static str) -> &'static str {
        let mut advertised = self.advertised.lock();
        core.set_feature_metadata(METADATA, (!what.is_empty()).then(|| what.to_owned()));
        std::mem::replace(&mut *advertised, what)
    }

    /// Hands over what this member has, before it leaves.
    pub(crate) async fn leave(self: &Arc<Self>, core: &Core) {
        let has_some = |counters: SessionCounters| counters.owned + counters.copies > 0;
        if !has_some(self.counters()) || self.advertise(core, LEAVING).await.is_err() {
            return;
        }
        let others = self.machine.lock().others();
        self.greet(others, true).await;
        self.see_members();
        let handed_over = async {
            while self.machine.lock().has_heirs() && has_some(self.counters()) {
                sleep(POLL_INTERVAL).await;
            }
        };
        // Sessions that are left then have a copy elsewhere.
        let _ = timeout(HAND_OVER_TIMEOUT, handed_over).await;
    }

    /// The member to ask for a session, none of the `silent` ones.
    pub(super) fn owner(&self, key: &str, silent: &[NodeId]) -> NodeId {
        let machine = self.machine.lock();
        machine.owner_except(key, silent).unwrap_or_else(|| machine.own())
    }

    /// Waits until a session belongs to another member than this one.
    pub(super) async fn has_other_owner(&self, key: &str, silent: &[NodeId], owner: NodeId) {
        let mut hosts = self.hosts.subscribe();
        while self.owner(key, silent) == owner {
            // The sender is part of this.
            let _ = hosts.changed().await;
        }
    }

    /// Asks this member's machine. `None`: this member has left.
    pub(super) async fn ask_here(self: &Arc<Self>, key: &str, wish: SessionRequest) -> Option<SessionAnswer> {
        let (reply, answer) = oneshot::channel();
        self.ask_for(Requester::Program(reply), key, wish);
        answer.await.ok()
    }

    fn ask_for(self: &Arc<Self>, asker: Requester, key: &str, wish: SessionRequest) {
        let number = self.last.fetch_add(1, Relaxed);
        self.requesters.lock().insert(number, asker);
        self.step(|machine| machine.ask(Instant::now(), number, key, wish));
    }

    /// Runs `act` on the machine, and carries out its outputs.
    fn step(self: &Arc<Self>, act: impl FnOnce(&mut Machine)) {
        let mut letters: BTreeMap<NodeId, Vec<SessionMessage>> = BTreeMap::new();
        let mut answers = Vec::new();
        {
            let mut machine = self.machine.lock();
            let before = machine.poll_timeout();
            act(&mut machine);
            while let Some(output) = machine.poll_output() {
                match output {
                    SessionOutput::Send { to, message } => letters.entry(to).or_default().push(message),
                    SessionOutput::Answer { number, answer } => answers.push((number, answer)),
                }
            }
            if machine.poll_timeout().is_some_and(|due| before.is_none_or(|before| due < before)) {
                self.wake.notify_one();
            }
        }
        for (number, answer) in answers {
            match self.requesters.lock().remove(&number) {
                // The program may have stopped waiting.
                Some(Requester::Program(reply)) => drop(reply.send(answer)),
                // All answers can be written.
                Some(Requester::Member(request)) => drop(request.answer_with(&answer)),
                None => {}
            }
        }
        for (to, letters) in letters {
            self.post(to, letters);
        }
    }

    /// Sends messages to a member. While one batch is in flight, further messages are collected for the next.
    fn post(self: &Arc<Self>, to: NodeId, letters: Vec<SessionMessage>) {
        match self.posted.lock().entry(to) {
            Entry::Occupied(mut waiting) => return waiting.get_mut().extend(letters),
            Entry::Vacant(free) => drop(free.insert(letters)),
        }
        let keeper = self.clone();
        self.messenger.tasks().spawn("session sender", async move {
            while let Some(letters) = keeper.next_letters(to) {
                if let Ok(message) = Message::encode(NAME, &KeeperMessage::Letters(letters)) {
                    // The machine expects that some get lost.
                    let _ = keeper.messenger.send(to, message, None).await;
                }
            }
        });
    }

    /// Takes the next batch for a member. If there is none, removes the queue, so that the next message starts a new sender task.
    fn next_letters(&self, to: NodeId) -> Option<Vec<SessionMessage>> {
        let mut posted = self.posted.lock();
        let waiting = posted.get_mut(&to)?;
        let mut len = 0;
        let fitting = waiting.iter().take_while(|letter| {
            len += letter.cost();
            len <= MAX_LETTERS_LEN
        });
        // A single one always fits into a message.
        let fitting = fitting.count().max(1).min(waiting.len());
        if fitting == 0 {
            posted.remove(&to);
            return None;
        }
        Some(waiting.drain(..fitting).collect())
    }

    async fn received(self: &Arc<Self>, core: &Weak<Core>, received: Received) {
        let from = received.from;
        match received.decode() {
            Ok(KeeperMessage::Presence { is_leaving }) => {
                if let Some(core) = core.upgrade() {
                    self.help(&core).await;
                }
                if !self.is_keeping() {
                    // The missing answer tells the sender that this member keeps no sessions.
                    return;
                }
                self.greeted.lock().insert(from, is_leaving);
                self.see_members();
                received.answer("");
            }
            Ok(KeeperMessage::Wish { key, wish }) if self.is_ready.load(Relaxed) => {
                self.ask_for(Requester::Member(Box::new(received)), &key, wish);
            }
            // This member would not find the sessions that others have.
            Ok(KeeperMessage::Wish { .. }) => drop(received.answer_with(&SessionAnswer::Moved)),
            Ok(KeeperMessage::Letters(letters)) => self.step(|machine| {
                for letter in letters {
                    machine.handle(Instant::now(), from, letter);
                }
            }),
            // A message of a newer release.
            Err(_) => {}
        }
    }

    /// Learns who keeps sessions.
    fn see_members(self: &Arc<Self>) {
        let now = Instant::now();
        let members: Vec<Member> =
            self.messenger.members().lock().members().map(|known| Member::new(now, known)).collect();
        let mut greeted = self.greeted.lock();
        if greeted.len() > MAX_GREETED {
            greeted.retain(|id, _| members.iter().any(|member| member.id == *id));
        }
        let greeted = greeted.clone();
        let is_leaving = |member: &Member| match greeted.get(&member.id) {
            Some(true) => Some(true),
            greeted => {
                member.metadata.get(METADATA).map(|advertised| advertised == LEAVING).or(greeted.copied())
            }
        };
        let hosts = members.iter().filter_map(|member| host(member, is_leaving(member)?, &members)).collect();
        self.step(|machine| machine.set_hosts(now, hosts));
        self.hosts.send_modify(|changes| *changes += 1);
    }

    /// Runs until this member ends. Until a member uses sessions it has nothing to do.
    pub(crate) async fn follow(self: Arc<Self>, core: Weak<Core>, mut events: broadcast::Receiver<Event>) {
        // The name is the cluster's own.
        let Ok(mut mailbox) = self.messenger.receive(NAME) else { return };
        let mut refresh_at = None;
        loop {
            let due = self.machine.lock().poll_timeout();
            let timer = async |due: Option<Instant>| match due {
                Some(due) => sleep_until(due.into()).await,
                None => pending().await,
            };
            tokio::select! {
                received = mailbox.next() => match received {
                    Some(received) => self.received(&core, received).await,
                    None => return,
                },
                event = events.recv() => {
                    if let Ok(Event::Up { member: other, .. } | Event::Updated(other)) = &event
                        && other.metadata.get(METADATA).is_some_and(|advertised| advertised == HERE)
                        && let Some(core) = core.upgrade()
                    {
                        self.help(&core).await;
                    }
                    match event {
                        Err(broadcast::error::RecvError::Closed) => return,
                        _ if self.is_keeping() => {
                            refresh_at.get_or_insert_with(|| Instant::now() + SETTLE_DELAY);
                        }
                        _ => {}
                    }
                }
                () = timer(refresh_at) => {
                    refresh_at = None;
                    self.see_members();
                }
                () = timer(due) => self.step(|machine| machine.handle_timeout(Instant::now())),
                () = self.wake.notified() => {}
            }
        }
    }
}

fn host(member: &Member, is_leaving: bool, members: &[Member]) -> Option<Host> {
    let presence = match member.state {
        State::Left => return None,
        State::Suspect | State::Dead => Presence::Away,
        State::Joining | State::Alive if is_leaving => Presence::Leaving,
        State::Joining | State::Alive => Presence::Here,
    };
    let replaces = |other: &Member| {
        other.name == member.name && other.id != member.id && other.started_unix_ms > member.started_unix_ms
    };
    // A member that has crashed is back with another key.
    if presence == Presence::Away && members.iter().any(replaces) {
        return None;
    }
    let site = match (&member.datacenter, &member.rack) {
        (None, None) => None,
        (datacenter, rack) => Some(format!("{datacenter:?} {rack:?}")),
    };
    Some(Host::new(member.id, &member.name, site.as_deref(), presence))
}
