//! Batches joins so that they can be committed together.
//!
//! After an outage, a thousand nodes per second may join. Processing them individually would take
//! several SQL statements per join, each costing two context switches. Instead, the joins for a
//! cluster accumulate while the writer is busy. One set of statements reads the registry rows for
//! the whole batch, the joins are evaluated in order in memory ([`AdmissionState`]), and another
//! set of statements writes the results. Batches grow as the server gets busier, which reduces the
//! cost per join.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_broker::AdmitRequest;
use meetpoint_proto::id::TokenId;
use parking_lot::Mutex;
use sqlx::SqliteConnection;
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant};
use tokio_util::task::TaskTracker;

use super::admission_state::{AccessRows, AdmissionState, Admitted, Changes, Right};
use super::{ServiceError, machines};
use crate::store::attestations::{self, Attestation};
use crate::store::clusters::ClusterId;
use crate::store::nodes::{self, Holders, Join, Resume};
use crate::store::{Change, Job, Store, StoreError, Tx, issuers, lockouts, tokens};
use crate::util::clock::UnixMs;

/// Joins of one cluster that wait for the writer: some seconds' worth. Further ones are refused, and their nodes try again.
const MAX_WAITING: usize = 8192;

/// The least time between two groups, so that a burst of joins makes few groups. A single join does not wait.
const GROUP_INTERVAL: Duration = Duration::from_millis(5);
/// The least time between two groups with several servers, each of which syncs its log and commits once for a group.
const REPLICATED_GROUP_INTERVAL: Duration = Duration::from_millis(20);

/// A node that wants to join.
#[derive(Debug, Clone)]
pub(super) struct Applicant {
    pub(super) request: Arc<AdmitRequest>,
    pub(super) right: Right,
    /// Set with [`Right::Pass`].
    pub(super) pass: Option<Attestation>,
    pub(super) resume: Resume,
    pub(super) now: UnixMs,
}

/// The outcome of a join.
pub(super) type Outcome = Result<Admitted, ServiceError>;

struct Waiting {
    applicant: Applicant,
    reply: oneshot::Sender<Outcome>,
}

/// The joins that wait.
#[derive(Default)]
struct Lists {
    /// A cluster is in this map while a use case is queued that will take its joins.
    by_cluster: BTreeMap<ClusterId, Vec<Waiting>>,
    /// When the writer last took a group.
    taken: Option<Instant>,
}

/// The joins that wait for the next group.
#[derive(Clone, Default)]
pub(super) struct Joins {
    lists: Arc<Mutex<Lists>>,
    /// Owns the timers that delay a group by [`GROUP_INTERVAL`].
    tasks: TaskTracker,
}

impl Joins {
    pub(super) fn new(tasks: TaskTracker) -> Self {
        Self { lists: Arc::default(), tasks }
    }

    /// Judges a join and stores it, durably.
    pub(super) async fn store(&self, store: &Store, cluster: ClusterId, applicant: Applicant) -> Outcome {
        let (reply, answer) = oneshot::channel();
        self.gather(store, cluster, Waiting { applicant, reply })?;
        answer.await.unwrap_or_else(|_| Err(StoreError::Closed.into()))
    }

    fn gather(&self, store: &Store, cluster: ClusterId, waiting: Waiting) -> Result<(), StoreError> {
        let mut lists = self.lists.lock();
        if let Some(list) = lists.by_cluster.get_mut(&cluster) {
            if list.len() >= MAX_WAITING {
                return Err(StoreError::Busy);
            }
            list.push(waiting);
            return Ok(());
        }
        let group = Group { joins: self.clone(), cluster, taken: Vec::new(), outcome: None };
        let interval = if store.is_replicated() { REPLICATED_GROUP_INTERVAL } else { GROUP_INTERVAL };
        match lists.taken.and_then(|taken| interval.checked_sub(taken.elapsed())) {
            None => store.enqueue(Box::new(group))?,
            Some(rest) => drop(self.tasks.spawn(enqueue_after(rest, store.clone(), group))),
        }
        lists.by_cluster.insert(cluster, vec![waiting]);
        Ok(())
    }

    fn take(&self, cluster: ClusterId) -> Vec<Waiting> {
        let mut lists = self.lists.lock();
        lists.taken = Some(Instant::now());
        lists.by_cluster.remove(&cluster).unwrap_or_default()
    }
}

async fn enqueue_after(rest: Duration, store: Store, group: Group) {
    tokio::time::sleep(rest).await;
    let (joins, cluster) = (group.joins.clone(), group.cluster);
    if let Err(error) = store.enqueue(Box::new(group)) {
        refuse(joins.take(cluster), &error);
    }
}

/// The writer's job that stores one group of joins.
struct Group {
    joins: Joins,
    cluster: ClusterId,
    taken: Vec<Waiting>,
    /// `None` until the job has run.
    outcome: Option<Result<Outcomes, StoreError>>,
}

/// The outcomes of a group's joins, in their order.
type Outcomes = Vec<Outcome>;

impl Job for Group {
    fn run<'c>(&'c mut self, tx: &'c mut Tx) -> BoxFuture<'c, bool> {
        Box::pin(async move {
            self.taken = self.joins.take(self.cluster);
            let applicants: Vec<&Applicant> = self.taken.iter().map(|waiting| &waiting.applicant).collect();
            let outcome = admit(tx, self.cluster, &applicants).await;
            self.outcome.insert(outcome).is_ok()
        })
    }

    fn has_failed(&self) -> bool {
        matches!(self.outcome, Some(Err(_)))
    }

    fn answer(self: Box<Self>, failure: Option<StoreError>) {
        let (taken, outcomes) = match self.outcome {
            Some(Ok(outcomes)) => (self.taken, outcomes),
            Some(Err(error)) => return refuse(self.taken, &error),
            None => return refuse(self.joins.take(self.cluster), &failure.unwrap_or(StoreError::Closed)),
        };
        for (waiting, outcome) in taken.into_iter().zip(outcomes) {
            // A refusal may be due to another join that was undone with it, for example of a node with the same name.
            let outcome = failure.clone().map_or(outcome, |failure| Err(failure.into()));
            // The node may have disconnected; its join is stored all the same.
            let _ = waiting.reply.send(outcome);
        }
    }
}

fn refuse(group: Vec<Waiting>, error: &StoreError) {
    for waiting in group {
        let _ = waiting.reply.send(Err(error.clone().into()));
    }
}

/// Joins that meet a damaged row, by their number in the group.
type Damaged = BTreeMap<usize, StoreError>;

/// Decides on a group's joins, and writes the resulting changes.
pub(super) async fn admit(
    tx: &mut Tx,
    cluster: ClusterId,
    applicants: &[&Applicant],
) -> Result<Outcomes, StoreError> {
    let (mut registered, damaged) = look_up(tx, cluster, applicants).await?;
    let mut outcomes = Vec::with_capacity(applicants.len());
    for (number, Applicant { request, right, pass, resume, now }) in applicants.iter().enumerate() {
        // A damaged row fails the joins that need it, and not the group.
        let checked = match damaged.get(&number) {
            Some(error) => Err(error.clone().into()),
            None => check_own_name(tx, cluster, &registered, request, *right).await,
        };
        outcomes.push(
            checked.and_then(|()| registered.judge(number, request, *right, pass.as_ref(), *resume, *now)),
        );
    }
    write(tx, cluster, applicants, registered.changes()).await?;
    Ok(outcomes)
}

/// Evaluates a join with a pass without storing it.
pub(super) async fn dry_run(store: &Store, cluster: ClusterId, applicant: &Applicant) -> Outcome {
    let mut db = store.reads().acquire().await.map_err(StoreError::from)?;
    let (mut registered, mut damaged) = look_up(&mut db, cluster, &[applicant]).await?;
    if let Some(error) = damaged.remove(&0) {
        return Err(error.into());
    }

    let Applicant { request, right, pass, resume, now } = applicant;
    registered.judge(0, request, *right, pass.as_ref(), *resume, *now)
}

/// Refuses a machine that asks for a name that is not its own.
async fn check_own_name(
    tx: &mut Tx,
    cluster: ClusterId,
    registered: &AdmissionState,
    request: &AdmitRequest,
    right: Right,
) -> Result<(), ServiceError> {
    let Some(token) = registered.naming_token(request, right) else { return Ok(()) };
    let is_own =
        machines::may_take_name(tx, cluster, token, request, registered.has_lasting_key(token.id)).await?;
    if is_own { Ok(()) } else { Err(ServiceError::NotOwnName(token.label.clone())) }
}

async fn look_up(
    tx: &mut SqliteConnection,
    cluster: ClusterId,
    applicants: &[&Applicant],
) -> Result<(AdmissionState, Damaged), StoreError> {
    let wanted = nodes::wanted(applicants.iter().map(|join| (&join.request.node, &join.request.name)));
    let standing = nodes::standing(tx, cluster, &wanted).await?;
    let holders = nodes::holders(&mut *tx, cluster, &wanted).await?;
    let Holders { sound, mut damaged } = holders;
    let shown: BTreeSet<TokenId> = applicants.iter().filter_map(|join| join.right.token()).collect();
    let mut known = Vec::with_capacity(shown.len());
    for id in shown {
        match tokens::find(&mut *tx, cluster, &id).await {
            Ok(token) => known.extend(token),
            Err(error @ StoreError::Damaged(_)) => {
                let by_it = applicants.iter().enumerate().filter(|(_, join)| join.right.token() == Some(id));
                damaged.extend(by_it.map(|(number, _)| (number, error.clone())));
            }
            Err(error) => return Err(error),
        }
    }
    let access = look_up_access(tx, cluster, applicants, &known).await?;
    Ok((AdmissionState::new(standing, sound, known, access), damaged))
}

async fn look_up_access(
    tx: &mut SqliteConnection,
    cluster: ClusterId,
    applicants: &[&Applicant],
    shown: &[tokens::TokenRow],
) -> Result<AccessRows, StoreError> {
    let mut ids: Vec<&[u8]> = applicants.iter().map(|join| join.request.node.as_bytes().as_slice()).collect();
    ids.extend(shown.iter().map(|token| token.id.as_bytes().as_slice()));
    let attestations = attestations::find_all(&mut *tx, cluster, &ids).await?;
    let passes: Vec<&Attestation> = applicants.iter().filter_map(|join| join.pass.as_ref()).collect();
    let issuers = if passes.is_empty() { Vec::new() } else { issuers::names(tx, cluster).await? };
    let owners: Vec<String> =
        attestations.values().chain(passes).filter_map(|known| known.attributes.owner.clone()).collect();
    let locked_out = lockouts::among(tx, cluster, &owners).await?;
    Ok(AccessRows { attestations, locked_out, issuers })
}

async fn write(
    tx: &mut Tx,
    cluster: ClusterId,
    applicants: &[&Applicant],
    changes: Changes,
) -> Result<(), StoreError> {
    for id in &changes.gone {
        nodes::delete(tx, cluster, id).await?;
    }
    for id in changes.renamed {
        tx.mark_changed(Change::Registration(Some(id)));
    }
    for (id, uses) in changes.uses {
        tokens::count_uses(tx, cluster, &id, uses).await?;
    }
    let joins = changes.joined.iter().map(|(number, admitted)| {
        let Applicant { request, resume, now, .. } = applicants[*number];
        Join::new(request, admitted.given_name.as_ref(), resume, admitted.token, now.0)
    });
    let joins = joins.collect::<Result<Vec<_>, _>>()?;
    if !joins.is_empty() {
        nodes::join(tx, cluster, &joins).await?;
    }
    let mut attested: Vec<_> = changes
        .joined
        .iter()
        .map(|(number, admitted)| (applicants[*number].request.node, &admitted.attestation))
        .collect();
    attested.retain(|(_, attestation)| !attestation.is_empty());
    if !attested.is_empty() {
        attestations::put_nodes(tx, cluster, &attested).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::{EffectiveNetwork, JoinToken};

    use super::*;
    use crate::service::Service;
    use crate::service::tests::{CLUSTER, NOW, request, service, token};

    /// The outcomes of some joins, and the registry's rows afterwards.
    type Observed = (Vec<String>, Vec<String>);

    /// A deterministic generator of small numbers.
    struct Numbers(u64);

    impl Numbers {
        fn below(&mut self, end: u8) -> u8 {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            ((self.0 >> 33) % u64::from(end)) as u8
        }
    }

    /// A few nodes, fewer names, a token that is soon used up.
    fn applicants(seed: u64, token: &JoinToken) -> Vec<Applicant> {
        let mut numbers = Numbers(seed);
        let node = |key| request(key, "a", token).node;
        let applicant = |at: i64| {
            let (key, name) = (1 + numbers.below(4), ["a", "b", "c"][usize::from(numbers.below(3))]);
            let right = match numbers.below(4) {
                0 => Right::Key,
                1 => Right::Open,
                _ => Right::Token(token.id()),
            };
            let present = 1 + numbers.below(6);
            let request = AdmitRequest {
                ephemeral: numbers.below(2) == 0,
                name_holder: (present != key).then(|| node(present)),
                ..request(key, name, token)
            };
            let resume = Resume { hash: [key; 32], expires_ms: NOW.0 + 1 };
            Applicant { request: Arc::new(request), right, pass: None, resume, now: UnixMs(NOW.0 + at) }
        };
        (0..12).map(applicant).collect()
    }

    /// Admits in groups of one size, reads the rows, and rolls back.
    async fn outcome(service: &Service, applicants: &Arc<Vec<Applicant>>, size: usize) -> Observed {
        let cluster = service.cluster(CLUSTER).unwrap().id;
        let (seen, look) = (Arc::new(Mutex::new(Observed::default())), Arc::clone(applicants));
        let found = Arc::clone(&seen);
        let undone = service.store.write::<(), StoreError, _>(move |tx| {
            Box::pin(async move {
                // The cluster has room for three.
                sqlx::query("UPDATE node_counts SET nodes = 100000 - 3").execute(&mut **tx).await?;
                let mut outcomes = Vec::new();
                for group in look.iter().collect::<Vec<_>>().chunks(size) {
                    let of_group = admit(tx, cluster, group).await?;
                    outcomes.extend(of_group.iter().map(|outcome| format!("{outcome:?}")));
                }
                let rows: Vec<String> = sqlx::query_scalar(
                    "SELECT hex(node_id) || name || ephemeral || hex(session_hash) || coalesce(hex(token_id), '-') || first_seen_ms || last_seen_ms
                     FROM nodes UNION ALL SELECT 'nodes ' || nodes FROM node_counts
                     UNION ALL SELECT 'uses ' || uses FROM join_tokens",
                )
                .fetch_all(&mut **tx)
                .await?;
                *found.lock() = (outcomes, rows);
                Err(StoreError::Missing("on purpose"))
            })
        });
        assert!(undone.await.is_err());
        std::mem::take(&mut *seen.lock())
    }

    #[tokio::test]
    async fn group_has_the_same_result_as_single_joins() {
        let (service, _dir) = service(EffectiveNetwork::Private).await;
        let token = token(&service, None, Some(2)).await;
        let (mut joined, mut refused) = (0, 0);
        for seed in 0..300 {
            let applicants = Arc::new(applicants(seed, &token));
            let one_by_one = outcome(&service, &applicants, 1).await;
            for size in [3, 12] {
                assert_eq!(
                    outcome(&service, &applicants, size).await,
                    one_by_one,
                    "seed {seed}, groups of {size}"
                );
            }
            let fine = one_by_one.0.iter().filter(|outcome| outcome.starts_with("Ok")).count();
            (joined, refused) = (joined + fine, refused + 12 - fine);
        }
        assert!(joined > 500 && refused > 500, "{joined} {refused}");
    }

    /// All joins of a group get an error if its job never ran or its commit failed.
    #[tokio::test]
    async fn failure_reaches_every_join_of_a_group() {
        let (service, _dir) = service(EffectiveNetwork::Private).await;
        let token = token(&service, None, None).await;
        let cluster = service.cluster(CLUSTER).unwrap().id;
        for has_run in [false, true] {
            let joins = Joins::default();
            let mut answers = Vec::new();
            let mut list = Vec::new();
            for applicant in applicants(1, &token) {
                let (reply, answer) = oneshot::channel();
                list.push(Waiting { applicant, reply });
                answers.push(answer);
            }
            let group = if has_run {
                let outcome = Some(Ok(list.iter().map(|_| Ok(Admitted::default())).collect()));
                Group { joins, cluster, taken: list, outcome }
            } else {
                joins.lists.lock().by_cluster.insert(cluster, list);
                Group { joins, cluster, taken: Vec::new(), outcome: None }
            };
            Box::new(group).answer(Some(StoreError::Full));
            for answer in answers {
                assert!(matches!(answer.await, Ok(Err(ServiceError::Store(StoreError::Full)))), "{has_run}");
            }
        }
    }
}
