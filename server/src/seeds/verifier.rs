//! A background task that periodically challenges each seed to prove that it owns its key.
//!
//! The task passes each result to the service, which applies the cluster's rules and updates the
//! registry. A seed is not probed if its link (a persistent connection to this server) already
//! shows its status.
//!
//! All connection failures produce the same error after the same delay. This prevents the server
//! from being used as a port scanner, because open, closed and filtered ports look alike.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::{
    AddressClass, ClusterName, ClusterNetwork, Code, EffectiveNetwork, PublicKey, SeedAddr, SeedName, addr,
};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::linker::Linker;
use super::probe::{self, ProbeError, ProbeSuccess};
use super::probe_cooldown::ProbeCooldown;
use super::seed_identity::SeedIdentity;
use crate::config::SeedTiming;
use crate::store::seeds::SeedRow;
use crate::types::seed_host::{Checked, class, lookup};
use crate::util::clock;
use crate::util::random;

/// The maximum number of probes in flight. Further probes wait for a free slot.
const MAX_CONCURRENT_PROBES: usize = 16;
/// The number of consecutive failures after which a seed is marked as down.
const FAILURES_UNTIL_DOWN: u32 = 3;

type SeedId = (ClusterName, SeedName);

/// The inputs that determine the result of a probe. When they change, the seed's schedule is reset
/// and it is probed again.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ProbeInputs {
    addr: SeedAddr,
    approved: bool,
    key: Option<PublicKey>,
    network: (ClusterNetwork, EffectiveNetwork),
}

/// The probe schedule of one seed.
struct Entry {
    inputs: ProbeInputs,
    row: SeedRow,
    due: Instant,
    is_running: bool,
    attempts: usize,
    /// The number of consecutive failed attempts.
    failures: u32,
}

/// A single attempt to verify a seed.
struct Attempt {
    row: SeedRow,
    cluster_key: PublicKey,
    network: (ClusterNetwork, EffectiveNetwork),
    /// The sequence number of the attempt, which is used to rotate through the host's addresses.
    number: usize,
    /// The probe timeout.
    probe_timeout: Duration,
    seed_identity: Arc<SeedIdentity>,
    cooldown: Arc<Mutex<ProbeCooldown>>,
}

/// The result of an attempt.
enum Outcome {
    Checked(Checked),
    /// The host was probed too recently. The attempt should be repeated at the given time.
    Deferred(Instant),
}

/// Schedules and runs the probes for the seeds of all clusters.
pub(crate) struct Verifier {
    linker: Arc<Linker>,
    seed_identity: Arc<SeedIdentity>,
    timing: SeedTiming,
    entries: BTreeMap<SeedId, Entry>,
    cooldown: Arc<Mutex<ProbeCooldown>>,
    running: JoinSet<(SeedId, SeedRow, Outcome)>,
}

impl Verifier {
    pub(crate) fn new(linker: Arc<Linker>, seed_identity: Arc<SeedIdentity>, timing: SeedTiming) -> Self {
        Self {
            linker,
            seed_identity,
            timing,
            entries: BTreeMap::new(),
            cooldown: Arc::new(Mutex::new(ProbeCooldown::new(timing.per_target))),
            running: JoinSet::new(),
        }
    }

    /// Verifies seeds until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut changes = self.linker.service.cache().watch_clusters();
        self.refresh();

        loop {
            self.start_due_probes();
            let due = self.next_due();

            tokio::select! {
                () = stop.cancelled() => return,
                _ = changes.changed() => self.refresh(),
                Some(result) = self.running.join_next() => match result {
                    Ok((id, probed, outcome)) => self.handle_outcome(id, probed, outcome).await,
                    Err(error) => warn!(%error, "seed probe task failed"),
                },
                () = clock::sleep_until(due) => {}
            }
        }
    }

    /// Returns when the next probe should start, or `None` if no seed is waiting or all slots are
    /// in use.
    fn next_due(&self) -> Option<Instant> {
        if self.running.len() >= MAX_CONCURRENT_PROBES {
            return None;
        }

        self.entries.values().filter(|entry| !entry.is_running).map(|entry| entry.due).min()
    }

    /// Rebuilds the schedule from the registered seeds.
    fn refresh(&mut self) {
        let mut entries = BTreeMap::new();
        for cluster in self.linker.service.cache().clusters().values() {
            for row in cluster.seeds.iter().filter(|row| !row.is_invited()) {
                let id = (cluster.name.clone(), row.addr.name.clone());
                let entry = self.take_entry(&id, row.clone(), (cluster.kind, cluster.effective));
                entries.insert(id, entry);
            }
        }

        self.entries = entries;
    }

    /// Removes a seed's entry from the schedule and returns it with the updated row. If the seed is
    /// new or its inputs have changed, creates a new entry instead.
    fn take_entry(
        &mut self,
        id: &SeedId,
        row: SeedRow,
        network: (ClusterNetwork, EffectiveNetwork),
    ) -> Entry {
        let inputs =
            ProbeInputs { addr: row.addr.clone(), approved: row.approved, key: row.public_key, network };

        match self.entries.remove(id) {
            Some(previous) if previous.inputs == inputs => Entry { row, ..previous },
            previous => Entry {
                inputs,
                row,
                due: Instant::now() + self.timing.settle,
                is_running: previous.is_some_and(|previous| previous.is_running),
                attempts: 0,
                failures: 0,
            },
        }
    }

    /// Starts a probe for each seed that is due, up to the concurrency limit.
    fn start_due_probes(&mut self) {
        let now = Instant::now();

        for (id, entry) in &mut self.entries {
            if self.running.len() >= MAX_CONCURRENT_PROBES {
                return;
            }
            if entry.is_running || now < entry.due {
                continue;
            }

            let cluster = self.linker.service.cache().clusters().get(&id.0).cloned();
            let cluster = match cluster {
                Some(cluster) if !self.linker.knows_status(id) => cluster,
                _ => {
                    entry.due = now + self.timing.per_target;
                    continue;
                }
            };

            let attempt = Attempt {
                row: entry.row.clone(),
                cluster_key: cluster.public_key(),
                network: entry.inputs.network,
                number: entry.attempts,
                probe_timeout: self.timing.timeout,
                seed_identity: Arc::clone(&self.seed_identity),
                cooldown: Arc::clone(&self.cooldown),
            };
            entry.is_running = true;
            entry.attempts += 1;

            let id = id.clone();
            self.running.spawn(async move {
                let outcome = attempt.run().await;
                (id, attempt.row, outcome)
            });
        }
    }

    /// Handles a finished attempt by scheduling the next one and storing the result.
    async fn handle_outcome(&mut self, id: SeedId, probed: SeedRow, outcome: Outcome) {
        let now = Instant::now();

        // The seed may have been deleted, modified or linked while the probe was running.
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.is_running = false;
        let is_stale = entry.row.addr != probed.addr || entry.row.public_key != probed.public_key;
        if is_stale || self.linker.knows_status(&id) {
            return;
        }

        let mut checked = match outcome {
            Outcome::Checked(checked) => checked,
            Outcome::Deferred(due) => {
                entry.due = due;
                return;
            }
        };

        if let Checked::Failed { code, is_down } = &mut checked {
            entry.failures = entry.failures.saturating_add(1);
            entry.due = now + jittered(self.timing.per_target);

            let is_inconclusive =
                *code == Code::SeedUnreachable && self.linker.sites.may_be_own_nat(&entry.row);
            *is_down = entry.failures >= FAILURES_UNTIL_DOWN && !is_inconclusive;
        } else {
            entry.failures = 0;
            entry.due = now + jittered(self.timing.interval);
        }

        if let Checked::Proven { key, .. } = &checked {
            // Storing the result pins this key. Update the inputs now, so that the change does not
            // trigger another probe.
            entry.inputs.key = Some(*key);
        }

        debug!(seed = %probed.addr, checked = %describe_check(&checked), "seed probe finished");
        self.linker.save_verification(&id.0, probed, checked).await;
    }
}

/// Describes the result of a probe for the log.
fn describe_check(checked: &Checked) -> String {
    match checked {
        Checked::Proven { key, .. } => format!("verified with key {key}"),
        Checked::Arrived => "confirmed by a node".to_owned(),
        Checked::Failed { code, is_down: true } => format!("down ({code})"),
        Checked::Failed { code, is_down: false } => format!("failed ({code})"),
        Checked::Refused(code) => format!("rejected ({code})"),
        Checked::NotAsked(code) => format!("skipped ({code})"),
    }
}

impl Attempt {
    /// Resolves the seed's host and probes one of its addresses.
    async fn run(&self) -> Outcome {
        let seed = &self.row.addr;
        let ips = lookup(seed).await;
        if ips.is_empty() {
            return failed(Code::SeedUnresolved);
        }

        // A seed that points to this server can be verified without a request.
        let is_proxied = self.seed_identity.proxied.as_ref() == Some(seed);
        if is_proxied || ips.iter().any(|ip| self.seed_identity.is_at(SocketAddr::new(*ip, seed.port))) {
            return Outcome::Checked(self.check_key(self.seed_identity.public_key(), ips));
        }

        let ip = match self.select_ip(&ips) {
            Ok(ip) => ip,
            Err(checked) => return Outcome::Checked(checked),
        };
        let permission = self.cooldown.lock().ask(Instant::now(), &seed.host, ip);
        if let Err(retry_at) = permission {
            return Outcome::Deferred(retry_at);
        }

        let deadline = tokio::time::Instant::now() + self.probe_timeout;
        let result =
            tokio::time::timeout_at(deadline, probe::probe_key(SocketAddr::new(ip, seed.port))).await;

        match result.unwrap_or(Err(ProbeError::NoValidResponse)) {
            Ok(ProbeSuccess { key, cluster_keys }) => {
                let is_other_cluster = cluster_keys.is_some_and(|keys| !keys.contains(&self.cluster_key));
                let checked = match self.check_key(key, ips) {
                    Checked::Proven { .. } if is_other_cluster => Checked::Refused(Code::SeedOtherCluster),
                    checked => checked,
                };
                Outcome::Checked(checked)
            }
            Err(ProbeError::UnrecognizedAddress) => failed(Code::SeedNotHere),
            Err(ProbeError::NoValidResponse) => {
                // A closed port fails immediately, whereas a filtered port times out. Waiting for
                // the deadline hides the difference.
                tokio::time::sleep_until(deadline).await;
                failed(Code::SeedUnreachable)
            }
        }
    }

    /// Selects the address to probe in this attempt, or returns the reason the seed must not be
    /// probed.
    fn select_ip(&self, ips: &[IpAddr]) -> Result<IpAddr, Checked> {
        let (kind, effective) = self.network;
        if kind == ClusterNetwork::Private && class(ips) == AddressClass::Public {
            return Err(Checked::Refused(Code::PublicSeedInPrivateCluster));
        }

        let is_allowed = |ip: &IpAddr| match addr::classify(*ip) {
            AddressClass::Public => true,
            AddressClass::Special => false,
            AddressClass::Loopback | AddressClass::Private => effective == EffectiveNetwork::Private,
        };
        let allowed: Vec<IpAddr> = ips.iter().copied().filter(is_allowed).collect();
        if allowed.is_empty() {
            return Err(Checked::NotAsked(Code::SeedAddressRefused));
        }
        let ip = allowed[self.number % allowed.len()];

        // An unapproved seed may be probed only at the address it registered from. Otherwise,
        // anyone with a join token could direct probes at other hosts.
        let registered_from = self.row.registered_from.map(addr::canonical);
        if !self.row.approved && registered_from != Some(addr::canonical(ip)) {
            return Err(Checked::NotAsked(Code::SeedNotApproved));
        }

        Ok(ip)
    }

    /// Compares a proven key with the seed's pinned key. If none is pinned yet, any key is
    /// accepted.
    fn check_key(&self, key: PublicKey, ips: Vec<IpAddr>) -> Checked {
        if self.row.public_key.is_none_or(|pinned| pinned == key) {
            Checked::Proven { key, ips }
        } else {
            Checked::Refused(Code::SeedWrongKey)
        }
    }
}

/// Returns the outcome of a failed attempt. [`Verifier::handle_outcome`] decides whether the seed
/// is down.
fn failed(code: Code) -> Outcome {
    Outcome::Checked(Checked::Failed { code, is_down: false })
}

/// Randomizes a duration by up to 10% in either direction, so that servers that started together do
/// not stay synchronized.
fn jittered(duration: Duration) -> Duration {
    let [byte] = random::bytes::<1>().unwrap_or([128]);
    duration.mul_f64(0.9 + f64::from(byte) * 0.2 / 255.0)
}

#[cfg(test)]
mod tests;
