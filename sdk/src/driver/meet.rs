//! Manages the connections that let nodes find each other through a mutual peer while the server is
//! offline.
//!
//! The mutual peer is called an *introducer*, and the nodes that use it are its *guests*. This
//! module handles both outgoing connections to introducers and incoming connections from guests.
//! The connections use an internal protocol that is registered in the same way as the application's
//! protocols ([`crate::quic`]).

use std::collections::HashMap;

use meetpoint_agent::Input;
use meetpoint_proto::NodeId;
use meetpoint_proto::meet::{ALPN, GuestMessage};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use web_time::Instant;

use super::Driver;
use crate::api::path_info::PathKind;
use crate::clock;
use crate::quic::{Accepted, Accepting, Acceptor, Quic};
use crate::tasks::Tasks;

mod channel;
#[cfg_attr(not(feature = "rendezvous"), path = "meet/introducer/none.rs")]
mod introducer;

use channel::{GuestEvent, OUTGOING_QUEUE};
use introducer::{Served, Serving};

/// Events waiting for the driver; each is at most 8 KiB.
const EVENT_QUEUE: usize = 64;

/// Something happened on one of the connections.
#[derive(Debug)]
pub(super) enum MeetEvent {
    /// On a connection to a peer introducer: which peer, the connection's number, and the event.
    Guest(NodeId, u64, GuestEvent),
    /// A peer asks to be a guest.
    Accepted(Accepted),
    /// On a guest's connection.
    Served(Served),
}

/// This node's end of one connection to an introducer.
#[derive(Debug)]
struct IntroducerLink {
    number: u64,
    messages: mpsc::Sender<GuestMessage>,
}

/// The connections of both kinds.
pub(super) struct Meet {
    lines: HashMap<NodeId, IntroducerLink>,
    last_number: u64,
    sender: mpsc::Sender<(NodeId, u64, GuestEvent)>,
    receiver: mpsc::Receiver<(NodeId, u64, GuestEvent)>,
    /// `None` if this node introduces nobody.
    guests: Option<Accepting>,
    serving: Serving,
    accepting: CancellationToken,
}

impl Meet {
    pub(super) fn new(quic: &Quic, acceptor: Acceptor, accepting: CancellationToken, tasks: &Tasks) -> Self {
        let (sender, receiver) = mpsc::channel(EVENT_QUEUE);
        let guests = cfg!(feature = "rendezvous").then(|| quic.accept(ALPN).ok()).flatten();
        let stop = accepting.clone();
        // Handshakes are expensive, so they can use all of the application's threads.
        tasks.on(&quic.runtimes.application).spawn_essential("acceptor", async move {
            tokio::select! {
                () = acceptor.run() => {}
                () = stop.cancelled() => {}
            }
        });
        let serving = Serving::new();
        Self { lines: HashMap::new(), last_number: 0, sender, receiver, guests, serving, accepting }
    }

    /// The next event. Cancelling loses nothing.
    pub(super) async fn next(&mut self) -> MeetEvent {
        tokio::select! {
            Some((peer, number, event)) = self.receiver.recv() => MeetEvent::Guest(peer, number, event),
            Some(accepted) = next(&mut self.guests) => MeetEvent::Accepted(accepted),
            served = self.serving.next() => MeetEvent::Served(served),
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.serving.poll_timeout()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.serving.handle_timeout(now);
    }

    /// Returns whether a peer is an introducer or a guest of this node.
    pub(super) fn is_linked_with(&self, peer: &NodeId) -> bool {
        self.lines.contains_key(peer) || self.serving.has_guest(peer)
    }

    pub(super) fn close_introducer(&mut self, peer: &NodeId) {
        self.lines.remove(peer);
    }

    /// Closes all connections and stops accepting.
    pub(super) fn end(&mut self) {
        self.accepting.cancel();
        self.lines.clear();
        self.receiver.close();
        self.serving = Serving::new();
    }
}

async fn next(guests: &mut Option<Accepting>) -> Option<Accepted> {
    guests.as_mut()?.next().await
}

impl Driver {
    pub(super) fn met(&mut self, event: MeetEvent) {
        match event {
            MeetEvent::Guest(peer, number, event) => self.guest_event(peer, number, event),
            MeetEvent::Accepted((peer, connection)) => {
                let now = clock::now();
                let path = self.parts.shared.path(&peer).map(|path| *path.borrow());
                // If the peer is relayed, the remote address is the relay's and not the peer's.
                let observed = path.filter(|path| path.kind == PathKind::Direct).map(|path| path.remote);
                match (self.parts.agent.serving(now), observed) {
                    (Some(terms), Some(observed)) => {
                        self.meet.serving.accept(now, terms, (peer, connection), observed, &self.tasks);
                    }
                    _ => channel::turn_away(&connection),
                }
            }
            MeetEvent::Served(served) => {
                let now = clock::now();
                if self.parts.agent.serving(now).is_some() {
                    let path = self.parts.shared.path(&served.peer).map(|path| *path.borrow());
                    self.meet.serving.handle(now, served, path.map(|path| path.remote));
                } else {
                    self.meet.serving.end();
                }
            }
        }
    }

    fn guest_event(&mut self, peer: NodeId, number: u64, event: GuestEvent) {
        if self.meet.lines.get(&peer).is_none_or(|line| line.number != number) {
            return;
        }
        match event {
            GuestEvent::Opened => self.feed(Input::Introducer { peer, open: true }),
            GuestEvent::Incoming(message) => self.feed(Input::FromIntroducer { peer, message }),
            GuestEvent::Closed => {
                self.meet.lines.remove(&peer);
                self.feed(Input::Introducer { peer, open: false });
            }
        }
    }

    pub(super) fn send_to_introducer(&mut self, peer: NodeId, message: GuestMessage) {
        // A peer that does not read its messages can't introduce anybody.
        if self.meet.lines.get(&peer).is_some_and(|line| line.messages.try_send(message).is_err()) {
            self.meet.lines.remove(&peer);
            self.feed(Input::Introducer { peer, open: false });
        }
    }

    pub(super) fn open_introducer(&mut self, peer: NodeId) {
        let Some(path) = self.parts.shared.path(&peer).map(|path| *path.borrow()) else {
            return self.feed(Input::Introducer { peer, open: false });
        };
        self.meet.last_number += 1;
        let number = self.meet.last_number;
        let (messages, outgoing) = mpsc::channel(OUTGOING_QUEUE);
        self.meet.lines.insert(peer, IntroducerLink { number, messages });
        let events = self.meet.sender.clone();
        self.spawn(
            "introducer connection",
            channel::guest(self.parts.quic.clone(), (peer, number, path.rtt), outgoing, events),
        );
    }
}
