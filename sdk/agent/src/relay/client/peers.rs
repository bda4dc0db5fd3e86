//! Manages an allocation's permissions and channels, and sends data to its peers.
//!
//! The relay drops a peer's packets until the node has created a permission for that peer. A
//! candidate pair that will carry application data also gets a channel. Refreshing the channel
//! refreshes the permission too (RFC 8656, section 12). A peer is removed if nothing has been sent
//! to it for a while.

use std::net::SocketAddr;

use meetpoint_stun::{channel_header, read_channel_data};
use web_time::{Duration, Instant};

use super::{Client, ClientEvent, Timer};
use crate::env::Env;
use crate::stun::{self, TurnRequest};

/// How often a permission or channel is refreshed. A permission lasts 300 s (RFC 8656, section 9),
/// and a channel lasts longer.
pub(super) const PERMISSION_REFRESH_INTERVAL: Duration = Duration::from_secs(200);
/// A peer is removed instead of refreshed if nothing has been sent to it for this long. A pair that
/// is in use sends more than three checks in this time.
const PEER_IDLE_TIMEOUT: Duration = Duration::from_secs(80);
/// Maximum number of channel numbers to remember for removed peers. The server keeps a channel for
/// ten minutes and rejects a different number for the same peer during that time.
const MAX_PAST_CHANNELS: usize = 64;
/// Retry delay after a request for a permission or channel has failed.
pub(super) const PEER_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Maximum number of peers per allocation. The server allows 128 permissions.
pub(super) const MAX_PEERS: usize = 96;
/// The lowest valid channel number.
pub(super) const FIRST_CHANNEL: u16 = 0x4000;
/// The range of valid channel numbers (RFC 8656, section 12).
const CHANNEL_NUMBERS: std::ops::RangeInclusive<u16> = FIRST_CHANNEL..=0x4FFF;

/// A remote address for which the client has requested a permission or a channel.
#[derive(Debug)]
pub(super) struct Peer {
    /// When something was last sent to the peer.
    last_sent: Instant,
    /// Whether a CreatePermission or ChannelBind request for the peer is in flight.
    has_pending_request: bool,
    channel: Option<Channel>,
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
    /// Peers that do not fit in the table are skipped, so their checks get no response.
    pub(crate) fn permit(&mut self, env: &mut Env, now: Instant, remotes: &[SocketAddr]) {
        let mut new_peers = Vec::new();
        for &remote in remotes {
            if !self.can_reach(remote) || self.peers.contains_key(&remote) || self.peers.len() >= MAX_PEERS {
                continue;
            }
            self.peers.insert(remote, Peer { last_sent: now, has_pending_request: true, channel: None });
            new_peers.push(remote);
        }

        if !new_peers.is_empty() {
            self.start_request(env, now, TurnRequest::Permit(new_peers), 0);
        }
    }

    /// Requests a channel to a peer. [`ClientEvent::Bound`] is reported once the server confirms
    /// it. Returns the channel number, unless no request was sent.
    pub(crate) fn bind(&mut self, env: &mut Env, now: Instant, remote: SocketAddr) -> Option<u16> {
        if !self.can_reach(remote) || (self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&remote)) {
            return None;
        }

        let peer = self
            .peers
            .get_or_insert(remote, Peer { last_sent: now, has_pending_request: false, channel: None });
        peer.last_sent = now;
        if peer.channel.is_some() {
            return None;
        }

        let number = self.take_past_number(remote).or_else(|| self.next_free_number())?;
        if let Some(peer) = self.peers.get_mut(&remote) {
            peer.channel = Some(Channel { number, is_bound: false });
            peer.has_pending_request = true;
        }
        self.numbers.insert(number, remote);

        self.start_request(env, now, TurnRequest::Bind { number, peer: remote }, 0);
        Some(number)
    }

    /// Returns the number of the channel to this peer, if one is bound.
    pub(crate) fn channel(&self, remote: SocketAddr) -> Option<u16> {
        let channel = self.peers.get(&remote)?.channel.filter(|channel| channel.is_bound)?;
        Some(channel.number)
    }

    /// Returns the peers that have been assigned a channel number.
    pub(crate) fn remotes(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.numbers.values().copied()
    }

    /// Reclaims a removed peer's old channel number, unless the number has been reused.
    fn take_past_number(&mut self, remote: SocketAddr) -> Option<u16> {
        let index = self.past_channels.iter().position(|(peer, _)| *peer == remote)?;
        let (_, number) = self.past_channels.remove(index)?;
        if self.numbers.contains_key(&number) { None } else { Some(number) }
    }

    /// Returns the next unused channel number.
    ///
    /// Numbers are assigned round-robin, because the server reserves a number for its peer for ten
    /// minutes, plus five more after the channel expires (RFC 8656, section 12).
    fn next_free_number(&mut self) -> Option<u16> {
        for _ in CHANNEL_NUMBERS {
            let number = self.next_number;
            self.next_number = if number == *CHANNEL_NUMBERS.end() { FIRST_CHANNEL } else { number + 1 };
            if !self.numbers.contains_key(&number) {
                return Some(number);
            }
        }

        None
    }

    /// Sends data to a peer, as ChannelData if a channel is bound and as a Send indication
    /// otherwise. Requests a permission first if the peer is new.
    pub(crate) fn send(&mut self, env: &mut Env, now: Instant, remote: SocketAddr, data: &[u8]) {
        if !self.is_granted() {
            return;
        }

        self.permit(env, now, &[remote]);
        let Some(peer) = self.peers.get_mut(&remote) else { return };
        peer.last_sent = now;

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
        Some((*self.numbers.get(&number)?, data))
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
            self.events.push_back(ClientEvent::Bound { remote });
        }
    }

    /// Refreshes a peer's permission or channel, or removes the peer if it is idle.
    pub(super) fn refresh_peer(&mut self, env: &mut Env, now: Instant, remote: SocketAddr) {
        let Some(peer) = self.peers.get_mut(&remote) else { return };
        if now >= peer.last_sent + PEER_IDLE_TIMEOUT {
            self.remove_peer(remote);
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
        self.start_request(env, now, request, 0);
    }

    fn remove_peer(&mut self, remote: SocketAddr) {
        if let Some(Peer { channel: Some(channel), .. }) = self.peers.remove(&remote) {
            self.numbers.remove(&channel.number);
            self.past_channels.push_front((remote, channel.number));
            self.past_channels.truncate(MAX_PAST_CHANNELS);
            self.events.push_back(ClientEvent::PeerRemoved { remote });
        }
    }
}
