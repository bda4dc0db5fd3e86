//! The node's main socket, which is shared by STUN, connectivity checks and QUIC.
//!
//! A connectivity check only creates a NAT mapping for its source port, so data for the peer has to
//! be sent from that same port.
//!
//! Underneath, there is one IPv4 socket and, if the system supports it, one IPv6-only socket. A
//! dual-stack socket would save a file descriptor, but a node in a PRIVATE cluster must be able to
//! run without binding to IPv6 at all. The per-packet options that hole punching needs also differ
//! between the two address families.
//!
//! Reads are driven by QUIC. [`Mux`] returns packets from verified peers to QUIC, labeled with the
//! peer's synthetic address ([`crate::socket::paths`]), and sends all STUN messages to the driver
//! through a bounded channel. Everything else is dropped and counted, except for the [first
//! packets](early) of a handshake.
//!
//! **Socket errors are never returned to QUIC**, because they would close a connection or the whole
//! endpoint. If a network becomes unreachable, the agent replaces the path, and QUIC retransmits
//! the data that was lost in the meantime. The only error that is propagated is a runtime shutdown.
//! A socket that keeps failing is [replaced](replace).

use std::fmt;
use std::future::Future;
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use meetpoint_agent::{Channel, Limit, Socket as Base, StreamId};
use meetpoint_proto::stun::is_stun;
use meetpoint_proto::{NodeId, addr};
use meetpoint_stun::{CHANNEL_HEADER_LEN, read_channel_data};
use parking_lot::Mutex;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::sync::mpsc;
use web_time::Instant;

use super::batch::{self, BatchSocket};
use super::demux::{self, StunDatagram, Tally};
use super::forward::Forwarding;
use super::jumbo::{BASE_PACKET_LEN, JUMBO_PACKET_LEN};
use super::last_packet;
use super::paths::{PathTable, Route, Sending, Sources, SyntheticAddr};
use super::pieces::Pieces;
use super::punch_sockets::{PunchSockets, ReceivedDatagram};
use super::receive::MAX_READ_FAILURES;
use super::relay::{self, ReceiveQueue, StreamQueues};
use crate::clock;
use crate::limits::LimitLog;
use crate::network::egress::Egress;

pub(crate) mod data_channels;
mod early;
#[cfg_attr(target_family = "wasm", path = "mux/family/web.rs")]
mod family;
mod forwarded;
mod head_start;
mod replace;
#[cfg(not(target_family = "wasm"))]
mod send_buffer;
mod stats;
mod unbatch;

use data_channels::DataChannels;
use early::EarlyPackets;
pub(crate) use family::BindError;
use family::{Family, host_has_ipv6};
pub(crate) use head_start::Evidence;
use head_start::HeadStarts;
use replace::{Fault, Waiters};
use stats::Counters;
pub use stats::SocketStats;
use unbatch::Unbatcher;

/// The queue of STUN messages for the driver has one place for this many of the node's `max_peers`.
const PEERS_PER_QUEUED_STUN: usize = 4;
/// The smallest capacity of that queue. Punching one hole takes tens of messages.
const MIN_STUN_QUEUE: usize = 256;

/// Failed reads in a row before the socket yields; each consumed one queued error.
const MAX_FAILED_READS: usize = 32;

/// Where to bind. Port 0 takes a free one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BindAddrs {
    /// The IPv4 side.
    pub(crate) v4: SocketAddrV4,
    /// The IPv6 side; `None` binds none.
    pub(crate) v6: Option<SocketAddrV6>,
}

/// The socket pair. One QUIC endpoint runs on it, and the driver sends its STUN by it.
#[derive(Debug)]
pub(crate) struct Mux {
    v4: Family,
    v6: Option<Family>,
    paths: Arc<PathTable>,
    stun: mpsc::Sender<StunDatagram>,
    punch_sockets: PunchSockets,
    /// Packets for QUIC that have arrived at the extra sockets.
    arrived: Mutex<mpsc::Receiver<ReceivedDatagram>>,
    egress: Arc<Egress>,
    counters: Counters,
    pub(crate) limits: Arc<LimitLog>,
    /// Packets that did not fit into the buffer in which they arrived: from a relay, or in pieces.
    relayed: ReceiveQueue,
    early: EarlyPackets,
    head_starts: HeadStarts,
    pieces: Pieces,
    unbatcher: Mutex<Unbatcher>,
    /// The streams to a relay.
    streams: StreamQueues,
    data_channels: DataChannels,
    forwarding: Forwarding,
    /// This node's own synthetic address. QUIC sends to IPv6 addresses only if its socket has one.
    local: SyntheticAddr,
    /// Which family is read first; it alternates, so that neither starves the other.
    v6_first: AtomicBool,
    /// Whether the sockets have moved to another runtime.
    has_moved: AtomicBool,
    waiters: Waiters,
}

impl Mux {
    /// Binds the pair for node `local`; its STUN comes out of the returned channel.
    ///
    /// A host without IPv6 gets only the IPv4 side.
    ///
    /// # Errors
    /// If an address cannot be bound; nothing stays bound then.
    pub(crate) fn bind(
        addrs: BindAddrs,
        local: &NodeId,
        paths: Arc<PathTable>,
        egress: Arc<Egress>,
    ) -> Result<(Arc<Self>, mpsc::Receiver<StunDatagram>), BindError> {
        let (sender, receiver) =
            mpsc::channel((paths.max_peers() / PEERS_PER_QUEUED_STUN).max(MIN_STUN_QUEUE));
        let v4 = Family::bind(addrs.v4.into())?;
        let v6 = match addrs.v6 {
            Some(addr) if host_has_ipv6() => Some(Family::bind(addr.into())?),
            Some(_) => {
                tracing::info!("IPv6 is not available on this host");
                None
            }
            None => None,
        };
        // The kernel only combines packets if the socket has enabled GRO.
        let has_gro = std::iter::once(&v4).chain(&v6).any(|family| family.max_receive_segments() > 1);
        let max_batch_len = if has_gro { u16::MAX } else { JUMBO_PACKET_LEN };

        let (punch_sockets, arrived) = PunchSockets::new(Arc::clone(&egress), sender.clone());
        let mux = Self {
            punch_sockets,
            arrived: Mutex::new(arrived),
            v4,
            v6,
            paths,
            stun: sender,
            egress,
            counters: Counters::default(),
            limits: Arc::default(),
            relayed: ReceiveQueue::default(),
            early: EarlyPackets::default(),
            head_starts: HeadStarts::default(),
            pieces: Pieces::default(),
            unbatcher: Mutex::new(Unbatcher::new(max_batch_len.into())),
            streams: StreamQueues::default(),
            data_channels: DataChannels::default(),
            forwarding: Forwarding::default(),
            local: SyntheticAddr::of(local),
            v6_first: AtomicBool::new(false),
            has_moved: AtomicBool::new(false),
            waiters: Waiters::default(),
        };
        Ok((Arc::new(mux), receiver))
    }

    /// The addresses bound: IPv4, then IPv6 if there is one.
    pub(crate) fn local_addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.families().filter_map(Family::local_addr)
    }

    /// Closes all sockets and streams, so that the ports are free even if the application still holds handles of the node.
    pub(crate) fn close(&self) {
        self.data_channels.close_all(self);
        self.families().for_each(Family::close);
        self.punch_sockets.close_others(&[]);
        self.streams.close_all();
    }

    /// The paths QUIC's datagrams take.
    pub(crate) fn paths(&self) -> &Arc<PathTable> {
        &self.paths
    }

    /// The extra sockets.
    pub(crate) fn punch_sockets(&self) -> &PunchSockets {
        &self.punch_sockets
    }

    /// Sends one datagram of the driver's, without waiting. With a `ttl` it gets no farther than so many routers.
    ///
    /// # Errors
    /// The operating system's error, `WouldBlock` included; `Unsupported` for IPv6 without IPv6; the gate's refusal. The datagram is then
    /// lost, as any may be.
    pub(crate) fn send_to(&self, remote: SocketAddr, bytes: &[u8], ttl: Option<u8>) -> io::Result<()> {
        let remote = self.egress.nat64.outgoing(addr::unmap(remote));
        let family = self.family_of(remote).ok_or(io::ErrorKind::Unsupported)?;
        family.socket()?.send_to(&self.egress, remote, bytes, ttl)
    }

    /// The streams that relayed data goes by.
    pub(crate) fn streams(&self) -> &StreamQueues {
        &self.streams
    }

    /// Takes a frame of a stream to a relay and gives QUIC's packets to QUIC. False if the frame is for the driver.
    pub(crate) fn take_frame(&self, stream: StreamId, server: SocketAddr, frame: &[u8]) -> bool {
        let Some((number, data)) = read_channel_data(frame).filter(|(_, data)| !is_stun(data)) else {
            return false;
        };
        let channel = Channel { socket: Base::Stream(stream), server, number };
        let sources = self.paths.sources();
        self.hold_early(&sources, Route::Relayed(channel), data);
        match sources.peer_for_channel(channel) {
            Some(sender) => {
                count(&self.counters.quic, 1);
                self.relayed.push(sender, data);
            }
            None => count(&self.counters.unverified, 1),
        }
        true
    }

    /// Hands QUIC a packet as if it had arrived from `peer`.
    pub(crate) fn deliver(&self, peer: SyntheticAddr, packet: &[u8]) {
        self.relayed.push(peer, packet);
    }

    /// The counts so far.
    pub(crate) fn stats(&self) -> SocketStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.counters;
        SocketStats {
            quic: read(&counters.quic),
            stun: read(&counters.stun),
            stun_dropped: read(&counters.stun_dropped),
            unverified: read(&counters.unverified),
            stray: read(&counters.stray),
            no_path: read(&counters.no_path),
            send_failed: read(&counters.send_failed),
            receive_failed: read(&counters.receive_failed),
            blocked: self.egress.blocked(),
            carried: read(&counters.carried),
        }
    }

    fn families(&self) -> impl Iterator<Item = &Family> {
        std::iter::once(&self.v4).chain(&self.v6)
    }

    fn family_of(&self, remote: SocketAddr) -> Option<&Family> {
        match remote {
            SocketAddr::V4(_) => Some(&self.v4),
            SocketAddr::V6(_) => self.v6.as_ref(),
        }
    }

    /// Waits until each socket that is full has room again, or has been retired.
    async fn writable(self: Arc<Self>) -> io::Result<()> {
        for family in self.families().filter(|family| family.is_full()) {
            let retired = self.waiters.writers.notified();
            tokio::select! {
                biased;
                outcome = family.room() => outcome?,
                () = retired => {}
            }
        }

        Ok(())
    }

    fn send_by_route(&self, route: Route, transmit: &Transmit<'_>) -> io::Result<()> {
        match route {
            Route::Direct(remote) => self.send_direct(remote, transmit),
            Route::Relayed(channel) => self.send_relayed(channel, transmit),
            Route::DataChannel(id) => {
                let segment_len = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
                self.data_channels.send(self, id, transmit.contents, segment_len);
                Ok(())
            }
            Route::Forwarded { carrier, to } => self.send_forwarded(&carrier, to, transmit),
        }
    }

    /// Sends one packet of a transmit.
    fn send_in_pieces(&self, route: Route, packet: &[u8], of: &Transmit<'_>) -> io::Result<()> {
        let (pieces, piece_len) = self.pieces.split(packet);
        pieces.chunks(piece_len * self.max_transmit_segments()).try_for_each(|contents| {
            let segment_size = Some(piece_len).filter(|len| *len < contents.len());
            self.send_by_route(route, &Transmit { contents, segment_size, ..of.clone() })
        })
    }

    fn send_direct(&self, remote: SocketAddr, transmit: &Transmit<'_>) -> io::Result<()> {
        if self.family_of(remote).is_none() {
            count(&self.counters.no_path, 1);
            return Ok(());
        }
        if self.egress.check(remote).is_err() || self.punch_sockets.try_send(remote, transmit) {
            return Ok(());
        }
        batch::send(
            self,
            &Transmit { destination: self.egress.nat64.outgoing(remote), src_ip: None, ..transmit.clone() },
        )
    }

    /// A batch leaves as one, each of its packets behind a header of its own.
    fn send_relayed(&self, channel: Channel, transmit: &Transmit<'_>) -> io::Result<()> {
        let segment = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        match channel.socket {
            Base::Main => {
                let contents = relay::wrap_for_channel(channel.number, transmit.contents, segment);
                let segment_size = transmit.segment_size.map(|size| size + CHANNEL_HEADER_LEN);
                self.send_direct(
                    channel.server,
                    &Transmit { contents: &contents, segment_size, ..transmit.clone() },
                )
            }
            Base::Stream(stream) => {
                for packet in transmit.contents.chunks(segment) {
                    if !self.streams.send(stream, relay::frame(channel.number, packet)) {
                        count(&self.counters.send_failed, 1);
                    }
                }
                Ok(())
            }
            Base::Probe | Base::Survey | Base::Extra(_) | Base::Carrier(_) | Base::DataChannel(_) => Ok(()),
        }
    }

    /// Receives batches of QUIC packets, each from one peer.
    fn poll_batches(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let batches = ready!(self.poll_sockets(cx, buffers, metas))?;

        let sources = self.paths.sources();
        for (buffer, meta) in buffers.iter_mut().zip(metas).take(batches).filter(|(_, meta)| meta.len > 0) {
            sources.count_received(meta.addr);
            self.pieces.extract(buffer, meta, |sender, packet| self.relayed.push(sender, packet));
        }

        Poll::Ready(Ok(batches))
    }

    /// Returns as soon as one socket has something. QUIC calls again until both are pending and have its waker.
    fn poll_sockets(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(messages) = self.poll_extra(cx, bufs, meta) {
            return Poll::Ready(Ok(messages));
        }
        if let Poll::Ready(messages) = self.relayed.poll(cx, bufs, meta) {
            return Poll::Ready(Ok(messages));
        }

        self.waiters.reader.register(cx.waker());
        let Some(v6) = &self.v6 else {
            return self.poll_family(&self.v4, cx, bufs, meta);
        };
        let pair =
            if self.v6_first.fetch_xor(true, Ordering::Relaxed) { [v6, &self.v4] } else { [&self.v4, v6] };
        for family in pair {
            if let Poll::Ready(outcome) = self.poll_family(family, cx, bufs, meta) {
                return Poll::Ready(outcome);
            }
        }
        Poll::Pending
    }

    fn poll_family(
        &self,
        family: &Family,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let Ok(socket) = family.socket() else { return Poll::Pending };
        let mut last_error = io::ErrorKind::WouldBlock.into();
        for _ in 0..MAX_FAILED_READS {
            ready!(socket.poll_recv_ready(cx))?;
            match family.try_receive(buffers, metas) {
                Ok(messages) => {
                    family.clear_read_failures();
                    self.sort_batch(&mut buffers[..messages], &mut metas[..messages]);
                    return Poll::Ready(Ok(messages));
                }
                // Readiness was stale; asking again registers the waker.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => {
                    count(&self.counters.receive_failed, 1);
                    tracing::trace!(%error, "receive failed");
                    last_error = error;
                }
            }
        }

        // `WouldBlock` counts too, because a socket that was shut down is reported as ready forever.
        if family.add_read_failures(MAX_FAILED_READS) >= MAX_READ_FAILURES {
            self.retire(family, Fault::Unreadable(last_error));
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// One datagram that has arrived at an extra socket.
    fn poll_extra(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<usize> {
        let mut arrived = self.arrived.lock();
        let (Some(buffer), Some(meta)) = (buffers.first_mut(), metas.first_mut()) else {
            return Poll::Pending;
        };
        while let Some((source, bytes)) = ready!(arrived.poll_recv(cx)) {
            let len = bytes.len();
            if let Some(place) = buffer.get_mut(..len) {
                place.copy_from_slice(&bytes);
                *meta = RecvMeta { addr: source, len, stride: len, ..RecvMeta::default() };
                self.sort_batch(&mut buffers[..1], &mut metas[..1]);
                return Poll::Ready(1);
            }
        }
        Poll::Pending
    }

    /// Leaves only QUIC's packets in the batch. Buffers without any stay, with length zero, so that QUIC's own limit on work per
    /// turn also holds under a flood of other datagrams.
    fn sort_batch(&self, buffers: &mut [IoSliceMut<'_>], metas: &mut [RecvMeta]) {
        let received = clock::now();
        let sources = self.paths.sources();
        for (buffer, meta) in buffers.iter_mut().zip(metas) {
            meta.addr = self.egress.nat64.incoming(meta.addr);
            let source = meta.addr;
            if self.data_channels.extract(self, &sources, buffer, meta) {
                continue;
            }
            self.hold_first_early(&sources, buffer, meta);
            if sources.is_relay(addr::unmap(source)) {
                let tally = self.sort_relayed(&sources, buffer, meta, received);
                self.count_all(tally);
                continue;
            }
            let on_stun = |bytes: &[u8]| {
                self.pass_stun(StunDatagram { socket: Base::Main, source, bytes: bytes.into(), received });
            };
            let on_forwarded = |sender, bytes: &[u8]| self.take_forwarded(&sources, sender, bytes, received);
            let tally = demux::sort(buffer, meta, sources.peer_for_source(source), on_stun, on_forwarded);
            self.count_all(tally);
        }
    }

    /// Gives a message to the driver, if that keeps up.
    fn pass_stun(&self, message: StunDatagram) {
        if self.stun.try_send(message).is_err() {
            count(&self.counters.stun_dropped, 1);
            if !self.stun.is_closed() {
                self.limits.reached(Limit::CheckQueue);
            }
        }
    }

    fn sort_relayed(
        &self,
        sources: &Sources<'_>,
        buffer: &mut [u8],
        meta: &mut RecvMeta,
        received: Instant,
    ) -> Tally {
        let source = meta.addr;
        let server = addr::unmap(source);
        demux::sort_relayed(
            buffer,
            meta,
            |number| sources.peer_for_channel(Channel { socket: Base::Main, server, number }),
            |bytes| {
                self.pass_stun(StunDatagram { socket: Base::Main, source, bytes: bytes.into(), received });
            },
            |sender, packet| self.relayed.push(sender, packet),
        )
    }

    fn count_all(&self, tally: Tally) {
        count(&self.counters.quic, tally.quic);
        count(&self.counters.stun, tally.stun);
        count(&self.counters.unverified, tally.unverified);
        count(&self.counters.stray, tally.stray);
    }
}

impl BatchSocket for Mux {
    fn send_batch(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let remote = transmit.destination;
        match self.family_of(remote).map(|family| family.try_send(transmit)) {
            Some(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
            Some(Err(error)) => {
                count(&self.counters.send_failed, 1);
                tracing::trace!(%remote, %error, "send failed");
            }
            Some(Ok(())) | None => {}
        }
        Ok(())
    }

    fn move_to_current_runtime(&self) {
        if !self.has_moved.swap(true, Ordering::Relaxed)
            && let Err(error) = self.families().try_for_each(Family::move_to_current_runtime)
        {
            tracing::warn!(%error, "failed to keep the UDP socket open while the runtime shuts down");
        }
    }
}

impl AsyncUdpSocket for Mux {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Poller { mux: self, wait: None, has_moved: false })
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        last_packet::note(transmit);
        let packet_len = transmit.segment_size.unwrap_or(transmit.contents.len());

        let sending = self.paths.route(transmit.destination, transmit.contents.len());
        let Some(Sending { route, is_jumbo, may_batch }) = sending else {
            let peer = SyntheticAddr::from_socket_addr(transmit.destination);
            let mut packets = transmit.contents.chunks(packet_len.max(1));
            if !peer.is_some_and(|peer| packets.all(|packet| self.send_ahead(peer, packet))) {
                count(&self.counters.no_path, 1);
            }
            return Ok(());
        };

        let fits = is_jumbo || packet_len <= BASE_PACKET_LEN.into();
        if fits && may_batch {
            return self.send_by_route(route, transmit);
        }

        // If the socket is full midway, QUIC sends all again, and the peer drops the duplicates.
        if fits {
            return batch::unbatched(transmit).try_for_each(|packet| self.send_by_route(route, &packet));
        }
        transmit
            .contents
            .chunks(packet_len)
            .try_for_each(|packet| self.send_in_pieces(route, packet, transmit))
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.unbatcher.lock().poll(bufs, meta, |buffers, metas| self.poll_batches(cx, buffers, metas))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local.socket_addr())
    }

    /// The least of both sockets, since either may send a batch.
    fn max_transmit_segments(&self) -> usize {
        self.families().map(Family::max_transmit_segments).min().unwrap_or(1)
    }

    fn may_fragment(&self) -> bool {
        self.families().any(Family::may_fragment)
    }
}

fn count(counter: &AtomicU64, datagrams: u64) {
    if datagrams > 0 {
        counter.fetch_add(datagrams, Ordering::Relaxed);
    }
}

type Writable = Pin<Box<dyn Future<Output = io::Result<()>> + Send + Sync>>;

/// Wakes one of QUIC's tasks when the sockets take datagrams again. Each task has a future of its own, because a socket that is
/// polled directly keeps one waker only, and a connection that is not woken would never send again.
struct Poller {
    mux: Arc<Mux>,
    wait: Option<Writable>,
    has_moved: bool,
}

impl UdpPoller for Poller {
    fn poll_writable(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { mux, wait, has_moved } = self.get_mut();
        if !mux.families().any(Family::is_full) {
            *wait = None;
            return Poll::Ready(Ok(()));
        }

        if !*has_moved && mux.has_moved.load(Ordering::Relaxed) {
            // The previous runtime would never complete this future.
            *wait = None;
            *has_moved = true;
        }

        let future = wait.get_or_insert_with(|| Box::pin(Arc::clone(mux).writable()));
        let outcome = ready!(future.as_mut().poll(cx));
        *wait = None;
        Poll::Ready(outcome)
    }
}

impl fmt::Debug for Poller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Poller").finish_non_exhaustive()
    }
}
