//! Carries the agent's datagrams over sockets, relay streams and data channels.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_agent::{Input, Socket, StreamId, StreamTransport};
use meetpoint_proto::addr;
use web_time::Instant;

use super::Driver;
use super::probe::{Probe, ProbeDatagram};
use super::relay_stream::{self, StreamEvent};
use crate::server::relay_route::RelayRoute;
use crate::socket::paths::SyntheticAddr;

impl Driver {
    pub(super) fn datagram(&mut self, socket: Socket, received: Instant, source: SocketAddr, payload: &[u8]) {
        let source = self.parts.egress.nat64.incoming(addr::unmap(source));
        self.parts.agent.handle(received, Input::Datagram { socket, source, payload });
    }

    pub(super) fn stream_event(&mut self, event: StreamEvent) {
        match event {
            StreamEvent::Opened(stream) => self.feed(Input::Stream { stream, open: true }),
            StreamEvent::Closed(stream) => {
                self.parts.mux.streams().close(stream);
                self.feed(Input::Stream { stream, open: false });
            }
            StreamEvent::Frame { stream, server, bytes, received } => {
                self.datagram(Socket::Stream(stream), received, server, &bytes);
            }
        }
    }

    /// Handles the packets that arrived before a ping. The server uses the delay of the response to
    /// pace this node's introductions.
    pub(super) fn handle_queued_packets(&mut self) {
        for _ in 0..self.parts.stun.len().max(self.streamed.len()) {
            if let Ok(datagram) = self.parts.stun.try_recv() {
                self.datagram(datagram.socket, datagram.received, datagram.source, &datagram.bytes);
            }
            if let Ok(event) = self.streamed.try_recv() {
                self.stream_event(event);
            }
            self.perform();
        }
    }

    pub(super) fn open_probe(&self, ipv6: bool) -> Option<Probe> {
        Probe::open(ipv6, Arc::clone(&self.parts.egress), self.probe_datagrams.clone(), &self.tasks)
    }

    fn probe_of(&self, socket: Socket) -> Option<&Probe> {
        if socket == Socket::Survey { self.survey.as_ref() } else { self.probe.as_ref() }
    }

    /// Passes a datagram to the agent, unless its socket was closed meanwhile.
    pub(super) fn probe_datagram(&mut self, datagram: &ProbeDatagram) {
        for socket in [Socket::Probe, Socket::Survey] {
            if self.probe_of(socket).is_some_and(|probe| probe.number() == datagram.number) {
                self.datagram(socket, datagram.received, datagram.source, &datagram.bytes);
            }
        }
    }

    pub(super) fn open_stream(&mut self, stream: StreamId, to: SocketAddr, transport: StreamTransport) {
        let polling = self.parts.shared.polls().then(|| Arc::clone(&self.closes_connections));
        let known = self.parts.servers.get(self.server).zip(self.parts.agent.relay_access(stream));
        let route =
            known.and_then(|(control, relay)| RelayRoute::new(control, relay, to, transport, polling));
        let Some(route) = route else {
            return self.feed(Input::Stream { stream, open: false });
        };

        let frames = self.parts.mux.streams().open(stream);
        let task = relay_stream::StreamTask {
            stream,
            to,
            transport,
            route,
            mux: Arc::clone(&self.parts.mux),
            events: self.stream_events.clone(),
        };
        // Not cancelled with the node: it still carries the packets that close the connections.
        self.tasks.spawn("relay stream", relay_stream::run(task, frames));
    }

    pub(super) fn transmit(&self, socket: Socket, to: SocketAddr, payload: &[u8], ttl: Option<u8>) {
        let sent = match (socket, self.probe_of(socket)) {
            (Socket::Main | Socket::Extra(_) | Socket::Probe | Socket::Survey, _)
                if self.parts.is_relay_only =>
            {
                Ok(())
            }
            (Socket::Main, _) => self.parts.mux.send_to(to, payload, ttl),
            (Socket::Extra(number), _) => self.parts.mux.punch_sockets().send_to(number, to, payload, ttl),
            (Socket::Probe | Socket::Survey, Some(probe)) => probe.send_to(to, payload),
            (Socket::Stream(stream), _) => {
                let is_sent = self.parts.mux.streams().send(stream, payload.into());
                if is_sent { Ok(()) } else { Err(io::ErrorKind::NotConnected.into()) }
            }
            (Socket::DataChannel(id), _) => {
                self.parts.mux.data_channels().send(&self.parts.mux, id, payload, payload.len());
                Ok(())
            }
            (Socket::Carrier(carrier), _) => match SyntheticAddr::from_socket_addr(to) {
                Some(peer) => self.parts.mux.send_by(&carrier, peer, payload),
                None => Ok(()),
            },
            (Socket::Probe | Socket::Survey, None) => Ok(()),
        };
        if let Err(error) = sent {
            // As if lost in the network: the agent repeats what matters.
            tracing::trace!(%to, %error, "failed to send datagram");
        }
    }
}
