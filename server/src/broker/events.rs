//! Forwards broker events to the server log, the event hub and the audit log.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_broker::{ConnId, Event, Limit, RoomChange};
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::rules::Found;
use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{ClusterName, Code, NodeId, PresenceId};
use meetpoint_relay::StunRequest;
use tracing::{debug, info, warn};

use super::{BrokerTask, PAIR_LIFETIME};
use crate::service::{Actor, ServiceError};
use crate::telemetry::events::{self, Sender};
use crate::types::token_fault::TokenFault;
use crate::util::clock::UnixMs;

/// The minimum interval between two warnings about the same limit.
const LIMIT_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The word for the path that an introduction led to.
pub(crate) const fn path_word(outcome: TicketOutcome) -> &'static str {
    match outcome {
        TicketOutcome::Direct { .. } => "direct",
        TicketOutcome::Relayed => "relay",
        TicketOutcome::Failed => "none",
    }
}

/// The time that it took to find a direct path.
pub(crate) const fn elapsed_ms(outcome: TicketOutcome) -> Option<u32> {
    match outcome {
        TicketOutcome::Direct { elapsed_ms } => Some(elapsed_ms),
        TicketOutcome::Relayed | TicketOutcome::Failed => None,
    }
}

fn log_clock_jump(from_ms: u64, to_ms: u64) {
    let by_s = i128::from(to_ms) / 1000 - i128::from(from_ms) / 1000;
    warn!(
        by_s,
        "system clock jumped or the machine resumed from sleep; renewing all node certificates \
         (existing join tokens may have expired)"
    );
}

impl BrokerTask {
    pub(super) fn event(&mut self, event: Event) {
        let now = UnixMs::now();
        match event {
            Event::Joined { presence, cluster, node, name } => {
                info!(%cluster, %node, %name, session = %presence, "node joined");
                self.meetings.joined();
                let owner = self.broker.owner_of(&cluster, &node);
                let announce = events::Event::NodeAnnounce { node, owner, name, session: presence };
                self.publish(&cluster, Sender::Node(node), &announce);
            }
            Event::Room { cluster, change } => self.room_changed(&cluster, change),
            Event::ClockSet { from_ms, to_ms } => log_clock_jump(from_ms, to_ms),
            Event::LimitReached { node, limit } => self.limit_reached(limit, node),
            Event::Left { presence, cluster, node, owner, graceful } => {
                self.end_at_relays(&cluster, node, presence);
                info!(%cluster, %node, graceful, "node left");
                self.service.note_seen(now, &cluster, node);
                let leave = events::Event::NodeLeave { node, owner, graceful };
                self.publish(&cluster, Sender::Node(node), &leave);
            }
            Event::Rejected { source, code, member: None, .. } => {
                self.rejected(source, code);
                // Refusals by the registry are counted when its answer arrives.
                if matches!(code, Code::BadSignature | Code::RateLimited) {
                    self.limiters.count_failure(source.ip());
                }
            }
            Event::Rejected { code, member: Some((cluster, node)), owner, .. } => {
                info!(%cluster, %node, %code, "node rejected");
                self.meetings.rejected(code);
                self.judged_unfit(&cluster, node, owner, "rejected", code);
            }
            Event::OnProbation { cluster, node, code, row } => {
                info!(%cluster, %node, %code, row, "node placed on probation");
                let owner = self.broker.owner_of(&cluster, &node);
                self.judged_unfit(&cluster, node, owner, "on_probation", code);
            }
            Event::Classified { cluster, node, class, evidence, observed, relayed, row } => {
                let seen_as = observed.map(tracing::field::display);
                info!(%cluster, %node, %class, %evidence, seen_as, relayed, row, "classified node's network");
                self.service.note_class(&cluster, node, (class, evidence, observed));
                let owner = self.broker.owner_of(&cluster, &node);
                let judged =
                    events::Event::node_class(node, owner, Found { class, evidence, relayed }, observed, row);
                self.publish(&cluster, Sender::Server, &judged);
            }
            Event::Introduced { cluster, ticket, from, to, presences: [a, b] } => {
                self.notify_relays(&cluster, StunRequest::Introduced { a, b, lifetime: PAIR_LIFETIME });
                info!(%cluster, %ticket, %from, %to, "peers introduced");
                self.meetings.introduced();
                self.publish_introduction(&cluster, from, to);
            }
            Event::Path { cluster, path } => {
                let change = events::Event::PathChange {
                    nodes: path.nodes,
                    path: path_word(path.outcome),
                    rtt_ms: path.rtt.map(|rtt| rtt.as_secs_f64() * 1000.0),
                    elapsed_ms: elapsed_ms(path.outcome),
                };
                self.publish(&cluster, Sender::Server, &change);
            }
            Event::PathEnded { cluster, nodes } => {
                self.publish(&cluster, Sender::Server, &events::Event::PathEnd { nodes });
            }
            Event::TicketEnded { cluster, ticket, direct_after, sides } => {
                self.meetings.ended(&sides, direct_after);
                let direct_after_ms = direct_after.map(|after| after.as_secs_f64() * 1000.0);
                info!(%cluster, %ticket, direct_after_ms, "introduction finished");
            }
        }
    }

    /// Counts that a node has reached a limit, and logs it at a bounded rate.
    pub(super) fn limit_reached(&mut self, limit: Limit, node: impl Display) {
        self.meetings.limit_reached(limit);

        let logs = self.limit_logs.entry(limit).or_insert_with(|| TokenBucket::new(1, LIMIT_LOG_INTERVAL));
        if let Some(left_out) = logs.pass(Instant::now()) {
            warn!(limit = limit.as_str(), %node, left_out, "node reached a server limit");
        }
    }

    /// Like [`Self::limit_reached`], but ignores connections that have not joined.
    pub(super) fn member_reached(&mut self, conn: ConnId, limit: Limit) {
        if let Some(node) = self.broker.member(conn) {
            self.limit_reached(limit, node);
        }
    }

    fn room_changed(&self, cluster: &ClusterName, change: RoomChange) {
        self.meetings.rooms.record(&change);

        let RoomChange { room, node, owner, departure, .. } = change;
        let event = match departure {
            None => events::Event::RoomJoin { room, node, owner },
            Some(departure) => events::Event::RoomLeave { room, node, owner, cause: departure.as_str() },
        };
        self.publish(cluster, Sender::Server, &event);
    }

    fn end_at_relays(&mut self, cluster: &ClusterName, node: NodeId, presence: PresenceId) {
        if self.broker.is_removed(cluster, &node) {
            self.notify_relays(cluster, StunRequest::removed(presence));
        }
        self.notify_relays(cluster, StunRequest::Ended { presence });
    }

    fn publish_introduction(&self, cluster: &ClusterName, node: NodeId, peer: NodeId) {
        let owner = self.broker.owner_of(cluster, &node);
        let status =
            events::Event::NodeStatus { node, owner, status: "introduced", peer: Some(peer), reason: None };
        self.publish(cluster, Sender::Node(node), &status);
    }

    fn judged_unfit(
        &self,
        cluster: &ClusterName,
        node: NodeId,
        owner: Option<String>,
        status: &'static str,
        code: Code,
    ) {
        let status =
            events::Event::NodeStatus { node, owner, status, peer: None, reason: Some(code.as_str()) };
        self.publish(cluster, Sender::Server, &status);
    }

    fn publish(&self, cluster: &ClusterName, sender: Sender, event: &events::Event) {
        self.service.events().publish(cluster, sender, event);
    }

    /// Writes a refused join to the audit log, at a bounded rate.
    pub(super) fn note_refusal(&mut self, actor: Actor, cluster: &ClusterName, error: &ServiceError) {
        if let Some(left_out) = self.audited_rejections.pass(Instant::now()) {
            self.service.note_refusal(UnixMs::now(), actor, cluster.to_string(), error, left_out);
        }
    }

    /// Counts a refused proof of the cluster secret as a failed join, and logs it at a bounded rate.
    pub(super) fn secret_differs(&mut self, source: SocketAddr) {
        if let Some(left_out) = self.secret_mismatch_logs.pass(Instant::now()) {
            warn!(
                source = %source.ip(),
                left_out,
                "node rejected: cluster secret mismatch; check that both sides use the same secret, and \
                 that no proxy between them terminates TLS"
            );
        }
        self.rejected(source, Code::BadSecret);
        self.limiters.count_failure(source.ip());
    }

    /// Handles a refused pass, join token or cluster secret: writes an audit entry, and counts a failed join if it can be a guess. A repeated
    /// refusal that is no guess is recorded only once, because forgotten devices retry for years.
    pub(super) fn right_refused(
        &mut self,
        node: NodeId,
        source: IpAddr,
        cluster: &ClusterName,
        error: &ServiceError,
    ) {
        let is_guess = match error {
            // The node has proven that it holds the token.
            ServiceError::BadToken(TokenFault::Revoked | TokenFault::Expired | TokenFault::UsedUp) => false,
            ServiceError::BadToken(TokenFault::Unknown(token)) => self.limiters.is_new_token(*token),
            ServiceError::BadPass(_) => false,
            _ => true,
        };
        if is_guess {
            self.limiters.count_failure(source);
        }
        let before = self.broker.refused(cluster, &node);
        if is_guess || before.is_none_or(|before| before.code != error.code()) {
            self.note_refusal(Actor::node(node, source), cluster, error);
        }
    }

    pub(super) fn rejected(&mut self, source: SocketAddr, code: Code) {
        // Unauthenticated clients can cause these at will, so they are logged at debug level only.
        debug!(%source, %code, "join rejected");
        self.meetings.rejected(code);
        if code == Code::SourceFull {
            self.limit_reached(Limit::NodesPerSource, source);
        }
    }
}
