//! Delivers each arriving datagram or message to its state machine.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_agent::{Base, CandidatePair, Input, Socket};
use meetpoint_broker::ConnId;
use meetpoint_proto::wire::ServerMessage;
use meetpoint_turn::ListenerId;

use super::world::{Arrival, CONTROL_PORT, DATA, World};

impl World {
    pub(super) fn arrive(&mut self, arrival: Arrival) {
        if let Some(node) = self.frozen_recipient(&arrival) {
            return self.nodes[node].backlog.get_or_insert_default().push(arrival);
        }

        let at = self.start + self.now;
        match arrival {
            Arrival::AtMiddlebox { site, from, to, payload } => {
                let mut middleboxes = self.sites[site].middleboxes.iter_mut().rev();
                let inside = middleboxes.try_fold(to, |to, middlebox| middlebox.inbound(self.now, from, to));
                let queued = self.sites[site].downlink.send_datagram(self.now, payload.len());

                match inside.zip(queued) {
                    Some((to, Duration::ZERO)) => self.at_host(site, from, to, &payload),
                    Some((to, queued)) => self.push(queued, Arrival::AtHost { site, from, to, payload }),
                    None => {}
                }
            }
            Arrival::AtHost { site, from, to, payload } => self.at_host(site, from, to, &payload),
            Arrival::Carried { node, carrier, from, payload } => self.carried(node, carrier, from, &payload),
            Arrival::PeerEvent(peer_event) => self.peer_event(peer_event),
            // The server is dead.
            Arrival::AtServer { .. } | Arrival::ToServer { .. } if self.introducers.is_server_dead => {}
            Arrival::ToServer { .. } if self.is_broker_stalled => {}
            Arrival::AtServerFromLan { listener, from, local, payload } => {
                self.addressed_on_lan = Some(local);
                self.arrive(Arrival::AtServer { listener, from, payload });
                self.addressed_on_lan = None;
            }
            Arrival::AtServer { listener, from, payload } => {
                self.at_server(ListenerId(listener), from, &payload);
            }
            Arrival::ControlAccepted { conn, source } => {
                self.broker.handle(at, meetpoint_broker::Input::Opened { conn, source });
                self.drain_broker();
            }
            Arrival::ControlOpened { node, conn } => {
                if self.nodes[node].conn == Some(conn) {
                    let local = SocketAddr::new(self.nodes[node].ip, 33_333);
                    let remote = SocketAddr::new(self.control_ip(node), CONTROL_PORT);
                    self.input(node, Input::ControlOpened { local, remote });
                }
            }
            Arrival::ToServer { conn, message } => {
                self.broker.handle(at, meetpoint_broker::Input::Message { conn, message });
                self.drain_broker();
            }
            Arrival::ToNode { conn, message } => self.tell_node(conn, message),
            Arrival::ClosedAtServer { conn } => {
                self.broker.handle(
                    at,
                    meetpoint_broker::Input::Closed { conn, cause: meetpoint_broker::Disconnect::Exited },
                );
                self.drain_broker();
            }
            Arrival::ClosedAtNode { conn } => {
                let node = self.conns.remove(&conn).map(|connection| connection.node);
                if let Some(node) = node.filter(|node| self.nodes[*node].conn == Some(conn)) {
                    self.nodes[node].conn = None;
                    self.input(node, Input::ControlClosed);
                }
            }
            Arrival::SocketsOpened { node, first, count } => {
                self.input(node, Input::SocketsOpened { first, count });
            }
            Arrival::AtSeed { seed, listener, from, port, payload } => {
                self.at_seed(seed, listener, from, port, &payload);
            }
            Arrival::AtRelay { from, to, payload } => self.at_relay(from, to, &payload),
            Arrival::StreamOpened { node, stream } => {
                self.input(node, Input::Stream { stream, open: true });
            }
            Arrival::Frame { node, stream, payload } => self.frame(node, stream, &payload),
            Arrival::RouteTold { node, number, hops } => self.input(node, Input::Route { number, hops }),
            Arrival::ProbeOpened { node } => {
                let port = self.nodes[node].probe;
                self.input(node, Input::ProbeOpened { port });
            }
        }
    }

    pub(super) fn tell_node(&mut self, conn: ConnId, message: ServerMessage) {
        let Some(node) = self.conns.get(&conn).map(|connection| connection.node) else { return };
        if self.nodes[node].conn != Some(conn) {
            return;
        }
        if let ServerMessage::Candidates { candidates, .. } = &message {
            self.nodes[node].may_send.extend(candidates.iter().map(|candidate| candidate.addr));
        }
        if let ServerMessage::Witness { to, .. } = &message {
            self.nodes[node].may_send.insert(*to);
        }
        if let ServerMessage::Introduction(introduction) = &message {
            let candidates = introduction.candidates.iter().map(|candidate| candidate.addr);
            self.nodes[node].may_send.extend(candidates);
            self.nodes[node].windows.extend(introduction.window);
        }
        self.input(node, Input::ControlMessage(message));
    }

    pub(super) fn at_host(&mut self, site: usize, from: SocketAddr, to: SocketAddr, payload: &[u8]) {
        if self.live.has_machine(site, to.ip()) {
            return self.live.deliver(self.now, site, from, to, payload);
        }

        let contained = self.enter_container(site, from, to);
        let mut nodes = self.nodes.iter().enumerate().filter(|(_, node)| !node.is_unplugged);
        let found = nodes.find_map(|(index, node)| {
            let port = match contained {
                Some((inside, port)) if inside == index => port,
                _ if node.container.is_none() && node.site == site && node.has_ip(to.ip()) => to.port(),
                _ => return None,
            };
            Some((index, node.socket_at(port)?))
        });
        let Some((index, socket)) = found else { return };
        if let Some(backlog) = &mut self.nodes[index].backlog {
            return backlog.push(Arrival::AtHost { site, from, to, payload: payload.to_vec() });
        }

        self.tap.iter_mut().for_each(|tap| tap.push((Some(index), from, payload.to_vec())));
        let node = &mut self.nodes[index];
        node.traffic.note_udp(1, payload);
        if !node.may_send.is_empty() {
            node.may_send.insert(from);
        }
        self.note(2 + index as u64, from, payload);
        if payload.starts_with(DATA) {
            let base = match socket {
                Socket::Extra(number) => Base::Extra(number),
                Socket::Main
                | Socket::Probe
                | Socket::Survey
                | Socket::Stream(_)
                | Socket::Carrier(_)
                | Socket::DataChannel(_) => Base::Main,
            };
            return self.quic_packet(index, CandidatePair { base, remote: from }, payload);
        }
        if socket == Socket::Main && self.channel_data(index, socket, from, payload) {
            return;
        }
        self.input(index, Input::Datagram { socket, source: from, payload });
    }

    fn at_server(&mut self, listener: ListenerId, source: SocketAddr, payload: &[u8]) {
        if self.is_stun_blocked {
            return;
        }

        self.tap.iter_mut().for_each(|tap| tap.push((None, source, payload.to_vec())));
        self.note(1, source, payload);

        let input = meetpoint_turn::Input::Datagram { listener, local: None, source, payload };
        self.stun.handle(self.start + self.now, input);
        self.drain_stun();
    }
}
