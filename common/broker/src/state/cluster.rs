//! The state of a cluster, including its online members and its removed nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::NodeId;
use meetpoint_proto::name::folded_name;
use meetpoint_proto::wire::{MAX_REVOCATIONS, RevocationText, ServerMessage, encode};

use super::access::ClusterAccess;
use super::announced::Announced;
use super::directory::DirectoryVersions;
use super::leases::Leases;
use super::names::Names;
use super::presence::Presence;
use super::refused::RefusedNodes;
use super::removals::Removals;
use super::reports::LostMembers;
use crate::api::{ClusterConfig, ConnId, Seeds};

/// A cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) config: ClusterConfig,
    pub(crate) access: ClusterAccess,
    pub(crate) seeds: Seeds,
    /// Publicly reachable members that can send dial-backs.
    pub(crate) witnesses: BTreeSet<ConnId>,
    pub(crate) members: BTreeMap<NodeId, ConnId>,
    pub(crate) names: Names,
    /// Members in the directory.
    pub(crate) announced: BTreeSet<ConnId>,
    /// Members that are told of each change of the directory, and of each removal.
    pub(crate) subscribers: BTreeSet<ConnId>,
    pub(crate) versions: DirectoryVersions,
    pub(crate) removals: Removals,
    /// The directory as it is sent, in pages; `None` after a change. It is sent far more often than it changes.
    pub(crate) directory: Option<Vec<Arc<str>>>,
    /// Connect requests, by the name or id for which they wait, as [`folded_name`] writes it.
    waiting: BTreeMap<String, BTreeSet<(ConnId, u32)>>,
    /// When the last certificate of each removed node ends, in seconds since 1970.
    pub(crate) revoked: BTreeMap<NodeId, u64>,
    /// Revocations in the order of their ends, as members get them.
    pub(crate) revocations: BTreeMap<(u64, NodeId), Option<RevocationText>>,
    pub(crate) leases: Leases,
    /// Members of the cluster layer that went without a goodbye.
    pub(crate) lost: LostMembers,
    pub(crate) refused: RefusedNodes,
    /// The announcements of nodes, some of which are present by these alone.
    pub(crate) announcements: BTreeMap<NodeId, Announced>,
}

impl Cluster {
    pub(crate) fn new(config: ClusterConfig) -> Self {
        Self {
            config,
            access: ClusterAccess::default(),
            seeds: Seeds::default(),
            witnesses: BTreeSet::new(),
            members: BTreeMap::new(),
            names: Names::default(),
            announced: BTreeSet::new(),
            subscribers: BTreeSet::new(),
            versions: DirectoryVersions::default(),
            removals: Removals::default(),
            directory: None,
            waiting: BTreeMap::new(),
            revoked: BTreeMap::new(),
            revocations: BTreeMap::new(),
            leases: Leases::default(),
            lost: LostMembers::default(),
            refused: RefusedNodes::default(),
            announcements: BTreeMap::new(),
        }
    }

    /// The revocations in a welcome. Forgets those that have ended.
    pub(crate) fn newest_revocations(&mut self, now_unix_s: u64) -> Vec<RevocationText> {
        while let Some(((until_s, _), _)) = self.revocations.first_key_value()
            && *until_s <= now_unix_s
        {
            self.forget_first_revocation();
        }
        if self.access.rules.is_some() {
            // They would name strangers. Permits end the paths to removed nodes.
            return Vec::new();
        }
        self.revocations.values().rev().flatten().take(MAX_REVOCATIONS).cloned().collect()
    }

    /// The message that tells of a node's removal, while that is in force.
    pub(crate) fn revocation_frame(&self, node: NodeId) -> Option<Arc<str>> {
        let text = self.revocations.get(&(*self.revoked.get(&node)?, node))?.clone()?;
        Some(encode(&ServerMessage::Revoked(text)).into())
    }

    /// True if the node was removed. At a foreign server a certificate that ends later than the revocation counts: it was made
    /// after the removal.
    pub(crate) fn is_revoked(&self, node: &NodeId, not_after_unix_s: u64) -> bool {
        let is_home = self.config.home.is_none();
        self.revoked.get(node).is_some_and(|until_s| is_home || not_after_unix_s <= *until_s)
    }

    pub(crate) fn forget_first_revocation(&mut self) {
        if let Some(((_, node), _)) = self.revocations.pop_first() {
            self.revoked.remove(&node);
        }
    }

    /// The present member with this name or id.
    pub(crate) fn find(&self, peer: &str) -> Option<ConnId> {
        match peer.parse::<NodeId>() {
            Ok(id) => self.members.get(&id).copied(),
            Err(_) => self.names.find(peer),
        }
    }

    /// Returns whether a node is online, or may still return after a restart or a leader change.
    pub(crate) fn may_be_online(&self, now: Instant, node: &NodeId) -> bool {
        self.members.contains_key(node) || self.access.is_recovering(now)
    }

    /// Lets a connect request wait for this peer.
    pub(crate) fn wait_for(&mut self, peer: &str, waiter: (ConnId, u32)) {
        self.waiting.entry(folded_name(peer)).or_default().insert(waiter);
    }

    /// Returns the connect requests that wait for a member's name, and those that wait for its ID.
    pub(crate) fn waiting_for(&self, member: &Presence) -> impl Iterator<Item = &BTreeSet<(ConnId, u32)>> {
        let keys = [member.name.as_str(), &member.node.to_string()].map(folded_name);
        keys.into_iter().filter_map(|key| self.waiting.get(&key))
    }

    pub(crate) fn stop_waiting(&mut self, peer: &str, waiter: (ConnId, u32)) {
        let peer = folded_name(peer);
        if let Some(set) = self.waiting.get_mut(&peer) {
            set.remove(&waiter);
            if set.is_empty() {
                self.waiting.remove(&peer);
            }
        }
    }
}
