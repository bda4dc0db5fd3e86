//! Finds the [`Trouble`]s of the servers, and takes a server whose disk hangs out of service.
//!
//! The consensus does not notice a hung disk by itself, because heartbeats need no write.

use std::convert::Infallible;
use std::fs::{self, DirEntry, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::RaftServer;
use crate::config::data_dir::files::{DISK_PROBE, DIVERGED_FOLDER, LOSS_NOTE};
use crate::http::api::health::process::TROUBLES_PATH;
use crate::http::state::raft_group::QUERY_TIMEOUT;
use crate::types::warning::{Trouble, Troubles};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two questions to the other servers.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);
/// The limits of what one server reports.
const MAX_COPIES: usize = 32;
const MAX_LOSS_CHARS: usize = 500;

/// Probes the data directory until `stop`. The thread is not the runtime's, whose shutdown would wait for a hung disk.
pub(super) fn watch(data: PathBuf, stop: CancellationToken) -> io::Result<Arc<Troubles>> {
    let troubles = Arc::new(Troubles::default());
    let found = Arc::clone(&troubles);
    std::thread::Builder::new().name("disk probe".to_owned()).spawn(move || {
        while !stop.is_cancelled() {
            *found.probing_since.lock() = Some(Instant::now());
            // A disk that refuses the write does not hang.
            probe(&data).unwrap_or_else(|error| debug!(%error, "disk probe failed"));
            let copies = diverged_copies(&data);
            *found.diverged.lock() = copies;
            *found.probing_since.lock() = None;
            std::thread::sleep(PROBE_INTERVAL);
        }
    })?;
    Ok(troubles)
}

fn probe(data: &Path) -> io::Result<()> {
    let mut file = File::options().write(true).create(true).truncate(false).open(data.join(DISK_PROBE))?;
    file.write_all(b"\n")?;
    file.sync_data()
}

fn diverged_copies(data: &Path) -> Vec<Trouble> {
    let describe = |copy: DirEntry| {
        let note = fs::read_to_string(copy.path().join(LOSS_NOTE)).unwrap_or_default();
        let loss = note.lines().next().unwrap_or("the other servers have lost changes");
        Trouble::Diverged {
            folder: format!("{DIVERGED_FOLDER}/{}", copy.file_name().to_string_lossy()),
            loss: loss.trim_end_matches('.').chars().take(MAX_LOSS_CHARS).collect(),
        }
    };
    let entries = fs::read_dir(data.join(DIVERGED_FOLDER)).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).take(MAX_COPIES).map(describe).collect()
}

impl RaftServer {
    pub(super) fn troubles(&self) -> &Troubles {
        &self.leader_context.raft_group.troubles
    }

    /// Runs `role`, which starts and stops a [`Server`](crate::Server) and may wait for the disk at any step. Returns only when the disk
    /// works: until then the consensus can't store a vote, so this server would not know which one to follow.
    pub(super) async fn watch_disks_during<T>(
        &self,
        role: impl Future<Output = T>,
        shutdown: &CancellationToken,
    ) -> T {
        let role = async {
            let outcome = role.await;
            shutdown.run_until_cancelled(self.until_disk_hung(false)).await;
            outcome
        };
        tokio::select! {
            outcome = role => outcome,
            never = self.survey_and_hand_over() => match never {},
            never = self.answer_while_hung() => match never {},
        }
    }

    async fn until_disk_hung(&self, is_hung: bool) {
        while self.troubles().is_disk_hung() != is_hung {
            sleep(PROBE_INTERVAL / 2).await;
        }
    }

    /// Answers requests about this process while the disk hangs and no `Server` listens.
    async fn answer_while_hung(&self) -> Infallible {
        loop {
            tokio::select! {
                biased;
                listener = self.leader_context.raft_group.handoff.listener() => listener.closed().await,
                () = self.until_disk_hung(true).then(|()| self.serve_process()) => {}
            }
        }
    }

    /// Repeats the survey. A leader whose disk hangs hands over if the others can do without it; the end of its lease then stops it.
    async fn survey_and_hand_over(&self) -> Infallible {
        self.survey().await;
        loop {
            let was_hung = timeout(SURVEY_INTERVAL, self.until_disk_hung(true)).await.is_ok();
            if was_hung {
                // Servers on the same storage need this time to notice that they hang too.
                sleep(PROBE_INTERVAL * 2).await;
            }
            let has_working_majority = self.survey().await;
            let leads = self.consensus.servers().iter().any(|server| server.role == "leader");
            if leads && was_hung && has_working_majority && self.troubles().is_disk_hung() {
                warn!("transferring leadership: {}", Trouble::DiskHung);
                self.consensus.hand_over().await;
            }
        }
    }

    /// Collects the troubles of all servers. Returns whether a majority of the voters answer and have disks that work.
    async fn survey(&self) -> bool {
        let (voters, all) = self.consensus.server_ids();
        let answers = join_all(all.iter().map(|id| self.troubles_of(*id))).await;
        let mut found = Vec::new();
        let mut working = 0;
        for (id, answer) in all.into_iter().zip(answers) {
            let Some((troubles, address)) = answer.zip(self.consensus.address_of(id)) else { continue };
            working += usize::from(voters.contains(&id) && !troubles.contains(&Trouble::DiskHung));
            found.extend(troubles.into_iter().map(|trouble| (address.name.clone(), trouble)));
        }
        *self.troubles().of_all.lock() = found;
        2 * working > voters.len()
    }

    /// `None` if the server does not answer. One of an earlier release lacks the path or the request, and reports nothing.
    async fn troubles_of(&self, server: u64) -> Option<Vec<Trouble>> {
        if server == self.consensus.own_id() {
            return Some(self.troubles().own());
        }
        match self.consensus.ask_process(server, TROUBLES_PATH, QUERY_TIMEOUT).await {
            Ok(answer) => Some(serde_json::from_slice(&answer.body).unwrap_or_default()),
            Err(error) => (error.kind() == io::ErrorKind::Unsupported).then(Vec::new),
        }
    }
}
