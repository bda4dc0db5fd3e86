//! The cluster's quorum rule in the server's registry, as the state of a lease. Holding the lease puts changes in one order, and the state
//! outlives a restart of all members. How members agree on a change is in `meetpoint_cluster_machine` (`quorum`).
//!
//! A member that starts learns the rule from the first one that answers it, and asks the registry only if none knows.

use std::sync::{Arc, Weak};
use std::time::Duration;

use meetpoint::{Code, Event as NodeEvent, Events, Lease, LeaseError};
use meetpoint_cluster_machine::{Input, Membership, Quorum, QuorumRecord, QuorumRefusal, listed};
use meetpoint_proto::wire::QUORUM_LEASE;
use thiserror::Error;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::time::{sleep, timeout};

use crate::core::Core;
use crate::event::Event;

/// How long a member that is killed while it holds the lease delays the others.
const LEASE_TTL: Duration = Duration::from_secs(3);
/// How long a member that starts waits for another one to tell it the rule.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for getting the lease, and for storing its state.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time until the registry is asked again after it has failed.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long a change waits for the one before it, whose end may be on its way to this member.
const PREVIOUS_CHANGE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a change waits for the confirmations of all members.
const CONFIRMATIONS_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why [`Cluster::set_quorum`](crate::Cluster::set_quorum) has not completed a change.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum QuorumError {
    /// The cluster can't take this rule now. Nothing has changed.
    #[error(transparent)]
    Refused(#[from] QuorumRefusal),
    /// The registry did not answer. Nothing has changed.
    #[error(
        "the server that stores the quorum rule is not responding; try again once that server (or \
         the founding member that runs it) is back online"
    )]
    NoServer,
    /// The registry refuses the lease. Nothing has changed.
    #[error("failed to access the quorum rule on the cluster's home server: {0}")]
    Registry(LeaseError),
    /// The registry may have stored the change, which then takes effect when a member reads it next.
    #[error("could not confirm that the quorum rule was saved; try setting it again")]
    Unknown,
    /// The change has begun, and ends by itself when these members have confirmed it. Until then a side needs both rules.
    #[error(
        "the rule change has started and is waiting for {}. Both the old and new rules must be \
         satisfied until these members confirm the change or are removed",
        listed(.0)
    )]
    Unconfirmed(Vec<String>),
}

/// Changes the rule, and waits until all members have confirmed that.
pub(crate) async fn change(core: &Arc<Core>, rule: Quorum) -> Result<(), QuorumError> {
    let member = &Arc::downgrade(core);
    let mut lease = read(member).await?;
    let _ = timeout(PREVIOUS_CHANGE_TIMEOUT, wait_until(member, is_settled)).await;
    let record = core.machine().propose_quorum(rule, core.clock.unix_ms() / 1_000)?;
    store(&mut lease, &record).await?;
    adopt(member, record.clone()).await;
    drop(lease);
    let is_complete = |machine: &Membership| {
        machine.quorum_record().is_some_and(|known| known.epoch() > record.epoch()) || is_settled(machine)
    };
    let _ = timeout(CONFIRMATIONS_TIMEOUT, wait_until(member, is_complete)).await;
    let machine = core.machine();
    match machine.quorum() {
        Some(status) if !is_complete(&machine) => Err(QuorumError::Unconfirmed(status.waiting_for)),
        _ => Ok(()),
    }
}

/// Learns the rule, and then keeps the registry up to date until this member ends.
pub(crate) async fn follow(member: Weak<Core>, events: broadcast::Receiver<Event>, node_events: Events) {
    let mut ending = events.resubscribe();
    let work = async {
        let has_guessed = learn(&member).await;
        maintain(&member, events, node_events, has_guessed).await;
    };
    // A wait for the registry must not keep the node of a member that has ended.
    tokio::select! {
        () = work => {}
        () = async { while !matches!(ending.recv().await, Err(RecvError::Closed)) {} } => {}
    }
}

/// Runs until this member knows the rule. Returns true if it has had to assume that none was set.
async fn learn(member: &Weak<Core>) -> bool {
    let _ = timeout(MEMBERS_TIMEOUT, wait_until(member, Membership::has_joined)).await;
    loop {
        let outcome = tokio::select! {
            biased;
            () = wait_until(member, is_known) => return false,
            outcome = read(member) => outcome,
        };
        match outcome {
            Ok(_) => return false,
            Err(error) if keeps_no_leases(&error) => {
                let has_guessed = timeout(MEMBERS_TIMEOUT, wait_until(member, is_known)).await.is_err();
                adopt(member, QuorumRecord::default()).await;
                return has_guessed;
            }
            Err(error) => {
                tracing::warn!("failed to fetch the quorum rule, so this member has no quorum yet: {error}");
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Stores the end of each change, and the rule after the node has joined again: the registry may have been lost or restored.
async fn maintain(
    member: &Weak<Core>,
    mut events: broadcast::Receiver<Event>,
    mut node_events: Events,
    mut has_guessed: bool,
) {
    let mut has_failed = false;
    loop {
        tokio::select! {
            event = events.recv() => match event {
                Ok(Event::QuorumRule { previous: None, .. }) | Err(RecvError::Lagged(_)) => {}
                Ok(_) => continue,
                Err(RecvError::Closed) => return,
            },
            Some(event) = node_events.next() => if !matches!(event, NodeEvent::Joined { .. }) {
                continue;
            },
            () = sleep(RETRY_DELAY), if has_failed => {}
        }
        let is_due = has_guessed || inspect(member, keeps_registry) == Some(true);
        let outcome = if is_due { reconcile(member).await } else { Ok(()) };
        has_failed = outcome.as_ref().is_err_and(|error| !keeps_no_leases(error));
        has_guessed &= outcome.is_err();
    }
}

/// Gives the later of the two records to the registry and to this member.
async fn reconcile(member: &Weak<Core>) -> Result<(), QuorumError> {
    let mut lease = read(member).await?;
    let stored = QuorumRecord::decode(lease.state()).unwrap_or_default();
    match inspect(member, |machine| machine.quorum_record().cloned()).flatten() {
        Some(own) if own.epoch() > stored.epoch() => store(&mut lease, &own).await,
        _ => Ok(()),
    }
}

/// Takes the lease, and gives its record to the machine.
async fn read(member: &Weak<Core>) -> Result<Lease, QuorumError> {
    let node = running(member).ok_or(QuorumRefusal::NotJoined)?.node.clone();
    let lease = timeout(REGISTRY_TIMEOUT, node.lease(QUORUM_LEASE, LEASE_TTL)).await;
    let lease = lease.map_err(|_| QuorumError::NoServer)?.map_err(QuorumError::Registry)?;
    let record = QuorumRecord::decode(lease.state());
    if record.is_none() && !lease.state().is_empty() {
        tracing::warn!(
            lease = QUORUM_LEASE,
            "this version of Meetpoint cannot read the quorum rule stored in the registry; set the \
             rule again"
        );
    }
    adopt(member, record.unwrap_or_default()).await;
    Ok(lease)
}

async fn store(lease: &mut Lease, record: &QuorumRecord) -> Result<(), QuorumError> {
    match timeout(REGISTRY_TIMEOUT, lease.write(record.encode())).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(QuorumError::Unknown),
    }
}

async fn adopt(member: &Weak<Core>, record: QuorumRecord) {
    if let Some(core) = running(member) {
        core.handle(Input::QuorumRecord(record)).await;
    }
}

fn running(member: &Weak<Core>) -> Option<Arc<Core>> {
    member.upgrade().filter(|core| !core.has_ended())
}

/// `None` if the member has ended.
fn inspect<T>(member: &Weak<Core>, read: impl FnOnce(&Membership) -> T) -> Option<T> {
    running(member).map(|core| read(&core.machine()))
}

/// Waits until this is true of the machine, or the member has ended.
async fn wait_until(member: &Weak<Core>, is_so: impl Fn(&Membership) -> bool) {
    while inspect(member, &is_so) == Some(false) {
        sleep(POLL_INTERVAL).await;
    }
}

const fn is_known(machine: &Membership) -> bool {
    machine.quorum_record().is_some()
}

fn is_settled(machine: &Membership) -> bool {
    machine.quorum_record().is_some_and(|record| !record.is_joint())
}

/// Whether the node's server is a foreign one, a seed that only introduces members, or of the first release.
fn keeps_no_leases(error: &QuorumError) -> bool {
    matches!(error, QuorumError::Registry(LeaseError::Refused(refusal)) if refusal.code == Code::NoLeases)
}

/// Whether a rule was set, and this member is the one that writes it to the registry: the present one with the smallest id.
fn keeps_registry(machine: &Membership) -> bool {
    let present = machine.members().filter(|member| member.standing.is_present());
    machine.quorum().is_some_and(|status| status.is_agreed)
        && present.map(|member| member.id).min() == Some(machine.id())
}
