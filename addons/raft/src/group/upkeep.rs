//! A group's background work: it follows the registry's membership, makes checkpoints, and shortens its log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::{Group, Instance};
use crate::RETRY_INTERVAL;
use crate::codec::failed;
use crate::handle::{state, until};
use crate::types::{Address, Confirmed, Generation, Members, Metrics};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The bytes of entries between two checkpoints: this much, or a fiftieth of a smaller disk. The log keeps one to two such spans.
const CHECKPOINT_BYTES: u64 = 32 << 20;
/// The most spans that the log keeps for a server that is catching up, and how long that server may make no progress.
const MAX_KEPT_SPANS: usize = 128;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);

impl Group {
    pub(super) async fn keep_up(&self, instance: &Instance) -> io::Result<Infallible> {
        let participant = &instance.participant;
        if instance.machine.generation == Generation::default() {
            participant.log().confirmations.begin(Confirmed::default());
            return std::future::pending().await;
        }
        until(&self.registry.raft, None, |now| now.membership_config.get_node(&self.id).is_some()).await?;
        // The registry may show that the disk was rolled back, and then waits for more servers.
        while self.registry.log().confirmations.ready().await.is_err() {}
        participant.recall(|| self.servers()).await?;
        tokio::select! {
            never = self.follow_membership(instance) => match never {},
            never = self.log_refusals(instance) => match never {},
            never = participant.store_confirmations() => match never {},
            ended = self.shorten_log(instance) => ended,
        }
    }

    async fn log_refusals(&self, instance: &Instance) -> Infallible {
        let mut logged = BTreeMap::new();
        loop {
            sleep(4 * POLL_INTERVAL).await;
            let refusals =
                instance.participant.network.followers.refusals(&state(&instance.participant.raft));
            for (name, reason) in refusals.iter().filter(|(name, _)| !logged.contains_key(*name)) {
                warn!(store = self.settings.name, name, reason, "server is failing to persist changes");
            }
            logged = refusals;
        }
    }

    async fn follow_membership(&self, instance: &Instance) -> Infallible {
        let raft = &instance.participant.raft;
        let mut registry = self.registry.raft.server_metrics();
        loop {
            if instance.participant.has_lease()
                && let Some(change) = next_change(state(raft).membership_config.membership(), &self.servers())
            {
                match raft.change_membership(change, true).await {
                    Ok(_) => continue,
                    Err(error) => {
                        debug!(store = self.settings.name, %error, "failed to change group membership");
                    }
                }
            }
            if let Ok(Err(_)) = timeout(RETRY_INTERVAL, registry.changed()).await {
                std::future::pending::<!>().await;
            }
        }
    }

    async fn shorten_log(&self, instance: &Instance) -> io::Result<Infallible> {
        let participant = &instance.participant;
        let span =
            fs4::total_space(&self.folder).map_or(CHECKPOINT_BYTES, |disk| CHECKPOINT_BYTES.min(disk / 50));
        let mut checkpoints = VecDeque::new();
        loop {
            sleep(POLL_INTERVAL).await;
            if participant.has_lease() {
                *participant.current_at.lock() = Some(Instant::now());
            }
            let now = state(&participant.raft);
            if instance.machine.unsaved_bytes.load(Ordering::Relaxed) >= span {
                checkpoints.extend(now.snapshot.map(|before| before.index));
                participant.raft.trigger().snapshot().await.map_err(failed)?;
            }
            while let Some(&oldest) = checkpoints.front()
                && (checkpoints.len() > MAX_KEPT_SPANS
                    || !self.settings.store.has_room()
                    || !instance.is_needed(&now, oldest))
            {
                participant.raft.trigger().purge_log(oldest).await.map_err(failed)?;
                checkpoints.pop_front();
            }
        }
    }

    /// Whether a server is missing among the voters of this group.
    pub(crate) fn lacks_voter(&self, server: u64) -> bool {
        self.current().map(|instance| state(&instance.participant.raft)).is_some_and(|now| {
            let members = now.committed_membership_config.get_joint_config();
            members.iter().any(|voters| !voters.contains(&server))
        })
    }
}

impl Instance {
    /// Whether a server that is catching up lacks this entry. Without it, that server would need one snapshot after the other.
    fn is_needed(&self, now: &Metrics, index: u64) -> bool {
        let followers = &self.participant.network.followers;
        let mut behind =
            now.replication.iter().flatten().filter(|(_, has)| has.is_none_or(|has| has.index < index));
        behind.any(|(server, _)| {
            followers.answers(*server) && followers.has_progressed(*server, CATCH_UP_TIMEOUT)
        })
    }
}

/// The next step from one membership to another.
fn next_change(now: &Members, wanted: &Members) -> Option<ChangeMembers<u64, Address>> {
    if let Some((id, address)) = wanted.nodes().find(|(id, _)| now.get_node(id).is_none()) {
        return Some(ChangeMembers::AddNodes([(*id, address.clone())].into()));
    }
    if now.get_joint_config() != wanted.get_joint_config() {
        return Some(ChangeMembers::ReplaceAllVoters(wanted.voter_ids().collect()));
    }
    let gone: BTreeSet<u64> =
        now.nodes().map(|(id, _)| *id).filter(|id| wanted.get_node(id).is_none()).collect();
    (!gone.is_empty()).then_some(ChangeMembers::RemoveNodes(gone))
}
