//! A new leader's first step: it gets the promises of enough servers, and from them every batch that may have been chosen.
//!
//! A server whose process has started since a leader last brought it up to date may have a disk that was rolled back. If such servers are
//! needed for the majority, the leader waits a while for the others. A holder with an empty copy may have lost it, and counts for no majority.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use meetpoint_raft::RETRY_INTERVAL;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use crate::batch::{Batch, Epoch, Position};
use crate::error::{Error, Result};
use crate::link::{Link, Message, Status};
use crate::quorum::{Membership, ServerSet};
use crate::replica::Replica;
use crate::servers::Servers;

/// How long a majority with restarted servers waits for the remaining ones.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a majority may take to promise.
const PROMISE_TIMEOUT: Duration = Duration::from_secs(3);

/// The state from which a leader goes on.
pub(super) struct Takeover {
    pub(super) epoch: Epoch,
    pub(super) applied: Position,
    /// The batch that may have been chosen after `applied`. It has to be proposed again.
    pub(super) proposal: Option<Batch>,
}

/// The promises so far, by server. This server's own has no link.
type Promises = BTreeMap<u64, (Status, Option<Link>)>;

pub(super) async fn take_over(
    replica: &Replica,
    servers: &dyn Servers,
    holders: &ServerSet,
) -> Result<Takeover> {
    let standing = replica.write(|store| Ok(store.standing())).await?;
    let newest = replica.newest_epoch().max(standing.promised).max(standing.applied.epoch);
    let epoch = newest.next(getrandom::u32().map_err(std::io::Error::other)?);
    let mut promises = gather(replica, servers, holders, epoch).await?;
    let (applied, proposal) = newest_state(promises.values().map(|(status, _)| status));
    let source = promises
        .values_mut()
        .filter(|(status, _)| status.applied == applied)
        .find_map(|(_, link)| link.as_mut());
    if let Some(link) = source {
        tokio::select! {
            fetched = fetch(replica, link, epoch, applied) => fetched?,
            later = replica.superseded(epoch) => return Err(Error::Superseded(later)),
        }
    }
    Ok(Takeover { epoch, applied, proposal })
}

/// The newest applied position, and of the batches that follow it the one that was accepted last.
fn newest_state<'a>(statuses: impl Iterator<Item = &'a Status>) -> (Position, Option<Batch>) {
    let newest = statuses
        .max_by_key(|status| (status.applied, status.proposal.as_ref().map(|(accepted, _)| *accepted)));
    newest.map(|status| (status.applied, status.proposal.clone().map(|(_, batch)| batch))).unwrap_or_default()
}

/// The time after which these promises are enough. `None` if they are no majority.
fn wait_needed(members: &Membership, holders: &ServerSet, promises: &Promises) -> Option<Duration> {
    let all: ServerSet = promises.keys().copied().collect();
    let mut counted = all.clone();
    counted.retain(|server| !has_lost_copy(holders, *server, promises));
    let verified = counted.iter().filter(|server| promises[server].0.is_verified).copied().collect();
    if members.has_all(holders, &all) || members.has_majority(holders, &verified) {
        return Some(Duration::ZERO);
    }
    members.has_majority(holders, &counted).then_some(STRAGGLER_TIMEOUT)
}

fn has_lost_copy(holders: &ServerSet, server: u64, promises: &Promises) -> bool {
    let is_empty = |status: &Status| status.applied == Position::default() && status.proposal.is_none();
    holders.contains(&server) && promises.get(&server).is_some_and(|(status, _)| is_empty(status))
}

async fn gather(
    replica: &Replica,
    servers: &dyn Servers,
    holders: &ServerSet,
    epoch: Epoch,
) -> Result<Promises> {
    let (members, failures) = (servers.membership(), Mutex::new(BTreeMap::new()));
    let mut promises = Promises::from([(members.own, (replica.promise(epoch).await?, None))]);
    let others = members.all.iter().filter(|server| **server != members.own);
    let mut asked: FuturesUnordered<_> =
        others.map(|server| ask(servers, *server, epoch, &failures)).collect();
    let began = Instant::now();
    loop {
        let wait = wait_needed(&members, holders, &promises);
        if wait == Some(Duration::ZERO) {
            return Ok(promises);
        }
        match timeout_at(began + wait.unwrap_or(PROMISE_TIMEOUT), asked.next()).await {
            Ok(Some(answer)) => promises.extend([answer?]),
            _ if wait.is_some() => return Ok(promises),
            _ => break,
        }
    }
    let mut failures = failures.lock();
    let lost = promises.keys().filter(|server| has_lost_copy(holders, **server, &promises));
    failures.extend(lost.map(|server| (*server, "its copy of the logs is empty".to_owned())));
    Err(super::no_majority(servers, failures.iter()))
}

/// Asks a server until it promises, or names a later epoch.
async fn ask(
    servers: &dyn Servers,
    server: u64,
    epoch: Epoch,
    failures: &Mutex<BTreeMap<u64, String>>,
) -> Result<(u64, (Status, Option<Link>))> {
    loop {
        let promise = async {
            let mut link = Link::new(servers.connect(server).await?);
            Ok((server, (link.ask_promise(epoch).await?, Some(link))))
        };
        match promise.await {
            outcome @ (Ok(_) | Err(Error::Superseded(_))) => return outcome,
            Err(error) => drop(failures.lock().insert(server, error.to_string())),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn fetch(replica: &Replica, link: &mut Link, epoch: Epoch, wanted: Position) -> Result<()> {
    let mut before = None;
    loop {
        let applied = replica.write(|store| Ok(store.standing().applied)).await?;
        if applied == wanted {
            return Ok(());
        }
        if before.replace(applied) == Some(applied) {
            return Err(Error::Gap);
        }
        link.send(Message::Fetch(applied)).await?;
        let answer = link.receive().await?;
        link.store(replica, epoch, answer).await?;
    }
}
