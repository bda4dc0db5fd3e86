//! A single TURN allocation with its permissions and channels.
//!
//! Expired entries stay in the maps until the allocation's timer prunes them. This is harmless,
//! because every lookup checks the expiry time.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::explain::RelayLimit;

use crate::auth::Credential;
use crate::budget::Rate;
use crate::config::Transport;
use crate::counters::Traffic;
use crate::five_tuple::FiveTuple;
use crate::holder::Holder;
use crate::message::TransactionId;
use crate::relay::expiring_map::ExpiringMap;
use crate::relay::icmp;
use crate::relay::mobility::MobilitySecret;
use crate::relay::offload::PACKETS_PER_SAMPLE;
use crate::relay::opening::Opening;
use crate::relay::quota::{Denial, Quota, QuotaShare};
use crate::relay::rate::Meters;
use crate::relay::{CHANNEL_LIFETIME, Family, PERMISSION_LIFETIME, RelayId, RelayLimits};
use crate::response::TurnError;

/// The requests for permissions and channels that a node may send on top of its source's budget.
/// It needs several for each peer, and all peers return together after a restart.
const NODE_REQUEST_RATE: Rate = Rate::new(4_000, 16_000);

/// An allocation (RFC 8656, section 3.2).
pub(crate) struct Allocation {
    pub(crate) tuple: FiveTuple,
    pub(crate) transport: Transport,
    pub(crate) credential: Credential,
    pub(crate) holder: Holder,
    pub(crate) created: Instant,
    /// The transaction id of the Allocate request, so that a retransmission gets the same response.
    pub(crate) transaction_id: TransactionId,
    pub(crate) has_fingerprint: bool,
    /// The pending step, while the Allocate has no response yet.
    pub(crate) opening: Option<Opening>,
    /// By [`Family::index`].
    pub(crate) sockets: [Option<RelayId>; 2],
    /// The address family that was requested too and is not available, and why.
    pub(crate) address_error: Option<(Family, TurnError)>,
    pub(crate) reservation_token: Option<[u8; 8]>,
    /// Set if the allocation can follow its client to another address ([`crate::relay::mobility`]).
    pub(crate) mobility: Option<MobilitySecret>,
    pub(crate) expires: Instant,
    /// The lifetime in the response to Allocate.
    pub(crate) lifetime_s: u32,
    /// When the allocation's timer fires next.
    pub(crate) due: Instant,
    pub(crate) to_peer: Traffic,
    pub(crate) to_client: Traffic,
    /// The bytes of both directions that are in a [`crate::Usage`] already.
    pub(crate) reported_bytes: [u64; 2],
    /// A sample before this time shows that the allocation is busy ([`crate::relay::offload`]).
    pub(crate) busy_until_ns: u64,
    /// The earliest time for the next [notice](crate::relay::rate_notice) about a rate limit.
    pub(crate) next_notice_ns: u64,
    /// A permission covers all ports of an IP address (RFC 8656, section 9).
    permissions: ExpiringMap<IpAddr, ()>,
    channels: ExpiringMap<u16, SocketAddr>,
    /// The inverse of `channels`.
    by_peer: ExpiringMap<SocketAddr, u16>,
    /// When the bucket for [`NODE_REQUEST_RATE`] is empty.
    requests_empty_ns: u64,
    /// When the bucket of the allocation's own rate is empty.
    empty_ns: u64,
    /// When the bucket for ICMP messages is empty.
    icmp_empty_ns: u64,
    share: QuotaShare,
}

/// The initial values of an allocation.
pub(crate) struct NewAllocation {
    pub(crate) tuple: FiveTuple,
    pub(crate) transport: Transport,
    pub(crate) credential: Credential,
    pub(crate) holder: Holder,
    pub(crate) created: Instant,
    pub(crate) transaction_id: TransactionId,
    pub(crate) has_fingerprint: bool,
    pub(crate) lifetime_s: u32,
    pub(crate) mobility: Option<MobilitySecret>,
}

impl Allocation {
    /// An allocation without sockets. If it has none by `expires`, it ends.
    pub(crate) fn new(new: NewAllocation, share: QuotaShare, expires: Instant) -> Self {
        Self {
            tuple: new.tuple,
            transport: new.transport,
            credential: new.credential,
            holder: new.holder,
            created: new.created,
            transaction_id: new.transaction_id,
            has_fingerprint: new.has_fingerprint,
            opening: None,
            sockets: [None; 2],
            address_error: None,
            reservation_token: None,
            mobility: new.mobility,
            expires,
            lifetime_s: new.lifetime_s,
            due: expires,
            to_peer: Traffic::default(),
            to_client: Traffic::default(),
            reported_bytes: [0; 2],
            busy_until_ns: 0,
            next_notice_ns: 0,
            permissions: ExpiringMap::new(),
            channels: ExpiringMap::new(),
            by_peer: ExpiringMap::new(),
            empty_ns: 0,
            requests_empty_ns: 0,
            icmp_empty_ns: 0,
            share,
        }
    }

    /// True for a node's allocation that has no permission.
    pub(crate) fn is_evictable(&self) -> bool {
        self.holder != Holder::Other && self.opening.is_none() && self.permissions.len() == 0
    }

    /// Charges the allocation to another source's quotas, unless those are used up.
    pub(crate) fn move_quota(&mut self, source: SocketAddr, limits: &RelayLimits) -> Result<(), Quota> {
        self.share.move_to(source, limits)
    }

    /// Installs or renews permissions: all or none of them.
    pub(crate) fn permit(
        &mut self,
        now: Instant,
        peers: &[IpAddr],
        limits: &RelayLimits,
    ) -> Result<(), Denial> {
        self.prune(now);
        Ok(self.install(now, peers, limits)?)
    }

    fn install(&mut self, now: Instant, peers: &[IpAddr], limits: &RelayLimits) -> Result<(), Quota> {
        let added = peers.iter().filter(|peer| self.permissions.get(now, **peer).is_none()).count();
        self.share.take_permissions(added, self.holder, limits)?;

        for peer in peers {
            self.permissions.insert(*peer, (), now + PERMISSION_LIFETIME);
        }
        Ok(())
    }

    /// A permission does not outlive its allocation.
    #[inline]
    pub(crate) fn permits(&self, now: Instant, peer: IpAddr) -> bool {
        now < self.expires && self.permissions.get(now, peer).is_some()
    }

    /// Binds or renews a channel together with the permission for its peer: both or neither. A number has one peer, and a
    /// peer one number (RFC 8656, section 12.2).
    ///
    /// A node may replace its own bindings. Otherwise, short-lived peers would use up its numbers.
    /// This is safe because nodes authenticate every packet, and so discard a misdirected one.
    pub(crate) fn bind(
        &mut self,
        now: Instant,
        number: u16,
        peer: SocketAddr,
        limits: &RelayLimits,
    ) -> Result<(), Denial> {
        self.prune(now);
        let old_peer = self.peer_of(now, number);
        let old_number = self.channel_of(now, peer);
        if old_peer.is_none() && old_number.is_none() {
            self.share.take_channel(self.holder, limits)?;
        } else if old_peer != Some(peer) && self.holder == Holder::Other {
            return Err(TurnError::BadRequest.into());
        }

        let installed = self.install(now, &[peer.ip()], limits);
        if installed.is_ok() {
            self.channels.remove(old_number.unwrap_or(number));
            self.by_peer.remove(old_peer.unwrap_or(peer));
            self.channels.insert(number, peer, now + CHANNEL_LIFETIME);
            self.by_peer.insert(peer, number, now + CHANNEL_LIFETIME);
        }

        self.share.keep(self.permissions.len(), self.channels.len());
        Ok(installed?)
    }

    #[inline]
    pub(crate) fn peer_of(&self, now: Instant, number: u16) -> Option<SocketAddr> {
        self.channels.get(now, number)
    }

    #[inline]
    pub(crate) fn channel_of(&self, now: Instant, peer: SocketAddr) -> Option<u16> {
        self.by_peer.get(now, peer)
    }

    /// Charges one request to [`NODE_REQUEST_RATE`]. Returns `false` if that rate is exceeded, or
    /// if the client is not a node.
    pub(crate) fn take_request(&mut self, now_ns: u64) -> bool {
        let next = NODE_REQUEST_RATE.next(self.requests_empty_ns, now_ns);
        self.requests_empty_ns = next.unwrap_or(self.requests_empty_ns);
        next.is_some() && self.holder != Holder::Other
    }

    /// Charges `bytes` to all rates, unless one of them is used up.
    #[inline]
    pub(crate) fn take(&mut self, meters: &mut Meters, now_ns: u64, bytes: usize) -> Result<(), RelayLimit> {
        let bytes = bytes as u64;
        let next = meters.allocation.next(self.empty_ns, now_ns, bytes);
        let empty_ns = next.ok_or(RelayLimit::Allocation)?;
        self.share.cover(meters, now_ns, bytes)?;
        self.share.spend(meters, bytes);
        self.empty_ns = empty_ns;
        Ok(())
    }

    /// Undoes [`Self::take`] for bytes that were not relayed.
    pub(crate) fn refund(&mut self, meters: &Meters, bytes: u64) {
        self.empty_ns = meters.allocation.before(self.empty_ns, bytes);
        self.share.refund(meters, bytes);
    }

    /// True if the packet that was counted last is a sample for offloading.
    #[inline]
    pub(crate) const fn is_sampled(&self) -> bool {
        (self.to_peer.packets + self.to_client.packets).is_multiple_of(PACKETS_PER_SAMPLE)
    }

    /// Charges one ICMP message, unless their rate is used up.
    pub(crate) fn take_icmp(&mut self, now_ns: u64) -> bool {
        let next = icmp::MAX_FORWARD_RATE.next(self.icmp_empty_ns, now_ns);
        self.icmp_empty_ns = next.unwrap_or(self.icmp_empty_ns);
        next.is_some()
    }

    /// True if DONT-FRAGMENT has a meaning towards this peer. It has none between two IP versions, nor between two IPv6 addresses
    /// (RFC 8656, sections 13 and 14). Data that came by a stream had no packet of its own whose flag could be copied (section
    /// 15).
    pub(crate) fn obeys_dont_fragment(&self, peer: SocketAddr) -> bool {
        let is_ipv4 = self.tuple.client.ip().to_canonical().is_ipv4() && peer.is_ipv4();
        self.transport.is_stream() || is_ipv4
    }

    /// Removes expired permissions and channels.
    pub(crate) fn prune(&mut self, now: Instant) {
        self.permissions.prune(now);
        self.channels.prune(now);
        self.by_peer.prune(now);
        self.share.keep(self.permissions.len(), self.channels.len());
    }

    /// When the allocation, or a permission or channel of it, expires next.
    pub(crate) fn next_due(&self) -> Instant {
        let expiries = [self.permissions.next_expiry(), self.channels.next_expiry()];
        expiries.into_iter().flatten().fold(self.expires, Instant::min)
    }
}
