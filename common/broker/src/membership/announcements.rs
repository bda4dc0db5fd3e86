//! Tracks nodes that stay online by sending periodic announcements instead of holding a control
//! connection.
//!
//! This is intended for storage nodes that only use HTTP. These nodes have no session, so the
//! broker never sends them messages or introduces them to peers.
//!
//! A node with a control connection can send announcements too. In that case, the connection
//! determines whether the node is online, and this module only stores the announcement's contents.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::directory::MAX_SKEW_MS;
use meetpoint_proto::rules::Admission;
use meetpoint_proto::{ClusterName, Code, NodeId};

use crate::Broker;
use crate::admission::rules::AdmissionResult;
use crate::api::{AnnouncedNode, Census, Event, NotAnnounced, Output, PeerView, Stamp};
use crate::state::{AnnouncedPresence, Claims, LatestAnnouncement, Timer};

/// How long an announcement counts. A node that repeats it every half minute may lose two.
pub const ANNOUNCED_FOR: Duration = Duration::from_secs(90);
/// How long the time stamps of a silent node's messages are remembered. Until then an earlier
/// message, which somebody may have recorded, could still pass for a new one.
const STAMP_RETENTION: Duration = Duration::from_millis(2 * MAX_SKEW_MS);

impl Broker {
    /// Whether a node may announce itself, with a message that it has signed. No `stamp`: somebody
    /// else speaks for it.
    ///
    /// # Errors
    /// [`NotAnnounced`]. [`Input::Announced`](crate::Input::Announced) has no effect then.
    pub fn check_announcement(
        &self,
        cluster: &ClusterName,
        node: &NodeId,
        source: IpAddr,
        stamp: Option<Stamp>,
    ) -> Result<(), NotAnnounced> {
        let known = self.clusters.get(cluster).ok_or(NotAnnounced::Refused(Code::UnknownCluster))?;
        let config = &known.config;
        let announcements = &known.announcements;
        match announcements.get(node) {
            Some(last) if stamp.is_some_and(|stamp| last.is_stale(stamp)) => return Err(NotAnnounced::Stale),
            None if announcements.len() >= self.limits.announcements => return Err(NotAnnounced::Full),
            _ => {}
        }
        if self.peer(cluster, node).is_some() {
            return Ok(());
        }
        let claims = Claims { declared: None, node_addr: None, local_ip: source, is_page: false };
        match AdmissionResult::new(config, source, &claims).verdict {
            Admission::Reject(code) => Err(NotAnnounced::Refused(code)),
            _ if self.sources.members(source) >= self.limits.members_per_source => {
                Err(NotAnnounced::Refused(Code::SourceFull))
            }
            // Whether strangers reach the node by UDP does not matter: it is not introduced.
            Admission::Admit { .. } | Admission::Discover(_) => Ok(()),
        }
    }

    pub(crate) fn announced(&mut self, now: Instant, announcement: AnnouncedNode) {
        let AnnouncedNode { cluster: of, node, name, presence, source, stamp, said } = announcement;
        if self.check_announcement(&of, &node, source, stamp).is_err() {
            return;
        }
        let Some(cluster) = self.clusters.get(&of) else { return };
        let last = cluster.announcements.get(&node);
        if last.zip(stamp).is_some_and(|(last, stamp)| last.stamps.is_last(stamp)) {
            // A retry: the node has missed the answer.
            return;
        }
        let is_alone = !said.connected && !cluster.members.contains_key(&node);
        let known = last.and_then(|last| last.current.as_ref()?.stay);
        if !is_alone {
            self.end_announced_presence(&of, &node, true);
        }
        let stay = is_alone.then(|| known.unwrap_or(AnnouncedPresence { id: presence, since: now, source }));
        if is_alone && known.is_none() {
            self.sources.enter(source);
            let cluster = of.clone();
            let name = name.clone();
            self.outputs.push_back(Output::Event(Event::Joined { presence, cluster, node, name }));
        }
        let current = LatestAnnouncement { name, source, heard: now, reported: Arc::new(said), stay };
        if let Some(cluster) = self.clusters.get_mut(&of) {
            let last = cluster.announcements.entry(node).or_default();
            last.current = Some(current);
            stamp.into_iter().for_each(|stamp| last.stamps.note(stamp));
        }
        self.timers.set(Timer::Announcement(Box::new((of, node))), Some(now + ANNOUNCED_FOR));
    }

    /// The node says that it leaves. A control connection stays open.
    pub(crate) fn departed(&mut self, now: Instant, of: &ClusterName, node: &NodeId, stamp: Option<Stamp>) {
        let cluster = self.clusters.get_mut(of);
        let Some(last) = cluster.and_then(|cluster| cluster.announcements.get_mut(node)) else { return };
        if stamp.is_none_or(|stamp| last.stamps.is_last(stamp) || !last.stamps.is_replay(stamp)) {
            stamp.into_iter().for_each(|stamp| last.stamps.note(stamp));
            self.drop_announcement(now, of, node, true);
        }
    }

    /// An announcement no longer counts, or need not be remembered any more.
    pub(crate) fn announcement_due(&mut self, now: Instant, of: &ClusterName, node: &NodeId) {
        let Some(cluster) = self.clusters.get_mut(of) else { return };
        if cluster.announcements.get(node).is_some_and(|last| last.current.is_some()) {
            self.drop_announcement(now, of, node, false);
        } else {
            cluster.announcements.remove(node);
        }
    }

    /// Forgets a node's announcement, and ends the presence that it had by that.
    pub(crate) fn drop_announcement(
        &mut self,
        now: Instant,
        of: &ClusterName,
        node: &NodeId,
        graceful: bool,
    ) {
        self.end_announced_presence(of, node, graceful);
        let cluster = self.clusters.get_mut(of);
        if let Some(last) = cluster.and_then(|cluster| cluster.announcements.get_mut(node)) {
            last.current = None;
            self.timers.set(Timer::Announcement(Box::new((of.clone(), *node))), Some(now + STAMP_RETENTION));
        }
    }

    /// Ends a presence by announcements, for example because the node has a control connection now.
    pub(crate) fn end_announced_presence(&mut self, of: &ClusterName, node: &NodeId, graceful: bool) {
        let cluster = self.clusters.get_mut(of);
        let last = cluster.and_then(|cluster| cluster.announcements.get_mut(node));
        let Some(stay) = last.and_then(|last| last.current.as_mut()?.stay.take()) else { return };
        self.sources.leave(stay.source);
        let (presence, cluster, node) = (stay.id, of.clone(), *node);
        self.outputs.push_back(Output::Event(Event::Left { presence, cluster, node, owner: None, graceful }));
    }

    /// A node that is present, by a control connection or by its announcements.
    #[must_use]
    pub fn peer(&self, cluster: &ClusterName, node: &NodeId) -> Option<PeerView> {
        let known = self.clusters.get(cluster)?;
        let current = known.announcements.get(node).and_then(|last| last.current.as_ref());
        let said = current.map(|current| Arc::clone(&current.reported));
        if let Some(conn) = known.members.get(node) {
            let presence = self.presence(*conn)?;
            let conn = self.conns.get(conn)?;
            return Some(PeerView {
                node: *node,
                name: presence.name.clone(),
                source: conn.source.ip(),
                is_connected: true,
                rtt: presence.liveness.rtt(),
                since: presence.since,
                heard: self.last_heard(presence),
                said,
            });
        }
        let LatestAnnouncement { name, source, heard, stay, .. } = current?;
        Some(PeerView {
            node: *node,
            name: name.clone(),
            source: *source,
            is_connected: false,
            rtt: None,
            since: stay.as_ref()?.since,
            heard: *heard,
            said,
        })
    }

    /// At most `limit` nodes with a control connection and an id above `after`, by id.
    #[must_use]
    pub fn members_after(&self, cluster: &ClusterName, after: Option<NodeId>, limit: usize) -> Vec<PeerView> {
        let Some(known) = self.clusters.get(cluster) else { return Vec::new() };
        let first = after.map_or(Bound::Unbounded, Bound::Excluded);
        let members = known.members.range((first, Bound::Unbounded)).take(limit);
        members.filter_map(|(node, _)| self.peer(cluster, node)).collect()
    }

    /// How many nodes are present, as [`Broker::peer`] has them, and in which regions.
    #[must_use]
    pub fn census(&self, cluster: &ClusterName) -> Census {
        let Some(known) = self.clusters.get(cluster) else { return Census::default() };
        let mut regions = BTreeMap::new();
        let mut without_region: BTreeSet<NodeId> = known.members.keys().copied().collect();
        for (node, last) in &known.announcements {
            if last.is_present() {
                without_region.insert(*node);
            }
            let region = last.current.as_ref().and_then(|current| current.reported.region.as_ref());
            if let Some(region) = region
                && without_region.remove(node)
            {
                *regions.entry(region.clone()).or_default() += 1;
            }
        }
        Census { present: self.present(cluster), regions, without_region }
    }
}
