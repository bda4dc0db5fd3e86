//! Decides which members use the *member relay*, which needs no ports besides the HTTP port.
//!
//! In a public cluster, the operator can make it the relay of all members. It is then advertised
//! like the relay of a seed that is reached via the server, so older nodes can use it too.
//!
//! In a private cluster, it connects *pages*, which are nodes that run in a web browser.
//! An effectively PRIVATE cluster does not use the TURN relay, and a page cannot send UDP. If a
//! pair in such a cluster includes a page, both nodes use the member relay instead. Native nodes
//! only learn about that relay when they need it. Such a pair keeps it after the cluster becomes
//! public, until the cluster has another relay.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{MEMBER_RELAY_IP, MEMBER_RELAY_NAME, StunAccess, TAKES_PAGES};
use meetpoint_proto::{ClusterName, EffectiveNetwork, PresenceId};

use crate::Broker;
use crate::api::{ConnId, Output, RelayAccess};
use crate::state::{Cluster, Presence};

/// The minimum interval at which connect requests make a member allocate on the member relay.
const OFFER_INTERVAL: Duration = Duration::from_secs(1);

static ACCESS: LazyLock<RelayAccess> =
    LazyLock::new(|| RelayAccess { ips: vec![MEMBER_RELAY_IP], tcp: None, tls: None });

impl Cluster {
    /// Returns the member relay if it is the relay of all members.
    pub(crate) fn member_relay(&self) -> Option<&'static RelayAccess> {
        (self.seeds.member_relay && self.config.effective == EffectiveNetwork::Public).then(|| &*ACCESS)
    }
}

impl Broker {
    /// Returns the sessions of a cluster's members.
    pub fn sessions_of(&self, cluster: &ClusterName) -> impl Iterator<Item = PresenceId> {
        let members = self.clusters.get(cluster).into_iter().flat_map(|cluster| cluster.members.values());
        members.filter_map(|conn| Some(self.presence(*conn)?.id))
    }

    /// Returns whether the member relay is the relay of all members of this node's cluster.
    pub(crate) fn shares_member_relay(&self, node: &Presence) -> bool {
        self.clusters.get(&node.cluster).and_then(Cluster::member_relay).is_some()
    }

    /// Sends a new credential for the member relay to a page, or to another member that has an
    /// allocation there. The credential expires with the member's certificate.
    pub(crate) fn refresh_member_relay(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };

        if presence.is_page() || presence.relays.reported().iter().any(is_on_member_relay) {
            self.offer_member_relay(now, conn);
        }
    }

    /// Makes both nodes allocate on the member relay, if they need it to reach each other.
    pub(crate) fn prepare_member_relay(&mut self, now: Instant, pair: [ConnId; 2]) {
        if !self.pair_uses_member_relay(pair) {
            return;
        }

        for conn in pair {
            let Some(presence) = self.presence(conn) else { continue };
            let is_due = presence.relays.is_member_relay_offer_due(now, OFFER_INTERVAL);
            if is_due && !presence.relays.addrs(now).iter().any(is_on_member_relay) {
                self.offer_member_relay(now, conn);
            }
        }
    }

    pub(crate) fn pair_uses_member_relay(&self, [a, b]: [ConnId; 2]) -> bool {
        let pair = self.presence(a).zip(self.presence(b));
        pair.is_some_and(|(a, b)| self.shares_member_relay(a) || self.needs_member_relay(a, b))
    }

    /// Returns whether the member relay is the only way for two sessions to reach each other.
    #[must_use]
    pub fn sessions_need_member_relay(&self, a: PresenceId, b: PresenceId) -> bool {
        let presence = |id| self.presence(*self.presences.get(&id)?);
        presence(a).zip(presence(b)).is_some_and(|(a, b)| self.needs_member_relay(a, b))
    }

    /// Returns whether the member relay is the only way for two members to reach each other.
    pub(crate) fn needs_member_relay(&self, a: &Presence, b: &Presence) -> bool {
        (a.is_page() || b.is_page()) && self.is_private_without_relay(a) && self.is_private_without_relay(b)
    }

    /// Returns whether a member is on a private network, and has no other relay to use.
    fn is_private_without_relay(&self, node: &Presence) -> bool {
        let Some(cluster) = self.clusters.get(&node.cluster) else { return false };
        let has_relay = |conn: &ConnId| self.has_relay(*conn);

        cluster.config.effective == EffectiveNetwork::Private
            || (node.identity.has_private_source() && !cluster.members.get(&node.node).is_some_and(has_relay))
    }

    fn offer_member_relay(&mut self, now: Instant, conn: ConnId) {
        let is_private = self.presence(conn).is_some_and(|node| self.is_private_without_relay(node));
        let Some(presence) = self.presence_mut(conn) else { return };
        if !is_private || !presence.supports(TAKES_PAGES) {
            return;
        }

        presence.relays.note_member_relay_offer(now);
        let until_unix_s = presence.certificate.not_after_unix_s();
        let output = Output::MemberRelay { conn, presence: presence.id, until_unix_s };
        self.outputs.push_back(output);
    }

    /// Explains why a pair that includes a page could not be introduced. Returns `None` if the page
    /// is not the cause.
    pub(crate) fn page_connect_hint(&self, now: Instant, conn: ConnId, peer: &str) -> Option<String> {
        let (requester, cluster) = self.with_cluster(conn)?;
        let target =
            self.presence(cluster.find(peer)?).filter(|target| cluster.may_ask(requester, target))?;

        let is_private = self.needs_member_relay(requester, target);
        let lacks_allocation =
            |node: &&Presence| (is_private || node.is_page()) && node.relays.addrs(now).is_empty();
        let node = [requester, target].into_iter().find(lacks_allocation)?;
        let name = &node.name;

        Some(if !node.supports(TAKES_PAGES) {
            format!(
                "{name} runs a version that cannot reach web pages in a private cluster; upgrade that node"
            )
        } else if is_private || self.has_relay(conn) {
            format!(
                "{name} is not connected to the relay, which web pages depend on; check the relay's limits, \
                 and that any proxy forwards WebSockets"
            )
        } else {
            format!(
                "{name} is a web page, but the cluster has no relay; ask the operator to \
                 register the server's seed with `\"relay\": true`, or to set `relay-ip`"
            )
        })
    }
}

/// Builds the member relay's entry in a member's list of sites. The server fills in the password.
pub(crate) fn member_relay_access(username: String) -> StunAccess {
    StunAccess {
        username,
        relay: vec![MEMBER_RELAY_IP],
        seed: Some(MEMBER_RELAY_NAME.to_owned()),
        ..StunAccess::default()
    }
}

pub(crate) fn is_on_member_relay(relayed: &SocketAddr) -> bool {
    relayed.ip() == MEMBER_RELAY_IP
}
