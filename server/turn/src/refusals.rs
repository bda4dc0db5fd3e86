//! Counts the requests and packets that the relay rejects, and keeps the most recent ones.
//!
//! Each reason has its own list, so frequent and harmless refusals cannot displace rare ones.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_proto::explain::RelayLimit;

use meetpoint_proto::shown::is_unprintable;

use crate::auth::LoginFault;
use crate::credentials::SecretId;
use crate::relay::Quota;
use crate::response::TurnError;

/// The number of different clients and peers that are kept for each reason.
pub const MAX_RECENT_REFUSALS: usize = 16;
/// Enough for the longest user that the server issues credentials for, with a seed's prefix.
const MAX_USER_LEN: usize = 160;

/// Why the relay rejected a request or dropped a client's packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalReason {
    /// The credentials are invalid.
    Login(LoginFault),
    /// The credentials were revoked, or their node was removed.
    Revoked,
    /// The user's daily quota is used up.
    DailyQuota,
    /// The peer's address is not allowed.
    Peer(PeerRestriction),
    /// A limit on allocations, ports or peers was reached.
    Quota(Quota),
    /// The allocation exceeded its rate limit.
    Rate,
    /// The user exceeded their rate limit.
    UserRate,
    /// The source address exceeded its rate limit.
    SourceRate,
    /// The relay exceeded its total rate limit.
    TotalRate,
    /// TURN over UDP is disabled.
    UdpDisabled,
    /// The client requested a transport to its peers other than UDP.
    PeerTransport,
    /// The relay or the allocation has no address of the requested family.
    AddressFamily,
    /// The request does not match the allocation of its 5-tuple, or there is no allocation.
    AllocationMismatch,
    /// The request is malformed or uses an unsupported feature.
    InvalidRequest,
}

/// The rule that forbids a peer address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerRestriction {
    /// The address is on the operator's deny list.
    Denied,
    /// The address is not globally routable, and is not on the allow list.
    Private,
    /// The address belongs to this host, and is not on the allow list.
    ThisHost,
    /// The address and port belong to one of the server's listeners.
    Listener,
}

/// The refusals for one reason that have the same user, client IP address and peer IP address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedClient {
    /// The user, shortened and with `?` for each character that is not visible ASCII. It is empty
    /// if the request was rejected before its credentials were read.
    pub user: String,
    /// The client's address in the most recent refusal.
    pub client: SocketAddr,
    /// The peer's address in the most recent refusal, if there was one.
    pub peer: Option<SocketAddr>,
    /// The number of refusals.
    pub count: u64,
    /// The time of the most recent refusal.
    pub last: Instant,
}

/// The refusals for one reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RefusalHistory {
    /// The number of refusals since the start.
    pub count: u64,
    /// The most recent refusals, newest first.
    pub recent: VecDeque<RefusedClient>,
}

/// Refusals by reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Refusals(pub BTreeMap<RefusalReason, RefusalHistory>);

/// The client of a rejected request or packet.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    /// The guest that issued the client's credentials, if they are valid.
    pub(crate) guest: Option<SecretId>,
    pub(crate) user: &'a [u8],
    pub(crate) client: SocketAddr,
}

/// The refusals of each guest, and under `None` all others.
#[derive(Default)]
pub(crate) struct RefusalRecorder(BTreeMap<Option<SecretId>, Refusals>);

impl Refusals {
    /// Adds the refusals of another shard.
    pub fn merge(&mut self, other: &Self) {
        for (reason, added) in &other.0 {
            let history = self.0.entry(*reason).or_default();
            history.count += added.count;

            for client in &added.recent {
                let is_same = |known: &&mut RefusedClient| {
                    known.matches(client.user.as_bytes(), client.client, client.peer)
                };
                match history.recent.iter_mut().find(is_same) {
                    Some(known) => {
                        known.count += client.count;
                        known.last = known.last.max(client.last);
                    }
                    None => history.recent.push_back(client.clone()),
                }
            }

            history.recent.make_contiguous().sort_by_key(|client| std::cmp::Reverse(client.last));
            history.recent.truncate(MAX_RECENT_REFUSALS);
        }
    }
}

impl RefusalRecorder {
    /// Records a refusal. Once the reason's list is full, this reuses the memory of its oldest
    /// entry, because it may be called for every packet.
    #[cold]
    pub(crate) fn record(
        &mut self,
        now: Instant,
        reason: RefusalReason,
        Requester { guest, user, client }: Requester<'_>,
        peer: Option<SocketAddr>,
    ) {
        let history = self.0.entry(guest).or_default().0.entry(reason).or_default();
        history.count += 1;

        let recent = &mut history.recent;
        let client = SocketAddr::new(client.ip().to_canonical(), client.port());
        let index = recent.iter().position(|known| known.matches(user, client, peer));
        let (user, count) = match index.and_then(|index| recent.remove(index)) {
            Some(known) => (known.user, known.count + 1),
            None => {
                let oldest = recent.remove(MAX_RECENT_REFUSALS - 1);
                let mut text = oldest.map_or_else(String::new, |oldest| oldest.user);
                text.clear();
                text.extend(printable(user));
                (text, 1)
            }
        };
        recent.push_front(RefusedClient { user, client, peer, count, last: now });
    }

    /// Forgets the guests that are no longer known. Their refusals still count toward the totals.
    pub(crate) fn retain_guests(&mut self, is_known: impl Fn(SecretId) -> bool) {
        let removed: Vec<_> =
            self.0.extract_if(.., |guest, _| guest.is_some_and(|id| !is_known(id))).collect();
        for (_, refusals) in removed {
            self.0.entry(None).or_default().merge(&refusals);
        }
    }

    /// Adds the refusals of one guest to `target`, or all refusals if `guest` is `None`.
    pub(crate) fn add_to(&self, target: &mut Refusals, guest: Option<SecretId>) {
        for (owner, refusals) in &self.0 {
            if guest.is_none() || *owner == guest {
                target.merge(refusals);
            }
        }
    }
}

impl RefusedClient {
    fn matches(&self, user: &[u8], client: SocketAddr, peer: Option<SocketAddr>) -> bool {
        self.client.ip() == client.ip()
            && self.peer.map(|peer| peer.ip()) == peer.map(|peer| peer.ip())
            && self.user.chars().eq(printable(user))
    }
}

fn printable(user: &[u8]) -> impl Iterator<Item = char> {
    chars_of(user, MAX_USER_LEN).map(|c| if is_unprintable(c) { '?' } else { c })
}

/// Decodes the first `max_bytes` of an unchecked username, with `?` for each invalid sequence.
pub(crate) fn chars_of(user: &[u8], max_bytes: usize) -> impl Iterator<Item = char> {
    let chunks = user.get(..max_bytes).unwrap_or(user).utf8_chunks();
    chunks.flat_map(|chunk| chunk.valid().chars().chain((!chunk.invalid().is_empty()).then_some('?')))
}

impl From<RelayLimit> for RefusalReason {
    fn from(limit: RelayLimit) -> Self {
        match limit {
            RelayLimit::Allocation => Self::Rate,
            RelayLimit::User => Self::UserRate,
            RelayLimit::Source => Self::SourceRate,
            _ => Self::TotalRate,
        }
    }
}

impl From<TurnError> for RefusalReason {
    /// Returns the reason for an error that no peer rule or [`Quota`] has caused.
    fn from(error: TurnError) -> Self {
        match error {
            TurnError::Forbidden => Self::Revoked,
            TurnError::AllocationQuotaReached => Self::DailyQuota,
            TurnError::UnsupportedTransport => Self::PeerTransport,
            TurnError::AddressFamilyNotSupported | TurnError::PeerFamilyMismatch => Self::AddressFamily,
            TurnError::AllocationMismatch | TurnError::WrongCredentials => Self::AllocationMismatch,
            TurnError::BadRequest | TurnError::MobilityForbidden | TurnError::InsufficientCapacity => {
                Self::InvalidRequest
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credentials::Secret;

    #[test]
    fn a_guest_only_sees_its_own_refusals_and_leaves_only_their_count() {
        let guest = Secret::new(b"the secret of a guest").unwrap().id();
        let mut recorder = RefusalRecorder::default();
        for guest in [None, Some(guest)] {
            let requester = Requester { guest, user: b"anna", client: ([20, 0, 0, 1], 4000).into() };
            recorder.record(now(), RefusalReason::Revoked, requester, None);
        }
        let count = |recorder: &RefusalRecorder, guest| {
            let mut refusals = Refusals::default();
            recorder.add_to(&mut refusals, guest);
            refusals.0.values().map(|history| history.count).sum::<u64>()
        };
        assert_eq!([count(&recorder, Some(guest)), count(&recorder, None)], [1, 2]);

        recorder.retain_guests(|_| false);
        assert_eq!([count(&recorder, Some(guest)), count(&recorder, None)], [0, 2]);
        assert_eq!(recorder.0.len(), 1);
    }

    #[test]
    fn the_stored_list_is_bounded() {
        let mut recorder = RefusalRecorder::default();
        for host in 0..100 {
            let requester = Requester { guest: None, user: b"anna", client: ([20, 0, 0, host], 4000).into() };
            recorder.record(now(), RefusalReason::Revoked, requester, None);
        }

        assert_eq!(recorder.0[&None].0[&RefusalReason::Revoked].recent.len(), MAX_RECENT_REFUSALS);
    }

    #[expect(clippy::disallowed_methods, reason = "the test needs some instant")]
    fn now() -> Instant {
        Instant::now()
    }
}
