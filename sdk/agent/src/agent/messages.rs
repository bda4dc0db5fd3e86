//! Routes the server's messages to the components that handle them.

use meetpoint_proto::addr;
use meetpoint_proto::rules::Found;
use meetpoint_proto::wire::{RoomUpdate, ServerMessage};
use web_time::Instant;

use super::Agent;
use crate::api::Event;
use crate::path;

impl Agent {
    /// Handles a message that the control state machine has passed on.
    pub(super) fn on_server_message(&mut self, now: Instant, message: ServerMessage) {
        self.power_message(now, &message);

        match message {
            ServerMessage::Classified { class, evidence, observed, relayed, probation } => {
                self.on_classified(now, Found { class, evidence, relayed }, observed, probation);
            }
            ServerMessage::Cluster { effective, stun } => self.on_cluster_changed(now, effective, stun),
            // The driver maintains the list of servers.
            ServerMessage::Seeds { .. } => {}
            ServerMessage::Witness { to, nonce }
                if addr::is_public(to.ip()) && self.network.may_probe(to) =>
            {
                self.survey
                    .with_socket(&mut self.env, to.is_ipv6(), |env| self.nat.witness(env, now, to, nonce));
            }
            ServerMessage::Peers { peers } if peers.is_empty() => self.complete_peer_list(),
            ServerMessage::Peers { peers } => {
                for peer in peers {
                    self.on_peer_listed(now, peer);
                }
            }
            ServerMessage::PeerLeft { id, silent } => self.on_peer_left(now, id, silent),
            ServerMessage::Revoked(revocation) => self.on_peer_revoked(now, &revocation),
            ServerMessage::Wanted => self.relays.home.wanted(now, &mut self.env),
            ServerMessage::Introduction(introduction) => self.on_introduction(now, *introduction),
            ServerMessage::Candidates { ticket, candidates } => {
                self.on_late_candidates(now, ticket, &candidates);
            }
            ServerMessage::Relays { servers, closed } => self.relays_listed(now, servers, closed),
            ServerMessage::MemberRelay(access) => self.on_member_relay(now, *access),
            ServerMessage::RelayChoice { peer, relays } => {
                self.feed_path(now, peer, path::Input::RelayChoice(relays));
            }
            ServerMessage::RelayQuota { exhausted } => self.set_relay_quota(now, exhausted),
            ServerMessage::RateLimited { peer, limit } => self.on_peer_rate_limited(peer, limit),
            ServerMessage::Lease { request, answer } => {
                self.leases.answered(&mut self.env, now, request, answer);
            }
            ServerMessage::LeaseEnded { name, token } => {
                self.leases.ended(&mut self.env, now, &name, token);
            }
            ServerMessage::ConnectFailed { request, refusal } => self.connect_failed(now, request, refusal),
            ServerMessage::Rules { has_rules } if self.is_at_home() => {
                self.set_has_rules(now, has_rules);
                self.watch_all_permits();
            }
            ServerMessage::Permit { peer, permit, lapsed } if self.is_at_home() => {
                if lapsed && permit.is_denial() {
                    self.env.event(Event::AccessLapsed(peer));
                }
                self.on_permit(now, peer, *permit);
            }
            ServerMessage::Room { room, update: RoomUpdate::Left(id), is_final: true, .. } => {
                self.rooms.on_final_departure(&mut self.env, &room, id);
            }
            ServerMessage::Room { room, update, receipt, .. } => {
                self.rooms.update(&mut self.env, now, &room, update, receipt.as_deref(), |env| {
                    self.control.fetch_pass(env)
                });
            }
            // The control machine handles all other messages itself.
            _ => self.env.counters.control_refused += 1,
        }
    }
}
