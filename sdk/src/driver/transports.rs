//! Carries the agent's datagrams over sockets, relay streams and data channels.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use meetpoint_agent::{Input, Socket, StreamId, StreamTransport};
use meetpoint_proto::addr;
use tokio::sync::mpsc;
use web_time::Instant;

use super::probe::{Probe, ProbeDatagram};
use super::relay_stream::{self, StreamEvent};
use super::routes::Routes;
use super::{Driver, STUN_BATCH};
use crate::server::relay_route::RelayRoute;
use crate::socket::demux::StunDatagram;
use crate::socket::mux::data_channels::Report;
use crate::socket::paths::SyntheticAddr;

/// The number of reads from relay streams that can wait for the driver. Reading then pauses.
const STREAM_QUEUE: usize = 256;

/// An event of the [`Transports`].
pub(super) enum TransportEvent {
    /// A datagram has arrived on the probe socket or the survey socket.
    Probe(ProbeDatagram),
    /// A route trace has completed.
    Route {
        number: u32,
        hops: Vec<Option<IpAddr>>,
    },
    Stream(StreamEvent),
    DataChannel(Report),
}

/// The transports that the agent opens on demand, and the queues on which their tasks report.
///
/// The main socket and the sockets for hole punching also carry QUIC, and belong to the [`Mux`].
///
/// [`Mux`]: crate::socket::mux::Mux
pub(super) struct Transports {
    probe: Option<Probe>,
    survey: Option<Probe>,
    probe_sender: mpsc::Sender<ProbeDatagram>,
    probe_datagrams: mpsc::Receiver<ProbeDatagram>,
    routes: Routes,
    stream_sender: mpsc::Sender<StreamEvent>,
    stream_events: mpsc::Receiver<StreamEvent>,
    data_channel_sender: mpsc::Sender<Report>,
    data_channel_reports: mpsc::Receiver<Report>,
}

impl Transports {
    pub(super) fn new() -> Self {
        let (probe_sender, probe_datagrams) = mpsc::channel(STUN_BATCH);
        let (stream_sender, stream_events) = mpsc::channel(STREAM_QUEUE);
        let (data_channel_sender, data_channel_reports) = mpsc::channel(STUN_BATCH);

        Self {
            probe: None,
            survey: None,
            probe_sender,
            probe_datagrams,
            routes: Routes::new(),
            stream_sender,
            stream_events,
            data_channel_sender,
            data_channel_reports,
        }
    }

    /// Waits for the next event. This method is cancel safe.
    pub(super) async fn next(&mut self) -> TransportEvent {
        tokio::select! {
            Some(datagram) = self.probe_datagrams.recv() => TransportEvent::Probe(datagram),
            (number, hops) = self.routes.traced() => TransportEvent::Route { number, hops },
            Some(event) = self.stream_events.recv() => TransportEvent::Stream(event),
            Some(report) = self.data_channel_reports.recv() => TransportEvent::DataChannel(report),
        }
    }

    pub(super) fn data_channel_sender(&self) -> mpsc::Sender<Report> {
        self.data_channel_sender.clone()
    }

    pub(super) fn close_probe(&mut self) {
        self.probe = None;
    }

    pub(super) fn close_survey(&mut self) {
        self.survey = None;
    }

    /// Stops accepting the events of probe sockets and data channels.
    pub(super) fn close_queues(&mut self) {
        self.probe_datagrams.close();
        self.data_channel_reports.close();
    }

    /// Stops the tasks of all relay streams.
    pub(super) fn close_streams(&mut self) {
        self.stream_events.close();
    }

    fn probe_of(&self, socket: Socket) -> Option<&Probe> {
        if socket == Socket::Survey { self.survey.as_ref() } else { self.probe.as_ref() }
    }
}

impl Driver {
    /// Passes a batch of datagrams to the agent. The buffer keeps its capacity for the next batch.
    pub(super) fn on_stun_datagrams(&mut self, datagrams: &mut Vec<StunDatagram>) {
        for datagram in datagrams.drain(..) {
            self.feed_datagram(datagram.socket, datagram.received, datagram.source, &datagram.bytes);
        }
    }

    pub(super) fn on_transport_event(&mut self, event: TransportEvent) {
        match event {
            TransportEvent::Probe(datagram) => self.on_probe_datagram(&datagram),
            TransportEvent::Route { number, hops } => self.feed(Input::Route { number, hops }),
            TransportEvent::Stream(event) => self.on_stream_event(event),
            TransportEvent::DataChannel((peer, id, event)) => {
                self.feed(Input::DataChannel { peer, id, event });
            }
        }
    }

    /// Passes a datagram to the agent, unless its socket has been closed in the meantime.
    fn on_probe_datagram(&mut self, datagram: &ProbeDatagram) {
        for socket in [Socket::Probe, Socket::Survey] {
            if self.transports.probe_of(socket).is_some_and(|probe| probe.number() == datagram.number) {
                self.feed_datagram(socket, datagram.received, datagram.source, &datagram.bytes);
            }
        }
    }

    fn feed_datagram(&mut self, socket: Socket, received: Instant, source: SocketAddr, payload: &[u8]) {
        let source = self.parts.egress.nat64.incoming(addr::unmap(source));
        self.parts.agent.handle(received, Input::Datagram { socket, source, payload });
    }

    fn on_stream_event(&mut self, event: StreamEvent) {
        match event {
            StreamEvent::Opened(stream) => self.feed(Input::Stream { stream, open: true }),
            StreamEvent::Closed(stream) => {
                self.parts.mux.streams().close(stream);
                self.feed(Input::Stream { stream, open: false });
            }
            StreamEvent::Frames { stream, server, frames, received } => {
                for frame in frames {
                    self.feed_datagram(Socket::Stream(stream), received, server, &frame);
                }
            }
        }
    }

    /// Handles the packets that arrived before a ping. The server uses the delay of the response to
    /// pace this node's introductions.
    pub(super) fn handle_queued_packets(&mut self) {
        for _ in 0..self.parts.stun.len().max(self.transports.stream_events.len()) {
            if let Ok(datagram) = self.parts.stun.try_recv() {
                self.feed_datagram(datagram.socket, datagram.received, datagram.source, &datagram.bytes);
            }
            if let Ok(event) = self.transports.stream_events.try_recv() {
                self.on_stream_event(event);
            }
            self.perform();
        }
    }

    pub(super) fn open_probe(&mut self, ipv6: bool) {
        self.transports.probe = self.bind_probe_socket(ipv6);

        let port = self.transports.probe.as_ref().and_then(Probe::port);
        self.feed(Input::ProbeOpened { port });
    }

    pub(super) fn open_survey(&mut self, ipv6: bool) {
        self.transports.survey = self.bind_probe_socket(ipv6);
    }

    fn bind_probe_socket(&self, ipv6: bool) -> Option<Probe> {
        Probe::open(ipv6, Arc::clone(&self.parts.egress), self.transports.probe_sender.clone(), &self.tasks)
    }

    pub(super) fn trace_route(&self, number: u32, to: SocketAddr, payload: Vec<u8>, max_hops: u8) {
        let task = self.transports.routes.trace(number, to, payload, max_hops, &self.parts.egress);
        self.spawn("route trace", task);
    }

    pub(super) fn open_stream(&mut self, stream: StreamId, to: SocketAddr, transport: StreamTransport) {
        let polling = self.parts.shared.polls().then(|| self.link.closes_connections());
        let known = self.parts.servers.get(self.link.server()).zip(self.parts.agent.relay_access(stream));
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
            events: self.transports.stream_sender.clone(),
        };

        // The task is not cancelled with the node, because the stream still has to carry the
        // packets that close the connections.
        self.tasks.spawn("relay stream", relay_stream::run(task, frames));
    }

    pub(super) fn transmit(&self, socket: Socket, to: SocketAddr, payload: &[u8], ttl: Option<u8>) {
        let sent = match (socket, self.transports.probe_of(socket)) {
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
            // This is treated like packet loss, because the agent retransmits what it needs.
            tracing::trace!(%to, %error, "failed to send datagram");
        }
    }
}
