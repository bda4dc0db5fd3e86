//! Applies the events of the TURN clients, and reports their consequences to the agent.

use std::net::SocketAddr;

use meetpoint_proto::explain::RelayLimit;
use web_time::{Duration, Instant};

use super::client::{Access, Client, ClientEvent};
use super::streams::TurnPort;
use super::udp::Udp;
use super::{Need, Relays};
use crate::api::{AllocationId, Base, CandidatePair, Channel, Output, Socket};
use crate::env::Env;
use crate::path::Allocation;

/// How much later than this node a seed or follower may learn that a daily quota was raised.
const QUOTA_PROPAGATION_TIME: Duration = Duration::from_secs(15);
/// The retry delay during that time.
const LIFTED_QUOTA_RETRY_DELAY: Duration = Duration::from_secs(1);

/// An allocation event that the agent has to act on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayEvent {
    /// An allocation was granted, so its relayed addresses are available.
    Granted(AllocationId),
    /// The relay is working again after a failure. If it restarted, it no longer knows about the
    /// hole punching attempts in progress.
    Restored,
    /// An allocation that was being replaced responds again, so its peers can stay on it.
    Kept(AllocationId),
    /// An allocation has moved to this node's new NAT mapping, or to a new stream.
    Moved(AllocationId),
    /// An allocation no longer exists, or peers should stop using it.
    Lost(AllocationId),
    /// A channel was bound for this pair (`Some`) or removed (`None`).
    Channel { pair: CandidatePair, channel: Option<Channel> },
    /// The relay has dropped a packet on this pair because of a rate limit.
    RateLimited { pair: CandidatePair, limit: RelayLimit },
    /// The relay is unreachable over both UDP and streams.
    Unreachable,
    /// The home relay (the default for new pairs) has no capacity for this node.
    Refused,
    /// The relayed addresses to advertise may have changed.
    Candidates,
    /// Peers that use this allocation need a new introduction. If `all` is false, this only applies
    /// to peers that cannot be reached through any other pair.
    Leave { id: AllocationId, all: bool },
}

impl Relays {
    /// Processes the clients' pending events and removes clients that have closed.
    pub(super) fn process_client_events(&mut self, now: Instant, env: &mut Env) {
        for id in self.ids().collect::<Vec<AllocationId>>() {
            while let Some(event) = self.clients.get_mut(&id).and_then(Client::poll_event) {
                let pair = |remote| CandidatePair { base: Base::Relay(id), remote };
                match event {
                    ClientEvent::Granted => {
                        env.counters.allocations += 1;
                        self.replacement.on_granted();
                        self.turn_port = TurnPort::Trusted;

                        self.events.push_back(RelayEvent::Granted(id));
                        if std::mem::take(&mut self.is_interrupted) {
                            self.events.push_back(RelayEvent::Restored);
                        }
                    }
                    ClientEvent::Moved => {
                        env.counters.allocations_moved += 1;
                        self.events.push_back(RelayEvent::Moved(id));
                    }
                    ClientEvent::Bound { remote } => {
                        let channel = self.channel(id, remote);
                        self.events.push_back(RelayEvent::Channel { pair: pair(remote), channel });
                    }
                    ClientEvent::PeerRemoved { remote } => {
                        self.events.push_back(RelayEvent::Channel { pair: pair(remote), channel: None });
                    }
                    ClientEvent::Silent => self.on_unresponsive(now, id),
                    ClientEvent::Recovered => self.recovered(now, env, id),
                    ClientEvent::Failed { retry } => self.handle_failure(now, env, id, retry),
                }
            }

            if self.clients.get(&id).is_some_and(Client::is_closed)
                && let Some(mut client) = self.clients.remove(&id)
                && let Socket::Stream(stream) = client.access().socket
            {
                client.close_previous_stream(env);
                env.push(Output::CloseStream { stream });
            }
        }

        self.update_allocations();
    }

    /// Handles a failed allocation and schedules the next attempt, normally after `delay`.
    fn handle_failure(&mut self, now: Instant, env: &mut Env, id: AllocationId, delay: Duration) {
        let Some(client) = self.clients.get(&id) else { return };
        let is_udp_unanswered = client.is_unanswered() && !client.is_stream();
        let was_granted = client.was_granted();
        let is_displaced = client.is_displaced();
        let is_rejected = client.is_rejected();
        let is_refused = client.is_refused();
        let is_socket_occupied = client.is_socket_occupied();
        self.report_lost(id);

        match self.need {
            Need::Needed if was_granted => self.hurry(now),
            Need::Needed => {}
            Need::Unneeded | Need::Displaced => {
                self.need = if is_displaced { Need::Displaced } else { Need::Unneeded };
            }
        }

        let may_lag = env.relay_quota_lifted_at.is_some_and(|at| now < at + QUOTA_PROPAGATION_TIME);
        let mut delay = if may_lag { delay.min(LIFTED_QUOTA_RETRY_DELAY) } else { delay };
        if is_udp_unanswered {
            // A firewall or a VPN may have been switched on, so a stream is tried immediately.
            self.udp = Udp::Blocked;
            delay = Duration::ZERO;
        }
        self.schedule_retry(now, delay, is_rejected);
        self.events.push_back(RelayEvent::Candidates);

        if is_refused {
            // Even an error response proves that the stream carries TURN.
            self.turn_port = TurnPort::Trusted;
            if self.is_home() && !self.has_allocation() {
                self.events.push_back(RelayEvent::Refused);
            }
        }

        // An allocation that was abandoned during an outage blocks the socket until it expires.
        if is_socket_occupied && !self.has_allocation() {
            self.open_streams(now, env);
        }
    }

    /// Updates the allocation state exposed to the paths.
    pub(super) fn update_allocations(&mut self) {
        let allocation = |client: &Client| Allocation {
            reaches: client.reaches(),
            is_mobile: client.is_mobile(),
            is_stream: client.is_stream(),
            is_retiring: self.replacement.is_draining(client.id),
        };

        let granted = self.clients.values().filter(|client| client.is_granted());
        self.allocations.granted = granted.map(|client| (client.id, allocation(client))).collect();
    }

    fn channel(&self, id: AllocationId, remote: SocketAddr) -> Option<Channel> {
        let client = self.clients.get(&id)?;
        let Access { socket, server, .. } = *client.access();
        Some(Channel { socket, server, number: client.channel(remote)? })
    }

    /// Reports the loss of an allocation and all of its channels.
    pub(super) fn report_lost(&mut self, id: AllocationId) {
        let remotes: Vec<SocketAddr> =
            self.clients.get(&id).map(|client| client.remotes().collect()).unwrap_or_default();
        for remote in remotes {
            let pair = CandidatePair { base: Base::Relay(id), remote };
            self.events.push_back(RelayEvent::Channel { pair, channel: None });
        }

        self.update_allocations();
        self.events.push_back(RelayEvent::Lost(id));
    }
}
