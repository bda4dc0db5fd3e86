//! Performs the actions that the agent (the node's sans-I/O state machine) requests.

use std::sync::atomic::Ordering::Relaxed;

use meetpoint_agent::{Input, Output};
use meetpoint_proto::explain::RateLimited;

use super::Driver;
use crate::api::shared::NoUdp;
use crate::clock;
use crate::socket::mux::Evidence;
use crate::socket::paths::Route;

impl Driver {
    /// Performs all of the agent's pending outputs, including those that result from doing so.
    pub(super) fn perform(&mut self) {
        while let Some(output) = self.parts.agent.poll_output() {
            match output {
                Output::OpenControl { server } => self.open_control(server),
                Output::TryServer { server } => self.try_server(server),
                Output::CloseControl => self.link.close_channel(),
                Output::SendControl(message) => self.send_control(message),
                Output::Transmit { socket, to, payload, ttl } => self.transmit(socket, to, &payload, ttl),
                Output::OpenSockets { first, count, ipv6 } => {
                    let count = self.parts.mux.punch_sockets().open(first, count, ipv6, &self.tasks);
                    self.feed(Input::SocketsOpened { first, count });
                }
                Output::CloseSockets { keep } => self.parts.mux.punch_sockets().close_others(&keep),
                Output::ReplaceSocket { server } => self.parts.mux.retire_stale(server),
                Output::MapPort { wanted } => self.port_mapping.set_wanted(wanted && self.parts.maps_port),
                Output::TraceRoute { number, to, payload, most } => {
                    self.trace_route(number, to, payload, most);
                }
                Output::OpenProbe { ipv6 } => self.open_probe(ipv6),
                Output::CloseProbe => self.transports.close_probe(),
                Output::OpenSurvey { ipv6 } => self.open_survey(ipv6),
                Output::CloseSurvey => self.transports.close_survey(),
                Output::OpenStream { stream, to, transport } => self.open_stream(stream, to, transport),
                Output::CloseStream { stream } => self.parts.mux.streams().close(stream),
                Output::DataChannel { peer, id, command } => self.command_data_channel(peer, id, command),
                Output::LimitReached(limit) => self.parts.mux.limits.reached(limit),
                Output::Channel { pair, channel } => self.parts.mux.paths().set_channel(pair, channel),
                Output::Path { peer, path } => {
                    self.set_path(peer, path);
                    let is_stranded = path.is_none()
                        && (!self.parts.shared.unused(&peer) || self.parts.quic.is_accepting(&peer));
                    if is_stranded {
                        self.port_mapping.suspect_restart();
                    }
                    self.feed(Input::Stranded { peer, is_stranded });
                }
                Output::PathRecovered { peer } => self.parts.mux.paths().note_recovery(&peer),
                Output::Hear { peer, pair } => {
                    self.accept_from(peer, pair);
                    self.head_start_after_check(peer, pair);
                }
                Output::ChannelRequested { peer, pair, channel } => {
                    self.give_head_start(peer, pair, Route::Relayed(channel), Evidence::Candidate);
                }
                Output::OpenIntroducer { peer } => self.open_introducer(peer),
                Output::CloseIntroducer { peer } => self.meet.close_introducer(&peer),
                Output::ToIntroducer { peer, message } => self.send_to_introducer(peer, message),
                Output::ConnectEnded { request, result } => self.connect_ended(request, result),
                Output::Membership(membership) => self.set_membership(*membership),
                Output::FetchPass => self.fetch_pass(),
                Output::Permit { peer, permit } => self.parts.shared.set_permit(&peer, *permit),
                Output::RateLimited { peer, limit } => {
                    self.parts.shared.set_rate_limited(&peer, RateLimited { limit, at: clock::now() });
                }
                Output::RelayQuota { exhausted } => self.set_relay_quota(exhausted),
                Output::Rules(has_rules) => self.set_has_rules(has_rules),
                Output::Room { room, news } => self.on_room_update(&room, news),
                Output::Lease { lease, news } => self.on_lease_update(lease, news),
                Output::Event(event) => self.publish(event),
                Output::Ended(ended) => self.end(ended),
            }
        }

        self.share_obstacles();
    }

    /// Publishes the conditions that can explain a failed connection attempt.
    fn share_obstacles(&self) {
        let blocked = self.parts.agent.blocked_udp_port().map(NoUdp::Blocked);
        self.parts.shared.set_no_udp(self.parts.is_relay_only.then_some(NoUdp::RelayOnly).or(blocked));
        self.parts.shared.set_has_relay(self.parts.agent.has_relay());
        self.parts.shared.is_server_overdue.store(self.parts.agent.is_server_overdue(), Relaxed);
    }

    fn set_relay_quota(&self, exhausted: bool) {
        self.parts.shared.set_over_relay_quota(exhausted);
        if exhausted {
            tracing::warn!(
                "this user's daily relay quota is used up; only direct connections work until midnight UTC, \
                 or until the operator raises the quota"
            );
        }
    }
}
