//! A single TURN allocation with its permissions and channels.
//!
//! Expired entries stay in the lists until the allocation's timer prunes them. This is harmless,
//! because every lookup checks the expiry time.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::explain::RelayLimit;

use crate::auth::Credential;
use crate::config::Transport;
use crate::counters::Traffic;
use crate::five_tuple::FiveTuple;
use crate::holder::Holder;
use crate::message::TransactionId;
use crate::relay::icmp;
use crate::relay::mobility::MobilitySecret;
use crate::relay::offload::PACKETS_PER_SAMPLE;
use crate::relay::opening::Opening;
use crate::relay::quota::{Denial, Quota, QuotaShare};
use crate::relay::rate::Meters;
use crate::relay::{CHANNEL_LIFETIME, Family, PERMISSION_LIFETIME, RelayId, RelayLimits};
use crate::response::TurnError;

/// A permission is for an IP address, whatever the port (RFC 8656, section 9).
#[derive(Debug, Clone, Copy)]
struct Permission {
    peer: IpAddr,
    expires: Instant,
}

#[derive(Debug, Clone, Copy)]
struct Channel {
    number: u16,
    peer: SocketAddr,
    expires: Instant,
}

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
    /// Sorted by peer.
    permissions: Vec<Permission>,
    /// Sorted by number.
    channels: Vec<Channel>,
    /// The numbers of the channels, sorted by peer.
    by_peer: Vec<(SocketAddr, u16)>,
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
            permissions: Vec::new(),
            channels: Vec::new(),
            by_peer: Vec::new(),
            empty_ns: 0,
            icmp_empty_ns: 0,
            share,
        }
    }

    /// True for a node's allocation that has no permission.
    pub(crate) fn is_evictable(&self) -> bool {
        self.holder != Holder::Other && self.opening.is_none() && self.permissions.is_empty()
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
        let find = |all: &[Permission], peer: &IpAddr| all.binary_search_by(|p| p.peer.cmp(peer));
        let added = peers.iter().filter(|peer| find(&self.permissions, peer).is_err()).count();
        self.share.take_permissions(added, limits)?;
        self.permissions.reserve_exact(added);
        let expires = now + PERMISSION_LIFETIME;
        for peer in peers {
            match find(&self.permissions, peer) {
                Ok(at) => self.permissions[at].expires = expires,
                Err(at) => self.permissions.insert(at, Permission { peer: *peer, expires }),
            }
        }
        Ok(())
    }

    /// A permission does not outlive its allocation.
    #[inline]
    pub(crate) fn permits(&self, now: Instant, peer: IpAddr) -> bool {
        let found = self.permissions.binary_search_by(|p| p.peer.cmp(&peer));
        now < self.expires && found.is_ok_and(|at| now < self.permissions[at].expires)
    }

    /// Binds or renews a channel together with the permission for its peer: both or neither. A number has one peer, and a
    /// peer one number (RFC 8656, section 12.2).
    pub(crate) fn bind(
        &mut self,
        now: Instant,
        number: u16,
        peer: SocketAddr,
        limits: &RelayLimits,
    ) -> Result<(), Denial> {
        self.prune(now);
        let expires = now + CHANNEL_LIFETIME;
        let by_number = self.channels.binary_search_by(|c| c.number.cmp(&number));
        let by_peer = self.by_peer.binary_search_by(|(p, _)| p.cmp(&peer));
        match (by_number, by_peer) {
            (Ok(at), Ok(_)) if self.channels[at].peer == peer => {
                self.install(now, &[peer.ip()], limits)?;
                self.channels[at].expires = expires;
            }
            (Err(at), Err(peer_at)) => {
                self.share.take_channel(limits)?;
                if let Err(quota) = self.install(now, &[peer.ip()], limits) {
                    self.share.keep(self.permissions.len(), self.channels.len());
                    return Err(quota.into());
                }
                // Most clients have one channel or a few. Growth by doubling would begin with room for four.
                self.channels.reserve_exact(1);
                self.by_peer.reserve_exact(1);
                self.channels.insert(at, Channel { number, peer, expires });
                self.by_peer.insert(peer_at, (peer, number));
            }
            _ => return Err(TurnError::BadRequest.into()),
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn peer_of(&self, now: Instant, number: u16) -> Option<SocketAddr> {
        let at = self.channels.binary_search_by(|c| c.number.cmp(&number)).ok()?;
        let channel = &self.channels[at];
        (now < channel.expires).then_some(channel.peer)
    }

    #[inline]
    pub(crate) fn channel_of(&self, now: Instant, peer: SocketAddr) -> Option<u16> {
        let at = self.by_peer.binary_search_by(|(p, _)| p.cmp(&peer)).ok()?;
        let number = self.by_peer[at].1;
        self.peer_of(now, number).map(|_| number)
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
        self.permissions.retain(|permission| now < permission.expires);
        if self.channels.iter().any(|channel| channel.expires <= now) {
            self.channels.retain(|channel| now < channel.expires);
            let channels = &self.channels;
            self.by_peer.retain(|(_, number)| channels.binary_search_by(|c| c.number.cmp(number)).is_ok());
        }
        self.share.keep(self.permissions.len(), self.channels.len());
    }

    /// When the allocation, or a permission or channel of it, expires next.
    pub(crate) fn next_due(&self) -> Instant {
        let permissions = self.permissions.iter().map(|permission| permission.expires);
        let channels = self.channels.iter().map(|channel| channel.expires);
        permissions.chain(channels).fold(self.expires, Instant::min)
    }
}
