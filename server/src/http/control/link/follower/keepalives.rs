//! Handles periodic node traffic (pings, pongs and repeated STUN Binding requests) locally instead
//! of forwarding it to the leader.
//!
//! A node treats a pong as evidence that the service as a whole is working. For that reason, the
//! follower stops sending pings and pongs when it loses contact with the leader.
//!
//! There is one exception to local handling: after a node sends a message to the broker, the node's
//! next ping is forwarded to the leader.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_broker::{Keepalive, KeepaliveAction, KeepaliveTiming};
use meetpoint_proto::wire::{ClientMessage, ServerMessage, decode_client, encode};
use meetpoint_proto::{PresenceId, addr};
use meetpoint_relay::StunObservation;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::{HEARTBEAT_INTERVAL, Held, HeldConnections, State, Up};

/// The numbers of this server's pings are above this, and those of the broker's below.
const OWN_SEQ: u64 = 1 << 31;
/// Longer messages are not decoded here.
const MAX_PING_LEN: usize = 64;
/// The time by which the leader's heartbeat may be late.
const HEARTBEAT_MARGIN: Duration = Duration::from_millis(500);
/// The time between two searches for silent nodes.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// The least change of a round trip that the leader is told.
const MIN_RTT_CHANGE: Duration = Duration::from_millis(5);

/// A keep-alive that the broker has left to this server.
pub(super) struct Delegated {
    machine: Keepalive,
    reported_rtt: Duration,
    /// The node has sent the broker something since its last ping.
    has_spoken: bool,
    /// The broker has asked to be told of the node's next keep-alive.
    owes_report: bool,
}

/// The consequence of a node's message for the link.
pub(super) enum Handling {
    Done,
    /// The leader is told this round trip.
    Report(Duration),
    PassOn,
}

impl Held {
    fn send(&mut self, message: &ServerMessage) {
        self.deliver(encode(message).into());
    }

    fn intercept(&mut self, message: Option<&ClientMessage>, has_leader: bool) -> Handling {
        let now = Instant::now().into_std();
        let sample = self.keepalive.as_mut().and_then(|own| own.machine.heard(now));
        if let Some(seq) = sample.filter(|_| has_leader) {
            self.send(&ServerMessage::Ping { seq });
        }
        // The keep-alives of all waiting connections would delay the resumptions that are needed.
        let is_waiting = self.link.is_none();
        match (message, self.keepalive.as_deref_mut()) {
            (Some(&ClientMessage::Ping { seq }), own) => {
                let is_own = own.map_or(is_waiting, |own| !std::mem::take(&mut own.has_spoken));
                if is_own && has_leader {
                    self.send(&ServerMessage::Pong { seq });
                    return Handling::Done;
                }

                self.deferred_ping = (!has_leader).then_some(seq);
                if is_waiting { Handling::Done } else { Handling::PassOn }
            }
            (Some(&ClientMessage::Pong { seq }), Some(own)) if seq > OWN_SEQ => {
                match own.machine.pong(now, seq) {
                    Some(rtt) if rtt.abs_diff(own.reported_rtt) >= MIN_RTT_CHANGE => {
                        own.reported_rtt = rtt;
                        Handling::Report(rtt)
                    }
                    _ => Handling::Done,
                }
            }
            (Some(ClientMessage::Pong { .. }), _) if is_waiting => Handling::Done,
            (_, Some(own)) => {
                own.has_spoken = true;
                Handling::PassOn
            }
            (_, None) => Handling::PassOn,
        }
    }
}

impl State {
    pub(super) fn keep_alive(&mut self, id: u64, timing: KeepaliveTiming, rtt: Duration) {
        if let Some(held) = self.held.get_mut(&id) {
            let machine = Keepalive::new(Instant::now().into_std(), timing, OWN_SEQ, Some(rtt));
            held.keepalive = Some(Box::new(Delegated {
                machine,
                reported_rtt: rtt,
                has_spoken: false,
                owes_report: false,
            }));
        }
    }

    pub(super) fn plan_report(&mut self, id: u64) {
        if let Some(own) = self.held.get_mut(&id).and_then(|held| held.keepalive.as_mut()) {
            own.owes_report = true;
        }
    }

    /// The broker bounds the addresses of a connection.
    pub(super) fn mute(&mut self, id: u64, presence: PresenceId, source: SocketAddr) {
        if let Some(held) = self.held.get_mut(&id)
            && self.muted.insert((presence, source))
        {
            held.muted.reserve_exact(1);
            held.muted.push((presence, source));
        }
    }

    pub(super) fn unmute(&mut self, id: u64) {
        let Some(held) = self.held.get_mut(&id) else { return };
        for entry in held.muted.drain(..) {
            self.muted.remove(&entry);
        }
    }

    fn has_leader(&self) -> bool {
        self.leader_heard.is_some_and(|heard| heard.elapsed() <= HEARTBEAT_INTERVAL + HEARTBEAT_MARGIN)
    }

    /// Sends the pings that are due, and returns the connections that have been silent for too long.
    fn sweep(&mut self) -> Vec<u64> {
        let mut silent = Vec::new();
        if !self.has_leader() {
            return silent;
        }
        let now = Instant::now().into_std();
        for (id, held) in &mut self.held {
            if let Some(seq) = held.deferred_ping.take()
                && held.link.is_none()
            {
                held.send(&ServerMessage::Pong { seq });
            }

            match held.keepalive.as_mut().and_then(|own| own.machine.poll(now)) {
                Some(KeepaliveAction::Ping(seq)) => held.send(&ServerMessage::Ping { seq }),
                Some(KeepaliveAction::Close) => {
                    held.keepalive = None;
                    silent.push(*id);
                }
                None => {}
            }
        }
        silent
    }
}

impl HeldConnections {
    /// Returns whether connections are waiting for a leader, or for it to resume them.
    pub(crate) fn is_recovering(&self) -> bool {
        let state = self.state.lock();
        !state.held.is_empty() && (state.is_resuming || !state.has_leader())
    }

    /// Whether the broker has said that it does not need this observation.
    pub(crate) fn is_muted(&self, observation: &StunObservation) -> bool {
        let StunObservation::Observed { presence, source } = observation else { return false };
        self.state.lock().muted.contains(&(*presence, addr::unmap(*source)))
    }

    /// Notes a node's message, and handles it if it is a keep-alive.
    pub(super) fn intercept(&self, id: u64, text: &str) -> Handling {
        let message = if text.len() <= MAX_PING_LEN { decode_client(text).ok() } else { None };
        let mut state = self.state.lock();
        let has_leader = state.has_leader();
        let Some(held) = state.held.get_mut(&id) else { return Handling::PassOn };
        let handling = held.intercept(message.as_ref(), has_leader);
        if let Some(own) = &mut held.keepalive
            && std::mem::take(&mut own.owes_report)
            && matches!(handling, Handling::Done)
        {
            return Handling::Report(own.reported_rtt);
        }
        handling
    }

    /// Pings silent nodes, and reports those that do not answer. Never returns.
    pub(super) async fn watch_silence(&self, link: &mpsc::Sender<Up>) {
        loop {
            sleep(SWEEP_INTERVAL).await;
            let silent = self.state.lock().sweep();
            for id in silent {
                // The link may have ended.
                let _ = link.send(Up::Silent { id }).await;
            }
        }
    }
}

#[cfg(test)]
mod tests;
