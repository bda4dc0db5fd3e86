//! Tracks a home server's open links to its seeds. Used by the broker task.

use std::collections::BTreeMap;

use meetpoint_broker::LinkedSeed;
use meetpoint_proto::wire::StunAccess;
use meetpoint_proto::{ClusterName, SeedName};
use meetpoint_relay::StunRequest;
use meetpoint_turn::{Secrets, node_presence};
use parking_lot::Mutex;
use subtle::ConstantTimeEq as _;
use tokio::sync::mpsc;

use crate::relay::seed_link::messages::ToSeed;
use crate::util::clock::UnixMs;

/// The open links of each cluster, ordered by name.
#[derive(Default)]
pub(crate) struct LinkTable(Mutex<BTreeMap<ClusterName, Vec<Link>>>);

/// One link. Dropping it ends the link.
pub(super) struct Link {
    /// The seed. It lists no STUN servers until it has reported a public one.
    pub(super) seed: LinkedSeed,
    pub(super) secrets: Secrets,
    pub(super) queue: mpsc::Sender<ToSeed>,
    /// The seed passes clients on to this server.
    pub(super) forwards: bool,
}

impl LinkTable {
    /// Adds a link in place of an older one to that seed.
    pub(super) fn insert(&self, cluster: &ClusterName, link: Link) {
        let mut table = self.0.lock();
        let links = table.entry(cluster.clone()).or_default();
        links.retain(|known| known.seed.name != link.seed.name);
        links.push(link);
        links.sort_by(|a, b| a.seed.name.cmp(&b.seed.name));
    }

    /// Reads or changes the link to a seed, if there is one.
    pub(super) fn with<T>(
        &self,
        cluster: &ClusterName,
        seed: &str,
        act: impl FnOnce(&mut Link) -> T,
    ) -> Option<T> {
        self.0.lock().get_mut(cluster)?.iter_mut().find(|link| link.seed.name.as_str() == seed).map(act)
    }

    pub(super) fn has(&self, cluster: &ClusterName, seed: &SeedName) -> bool {
        self.with(cluster, seed.as_str(), |_| ()).is_some()
    }

    /// The cluster whose seed of this name accepts a node's credential.
    pub(super) fn cluster_of_login(&self, seed: &str, username: &str, password: &str) -> Option<ClusterName> {
        let accepts = |link: &Link| {
            link.seed.name.as_str() == seed
                && link.secrets.password(username).as_bytes().ct_eq(password.as_bytes()).into()
        };
        self.0.lock().iter().find(|(_, links)| links.iter().any(accepts)).map(|(cluster, _)| cluster.clone())
    }

    /// Forgets the links that have ended.
    pub(super) fn prune(&self) {
        self.0.lock().retain(|_, links| {
            links.retain(|link| !link.queue.is_closed());
            !links.is_empty()
        });
    }

    /// The seeds that nodes can use.
    pub(crate) fn seeds(&self, cluster: &ClusterName) -> Vec<LinkedSeed> {
        let table = self.0.lock();
        let seeds = table.get(cluster).into_iter().flatten().map(|link| &link.seed);
        seeds.filter(|seed| !seed.site.stun.is_empty()).cloned().collect()
    }

    /// Sends a request to one seed of a cluster, or to all. A seed that does not read loses its link.
    pub(crate) fn request(&self, cluster: &ClusterName, only: Option<&SeedName>, request: StunRequest) {
        if let Some(links) = self.0.lock().get_mut(cluster) {
            let is_other = |link: &Link| only.is_some_and(|name| *name != link.seed.name);
            links.retain(|link| is_other(link) || link.queue.try_send(ToSeed::Request { request }).is_ok());
        }
    }

    /// Adds a node's passwords for the seeds, and has these report on the node.
    pub(crate) fn authorize(&self, now: UnixMs, cluster: &ClusterName, access: &mut StunAccess) {
        for other in &mut access.others {
            self.authorize(now, cluster, other);
        }
        let Some(seed) = &access.seed else { return };
        let Some(presence) = node_presence(&access.username) else { return };
        self.with(cluster, seed, |link| {
            access.password = link.secrets.password(&access.username);
            access.stream_nonce = Some(link.secrets.stream_nonce(&access.username, now.unsigned() / 1000));
            // If the queue is full, the next request ends the link.
            let _ = link.queue.try_send(ToSeed::Claim { presence });
        });
    }
}
