//! The core of a member: its node, what it knows of the others, its events and its messages. Every feature takes a [`Core`]; the core
//! knows no feature.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use meetpoint::tasks::Tasks;
use meetpoint::{ConnectionStats, Node, NodeId, PathInfo, ProtocolError};
use meetpoint_cluster_machine::{Config, Input, MAX_DETAILS, Membership, Profile};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::clock::Clock;
use crate::details::{Details, MetadataError};
use crate::driver::{Command, Driver, EndReason, NewFounder};
use crate::event::Event;
use crate::links::Paths;
use crate::member::{Member, State};
use crate::messages::{Gossip, Messenger};
use crate::shared::SharedMembership;

/// The protocol (ALPN) by which members tell each other who is alive.
const PROTOCOL: &str = "cluster/1";
/// How many events a slow reader may lag behind before it misses some.
const MAX_EVENTS: usize = 1_024;
/// Commands that wait for the driver.
const MAX_COMMANDS: usize = 16;
/// How long a founder that has started again waits for its members.
const RETURN_TIMEOUT: Duration = Duration::from_secs(5);
/// The first and the longest delay between attempts to reach a seed. The longest must be well below
/// [`RETURN_TIMEOUT`], or a restarted founder would continue without its members.
pub(crate) const RECONNECT_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3));
/// Timeout for the remaining contacts and the quorum rule, counted from the first member's answer.
const CONTACTS_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between two checks whether another member has answered.
const JOIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Time between two comparisons of this machine's clock with the server's.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a core.
pub(crate) struct Settings {
    pub(crate) config: Config,
    pub(crate) new_founder: Option<NewFounder>,
    /// This member has founded the cluster in an earlier run, and others may come back to it.
    pub(crate) awaits_others: bool,
    /// The initial metadata of the features.
    pub(crate) metadata: BTreeMap<&'static str, String>,
    /// The seed of the machine's random numbers. It must be unpredictable.
    pub(crate) rng_seed: [u8; 32],
    /// A random number, which tells this process from an earlier one with the same key.
    pub(crate) process: u64,
}

/// The core of a member. It ends with the last [`Cluster`](crate::Cluster), so tasks hold it weakly.
#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) node: Node,
    pub(crate) clock: Arc<Clock>,
    pub(crate) messenger: Messenger,
    pub(crate) tasks: Tasks,
    machine: SharedMembership,
    commands: mpsc::Sender<Command>,
    /// Never read: watches resubscribe from it. They end with the driver, which owns the sender.
    events: broadcast::Receiver<Event>,
    /// For events that are not the driver's.
    event_sender: broadcast::WeakSender<Event>,
    end_reason: EndReason,
    paths: Paths,
    /// Metadata that features add to the program's.
    feature_metadata: Mutex<BTreeMap<&'static str, String>>,
}

impl Core {
    /// Makes a node a member, and starts the tasks that keep it one.
    pub(crate) fn start(node: Node, settings: Settings) -> Result<Arc<Self>, ProtocolError> {
        let Settings { config, new_founder, awaits_others, metadata, rng_seed, process } = settings;
        let protocol = node.protocol(PROTOCOL)?;
        let clock = Arc::new(Clock::default());
        clock.compare(&node);
        let node_events = node.events();
        let now = Instant::now();
        let profile = profile(&node, clock.unix_ms(), &metadata);
        let mut machine = Membership::new(now, config, node.id(), profile, rng_seed);
        machine.handle(now, Input::AwaitQuorumRecord);
        if awaits_others {
            machine.handle(now, Input::Return(RETURN_TIMEOUT));
        }
        for peer in node.peers() {
            machine.handle(now, Input::Contact(peer.id));
        }
        let machine = Arc::new(Mutex::new(machine));
        let (commands, receiver) = mpsc::channel(MAX_COMMANDS);
        let (sender, events) = broadcast::channel(MAX_EVENTS);
        let event_sender = sender.downgrade();
        let gossip = Gossip::new(node.id(), process, clock.clone());
        let inputs = (receiver, node_events);
        let tasks = Tasks::in_current_runtime();
        let driver = Driver::new(
            machine.clone(),
            protocol,
            inputs,
            sender.clone(),
            gossip.clone(),
            new_founder,
            tasks.clone(),
        );
        let (paths, end_reason) = (driver.paths(), driver.end_reason());
        let messenger =
            Messenger::start(&node, process, machine.clone(), &sender, gossip, tasks.new_group())?;
        tasks.spawn("shutdown", driver.run());
        let core = Arc::new(Self {
            node,
            clock,
            messenger,
            tasks,
            machine,
            commands,
            events,
            event_sender,
            end_reason,
            paths,
            feature_metadata: Mutex::new(metadata),
        });
        core.tasks.spawn_essential("clock", follow_clock(Arc::downgrade(&core)));
        Ok(core)
    }

    /// Locks the membership machine.
    pub(crate) fn machine(&self) -> MutexGuard<'_, Membership> {
        self.machine.lock()
    }

    /// Gives the machine an input, and has the driver carry out its outputs.
    pub(crate) async fn handle(&self, input: Input<'_>) {
        self.machine().handle(Instant::now(), input);
        // The driver has ended if the node has; then there is nobody to tell.
        let _ = self.commands.send(Command::Wake).await;
    }

    /// Events from now on.
    pub(crate) fn events(&self) -> broadcast::Receiver<Event> {
        self.events.resubscribe()
    }

    /// A sender for events from outside the driver. It is weak, so it does not keep the channel open.
    pub(crate) fn event_sender(&self) -> broadcast::WeakSender<Event> {
        self.event_sender.clone()
    }

    /// Tells an event to all that watch.
    pub(crate) fn emit(&self, event: Event) {
        if let Some(events) = self.event_sender.upgrade() {
            // Nobody may be listening.
            let _ = events.send(event);
        }
    }

    /// The member has left, was removed, or its node has ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.commands.is_closed()
    }

    /// The event that says why this member had to end.
    pub(crate) fn end_reason(&self) -> Option<Event> {
        self.end_reason.get().cloned()
    }

    /// Waits until another member has told this one who is in the cluster, or until it is clear that there is none.
    pub(crate) async fn contacted(&self) {
        self.wait_until(Membership::has_joined).await;
    }

    /// Waits until this member knows the other members, the quorum rule and the shared state.
    pub(crate) async fn joined(&self) {
        self.contacted().await;
        self.catch_up().await;
    }

    /// Waits for the remaining members, the quorum rule and the shared state.
    pub(crate) async fn catch_up(&self) {
        // The wait is bounded, because a contact that does not answer may not be a member.
        let knows_all = |machine: &Membership| machine.knows_contacts() && machine.quorum_record().is_some();
        let _ = timeout(CONTACTS_TIMEOUT, self.wait_until(knows_all)).await;
        self.messenger.synchronize().await;
    }

    async fn wait_until(&self, is_so: fn(&Membership) -> bool) {
        while !is_so(&self.machine()) && !self.has_ended() {
            sleep(JOIN_POLL_INTERVAL).await;
        }
    }

    /// All members that are known, with the addresses of those to whom there is a connection.
    pub(crate) fn members(&self) -> Vec<Member> {
        let (now, own) = (Instant::now(), self.own_state());
        let machine = self.machine();
        let member = |known| {
            let mut member = Member::new(now, known);
            member.address = self.address(&member.id);
            if member.id == machine.id() {
                member.state = own.unwrap_or(member.state);
            }
            member
        };
        machine.members().map(member).collect()
    }

    fn address(&self, member: &NodeId) -> Option<SocketAddr> {
        self.paths.lock().get(member).map(|connection| connection.path().borrow().remote)
    }

    /// The connections that carry the probes: with whom, and what they have carried.
    pub(crate) fn link_stats(&self) -> Vec<(NodeId, PathInfo, ConnectionStats)> {
        let connections = self.paths.lock();
        connections.iter().map(|(peer, link)| (*peer, *link.path().borrow(), link.stats())).collect()
    }

    /// This member's state while it is joining or leaving, which can differ from what the others see.
    pub(crate) fn own_state(&self) -> Option<State> {
        if self.messenger.is_leaving() || self.has_ended() {
            Some(State::Left)
        } else {
            (!self.machine().has_joined()).then_some(State::Joining)
        }
    }

    /// Changes the details that this member publishes. The features' metadata is added to the program's.
    pub(crate) async fn describe(&self, change: impl FnOnce(&mut Details)) -> Result<(), MetadataError> {
        {
            let mut machine = self.machine();
            let mut details = Details::read(machine.details());
            change(&mut details);
            let added = self.feature_metadata.lock();
            details.metadata.extend(added.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
            drop(added);
            let bytes = postcard::to_vec(&details).unwrap_or_default();
            if bytes.len() > MAX_DETAILS {
                return Err(MetadataError { len: bytes.len() });
            }
            machine.handle(Instant::now(), Input::Details(bytes));
        }
        // The driver has ended if the node has; then there is nobody to tell.
        let _ = self.commands.send(Command::Wake).await;
        Ok(())
    }

    /// Sets what a feature adds to the metadata. The others hear of it by the next [`Core::describe`].
    pub(crate) fn set_feature_metadata(&self, key: &'static str, value: Option<String>) {
        let mut metadata = self.feature_metadata.lock();
        match value {
            Some(value) => metadata.insert(key, value),
            None => metadata.remove(key),
        };
    }

    /// An operator says that this dead member will not be back.
    pub(crate) async fn give_up(&self, dead: NodeId) {
        // The driver has ended if this member has left; then nothing counts here.
        let _ = self.commands.send(Command::GiveUp(dead)).await;
    }

    /// Says goodbye to the other members, and ends this one.
    pub(crate) async fn leave(&self) {
        let (done, told) = oneshot::channel();
        if self.commands.send(Command::Leave(done)).await.is_ok() {
            let _ = told.await;
        }
    }
}

/// The profile by which the member introduces itself.
fn profile(node: &Node, started_unix_ms: u64, metadata: &BTreeMap<&'static str, String>) -> Profile {
    #[allow(clippy::expect_used, reason = "the node has already validated its name")]
    let name = node.name().parse().expect("a node's name is valid");
    let metadata = metadata.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect();
    let details = Details { metadata, ..Details::default() };
    Profile { name, started_unix_ms, details: postcard::to_vec(&details).unwrap_or_default() }
}

/// Compares the clock with the server's until the member ends, and says when it is wrong.
async fn follow_clock(core: Weak<Core>) {
    while let Some(core) = core.upgrade() {
        if core.clock.compare(&core.node) {
            match core.clock.error() {
                Some(error) => tracing::warn!(
                    "{error}. This member will use the server's time \
                    until the clocks agree"
                ),
                None => tracing::info!("local clock is in sync with the server again"),
            }
        }
        drop(core);
        sleep(CLOCK_CHECK_INTERVAL).await;
    }
}
