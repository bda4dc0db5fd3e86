//! Power saving for idle, dormant and suspended nodes.
//!
//! The goal is to wake the device's radio less often. An idle node batches its periodic traffic. A
//! *dormant* node stays connected to the server but stops using UDP, and a *suspended* node
//! disconnects altogether. In both states, the agent stops UDP traffic by giving the state machines
//! no STUN servers to contact.
//!
//! A node always starts a session awake, because the server needs STUN to classify it. When a node
//! wakes up, it refreshes its NAT mapping before notifying the server, so peers are not given an
//! expired address.

use meetpoint_proto::wire::{ClientMessage, ServerMessage, StunAccess, TAKES_DORMANCY};
use meetpoint_proto::{Mapping, NodeId};
use web_time::{Duration, Instant};

use super::{Agent, Timer};
use crate::api::Power;
use crate::control::Control;
use crate::path;

/// The idle time after which a node becomes dormant, if it may.
const DORMANCY_DELAY: Duration = Duration::from_secs(5);
/// The idle time after which any other node aligns its periodic traffic.
const BEAT_DELAY: Duration = Duration::from_secs(30);
/// A byte of the node's id adds this many times to that delay, so nodes that joined together do not send together.
const BEAT_SPREAD: Duration = Duration::from_millis(78);
/// The longest wait of a waking node for its observation. The server gives it 5 s.
const WAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of power saving.
#[derive(Debug, Default)]
pub(super) struct PowerState {
    allows_dormancy: bool,
    /// The server has classified this presence.
    is_classified: bool,
    idle_since: Option<Instant>,
    /// The node is awake, and tells the server by then.
    waking_until: Option<Instant>,
    /// The access of a resting node.
    pub(super) stun: Option<StunAccess>,
}

impl Agent {
    /// Whether the node is present without UDP and allocations.
    #[must_use]
    pub fn is_dormant(&self) -> bool {
        self.env.is_resting && self.control.is_member()
    }

    pub(super) fn power_input(&mut self, now: Instant, input: Power) {
        match input {
            Power::AllowDormancy => self.power.allows_dormancy = true,
            Power::NetworkChanged => self.recheck_network(now),
            Power::Suspend => self.suspend(now),
            Power::Resume => self.env.is_resting &= !self.control.resume(now),
        }
    }

    /// Takes the part of a server's message that concerns dormancy.
    pub(super) fn power_message(&mut self, now: Instant, message: &ServerMessage) {
        match message {
            ServerMessage::Classified { .. } => self.power.is_classified = true,
            // An introduction may have crossed the node's message.
            ServerMessage::Wanted | ServerMessage::MemberRelay(_) | ServerMessage::Introduction(_) => {
                self.wake(now);
            }
            _ => {}
        }
    }

    /// Dormancy ends with the presence.
    pub(super) fn reset_power(&mut self) {
        self.power = PowerState { allows_dormancy: self.power.allows_dormancy, ..PowerState::default() };
        self.env.is_resting = false;
        self.env.keepalive.beat = None;
    }

    /// Wakes a node that has work, and sets the timer.
    pub(super) fn review_power(&mut self, now: Instant) {
        let has_work = !self.peers.is_empty() || !self.requests.is_empty() || !self.repairs.is_empty();
        if has_work && self.is_dormant() {
            self.wake(now);
            self.ensure_relay(now);
        }
        if self.power.waking_until.is_some_and(|until| until <= now || self.has_fresh_candidates()) {
            self.power.waking_until = None;
            self.peer_list.doubt_all();
            if self.control.is_member() {
                self.env.send(ClientMessage::Dormant { is_dormant: false });
            }
        }
        let is_idle = !has_work && self.control.is_member() && !self.env.is_resting;
        self.power.idle_since = is_idle.then_some(self.power.idle_since.unwrap_or(now));
        // Without STUN the control connection has the only keepalive.
        let since = self.power.idle_since.filter(|_| self.nat.server().is_some());
        let delay = BEAT_DELAY + BEAT_SPREAD * u32::from(self.id.as_bytes()[0]);
        let beat = since.map(|since| self.env.keepalive.beat.unwrap_or(since + delay));
        self.env.keepalive.beat.take_if(|_| beat.is_none());
        self.timers.set(Timer::Power, self.power.waking_until.or(self.dormant_at()).or(beat));
    }

    pub(super) fn power_timeout(&mut self, now: Instant) {
        if self.power.waking_until.is_some() {
            return;
        }
        if self.dormant_at().is_some() {
            self.env.send(ClientMessage::Dormant { is_dormant: true });
            self.control.become_dormant(&mut self.env, now);
            self.rest(now);
        } else {
            self.env.keepalive.schedule_beat(now);
            self.control.ping(&mut self.env, now);
        }
    }

    fn has_fresh_candidates(&self) -> bool {
        self.nat.server().is_none_or(|server| self.nat.is_observed(server.is_ipv6()))
            || !self.relays.candidates().is_empty()
    }

    fn server_takes_dormancy(&self) -> bool {
        self.control.is_member()
            && self.membership.as_ref().is_some_and(|server| server.revision >= TAKES_DORMANCY)
    }

    fn dormant_at(&self) -> Option<Instant> {
        let may = self.power.allows_dormancy && self.power.is_classified && self.server_takes_dormancy();
        self.power.idle_since.filter(|_| may).map(|since| since + DORMANCY_DELAY)
    }

    /// Ends all UDP, the allocations and the port mapping.
    fn rest(&mut self, now: Instant) {
        self.env.is_resting = true;
        self.nat.stop(&mut self.env);
        self.nat.forget(&mut self.env);
        if let Some(membership) = self.membership.clone() {
            self.apply_membership(now, membership);
        }
        self.end_relays(now);
        // The relays find out anew whether the node needs an allocation in advance.
        self.relays.probe(now, &mut self.env);
        self.on_mapping_discovered(now, Mapping::None);
    }

    fn wake(&mut self, now: Instant) {
        self.power.idle_since = None;
        if !self.is_dormant() {
            return;
        }
        let Some(mut membership) = self.membership.clone() else { return };
        membership.stun = self.power.stun.take();
        self.env.is_resting = false;
        self.power.waking_until = Some(now + WAKE_TIMEOUT);
        self.control.wake(&mut self.env, now);
        self.apply_membership(now, membership);
    }

    fn suspend(&mut self, now: Instant) {
        if self.server_takes_dormancy() {
            // The departure then counts as a silent one, after which peers keep their connections.
            self.env.send(ClientMessage::Dormant { is_dormant: true });
        }
        self.control(now, Control::suspend);
        self.rest(now);
        self.requests.detach(|_| true);
        for id in self.peers.keys().copied().collect::<Vec<NodeId>>() {
            let Some(peer) = self.peers.get(&id) else { continue };
            let was_open = peer.path.is_open();
            let was_held = peer.path.is_held() || self.repairs.contains_key(&id);
            self.feed_path(now, id, path::Input::Revoked);
            self.release(now, id);
            // These requests wait for the next welcome.
            if was_held {
                self.schedule_repair(now, id);
            } else if was_open || self.stranded.contains(&id) {
                self.request_reintroduction(now, id);
            }
        }
    }

    fn recheck_network(&mut self, now: Instant) {
        self.control(now, |control, env| control.network_changed(env, now));
        self.nat.forget(&mut self.env);
        self.survey.reset(&mut self.env);
        self.nat.suspect(now);
        self.nat.start(&mut self.env, &self.network, now);
        self.relays.probe(now, &mut self.env);
        self.feed_paths(now, || path::Input::NewNetwork);
        self.feed_paths(now, || path::Input::Revalidate);
    }
}
