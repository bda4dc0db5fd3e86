//! Placement: chooses the owner and the backup of a session.

use meetpoint_proto::NodeId;

use super::api::{Host, Presence};
use crate::rank::rank;

/// The member that a session belongs to, if it is none of the `silent` ones.
pub(super) fn owner<'a>(hosts: &'a [Host], key: u64, silent: &[NodeId]) -> Option<&'a Host> {
    let is_fit = |host: &&Host| host.presence == Presence::Here && !silent.contains(&host.id);
    hosts.iter().filter(is_fit).max_by_key(|host| rank(host.name, key))
}

/// The member that keeps the copy for this owner: at another site, if there is one. Members that did not answer lately are skipped.
pub(super) fn backup(hosts: &[Host], key: u64, owner: NodeId, silent: &[NodeId]) -> Option<NodeId> {
    let site = hosts.iter().find(|host| host.id == owner).and_then(|host| host.site);
    let is_fit =
        |host: &&Host| host.presence == Presence::Here && host.id != owner && !silent.contains(&host.id);
    let best = hosts.iter().filter(is_fit).max_by_key(|host| {
        let is_elsewhere = site.is_some() && host.site.is_some() && host.site != site;
        (is_elsewhere, rank(host.name, key))
    });
    best.map(|host| host.id)
}
