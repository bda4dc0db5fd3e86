//! Transactions with real members, connections and a real server.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meetpoint::NodeId;
use meetpoint_cluster::{Cluster, Participant, TransactionError, TransactionId};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::common::{members, start};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Prepare,
    Commit,
}

/// The persistent state of an account, which outlives the member.
#[derive(Debug, Default)]
struct Disk {
    balance: i64,
    reserved: BTreeMap<TransactionId, i64>,
}

/// A member is going to crash when this account is at this step.
#[derive(Clone)]
struct Crash {
    account: &'static str,
    step: Step,
    reached: CancellationToken,
    done: CancellationToken,
}

struct Account {
    name: &'static str,
    disk: Arc<Mutex<Disk>>,
    crash: Arc<Mutex<Option<Crash>>>,
}

impl Account {
    async fn reaches(&self, step: Step) {
        let is_it = |crash: &mut Crash| (crash.account, crash.step) == (self.name, step);
        let crash = self.crash.lock().take_if(is_it);
        if let Some(crash) = crash {
            crash.reached.cancel();
            crash.done.cancelled().await;
        }
    }
}

impl Participant for Account {
    async fn prepare(&self, id: TransactionId, part: Bytes) -> Result<(), String> {
        let amount: i64 = std::str::from_utf8(&part).unwrap().parse().unwrap();
        {
            let mut disk = self.disk.lock();
            if disk.balance + amount < 0 {
                return Err(format!("there are only {} left", disk.balance));
            }
            disk.reserved.insert(id, amount);
        }
        self.reaches(Step::Prepare).await;
        Ok(())
    }

    async fn commit(&self, id: TransactionId) {
        self.reaches(Step::Commit).await;
        let mut disk = self.disk.lock();
        let amount = disk.reserved.remove(&id).unwrap_or(0);
        disk.balance += amount;
    }

    async fn abort(&self, id: TransactionId) {
        self.disk.lock().reserved.remove(&id);
    }

    async fn unfinished(&self) -> Vec<TransactionId> {
        self.disk.lock().reserved.keys().copied().collect()
    }
}

struct Bank {
    server: Server,
    disks: [Arc<Mutex<Disk>>; 2],
    crash: Arc<Mutex<Option<Crash>>>,
}

const NAMES: [&str; 2] = ["ada", "bea"];

impl Bank {
    async fn open(&self, account: usize, member: &Cluster) {
        let (name, disk) = (NAMES[account], self.disks[account].clone());
        let account = Account { name, disk, crash: self.crash.clone() };
        member.participant("account", account).await.expect("its only one");
    }

    /// The balances, once nothing is in doubt any more.
    async fn balances(&self) -> [i64; 2] {
        let ended = async {
            while self.disks.iter().any(|disk| !disk.lock().reserved.is_empty()) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(STEP_TIMEOUT, ended).await.expect("nothing stays in doubt");
        [0, 1].map(|account| self.disks[account].lock().balance)
    }
}

async fn transfer(coordinator: &Cluster, amount: i64) -> Result<TransactionId, TransactionError> {
    let transaction = coordinator.transaction().add("ada", "account", (-amount).to_string());
    transaction.add("bea", "account", amount.to_string()).within(Duration::from_secs(5)).commit().await
}

/// Starts a member again, and waits until it and the others know each other.
async fn replace(bank: &Bank, members: &mut [Option<Cluster>; 3], victim: usize) {
    let member = start(&bank.server, ["ada", "bea", "cid"][victim]).await;
    if victim < 2 {
        bank.open(victim, &member).await;
    }
    members[victim] = Some(member);
    let ids: Vec<NodeId> = members.iter().flatten().map(|member| member.node().id()).collect();
    let is_known = |member: &Cluster| {
        let alive = member.alive();
        ids.iter().all(|id| alive.iter().any(|known| known.id == *id))
    };
    let known = async {
        while !members.iter().flatten().all(is_known) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(STEP_TIMEOUT, known).await.expect("in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_is_atomic_whichever_member_crashes() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let bank = Bank { server, disks: Default::default(), crash: Arc::default() };
    bank.disks[0].lock().balance = 1_000;
    let mut members = members(&bank.server, ["ada", "bea", "cid"]).await.map(Some);
    for account in [0, 1] {
        bank.open(account, members[account].as_ref().unwrap()).await;
    }
    let cid = members[2].as_ref().unwrap();
    transfer(cid, 10).await.expect("it is committed");
    assert_eq!(bank.balances().await, [990, 10]);
    let refused = transfer(cid, 5_000).await.expect_err("there is not enough").to_string();
    assert_eq!(refused, "participant account on ada rejected the transaction: there are only 990 left");
    assert_eq!(bank.balances().await, [990, 10]);
    let twice = cid.transaction().add("ada", "account", "1").add("ada", "account", "2").commit().await;
    assert!(matches!(twice, Err(TransactionError::Twice { .. })));
    for member in members.iter().flatten() {
        let metrics = member.metrics();
        let recoveries =
            metrics.lines().find(|line| line.starts_with("meetpoint_cluster_transaction_recoveries"));
        assert!(recoveries.unwrap().ends_with(" 0"), "nothing has failed so far: {recoveries:?}");
    }

    for victim in 0..3 {
        for (account, step) in
            [("ada", Step::Prepare), ("bea", Step::Prepare), ("ada", Step::Commit), ("bea", Step::Commit)]
        {
            let [before, _] = bank.balances().await;
            let (reached, done) = (CancellationToken::new(), CancellationToken::new());
            let crash = Crash { account, step, reached: reached.clone(), done: done.clone() };
            *bank.crash.lock() = Some(crash);
            let coordinator = members[2].clone().expect("it runs");
            let mut transferring = Box::pin(async move { transfer(&coordinator, 10).await });
            tokio::select! {
                outcome = &mut transferring => panic!("{account} is never at {step:?}: {outcome:?}"),
                () = reached.cancelled() => drop(members[victim].take()),
            }
            if NAMES.get(victim) != Some(&account) {
                done.cancel();
            }
            let outcome = if victim == 2 { None } else { Some(transferring.as_mut().await) };
            drop(transferring);
            replace(&bank, &mut members, victim).await;
            let after = bank.balances().await;
            println!("{victim} crashes when {account} is at {step:?}: {outcome:?}, {after:?}");
            assert_eq!(after.iter().sum::<i64>(), 1_000);
            let is_committed = after[0] != before;
            assert!(is_committed || step == Step::Prepare, "it was decided before anybody did it");
            assert!(outcome.is_none_or(|outcome| outcome.is_ok() == is_committed));
        }
    }
}

/// The coordinator's request, as it is on the wire.
#[derive(serde::Serialize)]
enum Ask {
    #[allow(dead_code, reason = "it comes first")]
    Prepare,
    End {
        id: TransactionId,
        is_committed: bool,
    },
}

/// The coordinator lets the registry forget a transaction once all have answered.
#[tokio::test(flavor = "multi_thread")]
async fn restarted_participant_answers_only_after_its_part_is_done() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let id: TransactionId = format!("tx-{now:016x}-{:016x}", 7).parse().unwrap();
    ada.node().decide(&id.to_string(), b"commit", &[]).await.expect("decided");
    let (reached, done) = (CancellationToken::new(), CancellationToken::new());
    let crash = Crash { account: "bea", step: Step::Commit, reached: reached.clone(), done: done.clone() };
    let bank = Bank { server, disks: Default::default(), crash: Arc::new(Mutex::new(Some(crash))) };
    let disk = bank.disks[1].clone();
    disk.lock().reserved.insert(id, 5);
    bank.open(1, &bea).await;
    timeout(STEP_TIMEOUT, reached.cancelled()).await.expect("it does its part");

    let end = move |coordinator: Cluster| async move {
        let end = Ask::End { id, is_committed: true };
        let answer: Result<Result<(), String>, _> =
            coordinator.request_as("bea", "transaction:account", &end).await;
        (answer, disk.lock().balance)
    };
    let mut told = tokio::spawn(end.clone()(ada.clone()));
    // No answer comes yet.
    let early = timeout(Duration::from_millis(200), &mut told).await;
    assert!(early.is_err(), "{early:?}");
    let (repeated, _) = end(ada.clone()).await;
    assert!(repeated.is_err(), "a repeated request is answered before the part is done");
    done.cancel();
    assert_eq!(told.await.unwrap(), (Ok(Ok(())), 5));
}
