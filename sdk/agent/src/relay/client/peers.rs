//! Manages an allocation's permissions and channels, and sends data to its peers.
//!
//! The relay drops a peer's packets until the node has created a permission for that peer. A
//! candidate pair that will carry application data also gets a channel. Refreshing the channel
//! refreshes the permission too (RFC 8656, section 12). A peer is removed when its path closes, or
//! if nothing has been sent to it for a while.

use std::net::SocketAddr;

use meetpoint_stun::{channel_header, read_channel_data};
use web_time::{Duration, Instant};

use super::{Client, ClientEvent, Timer};
use crate::api::{Limit, Output};
use crate::env::Env;
use crate::stun::{self, TurnRequest};

/// How often a permission or channel is refreshed. A permission lasts 300 s (RFC 8656, section 9),
/// and a channel lasts longer.
pub(super) const PERMISSION_REFRESH_INTERVAL: Duration = Duration::from_secs(200);
/// A peer is removed instead of refreshed if nothing has been sent to it for this long. A pair that
/// is in use sends more than three checks in this time.
const PEER_IDLE_TIMEOUT: Duration = Duration::from_secs(80);
/// If channel numbers are scarce, a peer is already removed when its keepalive is this late.
const KEEPALIVE_MARGIN: Duration = Duration::from_secs(10);
/// The number of channels that are examined for this whenever a new one is needed.
const REVIEWS_PER_BIND: usize = 8;
/// Retry delay after a request for a permission or channel has failed.
pub(super) const PEER_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Maximum number of peer addresses per allocation. No server allows more permissions.
pub(super) const MAX_ADDRESSES: usize = 65_535;
/// Maximum number of concurrent requests. Peers that arrive together are also refreshed together,
/// and must not overflow the queues between the client and the server.
pub(super) const MAX_IN_FLIGHT: usize = 128;
/// How long a limit is the likely cause of failed connection attempts after it was reached.
const FULL_PERIOD: Duration = Duration::from_secs(15);

/// A remote address for which the client has requested a permission or a channel.
#[derive(Debug)]
pub(super) struct Peer {
    /// When something was last sent to the peer.
    last_sent: Instant,
    /// Whether a CreatePermission or ChannelBind request for the peer is queued or in flight.
    has_pending_request: bool,
    /// Whether the peer is about to be removed.
    is_released: bool,
    /// Whether the attempt to get a channel has failed. Nothing is sent to such a peer, because
    /// successful checks would make it select a pair that cannot carry data.
    is_rejected: bool,
    channel: Option<Channel>,
}

impl Peer {
    fn new(now: Instant) -> Self {
        Self {
            last_sent: now,
            has_pending_request: false,
            is_released: false,
            is_rejected: false,
            channel: None,
        }
    }

    fn mark_used(&mut self, now: Instant) {
        self.last_sent = now;
        self.is_released = false;
    }
}

#[derive(Debug, Clone, Copy)]
struct Channel {
    number: u16,
    /// Whether the server has confirmed the binding.
    is_bound: bool,
}

impl Client {
    /// Creates permissions for new peers in a single request.
    ///
    /// Peers that do not fit in the table are reported and skipped.
    pub(crate) fn permit(&mut self, env: &mut Env, now: Instant, remotes: &[SocketAddr]) {
        let mut new_peers = Vec::new();
        for &remote in remotes {
            if !self.can_reach(remote) || self.peers.contains_key(&remote) || !self.check_room(env, now) {
                continue;
            }
            self.peers.insert(remote, Peer { has_pending_request: true, ..Peer::new(now) });
            new_peers.push(remote);
        }

        if !new_peers.is_empty() {
            self.enqueue(env, now, TurnRequest::Permit(new_peers));
        }
    }

    /// Requests a channel to a peer. [`ClientEvent::Bound`] is reported once the server confirms
    /// it. Returns the channel number, unless no request was sent.
    pub(crate) fn bind(&mut self, env: &mut Env, now: Instant, remote: SocketAddr) -> Option<u16> {
        if let Some(peer) = self.peers.get_mut(&remote) {
            peer.mark_used(now);
        }
        if self.has_number(remote) || !self.can_reach(remote) {
            return None;
        }

        self.reclaim_numbers(env, now);
        if !self.check_room(env, now) {
            self.handle_bind_failed(now, remote);
            return None;
        }

        let peer = self.peers.get_or_insert_with(remote, || Peer::new(now));
        let Some(number) = self.numbers.assign(now, remote) else {
            report_full(env, now);
            self.handle_bind_failed(now, remote);
            return None;
        };
        peer.channel = Some(Channel { number, is_bound: false });
        peer.has_pending_request = true;

        self.enqueue(env, now, TurnRequest::Bind { number, peer: remote });
        self.queued.is_empty().then_some(number)
    }

    /// Removes a peer at the next timeout, which is due immediately.
    pub(crate) fn release(&mut self, now: Instant, remote: SocketAddr) {
        if self.is_granted()
            && let Some(peer) = self.peers.get_mut(&remote)
        {
            peer.is_released = true;
            self.timers.set(Timer::Peer(remote), Some(now));
        }
    }

    /// Releases some unused channels if numbers are scarce. A new path binds channels to several
    /// addresses, but soon uses only one or two of them.
    fn reclaim_numbers(&mut self, env: &Env, now: Instant) {
        let timeout = env.keepalive.interval() + KEEPALIVE_MARGIN;
        for _ in 0..REVIEWS_PER_BIND {
            let Some(remote) = self.numbers.next_to_review() else { return };
            if self.peers.get(&remote).is_some_and(|peer| now >= peer.last_sent + timeout) {
                self.release(now, remote);
            }
        }
    }

    /// Returns whether another peer can be added, and reports the limit if not.
    fn check_room(&self, env: &mut Env, now: Instant) -> bool {
        let has_room = self.peers.len().max(self.queued.len()) < MAX_ADDRESSES;
        if !has_room {
            report_full(env, now);
        }

        has_room
    }

    /// Sends a request as soon as fewer than [`MAX_IN_FLIGHT`] are in flight.
    pub(super) fn enqueue(&mut self, env: &mut Env, now: Instant, request: TurnRequest) {
        self.queued.push_back(request);
        self.send_queued(env, now);
    }

    pub(super) fn send_queued(&mut self, env: &mut Env, now: Instant) {
        while self.is_granted()
            && self.transactions.len() < MAX_IN_FLIGHT
            && let Some(request) = self.queued.pop_front()
        {
            self.start_request(env, now, request, 0);
        }

        if self.queued.is_empty() {
            self.queued.shrink_to(MAX_IN_FLIGHT);
        }
    }

    /// Returns whether a request is for a released channel. Sending it could take the number away
    /// from another peer.
    pub(super) fn is_obsolete(&self, request: &TurnRequest) -> bool {
        let TurnRequest::Bind { number, peer } = *request else { return false };
        !self.has_number(peer) || self.numbers.remote(number) != Some(peer)
    }

    /// Returns whether a channel to this peer is bound or has been requested.
    pub(crate) fn has_number(&self, remote: SocketAddr) -> bool {
        self.peers.get(&remote).is_some_and(|peer| peer.channel.is_some())
    }

    /// Returns the number of the channel to this peer, if one is bound.
    pub(crate) fn channel(&self, remote: SocketAddr) -> Option<u16> {
        let channel = self.peers.get(&remote)?.channel.filter(|channel| channel.is_bound)?;
        Some(channel.number)
    }

    /// Returns the peers that have been assigned a channel number.
    pub(crate) fn remotes(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.peers.iter().filter(|(_, peer)| peer.channel.is_some()).map(|(remote, _)| *remote)
    }

    /// Sends data to a peer, as ChannelData if a channel is bound and as a Send indication
    /// otherwise. Requests a permission first if the peer is new.
    pub(crate) fn send(&mut self, env: &mut Env, now: Instant, remote: SocketAddr, data: &[u8]) {
        if !self.is_granted() {
            return;
        }

        self.permit(env, now, &[remote]);
        let Some(peer) = self.peers.get_mut(&remote).filter(|peer| !peer.is_rejected) else { return };
        peer.mark_used(now);

        let bound_channel = peer.channel.filter(|channel| channel.is_bound);
        let payload = match (bound_channel, u16::try_from(data.len())) {
            (Some(channel), Ok(len)) => {
                // On a stream, ChannelData is padded to a multiple of four bytes.
                let padding = if self.is_stream() { data.len().next_multiple_of(4) - data.len() } else { 0 };
                [&channel_header(channel.number, len)[..], data, &[0; 3][..padding]].concat()
            }
            _ => stun::send(env.transaction_id(), remote, data),
        };

        self.transmit(env, now, payload);
    }

    /// Returns the sender and the payload of a ChannelData message from the server.
    pub(crate) fn read_channel<'a>(&self, frame: &'a [u8]) -> Option<(SocketAddr, &'a [u8])> {
        let (number, data) = read_channel_data(frame)?;
        Some((self.numbers.remote(number)?, data))
    }

    /// Marks the peer's pending request as complete and schedules the next one for `refresh_at`.
    pub(super) fn schedule_peer_refresh(&mut self, remote: SocketAddr, refresh_at: Instant) {
        if let Some(peer) = self.peers.get_mut(&remote) {
            peer.has_pending_request = false;
            self.timers.set(Timer::Peer(remote), Some(refresh_at));
        }
    }

    /// Handles a successful ChannelBind. Refreshing an existing channel produces no event.
    pub(super) fn handle_channel_bound(&mut self, remote: SocketAddr) {
        if let Some(peer) = self.peers.get_mut(&remote)
            && let Some(channel) = &mut peer.channel
            && !channel.is_bound
        {
            channel.is_bound = true;
            peer.is_rejected = false;
            self.events.push_back(ClientEvent::Bound { remote });
        }
    }

    /// Handles a failure to bind or refresh a channel.
    pub(super) fn handle_bind_failed(&mut self, now: Instant, remote: SocketAddr) {
        if let Some(peer) = self.peers.get_mut(&remote) {
            peer.is_rejected = peer.channel.is_none_or(|channel| !channel.is_bound);
        }
        self.schedule_peer_refresh(remote, now + PEER_RETRY_DELAY);
    }

    /// Refreshes a peer's permission or channel, or removes the peer if it is idle.
    pub(super) fn refresh_peer(&mut self, env: &mut Env, now: Instant, remote: SocketAddr) {
        let Some(peer) = self.peers.get_mut(&remote) else { return };
        let lacks_number = peer.is_rejected && peer.channel.is_none();
        if peer.is_released || lacks_number || now >= peer.last_sent + PEER_IDLE_TIMEOUT {
            self.remove_peer(now, remote);
            return;
        }
        if peer.has_pending_request {
            return;
        }

        peer.has_pending_request = true;
        let request = match peer.channel {
            Some(Channel { number, .. }) => TurnRequest::Bind { number, peer: remote },
            None => TurnRequest::Permit(vec![remote]),
        };
        self.enqueue(env, now, request);
    }

    fn remove_peer(&mut self, now: Instant, remote: SocketAddr) {
        if let Some(Peer { channel: Some(channel), .. }) = self.peers.remove(&remote) {
            self.numbers.release(now, channel.number);
            self.events.push_back(ClientEvent::PeerRemoved { remote });
        }
    }
}

/// Reports that an allocation has no room for another peer.
pub(super) fn report_full(env: &mut Env, now: Instant) {
    env.relay_limit = Some((Limit::RelayedPeers, now + FULL_PERIOD));
    env.push(Output::LimitReached(Limit::RelayedPeers));
}
