//! The task that verifies the seeds: every few minutes it has each one prove its key.
//!
//! The task writes the results to the registry, and the service decides by the rules what they mean for the cluster. A failed attempt
//! is reported only as "no proof", and always after the same time, so that this server can't be used to learn which ports of other
//! machines are open, closed or filtered.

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
use super::probe::{self, Proven, Unproven};
use super::probe_cooldown::ProbeCooldown;
use super::seed_identity::SeedIdentity;
use crate::config::SeedTiming;
use crate::store::seeds::SeedRow;
use crate::types::seed_host::{Checked, class, lookup};
use crate::util::clock;
use crate::util::random;

/// How many attempts run at once. The others wait.
const MAX_CONCURRENT_PROBES: usize = 16;
/// Failed attempts in a row that make a seed down.
const FAILURES_UNTIL_DOWN: u32 = 3;

type Key = (ClusterName, SeedName);

/// The inputs of an attempt. If they change, the seed is probed again at once.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Facts {
    addr: SeedAddr,
    approved: bool,
    key: Option<PublicKey>,
    network: (ClusterNetwork, EffectiveNetwork),
}

struct Entry {
    facts: Facts,
    row: SeedRow,
    due: Instant,
    is_running: bool,
    attempts: usize,
    failures: u32,
}

/// One probe of a seed.
struct Attempt {
    row: SeedRow,
    cluster_key: PublicKey,
    network: (ClusterNetwork, EffectiveNetwork),
    /// Counts the attempts: each one asks the next of the host's addresses.
    number: usize,
    patience: Duration,
    seed_identity: Arc<SeedIdentity>,
    cooldown: Arc<Mutex<ProbeCooldown>>,
}

/// The result of an attempt.
enum Outcome {
    Checked(Checked),
    /// The host was asked a short while ago.
    Later(Instant),
}

/// The task that verifies the seeds, with the schedule of each one.
pub(crate) struct Verifier {
    linker: Arc<Linker>,
    seed_identity: Arc<SeedIdentity>,
    timing: SeedTiming,
    entries: BTreeMap<Key, Entry>,
    cooldown: Arc<Mutex<ProbeCooldown>>,
    running: JoinSet<(Key, SeedRow, Outcome)>,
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

    /// Runs until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut changes = self.linker.service.cache().watch_clusters();
        self.refresh();
        loop {
            self.start_due();
            let waiting = self.entries.values().filter(|entry| !entry.is_running).map(|entry| entry.due);
            let due = if self.running.len() < MAX_CONCURRENT_PROBES { waiting.min() } else { None };
            tokio::select! {
                () = stop.cancelled() => return,
                _ = changes.changed() => self.refresh(),
                Some(done) = self.running.join_next() => match done {
                    Ok((key, asked, outcome)) => self.done(key, asked, outcome).await,
                    Err(error) => warn!(%error, "seed probe task failed"),
                },
                () = clock::sleep_until(due) => {}
            }
        }
    }

    /// Updates the schedule from the registered seeds.
    fn refresh(&mut self) {
        let mut seen = BTreeMap::new();
        for cluster in self.linker.service.cache().clusters().values() {
            for row in cluster.seeds.iter().filter(|row| !row.is_invited()) {
                let key = (cluster.name.clone(), row.addr.name.clone());
                let entry = self.entry(&key, row.clone(), (cluster.kind, cluster.effective));
                seen.insert(key, entry);
            }
        }
        self.entries = seen;
    }

    fn entry(&mut self, key: &Key, row: SeedRow, network: (ClusterNetwork, EffectiveNetwork)) -> Entry {
        let facts = Facts { addr: row.addr.clone(), approved: row.approved, key: row.public_key, network };
        match self.entries.remove(key) {
            Some(known) if known.facts == facts => Entry { row, ..known },
            known => Entry {
                facts,
                row,
                due: Instant::now() + self.timing.settle,
                is_running: known.is_some_and(|known| known.is_running),
                attempts: 0,
                failures: 0,
            },
        }
    }

    fn start_due(&mut self) {
        let now = Instant::now();
        for (key, entry) in &mut self.entries {
            if self.running.len() >= MAX_CONCURRENT_PROBES {
                return;
            }
            if entry.is_running || now < entry.due {
                continue;
            }
            let cluster = self.linker.service.cache().clusters().get(&key.0).cloned();
            let Some(cluster) = cluster.filter(|_| !self.linker.knows(key)) else {
                entry.due = now + self.timing.per_target;
                continue;
            };
            entry.is_running = true;
            let attempt = Attempt {
                row: entry.row.clone(),
                cluster_key: cluster.public_key(),
                network: entry.facts.network,
                number: entry.attempts,
                patience: self.timing.timeout,
                seed_identity: Arc::clone(&self.seed_identity),
                cooldown: Arc::clone(&self.cooldown),
            };
            entry.attempts += 1;
            let key = key.clone();
            self.running.spawn(async move {
                let outcome = attempt.run().await;
                (key, attempt.row, outcome)
            });
        }
    }

    async fn done(&mut self, key: Key, asked: SeedRow, outcome: Outcome) {
        let now = Instant::now();
        // The seed may have been deleted meanwhile.
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.is_running = false;
        if (&entry.row.addr, entry.row.public_key) != (&asked.addr, asked.public_key)
            || self.linker.knows(&key)
        {
            return;
        }
        let checked = match outcome {
            Outcome::Later(due) => {
                entry.due = due;
                return;
            }
            Outcome::Checked(checked) => checked,
        };
        entry.due = now + jittered(self.timing.interval);
        let checked = match checked {
            Checked::Failed { code, .. } => {
                entry.failures = entry.failures.saturating_add(1);
                entry.due = now + jittered(self.timing.per_target);
                Checked::Failed { code, is_down: entry.failures >= FAILURES_UNTIL_DOWN }
            }
            other => {
                entry.failures = 0;
                other
            }
        };
        if let Checked::Proven { key, .. } = &checked {
            // The key that this attempt has pinned must not trigger another attempt.
            entry.facts.key = Some(*key);
        }
        debug!(seed = %asked.addr, checked = %describe_check(&checked), "seed probe finished");
        self.linker.note(&key.0, asked, checked).await;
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
    async fn run(&self) -> Outcome {
        let seed = &self.row.addr;
        let ips = lookup(seed).await;
        if ips.is_empty() {
            return failed(Code::SeedUnresolved);
        }
        let is_proxied = self.seed_identity.proxied.as_ref() == Some(seed);
        if is_proxied || ips.iter().any(|ip| self.seed_identity.is_at(SocketAddr::new(*ip, seed.port))) {
            return self.shown(self.seed_identity.public_key(), ips);
        }
        let ip = match self.choose(&ips) {
            Ok(ip) => ip,
            Err(checked) => return Outcome::Checked(checked),
        };
        let asked = self.cooldown.lock().ask(Instant::now(), &seed.host, ip);
        if let Err(later) = asked {
            return Outcome::Later(later);
        }
        let ends = tokio::time::Instant::now() + self.patience;
        let found = tokio::time::timeout_at(ends, probe::probe_key(SocketAddr::new(ip, seed.port))).await;
        match found.unwrap_or(Err(Unproven::Silent)) {
            Ok(Proven { key, cluster_keys }) => match self.shown(key, ips) {
                Outcome::Checked(Checked::Proven { .. })
                    if cluster_keys.is_some_and(|keys| !keys.contains(&self.cluster_key)) =>
                {
                    Outcome::Checked(Checked::Refused(Code::SeedOtherCluster))
                }
                outcome => outcome,
            },
            Err(Unproven::NotHere) => failed(Code::SeedNotHere),
            Err(Unproven::Silent) => {
                // A closed port fails at once and a filtered one only at the timeout; waiting hides the difference.
                tokio::time::sleep_until(ends).await;
                failed(Code::SeedUnreachable)
            }
        }
    }

    /// The one address that is asked this time.
    fn choose(&self, ips: &[IpAddr]) -> Result<IpAddr, Checked> {
        let (kind, effective) = self.network;
        if kind == ClusterNetwork::Private && class(ips) == AddressClass::Public {
            return Err(Checked::Refused(Code::PublicSeedInPrivateCluster));
        }
        let fits = |ip: &&IpAddr| match addr::classify(**ip) {
            AddressClass::Public => true,
            AddressClass::Special => false,
            AddressClass::Loopback | AddressClass::Private => effective == EffectiveNetwork::Private,
        };
        let fitting: Vec<IpAddr> = ips.iter().filter(fits).copied().collect();
        if fitting.is_empty() {
            return Err(Checked::NotAsked(Code::SeedAddressRefused));
        }
        let ip = fitting[self.number % fitting.len()];
        let from = self.row.registered_from.map(addr::canonical);
        if !self.row.approved && from != Some(addr::canonical(ip)) {
            return Err(Checked::NotAsked(Code::SeedNotApproved));
        }
        Ok(ip)
    }

    /// The outcome when the server at the seed's address has proven this key.
    fn shown(&self, key: PublicKey, ips: Vec<IpAddr>) -> Outcome {
        let fits = self.row.public_key.is_none_or(|pinned| pinned == key);
        Outcome::Checked(if fits {
            Checked::Proven { key, ips }
        } else {
            Checked::Refused(Code::SeedWrongKey)
        })
    }
}

/// A failed attempt. The verifier decides later whether the seed is down.
fn failed(code: Code) -> Outcome {
    Outcome::Checked(Checked::Failed { code, is_down: false })
}

/// Varies a duration by up to a tenth, so that servers that started together do not stay synchronised.
fn jittered(time: Duration) -> Duration {
    let [byte] = random::bytes::<1>().unwrap_or([128]);
    time.mul_f64(0.9 + f64::from(byte) * 0.2 / 255.0)
}

#[cfg(test)]
mod tests;
