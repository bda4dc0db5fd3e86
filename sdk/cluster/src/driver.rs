//! The task that feeds the machine: frames, timers, and what the node hears from its server.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use meetpoint::tasks::Tasks;
use meetpoint::{Code, Event as NodeEvent, Events, NodeId, Protocol, Refusal};
use meetpoint_cluster_machine::{Event as MachineEvent, Input, Membership, Output, Reason};
use tokio::sync::{broadcast, mpsc, oneshot};

use crate::event::Event;
use crate::links::{LinkEvent, Links, Paths, Side};
use crate::member::{Member, State};
use crate::messages::Gossip;
use crate::shared::SharedMembership;

/// Frames and connections that wait for the driver.
const MAX_LINK_EVENTS: usize = 1_024;
/// Interval between two sweeps for unused connections.
const TIDY_INTERVAL: Duration = Duration::from_secs(10);
/// Time for a goodbye to leave the machine.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(100);

/// A member's reaction when the founder has come back without its data, and founds the cluster anew.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NewFounder {
    /// The member joins the new cluster, and keeps the state in its memory.
    #[default]
    Join,
    /// The member leaves.
    Leave,
}

/// A command of the program to the driver.
#[derive(Debug)]
pub(crate) enum Command {
    /// The machine has outputs to carry out.
    Wake,
    /// An operator says that this dead member will not be back.
    GiveUp(NodeId),
    Leave(oneshot::Sender<()>),
}

/// The event that says why this member had to end, for watches that begin after its end.
pub(crate) type EndReason = Arc<OnceLock<Event>>;

pub(crate) struct Driver {
    machine: SharedMembership,
    protocol: Protocol,
    links: Links,
    arrived: mpsc::Receiver<LinkEvent>,
    commands: mpsc::Receiver<Command>,
    node_events: Events,
    events: broadcast::Sender<Event>,
    end_reason: EndReason,
    tasks: Tasks,
    gossip: Arc<Gossip>,
    /// `None`: this member can't tell the founder's new cluster from that of a stranger.
    new_founder: Option<NewFounder>,
    /// The node has been told to join the new cluster.
    is_following: bool,
}

impl Driver {
    pub(crate) fn new(
        machine: SharedMembership,
        protocol: Protocol,
        (commands, node_events): (mpsc::Receiver<Command>, Events),
        events: broadcast::Sender<Event>,
        gossip: Arc<Gossip>,
        new_founder: Option<NewFounder>,
        tasks: Tasks,
    ) -> Self {
        let (sender, arrived) = mpsc::channel(MAX_LINK_EVENTS);
        let own = machine.lock().id();
        let links = Links::new(own, protocol.clone(), tasks.clone(), sender);
        Self {
            machine,
            protocol,
            links,
            arrived,
            commands,
            node_events,
            events,
            end_reason: EndReason::default(),
            tasks,
            gossip,
            new_founder,
            is_following: false,
        }
    }

    pub(crate) fn paths(&self) -> Paths {
        self.links.paths()
    }

    pub(crate) fn end_reason(&self) -> EndReason {
        Arc::clone(&self.end_reason)
    }

    /// Runs until the member leaves, the node ends, the last handle is dropped or a task fails. The member's other tasks end when this one
    /// drops the sender of the events.
    pub(crate) async fn run(mut self) {
        let tasks = self.tasks.clone();
        if let Err(failure) = tasks.supervise("membership", self.event_loop()).await {
            // No goodbye: the panic may have been the machine's own.
            tracing::error!(%failure, "background task failed; stopping member");
            self.emit(Event::TaskFailed(failure));
        }
    }

    async fn event_loop(&mut self) {
        let mut tidy = tokio::time::interval(TIDY_INTERVAL);
        loop {
            self.carry_out();
            if self.machine.lock().has_left() {
                // The member was removed, or another one has its name.
                return tokio::time::sleep(GOODBYE_TIMEOUT).await;
            }
            let due = self.machine.lock().poll_timeout();
            let timeout = async {
                match due {
                    Some(due) => tokio::time::sleep_until(due.into()).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                Some(arrived) = self.arrived.recv() => self.arrived(arrived),
                accepted = self.protocol.accept() => match accepted {
                    Some(connection) => self.links.connected(Instant::now(), connection, Side::Theirs),
                    None => return self.node_ended().await,
                },
                command = self.commands.recv() => match command {
                    Some(Command::Wake) => {}
                    Some(Command::GiveUp(member)) => self.handle(Input::Gone(member)),
                    Some(Command::Leave(done)) => return self.leave(done).await,
                    // The program has dropped the member without a goodbye, as if its process had ended.
                    None => return,
                },
                event = self.node_events.next() => match event {
                    Some(event) => if self.heard(event) {
                        return tokio::time::sleep(GOODBYE_TIMEOUT).await;
                    },
                    None => return,
                },
                () = timeout => self.machine.lock().handle_timeout(Instant::now()),
                _ = tidy.tick() => self.links.tidy(Instant::now()),
            }
        }
    }

    /// The node has ended. Its last events say why.
    async fn node_ended(&mut self) {
        self.tasks.begin_shutdown();
        while let Some(event) = self.node_events.next().await {
            if self.heard(event) {
                return tokio::time::sleep(GOODBYE_TIMEOUT).await;
            }
        }
    }

    /// Handles an event of the node. Returns true if it ends this member.
    fn heard(&mut self, event: NodeEvent) -> bool {
        match event {
            NodeEvent::Joined { .. } => self.is_following = false,
            NodeEvent::PeerJoined(peer) => self.handle(Input::Contact(peer.id)),
            NodeEvent::PeerLeft(peer) => self.handle(Input::Disconnected(peer)),
            NodeEvent::PeerRemoved(peer) => self.handle(Input::Removed(peer)),
            NodeEvent::Disconnected { refusal: Some(refusal), .. } if refusal.code == Code::BadSignature => {
                return self.founded_anew();
            }
            NodeEvent::Rejected(refusal) => {
                self.rejected(refusal);
                return true;
            }
            NodeEvent::TaskFailed(failure) => {
                self.tasks.fail(failure);
                return true;
            }
            NodeEvent::GivenUp(reason) => {
                tracing::warn!(reason, "no server is reachable; stopping member");
            }
            _ => {}
        }
        false
    }

    /// Handles a change of the server's cluster key, which means that the founder has lost its data folder. Returns true if the member
    /// leaves.
    fn founded_anew(&mut self) -> bool {
        if self.is_following {
            return false;
        }
        self.is_following = true;
        self.emit(Event::FoundedAnew);
        let (does, leaves) = match self.new_founder {
            Some(NewFounder::Join) => ("joining the new cluster", false),
            Some(NewFounder::Leave) => ("leaving the cluster", true),
            None => ("restart this member to join the new cluster", false),
        };
        tracing::warn!("the founder lost its data directory and created a new cluster; {does}");
        if leaves {
            self.handle(Input::Leave);
            self.carry_out();
        }
        leaves
    }

    fn rejected(&mut self, refusal: Refusal) {
        tracing::warn!(%refusal.code, "member rejected by the server: {}", refusal.hint);
        if refusal.code == Code::Removed {
            let own = self.machine.lock().id();
            self.handle(Input::Removed(own));
            return self.carry_out();
        }
        self.emit(Event::Rejected(refusal));
    }

    fn emit(&self, event: Event) {
        let ends_member = match event {
            Event::Rejected(_) | Event::NameTaken { .. } | Event::TaskFailed(_) => true,
            Event::FoundedAnew => self.new_founder == Some(NewFounder::Leave),
            _ => false,
        };
        if ends_member {
            // The first reason is the one that counts.
            let _ = self.end_reason.set(event.clone());
        }
        // Nobody may be listening.
        let _ = self.events.send(event);
    }

    fn handle(&self, input: Input<'_>) {
        self.machine.lock().handle(Instant::now(), input);
    }

    fn arrived(&mut self, arrived: LinkEvent) {
        let now = Instant::now();
        match arrived {
            LinkEvent::Connected(connection, side) => self.links.connected(now, connection, side),
            LinkEvent::Failed(peer) => self.links.failed(now, peer),
            LinkEvent::NoMember(peer) => {
                self.links.failed(now, peer);
                self.handle(Input::NoMember(peer));
            }
            LinkEvent::Frame(connection, number, bytes) => {
                let from = connection.peer();
                self.links.heard(now, connection, number);
                self.handle(Input::Frame { from, bytes: &bytes });
            }
            LinkEvent::Closed(peer, number) => self.links.closed(peer, number),
        }
    }

    /// Carries out the machine's outputs.
    fn carry_out(&mut self) {
        let now = Instant::now();
        let mut machine = self.machine.lock();
        while let Some(output) = machine.poll_output() {
            match output {
                Output::Send { to, frame } => self.links.send(now, to, frame),
                Output::Neighbours(neighbours) => {
                    self.gossip.set_neighbours(&neighbours);
                    self.links.set_neighbours(neighbours);
                }
                Output::Event(told) => {
                    if let Some(event) = event(now, &machine, &told) {
                        self.emit(event);
                    }
                    if told == (MachineEvent::Down { node: machine.id(), reason: Reason::Removed }) {
                        self.emit(Event::Rejected(Refusal::new(Code::Removed)));
                    }
                }
            }
        }
    }

    async fn leave(&mut self, done: oneshot::Sender<()>) {
        self.handle(Input::Leave);
        self.carry_out();
        // QUIC sends datagrams in the background; the connections close with the links.
        tokio::time::sleep(GOODBYE_TIMEOUT).await;
        // The program may have stopped waiting.
        let _ = done.send(());
    }
}

fn event(now: Instant, machine: &Membership, told: &MachineEvent) -> Option<Event> {
    let member = |node| machine.member(node).map(|known| Member::new(now, known));
    Some(match told {
        MachineEvent::Up { node, returned } => Event::Up { member: member(node)?, returned: *returned },
        MachineEvent::Suspected(node) => Event::Suspected(member(node)?),
        MachineEvent::Trusted(node) => Event::Trusted(member(node)?),
        MachineEvent::Down { node, reason } => {
            let mut member = member(node)?;
            if member.state == State::Alive {
                // Another process has its key now.
                member.state = State::Left;
            }
            Event::Down { member, reason: *reason }
        }
        MachineEvent::Updated(node) => Event::Updated(member(node)?),
        MachineEvent::Partition { here, there } => Event::Partition { here: *here, there: *there },
        MachineEvent::Healed => Event::Healed,
        MachineEvent::Quorum(has_quorum) => Event::Quorum(*has_quorum),
        MachineEvent::QuorumRule { rule, previous } => {
            Event::QuorumRule { rule: rule.clone(), previous: previous.clone() }
        }
        MachineEvent::NameTaken { by, started_unix_ms } => {
            Event::NameTaken { by: *by, started_unix_ms: *started_unix_ms }
        }
    })
}
