//! The view: all members that this one knows of, and counts and digests derived from their claims.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use meetpoint_proto::name::folded_name;
use meetpoint_proto::{NodeId, NodeName};

use crate::record::{Change, Claim, Member, Standing};
use crate::wire::GROUPS;

/// Members remembered, the dead included. More are not taken: the largest clusters that were tried have 1,000.
pub const MAX_MEMBERS: usize = 16_384;

/// The sort key of a member. The first bytes of the id, compared as a number, nearly always decide, which halves the search time
/// in views of 1,000 members.
type Key = (u64, NodeId);

fn key(node: &NodeId) -> Key {
    let [a, b, c, d, e, f, g, h, ..] = *node.as_bytes();
    (u64::from_be_bytes([a, b, c, d, e, f, g, h]), *node)
}

/// All members that are known, this one included.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) own: NodeId,
    members: BTreeMap<Key, Member>,
    /// The members that have a name or had it, the dead included, by [`folded_name`].
    names: BTreeMap<String, BTreeSet<NodeId>>,
    present: usize,
    registered: usize,
    suspects: usize,
    digests: [u64; GROUPS],
    has_changed: bool,
}

/// The effect of a claim on the view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Nothing,
    /// A suspicion has more accusers.
    Confirmed,
    /// A member that was not known.
    New,
    /// The member had this standing, and has another incarnation or standing now.
    Changed(Standing),
}

impl View {
    pub(crate) fn new(now: Instant, own: Claim) -> Self {
        let mut view = Self {
            own: own.node,
            members: BTreeMap::new(),
            names: BTreeMap::new(),
            present: 0,
            registered: 0,
            suspects: 0,
            digests: [0; GROUPS],
            has_changed: false,
        };
        view.merge(now, own);
        view
    }

    pub(crate) fn get(&self, node: &NodeId) -> Option<&Member> {
        self.members.get(&key(node))
    }

    pub(crate) fn own(&self) -> &Member {
        &self.members[&key(&self.own)]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// The number of present members, this one included.
    pub(crate) const fn present(&self) -> usize {
        self.present
    }

    /// The number of registered members, present or not.
    pub(crate) const fn registered(&self) -> usize {
        self.registered
    }

    /// The members that are suspected now.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = NodeId> {
        let is_suspect = |member: &&Member| member.standing == Standing::Suspect;
        // Usually there are no suspects.
        let members = (self.suspects > 0).then(|| self.iter());
        members.into_iter().flatten().filter(is_suspect).map(|member| member.id)
    }

    /// Whether a member takes part.
    pub(crate) fn is_present(&self, node: &NodeId) -> bool {
        self.get(node).is_some_and(|member| member.standing.is_present())
    }

    /// All members that have this name or had it, in whatever case.
    pub(crate) fn named(&self, name: &NodeName) -> impl Iterator<Item = &Member> {
        self.names.get(&folded_name(name.as_str())).into_iter().flatten().filter_map(|node| self.get(node))
    }

    /// The other members with the name of this one.
    pub(crate) fn namesakes(&self, node: &NodeId) -> impl Iterator<Item = &Member> {
        let name = self.get(node).map(|member| &member.profile.name);
        name.into_iter().flat_map(move |name| {
            // An older registry may have two names that differ only in case, and both members live.
            self.named(name).filter(move |member| member.id != *node && member.profile.name == *name)
        })
    }

    pub(crate) fn merge(&mut self, now: Instant, claim: Claim) -> Effect {
        let node = claim.node;
        let former_name = self.get(&node).map(|member| member.profile.name.clone());
        let is_full = self.members.len() >= MAX_MEMBERS;
        let (former, effect) = match self.members.get_mut(&key(&node)) {
            Some(member) => {
                let former = (member.incarnation, member.standing);
                match member.merge(now, claim) {
                    Change::None => return Effect::Nothing,
                    Change::Confirmed => return Effect::Confirmed,
                    Change::From(standing) => (Some(former), Effect::Changed(standing)),
                }
            }
            None if is_full => return Effect::Nothing,
            None => {
                self.members.insert(key(&node), Member::new(now, claim));
                (None, Effect::New)
            }
        };
        let present = self.members.get(&key(&node)).map(|member| (member.incarnation, member.standing));
        self.account(&node, former, present);
        self.rename(&node, former_name);
        effect
    }

    /// Keeps the names up to date after a member was added, changed or dropped.
    fn rename(&mut self, node: &NodeId, former: Option<NodeName>) {
        let name = self.get(node).map(|member| member.profile.name.clone());
        if name == former {
            return;
        }
        if let Some(former) = former.map(|name| folded_name(name.as_str()))
            && let Some(holders) = self.names.get_mut(&former)
        {
            holders.remove(node);
            if holders.is_empty() {
                self.names.remove(&former);
            }
        }
        if let Some(name) = name {
            self.names.entry(folded_name(name.as_str())).or_default().insert(*node);
        }
    }

    /// Removes a node that is no longer a member.
    pub(crate) fn forget(&mut self, node: &NodeId) {
        let Some(member) = self.members.remove(&key(node)) else { return };
        self.account(node, Some((member.incarnation, member.standing)), None);
        self.rename(node, Some(member.profile.name));
    }

    pub(crate) fn heard(&mut self, now: Instant, node: &NodeId) {
        if let Some(member) = self.members.get_mut(&key(node)) {
            member.last_heard = Some(now);
        }
    }

    pub(crate) fn set_outdated(&mut self, node: &NodeId, is_outdated: bool) {
        if let Some(member) = self.members.get_mut(&key(node)) {
            member.is_outdated = is_outdated;
        }
    }

    /// A digest of the processes of the registered members, whatever their standing is.
    pub(crate) fn roster(&self) -> u64 {
        let registered = self.iter().filter(|member| member.standing.is_registered());
        registered
            .fold(0, |sum, member| sum ^ mixed(key(&member.id).0 ^ mixed(member.profile.started_unix_ms)))
    }

    /// One digest for each group of members, equal where two views agree. Suspicions come and go and are left out.
    pub(crate) const fn digests(&self) -> [u64; GROUPS] {
        self.digests
    }

    /// Whether members have come, gone or changed since the last call.
    pub(crate) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// Counts a member in its new state and no longer in its former one.
    fn account(&mut self, node: &NodeId, former: Option<(u64, Standing)>, present: Option<(u64, Standing)>) {
        self.has_changed = true;
        let count = |count: &mut usize, is: fn(Standing) -> bool| {
            let counts = |state: Option<(u64, Standing)>| usize::from(state.is_some_and(|(_, it)| is(it)));
            *count = *count + counts(present) - counts(former);
        };
        count(&mut self.present, Standing::is_present);
        count(&mut self.registered, Standing::is_registered);
        count(&mut self.suspects, |standing| standing == Standing::Suspect);
        for (incarnation, standing) in former.into_iter().chain(present) {
            self.digests[group(node)] ^= digest(node, incarnation, standing);
        }
    }
}

fn digest(node: &NodeId, incarnation: u64, standing: Standing) -> u64 {
    let standing = if standing == Standing::Suspect { Standing::Alive } else { standing };
    let claim = incarnation.wrapping_mul(8).wrapping_add(standing as u64);
    mixed(key(node).0 ^ mixed(claim))
}

/// The group in which a member is compared.
pub(crate) fn group(node: &NodeId) -> usize {
    usize::from(node.as_bytes()[0]) % GROUPS
}

/// Spreads the bits of a number over all of it (`SplitMix64`).
pub(crate) const fn mixed(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}
