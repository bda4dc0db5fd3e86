//! Routes incoming datagrams to the components that handle them.

use std::net::SocketAddr;

use meetpoint_proto::wire::TAKES_ONE_ADDRESS;
use meetpoint_proto::{ClusterNetwork, addr};
use meetpoint_stun::is_channel_data;
use web_time::Instant;

use super::Agent;
use crate::api::{Base, CandidatePair, Socket};
use crate::stun::{Class, Datagram, Method};

impl Agent {
    /// Handles a STUN message, or ChannelData that contains one.
    pub(super) fn on_datagram(&mut self, now: Instant, socket: Socket, source: SocketAddr, payload: &[u8]) {
        let source = addr::unmap(source);
        if socket == Socket::Main {
            self.on_main_datagram(source);
        }

        if payload.first().is_some_and(|first| is_channel_data(*first)) {
            return match self.relays.at(socket, source).read_channel(socket, source, payload) {
                Some((pair, data)) => self.on_relayed_data(now, pair, data),
                None => self.env.counters.unsolicited += 1,
            };
        }

        let datagram = Datagram::parse(payload);
        let Some((method, datagram)) = datagram.and_then(|datagram| Some((datagram.method()?, datagram)))
        else {
            self.env.counters.malformed += 1;
            return;
        };

        if method == Method::Binding {
            self.on_binding(now, socket, source, &datagram);
        } else {
            self.on_turn_message(now, (socket, source), &datagram);
        }
    }

    /// Handles a Binding message, which belongs to NAT discovery, a relay survey or a path.
    fn on_binding(&mut self, now: Instant, socket: Socket, source: SocketAddr, datagram: &Datagram<'_>) {
        let pair = |base| CandidatePair { base, remote: source };
        let Self { env, network, .. } = self;

        match (socket, datagram.class()) {
            (Socket::Survey | Socket::Stream(_), _) => {
                self.stale_socket.on_response(now, datagram.id(), source);
                if let Some(observations) = self.survey.answered(now, env, source, datagram) {
                    self.nat.compare(now, observations);
                }
            }
            (Socket::Probe, _) => self.nat.probe_heard(env, network, now, source, datagram),
            (Socket::Extra(number), Class::Request) if self.budget.sockets.is_open(number) => {
                self.handle_check(now, pair(Base::Extra(number)), datagram);
            }
            (Socket::Extra(number), Class::Success | Class::Error) => {
                self.handle_check_response(now, pair(Base::Extra(number)), datagram);
            }
            (Socket::Main, Class::Request) => self.handle_check(now, pair(Base::Main), datagram),
            (Socket::Main, _) if datagram.is_signal() => self.handle_signal(now, pair(Base::Main), datagram),
            (Socket::Main, Class::Indication) => {
                // Only a PUBLIC cluster rejects a node for a missing proof.
                let reports_inconclusive = self.membership.as_ref().is_some_and(|server| {
                    server.kind == ClusterNetwork::Public && server.revision >= TAKES_ONE_ADDRESS
                });
                self.nat.dialled_back(env, now, source.ip(), datagram, reports_inconclusive);
            }
            (Socket::Main, Class::Success) if self.nat.is_new_flow_response(datagram) => {
                if datagram.mapped().is_some_and(|mapped| self.nat.record_new_flow(mapped)) {
                    self.send_candidates();
                }
            }
            (Socket::Main, Class::Success | Class::Error) => {
                if !self.nat.heard(env, network, now, source, datagram) {
                    self.handle_check_response(now, pair(Base::Main), datagram);
                } else if self.membership.as_ref().is_some_and(|joined| joined.server == source.ip()) {
                    self.control.machine_responded();
                }
            }
            (Socket::Carrier(carrier), Class::Request) => {
                self.handle_check(now, pair(Base::Carrier(carrier)), datagram);
            }
            (Socket::Carrier(carrier), Class::Success | Class::Error) => {
                self.handle_check_response(now, pair(Base::Carrier(carrier)), datagram);
            }
            (Socket::DataChannel(id), Class::Request) => {
                self.handle_check(now, pair(Base::DataChannel(id)), datagram);
            }
            (Socket::DataChannel(id), Class::Success | Class::Error) => {
                self.handle_check_response(now, pair(Base::DataChannel(id)), datagram);
            }
            (Socket::Extra(_) | Socket::Carrier(_) | Socket::DataChannel(_), _) => {
                self.env.counters.unsolicited += 1;
            }
        }
    }
}
