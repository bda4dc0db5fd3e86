//! Introductions: a ticket with its keys, and one half of it for each node.
//!
//! A ticket is minted once for two present members, and has one key for each direction, so that a node's own checks can't be
//! reflected to it. Both nodes are told to start at the same time. A target that is proven to be reachable only answers: it
//! need not open its NAT, and may find out that strangers reach it. A reachable node that has asked sends too, which saves it half a round
//! trip, unless its checks could come from a new port.

use std::time::{Duration, Instant};

use hkdf::Hkdf;
use meetpoint_proto::wire::{Introduction, ServerMessage};
use meetpoint_proto::{Mapping, NodeId, TicketId, TicketKey};
use sha2::Sha256;

use crate::api::{ConnId, Event, Output};
use crate::candidates::window;
use crate::state::{Presence, Ticket, Timer};
use crate::{Broker, millis};

/// Why two nodes are introduced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// One asked for the other, by this request.
    Asked(u32),
    /// More is known about the nodes' NATs or addresses than at the previous introduction.
    Known,
}

impl Broker {
    /// Mints a ticket and sends each node its half.
    pub(crate) fn introduce(&mut self, now: Instant, asker_conn: ConnId, target_conn: ConnId, cause: Cause) {
        let ticket = TicketId::from_bytes(self.random());
        let secret: [u8; 32] = self.random();
        let (Some(asker), Some(target)) = (self.presence(asker_conn), self.presence(target_conn)) else {
            return;
        };
        let Some(cluster) = self.clusters.get(&asker.cluster) else { return };
        let effective = cluster.config.effective;
        let to_target = direction_key(&secret, &ticket, &asker.node, &target.node);
        let to_asker = direction_key(&secret, &ticket, &target.node, &asker.node);
        let expires_in_ms = u32::try_from(millis(self.limits.ticket_lifetime)).unwrap_or(u32::MAX);
        let half = |own: &Presence, peer: &Presence, send_key, recv_key, requests, active| Introduction {
            requests,
            ticket,
            certificate: peer.certificate.clone(),
            candidates: self.candidates_for(effective, peer, own),
            send_key,
            recv_key,
            start_in_ms: head_start_ms(own, peer),
            expires_in_ms,
            active,
            own: own.behavior,
            peer: peer.behavior,
            window: window(effective, peer),
            peer_rtt_ms: peer.ping.rtt.and_then(|rtt| u32::try_from(millis(rtt)).ok()),
            probe: false,
            traceparent: None,
            permit: cluster.first_permit(own, peer),
        };
        // If both are reachable, the one that has asked sends.
        let asker_active = !asker.proven_reachable() || target.proven_reachable() || has_fixed_port(asker);
        let target_active = !target.proven_reachable();
        let requests = match cause {
            Cause::Asked(request) => vec![request],
            Cause::Known => Vec::new(),
        };
        let for_asker = half(asker, target, to_target, to_asker, requests, asker_active);
        let for_target = half(target, asker, to_asker, to_target, Vec::new(), target_active);
        let event = Event::Introduced {
            cluster: asker.cluster.clone(),
            ticket,
            from: asker.node,
            to: target.node,
            presences: [asker.id, target.id],
        };
        let record = Ticket {
            cluster: asker.cluster.clone(),
            asker: asker_conn,
            target: target_conn,
            nodes: [asker.node, target.node],
            direct_after: None,
            is_blind: asker.behavior.is_none() || target.behavior.is_none(),
            is_target_passive: !target_active,
        };
        self.watch_introduced(now, asker_conn, record.nodes[1], for_asker.permit.as_deref());
        self.watch_introduced(now, target_conn, record.nodes[0], for_target.permit.as_deref());
        self.tickets.insert(ticket, record);
        self.note_pair(now, [asker_conn, target_conn], ticket);
        self.timers.set(Timer::Ticket(ticket), Some(now + self.limits.ticket_lifetime));
        self.tell_relays(asker_conn);
        self.tell_relays(target_conn);
        self.send(target_conn, ServerMessage::Introduction(Box::new(for_target)));
        self.send(asker_conn, ServerMessage::Introduction(Box::new(for_asker)));
        self.show_relays(now, asker_conn, target_conn, ticket);
        self.show_relays(now, target_conn, asker_conn, ticket);
        self.outputs.push_back(Output::Event(event));
        if let Some(asker) = self.presence_mut(asker_conn) {
            asker.requested.insert(ticket);
        }
        if let Some(target) = self.presence_mut(target_conn) {
            target.targeted.insert(ticket);
        }
    }
}

/// Whether a node has said that it sends to everybody from one port.
fn has_fixed_port(presence: &Presence) -> bool {
    let mapping = presence.behavior.and_then(|behavior| behavior.mapping);
    matches!(mapping, Some(Mapping::None | Mapping::EndpointIndependent))
}

/// How long a node waits, so that both start together: half the difference of their round trips to the server.
fn head_start_ms(own: &Presence, peer: &Presence) -> u32 {
    let rtt = |presence: &Presence| presence.ping.rtt.unwrap_or_default();
    let wait = rtt(peer).saturating_sub(rtt(own)) / 2;
    u32::try_from(millis(wait.min(MAX_HEAD_START))).unwrap_or(0)
}

/// The longest wait. A longer one would cost more than a first check that gets lost.
const MAX_HEAD_START: Duration = Duration::from_secs(1);

/// The key of the checks from one node to the other.
fn direction_key(secret: &[u8; 32], ticket: &TicketId, from: &NodeId, to: &NodeId) -> TicketKey {
    let mut key = [0; 32];
    let parts: [&[u8]; 3] = [b"meetpoint/v1/check", from.as_bytes(), to.as_bytes()];
    #[allow(clippy::expect_used, reason = "HKDF-SHA256 gives up to 8160 bytes")]
    Hkdf::<Sha256>::new(Some(ticket.as_bytes()), secret)
        .expand_multi_info(&parts, &mut key)
        .expect("32 bytes are few");
    TicketKey::from_bytes(key)
}
