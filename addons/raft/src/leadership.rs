//! Leadership: waiting for it to change, confirming it, and transferring it to another server.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use openraft::ReadPolicy;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::codec::failed;
use crate::handle::{state, until, until_leader};
use crate::rpc::Request;
use crate::types::{Address, Metrics, leader};
use crate::{Consensus, RETRY_INTERVAL};

/// How long a new leader waits for the entries in its log to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader waits for another server to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long other servers may take to say whether they could lead. Clients wait meanwhile.
const FITNESS_ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// The number of polls for which a leader may be unable to lead a store before it hands over.
const UNFIT_POLLS: u32 = 6;
/// The time between two checks of the leader lease, which expires without an event.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of polls without an append request after which the leader counts as lost. An election takes a second at most.
const SILENT_POLLS: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long no leader has been heard when [`Consensus::leader_lost`] returns.
pub const LEADER_LOST_TIMEOUT: Duration = POLL_INTERVAL.saturating_mul(SILENT_POLLS);

impl Consensus {
    /// Waits until this server leads, and a majority answers it.
    pub async fn leadership_gained(&self) {
        let has_lease = |now: &Metrics| self.network.followers.has_leader_lease(now);
        while until_leader(&self.raft, |leader| leader == Some(self.id)).await.is_ok() {
            // An answer need not change the metrics, so the lease is polled too.
            if until(&self.raft, Some(RETRY_INTERVAL), has_lease).await.is_ok() {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    /// Waits until this server leads no longer, or its lease has expired.
    pub async fn leadership_lost(&self) {
        let expired = async {
            while self.network.followers.has_leader_lease(&state(&self.raft)) {
                sleep(LEASE_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = expired => {}
            Ok(_) = until_leader(&self.raft, |leader| leader != Some(self.id)) => {}
        }
    }

    /// Waits until no leading server has been heard for [`LEADER_LOST_TIMEOUT`].
    pub async fn leader_lost(&self) {
        let (mut last, mut silent) = (0, 0);
        while silent < SILENT_POLLS {
            sleep(POLL_INTERVAL).await;
            let heard = self.registry.appends_received.load(Ordering::Relaxed);
            silent = if heard == last { silent + 1 } else { 0 };
            last = heard;
        }
    }

    /// Waits until a server leads, maybe this one.
    pub async fn leader_found(&self) {
        let before = self.registry.appends_received.load(Ordering::Relaxed);
        while self.registry.appends_received.load(Ordering::Relaxed) == before
            && !self.network.followers.has_leader_lease(&state(&self.raft))
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until another server leads, and returns its id and address. `None` if this server does not know the address yet.
    ///
    /// # Errors
    /// The consensus has ended.
    pub(crate) async fn other_leader(&self) -> io::Result<Option<(u64, Address)>> {
        let now = until_leader(&self.raft, |leader| leader.is_some_and(|id| id != self.id)).await?;
        // The last state of an ended consensus still names a leader.
        now.running_state.clone().map_err(failed)?;
        Ok(now.current_leader.zip(leader(&now)))
    }

    /// Waits until a server other than `leader` leads, or the consensus ends.
    pub async fn leader_replaced(&self, leader: u64) {
        let _ = until_leader(&self.raft, |now| now.is_some_and(|id| id != leader)).await;
    }

    /// Repeats `attempt` with the id and address of whichever other server leads, until it gives a value. An attempt that
    /// fails must pause before it returns. A new leader cancels it, the pause included.
    pub async fn retry_with_leader<T, A: Future<Output = Option<T>>>(
        &self,
        attempt: impl Fn(u64, Address) -> A,
    ) -> T {
        loop {
            let Ok(Some((id, address))) = self.other_leader().await else {
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            tokio::select! {
                outcome = attempt(id, address) => if let Some(value) = outcome {
                    return value;
                },
                () = self.leader_replaced(id) => {}
            }
        }
    }

    /// Runs `link` while another server is known to lead, and again `pause` after a failure. Never returns.
    pub async fn follow_leader(
        &self,
        pause: Duration,
        link: impl AsyncFn(&Address) -> io::Result<()>,
        on_error: impl Fn(io::Error),
    ) {
        let link_and_pause = async |address: Address| {
            link(&address).await.unwrap_or_else(&on_error);
            sleep(pause).await;
        };
        let attempt = |id, address| {
            let linked = link_and_pause(address);
            async move {
                tokio::select! {
                    () = linked => None,
                    _ = until_leader(&self.raft, |later| later != Some(id)) => None,
                }
            }
        };
        let _: Infallible = self.retry_with_leader(attempt).await;
    }

    /// Logs which servers do not answer this leader, and why. Never returns.
    pub async fn log_silent_followers(&self) {
        self.network.followers.log_silent(&self.raft).await;
    }

    /// Whether a majority stores this leader's first entry within the limit. If so, the registry has all changes of former leaders. After
    /// the limit another server is asked to lead.
    pub async fn has_majority(&self, limit: Duration) -> bool {
        match timeout(limit, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => {
                info!(%error, "cannot become leader: not enough servers are responding");
                return false;
            }
            Err(_) => {
                warn!(
                    "cannot become leader: not enough servers acknowledged this server's initial log entry"
                );
                self.hand_over().await;
                return false;
            }
        }
        // A server that leads again after its restart may have further unapplied entries in its log.
        let last = state(&self.raft).last_log_index;
        let has_all = |now: &Metrics| now.last_applied.map(|log_id| log_id.index) >= last;
        if let Err(error) = until(&self.raft, Some(APPLY_TIMEOUT), has_all).await {
            info!(%error, "cannot become leader: the latest changes were not committed and applied in time");
            return false;
        }
        true
    }

    /// Leads the groups of the stores whenever this server leads the registry.
    pub(crate) async fn lead_groups(&self) -> Infallible {
        loop {
            self.leadership_gained().await;
            let groups: Vec<_> = self.groups.iter().map(|group| group.keep_leading()).collect();
            tokio::select! {
                () = self.leadership_lost() => {}
                _ = async { tokio::join!(join_all(groups), self.hand_over_when_unfit()) } => {}
            }
        }
    }

    /// Whether this server could lead all stores.
    pub(crate) fn is_fit(&self) -> bool {
        self.groups.iter().all(|group| group.is_fit())
    }

    async fn hand_over_when_unfit(&self) {
        let mut unfit = 0;
        loop {
            sleep(POLL_INTERVAL).await;
            unfit = if self.is_fit() { 0 } else { unfit + 1 };
            let now = state(&self.raft);
            if unfit >= UNFIT_POLLS
                && let Some(other) = self.first_fit(&now, &self.network.followers.of(&now)).await
            {
                warn!(
                    "transferring leadership: this server has a failing or nearly full disk, or \
                     its replicas are too far behind"
                );
                self.hand_over_to(other).await;
            }
        }
    }

    /// The first of these servers to answer that it could lead all stores.
    async fn first_fit(&self, now: &Metrics, servers: &[u64]) -> Option<u64> {
        let ask = async |id: &u64| {
            let address = now
                .membership_config
                .get_node(id)
                .ok_or_else(|| failed("the server is no longer a member"))?;
            timeout(FITNESS_ANSWER_TIMEOUT, self.network.ask(*id, address, &Request::IsFit)).await??;
            io::Result::Ok(*id)
        };
        let asked: Vec<_> = servers.iter().map(|id| Box::pin(ask(id))).collect();
        // `select_ok` panics on an empty list.
        if asked.is_empty() { None } else { select_ok(asked).await.ok().map(|(id, _)| id) }
    }

    /// Transfers leadership, so that clients need not wait for an election. False if no other server has taken over yet.
    pub async fn hand_over(&self) -> bool {
        let now = state(&self.raft);
        let others = self.network.followers.of(&now);
        match self.first_fit(&now, &others).await.or_else(|| others.first().copied()) {
            Some(other) => self.hand_over_to(other).await,
            None => false,
        }
    }

    async fn hand_over_to(&self, other: u64) -> bool {
        let is_given = |now: &Metrics| now.current_leader != Some(now.id);
        let is_asked = self.raft.trigger().transfer_leader(other).await.is_ok();
        let is_done = is_asked && until(&self.raft, Some(TRANSFER_TIMEOUT), is_given).await.is_ok();
        if is_asked && !is_done {
            warn!("leadership transfer timed out; the other servers will hold an election");
        }
        is_done
    }
}
