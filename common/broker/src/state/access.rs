//! Access control state.
//!
//! This covers the attributes, passes (JWTs) and rooms of both online and offline nodes. It also
//! records which members must be notified when a node's permissions change.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::access::{Action, Allowed, Attributes, Matches, PassTerms, Permit, Rules, Subject};
use meetpoint_proto::id::InstanceId;
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::{Pass, RoomMember};
use meetpoint_proto::{NodeId, PresenceId, Timers};

use super::directory::DirectoryVersion;
use super::groups::Groups;
use super::room_returns::RoomReturns;
use crate::api::{ConnId, RoomBan, RoomBanKey};

/// How long a peer keeps its permits and rooms without a control connection.
pub(crate) const GRACE: Duration = Duration::from_secs(60);
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// Each pass costs a verification and a write.
const PASSES_PER_WINDOW: u32 = 10;
/// Each entry costs a message to all members of the room.
const ENTRIES_PER_WINDOW: u32 = 128;

/// The facts on which a node's permissions depend.
#[derive(Debug, Default)]
pub(crate) struct Authorization {
    pub(crate) subject: Subject,
    pub(crate) pass: Option<PassTerms>,
    matches: Matches,
    pub(crate) rooms: BTreeSet<String>,
    /// The rooms of the node's last presence, which count during the grace period.
    pub(crate) former_rooms: BTreeSet<String>,
}

impl Authorization {
    pub(crate) fn owner(&self) -> Option<&str> {
        self.subject.attributes().owner.as_deref()
    }

    /// Returns the node's pass, if other nodes may see it.
    pub(crate) fn pass_for_peers(&self) -> Option<Pass> {
        self.pass.as_ref()?.for_peers.clone()
    }

    /// The node's tags that a `same-tag` selector covers.
    pub(crate) fn shareable_tags(&self) -> impl Iterator<Item = &String> {
        self.matches.shareable_tags()
    }

    /// Has to follow each change of the rules, the subject or the pass.
    pub(crate) fn refresh(&mut self, rules: Option<&Rules>) {
        self.matches = rules.map(|rules| rules.matches(&self.subject)).unwrap_or_default();
        let mut rooms = std::mem::take(&mut self.former_rooms);
        rooms.retain(|room| self.may_enter(rules, room));
        self.former_rooms = rooms;
    }

    pub(crate) fn may_enter(&self, rules: Option<&Rules>, room: &str) -> bool {
        self.pass.as_ref().is_some_and(|pass| pass.has_room(room))
            || rules.map_or(self.pass.is_none(), |rules| {
                rules.allows_at_server(&self.subject, Action::Room(room))
            })
    }

    pub(crate) fn shares_room(&self, peer: &Self) -> bool {
        let mut rooms = self.rooms.iter().chain(&self.former_rooms);
        rooms.any(|room| peer.rooms.contains(room) || peer.former_rooms.contains(room))
    }
}

/// The registry's statements about a node that is still joining.
#[derive(Debug, Default)]
pub(crate) struct Attestation {
    pub(crate) attributes: Attributes,
    pub(crate) pass: Option<PassTerms>,
}

/// A member's interest in the permit for one peer.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Watch {
    /// The hash of the last permit sent. The permit itself may have many kilobytes.
    pub(crate) sent: Option<u64>,
    pub(crate) introduced_at: Option<Instant>,
    pub(crate) expiry: PeerExpiry,
}

/// When the permit for a peer expires if the peer does not join this broker.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) enum PeerExpiry {
    /// The peer has not been looked up in the registry.
    #[default]
    Unknown,
    At(Instant),
    Never,
}

/// The access state of a member.
#[derive(Debug)]
pub(crate) struct MemberAccess {
    pub(crate) authorization: Authorization,
    pub(crate) watched: BTreeMap<NodeId, Watch>,
    /// The member's directory under rules.
    pub(crate) listed: BTreeSet<ConnId>,
    /// The version of the directory that the member has, unless it is a subscriber.
    pub(crate) sent_directory: Option<DirectoryVersion>,
    /// The node was resumed, or has paths from an earlier presence.
    pub(crate) is_returning: bool,
    /// The node could not re-enter a room because a moderator had ended its stay.
    pub(crate) has_lost_stay: bool,
    pub(crate) is_over_relay_quota: bool,
    pub(crate) passes: FixedWindow,
    pub(crate) entries: FixedWindow,
}

impl Default for MemberAccess {
    fn default() -> Self {
        Self {
            authorization: Authorization::default(),
            watched: BTreeMap::new(),
            listed: BTreeSet::new(),
            sent_directory: None,
            is_returning: false,
            has_lost_stay: false,
            is_over_relay_quota: false,
            passes: FixedWindow::new(PASSES_PER_WINDOW, RATE_WINDOW),
            entries: FixedWindow::new(ENTRIES_PER_WINDOW, RATE_WINDOW),
        }
    }
}

/// A node whose presence has ended.
#[derive(Debug, Default)]
pub(crate) struct AbsentNode {
    /// `None`: the node has lost all permits.
    pub(crate) authorization: Option<Box<Authorization>>,
    /// The last presence, whose allocations may still exist.
    pub(crate) presence: Option<PresenceId>,
    pub(crate) instance: Option<InstanceId>,
    /// The grace period has ended.
    pub(crate) is_overdue: bool,
    pub(crate) is_ephemeral: bool,
    /// The node has left or exited, as opposed to losing its connection.
    pub(crate) has_exited: bool,
    /// Why the node has no permits once it is overdue.
    pub(crate) denial: Denial,
}

/// Why a permit denies everything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Denial {
    /// A pass has expired, or the peer has been offline for too long. Access resumes when the node
    /// rejoins.
    #[default]
    Lapsed,
    /// The rules, the operator or a limit do not allow the pair.
    Revoked,
}

/// The access state of a cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterAccess {
    pub(crate) rules: Option<Arc<Rules>>,
    /// Until then the nodes of an earlier broker may be on their way back, also into their rooms.
    pub(crate) recovery_until: Option<Instant>,
    /// Each watched peer with each member that watches it.
    pub(crate) watches: BTreeSet<(NodeId, ConnId)>,
    pub(crate) absent: BTreeMap<NodeId, AbsentNode>,
    /// Orders the absent nodes by age.
    pub(crate) absent_since: Timers<NodeId>,
    /// The ephemeral nodes whose grace period has ended, oldest first.
    pub(crate) departed: VecDeque<NodeId>,
    owners: Groups,
    pub(crate) tags: Groups,
    /// The members of each room, with their encoded descriptions.
    pub(crate) rooms: BTreeMap<String, BTreeMap<ConnId, RoomEntry>>,
    /// A copy of the room bans in the registry, which limits their number.
    pub(crate) room_bans: BTreeMap<RoomBanKey, RoomBan>,
    pub(crate) room_returns: RoomReturns,
    /// Members that rejoined during their grace period, and may still have former rooms.
    pub(crate) rejoined: BTreeSet<NodeId>,
    /// Members whose directory still follows earlier rules.
    pub(crate) outdated: Vec<ConnId>,
}

/// A member's entry in a room.
#[derive(Debug)]
pub(crate) struct RoomEntry {
    pub(crate) member: RoomMember,
    /// The encoded member, which every newcomer gets.
    pub(crate) json: String,
}

impl ClusterAccess {
    pub(crate) fn is_recovering(&self, now: Instant) -> bool {
        self.recovery_until.is_some_and(|until| now < until)
    }

    /// Whether the peers of this node need a permit for it.
    pub(crate) fn needs_permit(&self, node: &Authorization) -> bool {
        self.rules.is_some() || node.pass.is_some() || !node.subject.attributes().is_empty()
    }

    /// Whether one node may do anything at another.
    pub(crate) fn reaches(&self, from: &Authorization, to: &Authorization, share_room: bool) -> bool {
        let rules = self.rules.as_ref();
        rules.is_none_or(|rules| rules.matching(&from.matches, &to.matches, share_room).next().is_some())
    }

    pub(crate) fn allowed(&self, from: &Authorization, to: &Authorization, share_room: bool) -> Allowed {
        let Some(rules) = &self.rules else { return Allowed::all() };
        rules.allowed_by(rules.matching(&from.matches, &to.matches, share_room))
    }

    /// A node's permit for a peer. A denial tells nothing about the peer.
    pub(crate) fn permit(&self, own: &Authorization, peer: &Authorization, share_room: bool) -> Permit {
        let inbound = self.allowed(peer, own, share_room);
        let outbound = self.allowed(own, peer, share_room);
        let mut permit = Permit { peer: Attributes::default(), inbound, outbound, pass: None };
        if !permit.is_denial() {
            permit.peer.clone_from(peer.subject.attributes());
            permit.pass = peer.pass_for_peers();
        }
        permit
    }

    pub(crate) fn watchers(&self, peer: NodeId) -> Vec<ConnId> {
        self.watches.range((peer, ConnId(0))..=(peer, ConnId(u64::MAX))).map(|(_, conn)| *conn).collect()
    }

    /// The present members of an owner.
    pub(crate) fn owned_by(&self, owner: Option<&str>) -> &BTreeSet<ConnId> {
        // An owner is never empty.
        self.owners.members(owner.unwrap_or_default())
    }

    /// Adds a member to the groups of its owner and its tags.
    pub(crate) fn add_to_groups(&mut self, node: &Authorization, conn: ConnId) {
        let Attributes { owner, tags } = node.subject.attributes();
        self.owners.add(owner.as_slice(), conn);
        self.tags.add(tags, conn);
    }

    pub(crate) fn remove_from_groups(&mut self, node: &Authorization, conn: ConnId) {
        let Attributes { owner, tags } = node.subject.attributes();
        self.owners.remove(owner.as_slice(), conn);
        self.tags.remove(tags, conn);
    }

    pub(crate) fn take_absent(&mut self, node: NodeId) -> Option<AbsentNode> {
        self.absent_since.set(node, None);
        self.absent.remove(&node)
    }
}
