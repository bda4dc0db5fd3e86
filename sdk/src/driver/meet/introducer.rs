//! Lets a publicly reachable node introduce its peers to each other when the servers are
//! unavailable.
//!
//! A peer that uses this service is called a guest. This module owns the connections to the guests,
//! while the protocol logic lives in [`Introducer`].

use std::collections::HashMap;
use std::net::SocketAddr;

use meetpoint_broker::{Introducer, IntroducerConfig, IntroducerInput, IntroducerOutput};
use meetpoint_proto::NodeId;
use meetpoint_proto::meet::{GuestMessage, IntroducerMessage};
use tokio::sync::mpsc;
use web_time::Instant;

use super::channel::{self, OUTGOING_QUEUE};
use crate::quic::Accepted;
use crate::tasks::Tasks;

/// Events of all guests waiting for the driver; each is at most 8 KiB.
const EVENT_QUEUE: usize = 64;

/// Something happened on a guest's connection.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) peer: NodeId,
    number: u64,
    /// `None`: it has ended.
    message: Option<GuestMessage>,
}

/// This node's end of a guest's connection.
#[derive(Debug)]
struct GuestLink {
    number: u64,
    /// The guest's address when it connected.
    observed: SocketAddr,
    messages: mpsc::Sender<IntroducerMessage>,
}

/// The introducer and its guests.
#[derive(Debug)]
pub(crate) struct Serving {
    /// `None` without a guest.
    introducer: Option<Introducer>,
    lines: HashMap<NodeId, GuestLink>,
    last_number: u64,
    sender: mpsc::Sender<Served>,
    receiver: mpsc::Receiver<Served>,
}

impl Serving {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(EVENT_QUEUE);
        Self { introducer: None, lines: HashMap::new(), last_number: 0, sender, receiver }
    }

    /// The next event of a guest; never ends. Cancelling loses nothing.
    pub(crate) async fn next(&mut self) -> Served {
        match self.receiver.recv().await {
            Some(served) => served,
            // This holds a sender itself.
            None => std::future::pending().await,
        }
    }

    pub(crate) fn has_guest(&self, peer: &NodeId) -> bool {
        self.lines.contains_key(peer)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.introducer.as_ref()?.poll_timeout()
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if let Some(introducer) = &mut self.introducer {
            introducer.handle_timeout(now);
        }
        self.perform();
    }

    /// Takes a peer as a guest. With the first guest the introducer starts, from what this node knows of its cluster now.
    pub(crate) fn accept(
        &mut self,
        now: Instant,
        terms: meetpoint_agent::Serving,
        (peer, connection): Accepted,
        observed: SocketAddr,
        tasks: &Tasks,
    ) {
        if self.introducer.is_none() {
            let mut seed = [0; 32];
            if let Err(error) = getrandom::fill(&mut seed) {
                tracing::warn!(%error, "failed to generate random seed; rejecting introduction request");
                return channel::turn_away(&connection);
            }
            self.introducer = Some(Introducer::new(now, config(terms), seed));
        }
        self.last_number += 1;
        let number = self.last_number;
        let (messages, outgoing) = mpsc::channel(OUTGOING_QUEUE);
        self.lines.insert(peer, GuestLink { number, observed, messages });
        let sender = self.sender.clone();
        tasks.spawn("guest connection", async move {
            let to_event = |message| Served { peer, number, message: Some(message) };
            channel::host(connection, outgoing, &sender, to_event).await;
            // The driver may be gone.
            let _ = sender.send(Served { peer, number, message: None }).await;
        });
        tracing::debug!(%peer, %observed, "peer connected to request introductions");
        self.feed(now, IntroducerInput::Opened { peer, observed });
    }

    /// `observed` is where the guest's path comes from now.
    pub(crate) fn handle(&mut self, now: Instant, served: Served, observed: Option<SocketAddr>) {
        let Served { peer, number, message } = served;
        let Some(line) = self.lines.get(&peer).filter(|line| line.number == number) else { return };
        let has_moved = observed != Some(line.observed);
        match message {
            // The guest's observed address is no longer right. The guest connects again, from its new one.
            Some(_) if has_moved => {
                self.lines.remove(&peer);
                self.feed(now, IntroducerInput::Closed { peer });
            }
            Some(message) => self.feed(now, IntroducerInput::Message { peer, message }),
            None => {
                self.lines.remove(&peer);
                self.feed(now, IntroducerInput::Closed { peer });
            }
        }
    }

    /// Turns all guests away.
    pub(crate) fn end(&mut self) {
        self.lines.clear();
        self.introducer = None;
    }

    fn feed(&mut self, now: Instant, input: IntroducerInput) {
        if let Some(introducer) = &mut self.introducer {
            introducer.handle(now, input);
        }
        self.perform();
    }

    fn perform(&mut self) {
        let Some(introducer) = &mut self.introducer else { return };
        while let Some(output) = introducer.poll_output() {
            match output {
                IntroducerOutput::Send { peer, message } => {
                    let is_stuck =
                        self.lines.get(&peer).is_some_and(|line| line.messages.try_send(message).is_err());
                    if is_stuck {
                        // The connection's task ends when its sender is dropped.
                        self.lines.remove(&peer);
                    }
                }
                IntroducerOutput::Close { peer } => {
                    self.lines.remove(&peer);
                }
            }
        }
        if introducer.is_idle() {
            self.introducer = None;
        }
    }
}

fn config(terms: meetpoint_agent::Serving) -> IntroducerConfig {
    let meetpoint_agent::Serving { cluster, cluster_key, revoked, now_unix_ms } = terms;
    IntroducerConfig { cluster, cluster_key, revoked, now_unix_ms }
}
