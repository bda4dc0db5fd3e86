//! The one definition of how far a server is behind, and of whether it has caught up.
//!
//! Only the leader knows what is committed in each group, so it computes the lag of every server.
//! A follower asks the leader for its own. Readiness, the server list, warnings and metrics
//! therefore always agree.

use std::io;

use crate::Lag;
use crate::codec::failed;
use crate::consensus::Consensus;
use crate::handle::state;
use crate::participant::Participant;
use crate::release::STORE_GROUPS;
use crate::rpc::{Request, Response};
use crate::types::{Address, leader};

const NONE: Lag = Lag { changes: 0, is_caught_up: true };
/// The lag in a group that cannot be measured, for example because the group has no leader.
const UNKNOWN: Lag = Lag { changes: 1, is_caught_up: false };

impl Consensus {
    /// This server's lag, as the leader reports it.
    ///
    /// # Errors
    /// No leader responds. The kind is `Unsupported` if the leader runs an earlier release.
    pub async fn own_lag(&self) -> io::Result<Lag> {
        let now = state(&self.raft);
        let (id, address) =
            now.current_leader.zip(leader(&now)).ok_or_else(|| failed("no leader has been elected"))?;
        if id == self.id {
            return self.report_lag(id);
        }

        match self.network.ask(id, &address, &Request::Lag(self.id)).await? {
            Response::Lag(lag) => Ok(lag),
            response => Err(response.refusal()),
        }
    }

    /// The leader's response to a server that asks for its lag.
    pub(crate) fn report_lag(&self, server: u64) -> io::Result<Lag> {
        if !self.registry.has_lease() {
            return Err(failed("no leader has been elected"));
        }
        let lag = self.address_of(server).and_then(|address| self.lag_of(server, &address));
        lag.ok_or_else(|| failed("the leader cannot reach this server"))
    }

    /// The lag of a server, summed over all groups. `None` if it does not respond.
    pub(crate) fn lag_of(&self, server: u64, address: &Address) -> Option<Lag> {
        if server == self.id {
            return Some(self.lag_of_leader());
        }
        if !self.network.followers.answers(server) {
            return None;
        }

        let has_groups = self.network.release(server).is_none_or(|release| release.speaks(STORE_GROUPS));
        let stores = self
            .groups
            .iter()
            .filter(|group| has_groups && !group.awaits_upgrade())
            .filter(|group| group.settings.is_at_edges || !address.is_edge)
            .map(|group| group.current().map_or(UNKNOWN, |now| now.participant.lag_of(server, address)))
            // A busy store always has changes in flight, and operators wait for a lag of zero.
            .map(|lag| if lag.is_caught_up { NONE } else { lag });
        Some(stores.fold(self.registry.lag_of(server, address), |sum, lag| Lag {
            changes: sum.changes.saturating_add(lag.changes),
            is_caught_up: sum.is_caught_up && lag.is_caught_up,
        }))
    }

    /// A leader may lack data of a store whose group it does not lead yet. It still counts as caught
    /// up, or a store without a majority would take every server out of the load balancer.
    fn lag_of_leader(&self) -> Lag {
        if !self.registry.has_lease() {
            return Lag { changes: 0, is_caught_up: false };
        }
        let unled = self.groups.iter().filter(|group| {
            !group.awaits_upgrade() && !group.current().is_some_and(|now| now.participant.leads())
        });
        Lag { changes: unled.count() as u64, ..NONE }
    }
}

impl Participant {
    fn leads(&self) -> bool {
        let now = state(&self.raft);
        now.current_leader == Some(now.id)
    }

    /// The lag of another server in this group. One that should vote is behind until it does.
    fn lag_of(&self, server: u64, address: &Address) -> Lag {
        let now = state(&self.raft);
        let Some(stored) = now.replication.as_ref().and_then(|all| all.get(&server)) else { return UNKNOWN };
        let next = |last: Option<u64>| last.map_or(0, |index| index + 1);
        let changes = next(now.last_log_index).saturating_sub(next(stored.map(|entry| entry.index)));

        let configs = now.committed_membership_config.get_joint_config();
        let has_role = address.is_edge || configs.iter().all(|voters| voters.contains(&server));
        let is_caught_up = has_role && stored.is_some() && self.network.followers.keeps_up(server);
        Lag { changes: changes.max(u64::from(!is_caught_up)), is_caught_up }
    }
}
