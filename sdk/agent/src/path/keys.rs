//! Authenticates connectivity checks between two nodes. The keys, one for each direction, come from
//! the *ticket* that the nodes receive when they are introduced.
//!
//! The USERNAME attribute of a check contains both node IDs (`to:from`), which account for more
//! than half of the packet. To save space, a node advertises support for a short form in its checks
//! and responses. Its peer then sends only a prefix of the sender's ID. That is sufficient, because
//! the key identifies the receiver and authenticates the sender. Checks sent to nodes that do not
//! advertise support use the long form.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use meetpoint_proto::{NodeId, TicketId};

use crate::stun::{CheckName, Datagram, Key, TransactionId};

/// Tickets whose keys are kept: both sides may have asked at once, and each side may have seen
/// another of the tickets work first.
const MAX_KEYS: usize = 4;
/// Transaction ids remembered to recognise repeated checks.
const MAX_SEEN_TRANSACTIONS: usize = 128;
/// The length of a short name: the first 40 bits of the sender's id, which are whole characters of its text and whole bytes.
const SHORT_NAME_LEN: usize = 8;
/// The rest of the least id and of the greatest that begin with a short name. Of 256 bits the last character has one.
const LEAST_REST: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
const GREATEST_REST: &str = "7777777777777777777777777777777777777777777q";

/// The keys of one ticket, one for each direction.
#[derive(Debug, Clone)]
pub(crate) struct TicketKeys {
    pub(crate) ticket: TicketId,
    pub(crate) send: Key,
    pub(crate) recv: Key,
}

/// The ticket keys and the names by which two nodes recognise each other's checks.
#[derive(Debug)]
pub(super) struct Keys {
    /// `to:from`, as the peer reads it.
    username: String,
    /// The peer has said under its key that it reads short names.
    takes_short_names: bool,
    tickets: VecDeque<TicketKeys>,
    /// The newest ticket under which a check of this node was answered: the peer has it for certain.
    proven: Option<TicketId>,
    /// The ticket of the peer's latest check. If the peer has missed or declined the later tickets,
    /// it keeps using this one for consent checks.
    pub(super) used_by_peer: Option<TicketId>,
    seen: VecDeque<TransactionId>,
}

impl Keys {
    pub(super) fn new(own: NodeId, peer: NodeId) -> Self {
        Self {
            username: format!("{peer}:{own}"),
            takes_short_names: false,
            tickets: VecDeque::new(),
            proven: None,
            used_by_peer: None,
            seen: VecDeque::new(),
        }
    }

    /// The USERNAME of checks to this peer.
    pub(super) fn check_name(&self) -> CheckName<'_> {
        let from = self.username.rsplit(':').next().and_then(|from| from.get(..SHORT_NAME_LEN));
        match from.filter(|_| self.takes_short_names) {
            Some(from) => CheckName::Short(from),
            None => CheckName::Long(&self.username),
        }
    }

    /// The peer's authenticated check or answer may say that short names would do. One that uses them says so too.
    pub(super) fn record_username_format(&mut self, datagram: &Datagram<'_>) {
        let is_short = datagram.username().is_some_and(|name| !name.contains(':'));
        self.takes_short_names |= is_short || datagram.takes_short_names();
    }

    /// Adds a ticket, if need be in the place of the oldest one that is not in use.
    pub(super) fn add(&mut self, keys: TicketKeys) {
        if self.tickets.len() >= MAX_KEYS {
            let needed = |keys: &TicketKeys| [self.proven, self.used_by_peer].contains(&Some(keys.ticket));
            if let Some(oldest) = self.tickets.iter().rposition(|keys| !needed(keys)) {
                self.tickets.remove(oldest);
            }
        }
        self.tickets.reserve_exact(1);
        self.tickets.push_front(keys);
    }

    pub(super) fn get(&self, ticket: TicketId) -> Option<&TicketKeys> {
        self.tickets.iter().find(|keys| keys.ticket == ticket)
    }

    pub(super) fn len(&self) -> usize {
        self.tickets.len()
    }

    /// A check under this ticket was answered.
    pub(super) fn set_proven(&mut self, ticket: TicketId) {
        self.proven = Some(ticket);
    }

    /// The ticket under which to send consent checks.
    pub(super) fn proven(&self) -> Option<TicketId> {
        self.proven
    }

    /// The ticket under whose key the peer made this check.
    pub(super) fn authenticate(&self, check: &Datagram<'_>) -> Option<TicketId> {
        self.tickets.iter().find(|keys| check.verify(&keys.recv)).map(|keys| keys.ticket)
    }

    /// False if this check came before. Each check has a transaction id of its own.
    pub(super) fn is_new(&mut self, id: TransactionId) -> bool {
        if self.seen.contains(&id) {
            return false;
        }

        self.seen.truncate(MAX_SEEN_TRANSACTIONS - 1);
        self.seen.push_front(id);
        true
    }
}

/// The nodes that may have sent a check with this USERNAME to `own`: one node, or those whose ids begin with the short
/// name. There may be more than one of these; a key tells them apart.
pub(crate) fn senders(own: &NodeId, username: &str) -> Option<RangeInclusive<NodeId>> {
    if let Some((to, from)) = username.split_once(':') {
        let from: NodeId = from.parse().ok().filter(|_| to.parse() == Ok(*own))?;
        return Some(from..=from);
    }
    let with =
        |rest: &str| (username.len() == SHORT_NAME_LEN).then(|| format!("{username}{rest}").parse().ok())?;
    Some(with(LEAST_REST)?..=with(GREATEST_REST)?)
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::TicketKey;
    use rand_chacha::ChaCha20Rng;
    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    fn ticket(n: u8) -> TicketId {
        TicketId::from_bytes([n; 16])
    }

    fn keys(n: u8) -> TicketKeys {
        let key = |byte| Key::of_ticket(&TicketKey::from_bytes([byte; 32]));
        TicketKeys { ticket: ticket(n), send: key(2 * n), recv: key(2 * n + 1) }
    }

    fn known() -> Keys {
        let mut known = Keys::new(NodeId::from_bytes([1; 32]), NodeId::from_bytes([2; 32]));
        known.add(keys(1));
        known
    }

    #[test]
    fn keys_that_either_side_uses_outlast_unused_tickets() {
        let mut known = known();
        known.add(keys(2));
        known.set_proven(ticket(2));
        known.used_by_peer = Some(ticket(1));

        for n in 3..20 {
            known.add(keys(n));
        }

        assert!(known.get(ticket(1)).is_some() && known.get(ticket(2)).is_some());
        assert_eq!(known.len(), MAX_KEYS);
    }

    #[test]
    fn a_short_name_stands_for_the_ids_that_begin_with_it() {
        let id = |head: [u8; 5], rest: u8| {
            let mut bytes = [rest; 32];
            bytes[..5].copy_from_slice(&head);
            NodeId::from_bytes(bytes)
        };
        let (own, head) = (id([9; 5], 9), [1, 2, 3, 4, 5]);
        let short = id(head, 7).to_string()[..SHORT_NAME_LEN].to_owned();
        let range = senders(&own, &short).expect("a short name");
        for (id, expect) in [
            (id(head, 0), true),
            (id(head, 7), true),
            (id(head, 255), true),
            (id([1, 2, 3, 4, 4], 255), false),
            (id([1, 2, 3, 4, 6], 0), false),
        ] {
            assert_eq!(range.contains(&id), expect, "{id}");
        }
        let (peer, other) = (id(head, 7), id(head, 8));
        assert_eq!(senders(&own, &format!("{own}:{peer}")), Some(peer..=peer));
        let for_another = format!("{other}:{peer}");
        for name in ["", "aaaaaaa", "aaaaaaaaa", "aaaaaaa1", "aaaaaa é", "aaaa:aaa", &for_another] {
            assert!(senders(&own, name).is_none(), "{name:?}");
        }
    }

    #[test]
    fn each_direction_has_its_own_key() {
        let mut rng = ChaCha20Rng::from_seed([0; 32]);
        let known = known();
        for (key, expect) in [(keys(1).recv, Some(ticket(1))), (keys(1).send, None), (keys(2).recv, None)] {
            let check = crate::stun::check(TransactionId::random(&mut rng), known.check_name(), &key, None);
            assert_eq!(known.authenticate(&Datagram::parse(&check).unwrap()), expect);
        }
    }

    /// A node that knows no short names never sees one.
    #[test]
    fn short_names_are_used_once_the_peer_supports_them() {
        let mut known = known();
        let (own, peer) = (NodeId::from_bytes([1; 32]).to_string(), NodeId::from_bytes([2; 32]).to_string());
        assert_eq!(known.check_name(), CheckName::Long(&format!("{peer}:{own}")));
        known.takes_short_names = true;
        assert_eq!(known.check_name(), CheckName::Short(&own[..8]));
    }

    #[test]
    fn keys_are_bounded_and_the_proven_ones_stay() {
        let mut known = known();
        known.set_proven(ticket(1));
        for n in 2..20 {
            known.add(keys(n));
        }
        assert_eq!(known.len(), MAX_KEYS);
        assert!(known.get(ticket(1)).is_some() && known.get(ticket(19)).is_some());
    }

    #[test]
    fn repeated_checks_are_noticed() {
        let mut rng = ChaCha20Rng::from_seed([0; 32]);
        let mut known = known();
        let ids: Vec<TransactionId> =
            (0..MAX_SEEN_TRANSACTIONS * 3).map(|_| TransactionId::random(&mut rng)).collect();
        assert!(ids.iter().all(|id| known.is_new(*id)));
        assert!(!known.is_new(ids[MAX_SEEN_TRANSACTIONS * 3 - 1]));
        assert_eq!(known.seen.len(), MAX_SEEN_TRANSACTIONS);
    }
}
