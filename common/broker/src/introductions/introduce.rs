//! Introduces two nodes by sending each one the other's addresses and a shared ticket.
//!
//! A *ticket* authorizes two online members to exchange connectivity checks. It has a separate key
//! for each direction, which prevents a node's checks from being reflected back to it. Each node is
//! also given a start delay so that both begin hole punching at the same time.
//!
//! The node that initiates the connection is the *requester*, and the other is the *target*. Each
//! is either *active* (sends checks right away) or *passive* (waits for the peer's checks).
//!
//! A target that is known to be publicly reachable is passive. It does not need to open a NAT
//! mapping, and any check it receives confirms that it accepts unsolicited traffic. A target that
//! has only declared itself PUBLIC is passive until it has received one such check.
//!
//! The requester is normally active even if it is publicly reachable, which saves half a round
//! trip. The exception is a reachable requester that might send from a port the server has not
//! observed. In that case, the requester lets an active target send first.

use std::time::{Duration, Instant};

use hkdf::Hkdf;
use meetpoint_proto::wire::{Introduction, ServerMessage, TAKES_ONE_ADDRESS};
use meetpoint_proto::{Filtering, Mapping, NatBehavior, NetworkClass, NodeId, TicketId, TicketKey, addr};
use sha2::Sha256;

use crate::api::{ConnId, Event, Output};
use crate::introductions::candidates::window;
use crate::source::same_site;
use crate::state::{Presence, Ticket, Timer};
use crate::{Broker, millis};

/// The maximum delay before a node sends its first connectivity check. Beyond this, waiting costs
/// more time than losing the first check would.
const MAX_START_DELAY: Duration = Duration::from_secs(1);

/// The reason for an introduction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A node sent a connect request with this request number.
    Request(u32),
    /// The broker has learned more about the nodes' NATs or addresses since their last
    /// introduction.
    NewInformation,
    /// The requester's checks have not reached this passive target, so a firewall probably filters
    /// its packets, whatever it has measured earlier.
    Unreached(NodeId),
    /// An early inbound packet has probably moved this node's mapping, so its port must be guessed.
    /// Unless `is_last` is set, the other node is suspected next.
    MovedPort { node: NodeId, is_last: bool },
}

impl Cause {
    /// Returns the NAT behavior that the introduction attributes to `node`.
    fn behavior_of(self, node: &Presence) -> Option<NatBehavior> {
        let behavior = node.addresses.behavior()?;

        Some(match self {
            Self::MovedPort { node: moved, .. } if moved == node.node => behavior.with_moved_port(),
            Self::Unreached(target) if target == node.node => {
                NatBehavior { filtering: Some(Filtering::AddressAndPortDependent), ..behavior }
            }
            _ => behavior,
        })
    }
}

impl Broker {
    /// Creates a ticket and sends an introduction to both nodes.
    pub(crate) fn introduce(
        &mut self,
        now: Instant,
        requester_conn: ConnId,
        target_conn: ConnId,
        cause: Cause,
    ) {
        let ticket = TicketId::from_bytes(self.random());
        let secret: [u8; 32] = self.random();

        let Some(requester) = self.presence(requester_conn) else { return };
        let Some(target) = self.presence(target_conn) else { return };
        let Some(cluster) = self.clusters.get(&requester.cluster) else { return };

        let effective = cluster.config.effective;
        let expires_in_ms = u32::try_from(millis(self.limits.ticket_lifetime)).unwrap_or(u32::MAX);
        let build_introduction =
            |own: &Presence, peer: &Presence, send_key, recv_key, requests, active| Introduction {
                requests,
                ticket,
                certificate: peer.certificate.text().clone(),
                candidates: self.candidates_for(effective, peer, own),
                send_key,
                recv_key,
                start_in_ms: start_delay_ms(own, peer),
                expires_in_ms,
                active,
                own: behavior_for(own, cause.behavior_of(own)),
                peer: behavior_for(own, cause.behavior_of(peer)),
                window: window(effective, peer, cause.behavior_of(peer)),
                peer_rtt_ms: peer.liveness.rtt().and_then(|rtt| u32::try_from(millis(rtt)).ok()),
                probe: false,
                traceparent: None,
                permit: cluster.first_permit(own, peer),
                page: peer.identity.page_ip().map(|ip| vec![ip]),
                peer_revision: Some(peer.identity.revision()),
            };

        // At least one side must send first. If both nodes are reachable, the requester does.
        let target_active = matches!(cause, Cause::Unreached(_))
            || (!target.classification.is_proven() && !tests_declaration(now, requester, target));
        let requester_active =
            !requester.classification.is_proven() || !target_active || has_fixed_port(requester);

        let requests = if let Cause::Request(request) = cause { vec![request] } else { Vec::new() };
        let to_target = direction_key(&secret, &ticket, &requester.node, &target.node);
        let to_requester = direction_key(&secret, &ticket, &target.node, &requester.node);
        let for_requester =
            build_introduction(requester, target, to_target, to_requester, requests, requester_active);
        let for_target =
            build_introduction(target, requester, to_requester, to_target, Vec::new(), target_active);

        let event = Event::Introduced {
            cluster: requester.cluster.clone(),
            ticket,
            from: requester.node,
            to: target.node,
            presences: [requester.id, target.id],
        };
        let record = Ticket {
            request: for_requester.requests.first().copied(),
            cluster: requester.cluster.clone(),
            asker: requester_conn,
            target: target_conn,
            nodes: [requester.node, target.node],
            direct_after: None,
            is_nat_unknown: requester.addresses.behavior().is_none() || target.addresses.behavior().is_none(),
            moved: if let Cause::MovedPort { node, .. } = cause { Some(node) } else { None },
            is_target_passive: !target_active,
            is_starting: true,
            retry_from: (!matches!(cause, Cause::MovedPort { is_last: true, .. })).then_some(now),
        };

        self.watch_introduced(now, requester_conn, record.nodes[1], for_requester.permit.as_deref());
        self.watch_introduced(now, target_conn, record.nodes[0], for_target.permit.as_deref());
        self.tickets.insert(ticket, record);
        self.begin_turn(now, ticket, [requester_conn, target_conn]);
        self.note_pair(now, [requester_conn, target_conn], ticket);
        self.timers.set(Timer::Ticket(ticket), Some(now + self.limits.ticket_lifetime));
        self.schedule_retry(now, ticket);
        self.schedule_deferral(now, ticket);

        self.send_relay_list(requester_conn);
        self.send_relay_list(target_conn);
        self.send(target_conn, ServerMessage::Introduction(Box::new(for_target)));
        self.send(requester_conn, ServerMessage::Introduction(Box::new(for_requester)));

        // Relayed addresses refer to the ticket, so they must be sent after the introductions.
        self.show_relays(now, requester_conn, target_conn, ticket);
        self.show_relays(now, target_conn, requester_conn, ticket);
        self.outputs.push_back(Output::Event(event));

        self.attach_ticket(ticket, requester_conn, target_conn);
    }

    fn attach_ticket(&mut self, ticket: TicketId, requester_conn: ConnId, target_conn: ConnId) {
        if let Some(requester) = self.presence_mut(requester_conn) {
            requester.introductions.add_outgoing(ticket);
        }
        if let Some(target) = self.presence_mut(target_conn) {
            target.introductions.add_incoming(ticket);
        }
    }
}

/// Returns whether a node has reported that it uses the same external port for all destinations.
fn has_fixed_port(presence: &Presence) -> bool {
    let mapping = presence.addresses.behavior().and_then(|behavior| behavior.mapping);
    matches!(mapping, Some(Mapping::None | Mapping::EndpointIndependent))
        || presence.addresses.behavior().is_some_and(|behavior| behavior.is_mapping_assumed())
}

/// Returns a NAT behavior in the form that `recipient` needs. Older nodes make no assumptions of
/// their own, but both sides must arrive at matching plans.
fn behavior_for(recipient: &Presence, behavior: Option<NatBehavior>) -> Option<NatBehavior> {
    if !recipient.supports(TAKES_ONE_ADDRESS) { behavior.map(NatBehavior::for_planning) } else { behavior }
}

/// Returns whether this introduction can show that a target which has declared itself PUBLIC
/// accepts unsolicited traffic from the internet.
fn tests_declaration(now: Instant, requester: &Presence, target: &Presence) -> bool {
    let is_unconfirmed = target.classification.class() == Some(NetworkClass::PublicReachable);
    if !is_unconfirmed || target.classification.retest_at().is_some_and(|at| now < at) {
        return false;
    }

    requester.addresses.observed_or_claimed().filter(|from| addr::is_public(from.ip())).any(|from| {
        target.addresses.observed().any(|to| from.is_ipv4() == to.is_ipv4() && !same_site(from.ip(), to.ip()))
    })
}

/// Returns how long `own` has to wait so that it starts at the same time as `peer`.
///
/// The node that is closer to the server receives its introduction first, so it waits for half the
/// difference between the two round-trip times. If either is unknown, neither node waits.
fn start_delay_ms(own: &Presence, peer: &Presence) -> u32 {
    let Some((own_rtt, peer_rtt)) = own.liveness.rtt().zip(peer.liveness.rtt()) else { return 0 };
    let delay = peer_rtt.saturating_sub(own_rtt) / 2;

    u32::try_from(millis(delay.min(MAX_START_DELAY))).unwrap_or(0)
}

/// Derives the key that authenticates checks in one direction.
fn direction_key(secret: &[u8; 32], ticket: &TicketId, from: &NodeId, to: &NodeId) -> TicketKey {
    let info: [&[u8]; 3] = [b"meetpoint/v1/check", from.as_bytes(), to.as_bytes()];

    let mut key = [0; 32];
    #[allow(clippy::expect_used, reason = "HKDF-SHA256 can produce up to 8160 bytes")]
    Hkdf::<Sha256>::new(Some(ticket.as_bytes()), secret)
        .expand_multi_info(&info, &mut key)
        .expect("32 bytes is a valid HKDF output length");

    TicketKey::from_bytes(key)
}
