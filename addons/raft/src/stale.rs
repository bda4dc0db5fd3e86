//! Decides which server stops when two servers disagree about who belongs to the service.
//!
//! A server that was offline while it was removed, or while another one was recovered, still has
//! the old membership when it starts. It asks the others, learns that it was removed, and exits.
//! It must never affect the servers that carried on, which may hold the only copy of the data.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::ESTABLISHED;
use crate::handle::{state, until};
use crate::participant::Participant;
use crate::types::{Membership, Metrics};

/// The interval at which a server that has reason to doubt its membership asks the others.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a newly founded service must run before its data counts as worth keeping. A server that
/// founded it by mistake is normally contacted by its former peers within seconds.
const PROBATION: Duration = Duration::from_secs(600);
/// The minimum time between two warnings about servers of another service.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Detects that this server has founded a second service by mistake, at an address that belongs to
/// a member of an existing one.
#[derive(Default)]
pub(crate) struct SecondService {
    /// Cancelled when this server must stop.
    pub(crate) detected: CancellationToken,
    warned_at: Mutex<Option<Instant>>,
}

impl SecondService {
    /// Called when another server requests an id that this server does not have. That is normal if
    /// this server has rejoined, or if the sender is searching `--join` for a member that moved.
    pub(crate) async fn suspect(&self, registry: &Participant) -> io::Result<()> {
        if !has_always_been_alone(&state(&registry.raft)) {
            return Ok(());
        }
        if registry.log().note::<bool>(ESTABLISHED).await?.is_none() {
            self.detected.cancel();
            return Ok(());
        }

        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            warn!(
                "another deployment still lists this address as one of its servers. This server \
                 has its own data and will keep running; shut down whichever deployment is \
                 obsolete"
            );
        }
        Ok(())
    }
}

impl Participant {
    /// Records that the service is no longer new, once this server has run it for [`PROBATION`].
    pub(crate) async fn establish(&self) -> io::Result<Infallible> {
        until(&self.raft, None, |now| now.current_leader.is_some()).await?;
        sleep(PROBATION).await;
        while let Err(error) = self.log().set_note(ESTABLISHED, &true).await {
            warn!(%error, "failed to write to the Raft log; retrying later");
            sleep(PROBATION).await;
        }
        std::future::pending().await
    }

    /// Waits until the others report that they have removed this server.
    pub(crate) async fn removed(&self) {
        let mut appends = 0;
        loop {
            let before = std::mem::replace(&mut appends, self.appends_received.load(Ordering::Relaxed));
            // A leader asks too if a member does not follow it, as that one may have been recovered.
            if appends == before && !self.is_followed_by_all() {
                let heard = self.newest_membership_of_others().await;
                let now = state(&self.raft);
                if was_removed(now.id, &now.membership_config, &heard) {
                    return;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn is_followed_by_all(&self) -> bool {
        let now = state(&self.raft);
        let follows = |id: u64| id == now.id || self.network.followers.answers(id);
        self.has_lease() && now.membership_config.nodes().all(|(id, _)| follows(*id))
    }
}

/// Whether the server still has the membership with which it founded its service. A removal or a
/// recovery also leaves a single server, but in a later entry.
fn has_always_been_alone(now: &Metrics) -> bool {
    let members = &now.membership_config;
    members.log_id().is_some_and(|entry| entry.index == 0) && members.nodes().map(|(id, _)| *id).eq([now.id])
}

/// Whether the others have removed a server that still counts itself among them. A server that is
/// being added may learn of that before the servers that it has asked.
fn was_removed(server: u64, own: &Membership, heard: &Membership) -> bool {
    let is_newer = heard.log_id() > own.log_id();
    is_newer && own.get_node(&server).is_some() && heard.get_node(&server).is_none()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use openraft::testing::log_id;

    use super::*;
    use crate::abandoned::Abandoned;
    use crate::rpc::{Ballot, Request, Response};
    use crate::types::{Address, Members, Types, Vote};

    fn members(servers: &[u64], index: u64) -> Membership {
        let nodes: BTreeMap<u64, Address> = servers.iter().map(|id| (*id, Address::default())).collect();
        Membership::new(Some(log_id::<Types>(1, 1, index)), Members::from(nodes))
    }

    /// The state of server 1.
    fn with(membership: Membership) -> Metrics {
        Metrics { membership_config: Arc::new(membership), ..Metrics::new_initial(1) }
    }

    #[test]
    fn joining_server_is_not_mistaken_for_a_removed_one() {
        let two = &[1, 2];
        let three = &[1, 2, 3];
        assert!(!was_removed(3, &members(three, 8), &members(two, 7)), "the response is older");
        assert!(was_removed(3, &members(three, 8), &members(two, 9)));
        assert!(!was_removed(3, &members(two, 7), &members(three, 8)));
    }

    #[test]
    fn last_server_of_a_service_is_not_mistaken_for_a_founder() {
        assert!(has_always_been_alone(&with(members(&[1], 0))));
        assert!(!has_always_been_alone(&with(members(&[1], 9))));
    }

    #[test]
    fn abandoned_server_is_rejected_even_with_a_newer_log() {
        let recovered = with(members(&[1], 5));
        let abandoned = Abandoned([2, 3].into());
        let vote = |id| Request::Vote(Ballot { vote: Vote::new(9, id), last: None, is_transfer: true });
        assert!(matches!(abandoned.reject(&vote(2), &recovered), Some(Response::Failed(_))));
        assert!(abandoned.reject(&vote(4), &recovered).is_none());

        let Some(Response::Confirmed(_, heard)) = abandoned.reject(&Request::Confirmed(2), &recovered) else {
            panic!("no membership");
        };
        assert!(was_removed(2, &members(&[1, 2, 3], 80), &heard));
    }
}
