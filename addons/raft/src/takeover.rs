//! Starts an election as soon as the leader's process has exited, without waiting for the election timeout.
//!
//! The operating system closes the connections of a process that ends, however it ends, and refuses new ones to its port. A lost host or
//! network gives no such sign: there the election timeout decides.

use std::io;
use std::time::Duration;

use openraft::raft::TransferLeaderRequest;
use openraft::type_config::alias::VoteOf;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use crate::handle::{Raft, state};
use crate::types::{Metrics, Types, leader};

/// The number of connections to the leader's port. A process that ends may close its connections before its port.
const CONNECT_ATTEMPTS: usize = 5;
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// The time limit for one connection; enough on a network that works.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay between the campaigns of two servers: time for a vote. The first server may lack the newest change; then the next one leads.
const CAMPAIGN_STAGGER: Duration = Duration::from_millis(100);

/// Campaigns to lead if the process of the leading server has exited. `vote` is that of the leader whose connection has just ended.
pub(crate) async fn campaign_if_leader_exited(raft: &Raft, vote: VoteOf<Types>) {
    let now = state(raft);
    let Some(campaign_rank) = campaign_rank(&now) else { return };
    if now.vote != vote || !has_ended(&now).await {
        return;
    }
    sleep(CAMPAIGN_STAGGER * campaign_rank).await;
    let now = state(raft);
    if now.vote != vote {
        return;
    }
    info!("leader has exited; taking over");
    let to_itself = TransferLeaderRequest::new(vote, now.id, now.last_applied);
    if let Err(error) = raft.handle_transfer_leader(to_itself).await {
        debug!(%error, "failed to take over leadership: Raft has stopped");
    }
}

/// The number of servers that campaign before this one. `None` if this one does not vote.
fn campaign_rank(now: &Metrics) -> Option<u32> {
    let others = now.membership_config.voter_ids().filter(|id| Some(*id) != now.current_leader);
    let mut others: Vec<u64> = others.collect();
    others.sort_unstable();
    others.iter().position(|id| *id == now.id)?.try_into().ok()
}

async fn has_ended(now: &Metrics) -> bool {
    let Some(leader) = leader(now) else { return false };
    for _ in 0..CONNECT_ATTEMPTS {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(&leader.raft)).await {
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => return true,
            // A port that closes resets the connections that it has not accepted.
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionReset => {}
            Ok(Ok(_)) => sleep(PROBE_INTERVAL).await,
            Ok(Err(_)) | Err(_) => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use tokio::net::TcpListener;

    use super::*;
    use crate::types::{Address, Membership};

    /// The metrics of one of three voters and a learner. Server 2 leads, at this address.
    fn follower(id: u64, raft: &str) -> Metrics {
        let address = |id| (id, Address { raft: raft.to_owned(), ..Address::default() });
        let nodes: BTreeMap<u64, Address> = (1..=4).map(address).collect();
        let members = openraft::Membership::new(vec![BTreeSet::from([1, 2, 3])], nodes).expect("members");
        Metrics {
            current_leader: Some(2),
            membership_config: Arc::new(Membership::new(None, members)),
            ..Metrics::new_initial(id)
        }
    }

    #[test]
    fn voters_campaign_in_the_order_of_their_ids() {
        assert_eq!([1, 3, 4].map(|id| campaign_rank(&follower(id, ""))), [Some(0), Some(1), None]);
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
    async fn leader_counts_as_exited_only_if_its_port_refuses() {
        let listener = TcpListener::bind("127.0.0.3:0").await.expect("a port");
        let leading = follower(1, &listener.local_addr().expect("its address").to_string());
        assert!(!has_ended(&leading).await);
        drop(listener);
        assert!(has_ended(&leading).await);
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
    async fn leader_counts_as_exited_if_its_port_closes_during_the_probe() {
        let listener = TcpListener::bind("127.0.0.4:0").await.expect("a port");
        let leading = follower(1, &listener.local_addr().expect("its address").to_string());
        assert!(tokio::join!(biased; has_ended(&leading), async { drop(listener) }).0);
    }
}
