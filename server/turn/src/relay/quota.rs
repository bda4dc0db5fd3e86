//! Quotas on allocations, permissions, channels and bandwidth.
//!
//! Quotas apply per user, per source and in total, and are enforced across all shards. Each
//! allocation holds a [`QuotaShare`], which releases everything when it is dropped. Allocations are
//! counted under a lock, so their counts are exact. Permissions, channels and bytes
//! ([`crate::relay::rate`]) are counted with atomics.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use hashbrown::HashTable;
use parking_lot::Mutex;
use siphasher::sip::SipHasher13;

use meetpoint_proto::explain::RelayLimit;

use crate::holder::Holder;
use crate::refusals::PeerRestriction;
use crate::relay::hash::{self, source_hash, user_hash};
use crate::relay::rate::{Account, Meters, Prepaid};
use crate::relay::{MAX_ALLOCATIONS, RelayLimits};
use crate::response::TurnError;

/// A node reaches all its peers through one allocation, so it may have this many times the
/// permissions and channels of another client.
const NODE_PEERS_FACTOR: u16 = 512;
/// This fraction of all permissions and channels is reserved for allocations of ordinary size.
const RESERVE_DIVISOR: u32 = 4;

/// A quota that is used up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quota {
    /// Allocations of the user.
    User,
    /// Allocations of the source.
    Source,
    /// All allocations.
    Server,
    /// The server is draining, and makes no new allocations.
    Draining,
    /// Relay ports.
    Ports,
    /// Permissions, of the allocation or in all.
    Permissions,
    /// Channels, of the allocation or in all.
    Channels,
    /// Other allocations use the shared ports that could reach a peer address.
    SharedPorts,
    /// The peer addresses that use shared ports, for the allocation or in total.
    Flows,
    /// A client that does not use ICE has addressed a port that several allocations share.
    AmbiguousPeer,
    /// The server has no relay.
    Disabled,
}

impl Quota {
    /// The error that the client gets (RFC 8656, sections 7.2, 10.2 and 12.2).
    pub(crate) const fn error(self) -> TurnError {
        match self {
            Self::User | Self::Source => TurnError::AllocationQuotaReached,
            Self::Disabled => TurnError::Forbidden,
            Self::SharedPorts
            | Self::Flows
            | Self::AmbiguousPeer
            | Self::Server
            | Self::Draining
            | Self::Ports
            | Self::Permissions
            | Self::Channels => TurnError::InsufficientCapacity,
        }
    }
}

/// Why a request is not granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Denial {
    /// The request is wrong, or asks for something that nobody gets.
    Error(TurnError),
    /// A quota is used up.
    Quota(Quota),
    /// The peer is not allowed.
    Peer(SocketAddr, PeerRestriction),
    /// The credentials have expired, and cannot be used for this allocation any more.
    Expired,
}

impl From<TurnError> for Denial {
    fn from(error: TurnError) -> Self {
        Self::Error(error)
    }
}

impl From<Quota> for Denial {
    fn from(quota: Quota) -> Self {
        Self::Quota(quota)
    }
}

/// The usage of one user or source. It is kept for a moment after the last allocation has ended, until its byte rate has
/// recovered: otherwise a client could end its allocation and begin another to get a new burst.
struct Usage<N> {
    name: N,
    /// Changed only under the lock.
    allocations: AtomicU32,
    account: Account,
}

type UserUsage = Usage<Box<str>>;
type SourceUsage = Usage<IpAddr>;

/// All users and sources that have allocations, and how many allocations there are.
#[derive(Default)]
struct Usages {
    users: HashTable<Arc<UserUsage>>,
    sources: HashTable<Arc<SourceUsage>>,
    allocations: u32,
    /// Users and sources without allocations whose byte rate has not recovered yet, in the order in which their last allocation
    /// ended. Never more than there may be allocations.
    recovering: VecDeque<Recovering>,
    /// When the last share was taken.
    now_ns: u64,
}

enum Recovering {
    User(Arc<UserUsage>),
    Source(Arc<SourceUsage>),
}

/// A count over all shards.
#[derive(Default)]
struct Total {
    used: AtomicU32,
}

/// The quota counters that all shards share. The limits are given with each call, because they can change.
pub(crate) struct Quotas {
    limits: RelayLimits,
    /// Users choose their names and sources. Without the key they cannot choose names that collide.
    hasher: SipHasher13,
    usages: Mutex<Usages>,
    permissions: Total,
    channels: Total,
    server: Account,
}

/// One allocation's share of the quotas of its user, its source and the server.
pub(crate) struct QuotaShare {
    quotas: Arc<Quotas>,
    /// `None` if the username names no user. Then only the source's quotas apply.
    user: Option<Arc<UserUsage>>,
    source: Arc<SourceUsage>,
    permissions: u16,
    channels: u16,
    prepaid: Prepaid,
}

impl Quotas {
    pub(crate) fn new(limits: RelayLimits, hasher: SipHasher13) -> Self {
        Self {
            limits,
            hasher,
            usages: Mutex::default(),
            permissions: Total::default(),
            channels: Total::default(),
            server: Account::default(),
        }
    }

    /// The limits that a shard begins with.
    pub(crate) const fn limits(&self) -> &RelayLimits {
        &self.limits
    }

    /// Counts one more allocation, unless a quota is used up.
    pub(crate) fn take(
        self: &Arc<Self>,
        user: Option<&str>,
        source: SocketAddr,
        now_ns: u64,
        limits: &RelayLimits,
    ) -> Result<QuotaShare, Quota> {
        if limits.allocations == 0 {
            return Err(Quota::Draining);
        }
        let mut usages = self.usages.lock();
        usages.now_ns = usages.now_ns.max(now_ns);
        self.forget_recovered(&mut usages);
        let known_user = user.and_then(|name| self.find_user(&usages, name));
        if known_user.is_some_and(|user| user.count() >= limits.allocations_per_user) {
            return Err(Quota::User);
        }
        let source = source_key(source);
        let known_source = self.find_source(&usages, source);
        if known_source.is_some_and(|source| source.count() >= limits.allocations_per_source) {
            return Err(Quota::Source);
        }
        if usages.allocations >= limits.allocations.min(MAX_ALLOCATIONS) {
            return Err(Quota::Server);
        }
        let user = user.map(|name| self.add_to_user(&mut usages, name));
        let source = self.add_to_source(&mut usages, source);
        usages.allocations += 1;
        drop(usages);
        let quotas = Arc::clone(self);
        Ok(QuotaShare { quotas, user, source, permissions: 0, channels: 0, prepaid: Prepaid::default() })
    }

    /// True if the user has an allocation.
    pub(crate) fn has_allocation(&self, user: &str) -> bool {
        self.find_user(&self.usages.lock(), user).is_some_and(|user| user.count() > 0)
    }

    fn find_user<'u>(&self, usages: &'u Usages, name: &str) -> Option<&'u Arc<UserUsage>> {
        usages.users.find(self.hash_user(name), |user| *user.name == *name)
    }

    fn find_source<'u>(&self, usages: &'u Usages, name: IpAddr) -> Option<&'u Arc<SourceUsage>> {
        usages.sources.find(self.hash_source(name), |source| source.name == name)
    }

    fn add_to_user(&self, usages: &mut Usages, name: &str) -> Arc<UserUsage> {
        let usage = self.find_user(usages, name).cloned().unwrap_or_else(|| {
            let usage = Arc::new(Usage::new(Box::from(name)));
            let rehash = |usage: &Arc<UserUsage>| self.hash_user(&usage.name);
            usages.users.insert_unique(self.hash_user(name), Arc::clone(&usage), rehash);
            usage
        });
        usage.allocations.fetch_add(1, Ordering::Relaxed);
        usage
    }

    fn add_to_source(&self, usages: &mut Usages, name: IpAddr) -> Arc<SourceUsage> {
        let usage = self.find_source(usages, name).cloned().unwrap_or_else(|| {
            let usage = Arc::new(Usage::new(name));
            let rehash = |usage: &Arc<SourceUsage>| self.hash_source(usage.name);
            usages.sources.insert_unique(self.hash_source(name), Arc::clone(&usage), rehash);
            usage
        });
        usage.allocations.fetch_add(1, Ordering::Relaxed);
        usage
    }

    /// Forgets users and sources whose byte rate has recovered, the oldest first, so that each is looked at only a few
    /// times.
    fn forget_recovered(&self, usages: &mut Usages) {
        let now_ns = usages.now_ns;
        while let Some(first) = usages.recovering.front() {
            let has_recovered = match first {
                Recovering::User(user) => user.account.has_recovered(now_ns),
                Recovering::Source(source) => source.account.has_recovered(now_ns),
            };
            if !has_recovered && usages.recovering.len() <= self.max_allocations() as usize {
                return;
            }
            match usages.recovering.pop_front() {
                Some(Recovering::User(user)) => self.forget_user(usages, &user),
                Some(Recovering::Source(source)) => self.forget_source(usages, &source),
                None => return,
            }
        }
    }

    fn forget_user(&self, usages: &mut Usages, user: &Arc<UserUsage>) {
        if user.count() == 0 {
            let is_it = |usage: &Arc<_>| Arc::ptr_eq(usage, user);
            let rehash = |usage: &Arc<UserUsage>| self.hash_user(&usage.name);
            hash::remove(&mut usages.users, self.hash_user(&user.name), is_it, rehash);
        }
    }

    fn forget_source(&self, usages: &mut Usages, source: &Arc<SourceUsage>) {
        if source.count() == 0 {
            let is_it = |usage: &Arc<_>| Arc::ptr_eq(usage, source);
            let rehash = |usage: &Arc<SourceUsage>| self.hash_source(usage.name);
            hash::remove(&mut usages.sources, self.hash_source(source.name), is_it, rehash);
        }
    }

    /// An allocation of a user has ended.
    fn leave_user(&self, usages: &mut Usages, user: &Arc<UserUsage>) {
        if user.remove_one() {
            if user.account.has_recovered(usages.now_ns) {
                self.forget_user(usages, user);
            } else {
                usages.recovering.push_back(Recovering::User(Arc::clone(user)));
            }
        }
    }

    /// An allocation of a source has ended, or moved to another source.
    fn leave_source(&self, usages: &mut Usages, source: &Arc<SourceUsage>) {
        if source.remove_one() {
            if source.account.has_recovered(usages.now_ns) {
                self.forget_source(usages, source);
            } else {
                usages.recovering.push_back(Recovering::Source(Arc::clone(source)));
            }
        }
    }

    fn max_allocations(&self) -> u32 {
        self.limits.allocations.min(MAX_ALLOCATIONS)
    }

    fn hash_user(&self, user: &str) -> u64 {
        user_hash(self.hasher, user)
    }

    fn hash_source(&self, source: IpAddr) -> u64 {
        source_hash(self.hasher, source)
    }
}

impl<N> Usage<N> {
    fn new(name: N) -> Self {
        Self { name, allocations: AtomicU32::new(0), account: Account::default() }
    }

    fn count(&self) -> u32 {
        self.allocations.load(Ordering::Relaxed)
    }

    /// True if there are none left.
    fn remove_one(&self) -> bool {
        self.allocations.fetch_sub(1, Ordering::Relaxed) == 1
    }
}

impl Total {
    /// Counts `more` entries for an allocation that has `held`, and returns the sum. `each` is the
    /// limit for an ordinary allocation, and `total` the limit for all of them.
    fn take(&self, held: u16, more: usize, holder: Holder, each: u16, total: u32) -> Option<u16> {
        let factor = if holder == Holder::Other { 1 } else { NODE_PEERS_FACTOR };
        let sum = checked_sum(held, more, each.saturating_mul(factor))?;

        let limit = if sum > each && more > 0 { total - total / RESERVE_DIVISOR } else { total };
        let next = |used: u32| used.checked_add((sum - held).into()).filter(|used| *used <= limit);
        self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, next).ok()?;
        Some(sum)
    }

    fn give_back(&self, count: u16) {
        self.used.fetch_sub(count.into(), Ordering::Relaxed);
    }
}

impl QuotaShare {
    /// Moves this share to another source, unless that source's quota is used up.
    pub(crate) fn move_to(&mut self, source: SocketAddr, limits: &RelayLimits) -> Result<(), Quota> {
        let name = source_key(source);
        if self.source.name == name {
            return Ok(());
        }
        let quotas = Arc::clone(&self.quotas);
        let mut usages = quotas.usages.lock();
        let known = quotas.find_source(&usages, name);
        if known.is_some_and(|known| known.count() >= limits.allocations_per_source) {
            return Err(Quota::Source);
        }
        let source = quotas.add_to_source(&mut usages, name);
        let before = std::mem::replace(&mut self.source, source);
        quotas.leave_source(&mut usages, &before);
        Ok(())
    }

    /// Counts `count` more permissions, or none if a quota does not allow all of them.
    pub(crate) fn take_permissions(
        &mut self,
        count: usize,
        holder: Holder,
        limits: &RelayLimits,
    ) -> Result<(), Quota> {
        let all = &self.quotas.permissions;
        let sum = all.take(self.permissions, count, holder, limits.permissions, limits.permissions_total);
        self.permissions = sum.ok_or(Quota::Permissions)?;
        Ok(())
    }

    /// Counts one more channel, unless a quota is used up.
    pub(crate) fn take_channel(&mut self, holder: Holder, limits: &RelayLimits) -> Result<(), Quota> {
        let sum = self.quotas.channels.take(self.channels, 1, holder, limits.channels, limits.channels_total);
        self.channels = sum.ok_or(Quota::Channels)?;
        Ok(())
    }

    /// Keeps the given numbers of permissions and channels, and releases the others.
    pub(crate) fn keep(&mut self, permissions: usize, channels: usize) {
        let (permissions, channels) = (permissions as u16, channels as u16);
        self.quotas.permissions.give_back(self.permissions - permissions);
        self.quotas.channels.give_back(self.channels - channels);
        (self.permissions, self.channels) = (permissions, channels);
    }

    /// Reserves `bytes` from the rates of user, source and server.
    #[inline]
    pub(crate) fn cover(&mut self, meters: &mut Meters, now_ns: u64, bytes: u64) -> Result<(), RelayLimit> {
        let purchase = meters.user.purchase().min(meters.source.purchase());
        self.prepaid.cover(bytes, purchase, |bytes| {
            let user = self.user.as_ref().map(|user| &user.account);
            if user.is_some_and(|user| !user.take(meters.user, now_ns, bytes)) {
                return Err(RelayLimit::User);
            }
            if !self.source.account.take(meters.source, now_ns, bytes) {
                if let Some(user) = user {
                    user.give_back(meters.user, bytes);
                }
                return Err(RelayLimit::Source);
            }
            Ok(())
        })?;
        let (server, purchase) = (meters.server, meters.server.purchase());
        meters.prepaid.cover(bytes, purchase, |bytes| {
            if self.quotas.server.take(server, now_ns, bytes) { Ok(()) } else { Err(RelayLimit::Total) }
        })
    }

    /// Consumes bytes that [`Self::cover`] has reserved.
    #[inline]
    pub(crate) const fn spend(&mut self, meters: &mut Meters, bytes: u64) {
        self.prepaid.spend(bytes);
        meters.prepaid.spend(bytes);
    }

    /// Gives consumed bytes back to the rates of user, source and server.
    pub(crate) fn refund(&self, meters: &Meters, bytes: u64) {
        if let Some(user) = &self.user {
            user.account.give_back(meters.user, bytes);
        }
        self.source.account.give_back(meters.source, bytes);
        self.quotas.server.give_back(meters.server, bytes);
    }
}

impl Drop for QuotaShare {
    fn drop(&mut self) {
        self.keep(0, 0);
        let Self { quotas, user, source, .. } = &*self;
        let mut usages = quotas.usages.lock();
        usages.allocations -= 1;
        if let Some(user) = user {
            quotas.leave_user(&mut usages, user);
        }
        quotas.leave_source(&mut usages, source);
        quotas.forget_recovered(&mut usages);
    }
}

/// The sum, if it is within the limit.
fn checked_sum(held: u16, more: usize, limit: u16) -> Option<u16> {
    u16::try_from(usize::from(held) + more).ok().filter(|sum| *sum <= limit)
}

/// The key of a source: an IPv4 address or an IPv6 /64.
fn source_key(source: SocketAddr) -> IpAddr {
    match source.ip().to_canonical() {
        IpAddr::V4(ip) => ip.into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
    }
}
