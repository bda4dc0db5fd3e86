//! Handles received frames, and adds gossip to outgoing ones.

use std::time::Instant;

use meetpoint_proto::NodeId;

use super::{Membership, Timer};
use crate::api::Output;
use crate::record::Standing;
use crate::wire::{Frame, Kind, Writer};

/// Rounds of gossip in a period, while there are changes to pass on.
const ROUNDS_PER_PERIOD: u32 = 5;
/// The first round after a silence waits for a period divided by this, so that changes which arrive together leave together. A
/// change then crosses a cluster in half a second instead of two.
const FIRST_ROUND_DIVISOR: u32 = 50;
/// How long a member that has returned may need to learn that the others are alive.
const CATCH_UP_PERIODS: u32 = 30;

impl Membership {
    pub(super) fn receive(&mut self, now: Instant, from: NodeId, bytes: &[u8]) {
        let Ok(frame) = Frame::read(bytes) else {
            self.counters.malformed += 1;
            return;
        };
        self.counters.frames_received += 1;
        if let Some(record) = frame.record() {
            self.adopt(now, record);
        }
        if frame.epoch.is_some_and(|epoch| epoch < self.epoch()) {
            self.send_record(from);
        }
        // The view that a newcomer learns is already known to the others, so it is not gossiped.
        let is_news = frame.kind != Kind::Difference || !self.has_just_joined(now);
        let was_cut_off = self.may_have_been_cut_off(now, from);
        let mut is_doubted = false;
        for claim in frame.claims() {
            let node = claim.node;
            if self.view.get(&node).is_some_and(|known| !claim.is_news(known)) {
                is_doubted |= node == self.view.own && claim.standing != Standing::Alive;
                continue;
            }

            let Some(mut claim) = claim.into_claim() else { continue };
            if was_cut_off
                && claim.standing == Standing::Dead
                && node != self.view.own
                && self.view.is_present(&node)
            {
                claim.standing = Standing::Suspect;
            }
            if self.learn(now, claim) && is_news {
                self.news.add(node);
            }
        }
        if self.joined.is_none() && self.view.present() > 1 {
            self.joined = Some(now);
        }
        if self.joined.is_none() {
            // The sender knows this member, and can send it the other members.
            self.contact(now, from);
        }
        self.heard(now, from);
        self.view.set_outdated(&from, frame.epoch.is_none());
        match frame.kind {
            Kind::Gossip | Kind::Difference | Kind::QuorumRecord => {}
            Kind::Ack => self.counters.acks += 1,
            Kind::Ping => {
                self.counters.answers += 1;
                self.send(from, Kind::Ack);
            }
            Kind::PingRequest(target) => self.probe_for(now, from, target),
            Kind::IndirectAck(target) => self.heard(now, target),
            Kind::Digests(digests) => self.send_difference(from, &digests),
        }
        if is_doubted {
            // This member's earlier refutation was lost: send it again.
            let mut frame = Writer::new(Kind::Gossip);
            frame.add(self.view.own());
            self.push_frame(from, frame);
        }
    }

    /// Returns whether a member is absent, or has only just returned. It has then declared all others
    /// dead, so they need the chance to refute that before anyone else believes it.
    fn may_have_been_cut_off(&self, now: Instant, node: NodeId) -> bool {
        self.view.get(&node).is_some_and(|member| {
            !member.standing.is_present() || now < member.since + self.config.period * CATCH_UP_PERIODS
        })
    }

    /// Handles a sign of life from a node, direct or reported by another member.
    fn heard(&mut self, now: Instant, node: NodeId) {
        self.detector.heard(now, node);
        self.view.heard(now, &node);
        for asker in self.requests.answered(node) {
            self.send(asker, Kind::IndirectAck(node));
        }
        if self.name_conflicts.contains(&node) {
            self.give_up_name(now, node);
        }
    }

    pub(super) fn ping(&mut self, node: NodeId) {
        self.counters.pings += 1;
        self.send(node, Kind::Ping);
    }

    /// Sends a round of gossip to a few neighbours.
    pub(super) fn spread(&mut self, now: Instant) {
        let neighbours = self.neighbours.iter().copied().collect();
        for node in self.some_of(neighbours, self.config.fan_out) {
            if !self.news.is_empty() {
                self.send(node, Kind::Gossip);
            }
        }
        self.last_round = Some(now);
        self.set_news_timer(now);
    }

    pub(super) fn set_news_timer(&mut self, now: Instant) {
        if !self.news.is_empty() && !self.neighbours.is_empty() && self.timers.get(&Timer::News).is_none() {
            let next = self.last_round.map(|last| last + self.config.period / ROUNDS_PER_PERIOD);
            let soonest = now + self.config.period / FIRST_ROUND_DIVISOR;
            self.timers.set(Timer::News, Some(next.map_or(soonest, |next| next.max(soonest))));
        }
    }

    /// Sends a frame with as much gossip as fits. A claim about the receiver goes first, so that it can refute it (Lifeguard's
    /// buddy system, section 4.3).
    pub(super) fn send(&mut self, to: NodeId, kind: Kind) {
        let mut frame = Writer::new(kind);
        let Self { view, news, .. } = self;
        let receiver = view.get(&to);
        if let Some(accused) = receiver.filter(|member| member.standing != Standing::Alive) {
            frame.add(accused);
        }
        if !receiver.is_some_and(|member| member.standing.is_present()) {
            frame.add(view.own());
        }
        news.offer(view.present(), |node| match view.get(&node) {
            Some(member) if node != to => frame.add(member).then_some(true),
            Some(_) | None => Some(false),
        });
        self.push_frame(to, frame);
    }

    pub(super) fn push_frame(&mut self, to: NodeId, frame: Writer) {
        let frame = frame.finish(self.epoch());
        self.counters.frames_sent += 1;
        self.counters.bytes_sent += frame.len() as u64;
        self.outputs.push_back(Output::Send { to, frame });
    }
}
