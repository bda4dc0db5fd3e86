//! Tests of one server beside a scripted second one.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use meetpoint_io::tasks::Tasks;
use openraft::entry::RaftEntry as _;
use openraft::raft::{AppendEntriesRequest, VoteResponse};
use openraft::type_config::alias::{EntryOf, LeaderIdOf, VoteOf};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::DropGuard;

use crate::consensus::ELECTION_TIMEOUT;
use crate::handle::state;
use crate::log::Log;
use crate::loss::Loss;
use crate::rpc::{Appended, Request, Response};
use crate::stale::SecondService;
use crate::types::{Confirmed, LogId, Members, Membership, Types};
use crate::{ALPN, Address, Channel, Consensus, ESTABLISHED, ID, LOG_FILE, Settings, testing};

/// Longer than anything may take here.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
const OWN: u64 = 1;
const OTHER: u64 = 2;

/// The scripted server. Its disk hangs: it votes and answers heartbeats, but stores no entry.
#[derive(Default)]
pub(crate) struct Other {
    /// The confirmation that it reports for the server under test.
    confirmed: Confirmed,
    /// The number of requests for that. It closes the connection at the first one.
    recalled: AtomicU32,
    /// Notified when this server is asked to lead.
    is_to_lead: Notify,
}

impl Other {
    async fn serve(&self, mut channel: Channel) -> io::Result<()> {
        loop {
            let answer = match channel.receive().await? {
                Request::For(_) => Response::Here(1),
                Request::Confirmed(_) if self.recalled.fetch_add(1, Ordering::Relaxed) == 0 => return Ok(()),
                Request::Confirmed(_) => Response::Confirmed(self.confirmed.clone(), Membership::default()),
                Request::PreVote(rpc) | Request::Vote(rpc) => {
                    Response::Voted(VoteResponse::new(rpc.vote, None, true))
                }
                Request::Append(rpc) if rpc.entries.is_empty() => Response::Appended(Appended::Success),
                Request::Append(_) => std::future::pending().await,
                Request::Lead(_) => {
                    self.is_to_lead.notify_one();
                    Response::Done
                }
                _ => Response::Failed("not asked in this test".to_owned()),
            };
            channel.send(&answer).await?;
        }
    }
}

fn settings(dir: &Path) -> Settings {
    Settings {
        folder: dir.to_path_buf(),
        diverged: dir.join("diverged"),
        stores: Vec::new(),
        address: Address::default(),
        advertise: None,
        join: Vec::new(),
        discovery: None,
        election_timeout: None,
        secret: testing::secret(),
        tls: testing::connector(),
        started_ms: 0,
    }
}

/// Starts a server whose log has one entry: the membership of both.
pub(crate) async fn beside(other: Arc<Other>) -> (Consensus, (DropGuard, TempDir)) {
    let dir = tempfile::tempdir().unwrap();
    let tasks = Tasks::default();
    let guard = tasks.abort_on_drop();
    let (tls, key) = (testing::acceptor(&[ALPN]), testing::credentials());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = |raft: SocketAddr| Address { raft: raft.to_string(), ..Address::default() };
    let at_other = address(listener.local_addr().unwrap());
    let serve = move |stream| {
        let (other, tls, key) = (Arc::clone(&other), tls.clone(), key.clone());
        async move {
            let channel = Channel::accept(stream, &tls, &key).await.unwrap();
            // The connection ends with the test.
            let _ = other.serve(channel).await;
        }
    };
    let connections = tasks.clone();
    tasks.spawn("other server", async move {
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn("connection", serve(stream));
        }
    });

    let log = Log::open(&dir.path().join(LOG_FILE)).await.unwrap();
    log.set_note(ID, &OWN).await.unwrap();
    let members = BTreeMap::from([(OWN, Address::default()), (OTHER, at_other)]);
    let log_id = LogId::new(LeaderIdOf::<Types> { term: 0, node_id: 0 }, 0);
    log.store(vec![EntryOf::<Types>::new_membership(log_id, Members::from(members))]).await.unwrap();
    drop(log);

    (
        Consensus::start(settings(dir.path()), testing::registry(dir.path()), tasks).await.unwrap(),
        (guard, dir),
    )
}

/// A closed connection does not tell whether the other server knows of a confirmation.
#[tokio::test]
async fn confirmation_is_requested_again_after_a_closed_connection() {
    let last = Some(LogId::new(LeaderIdOf::<Types> { term: 3, node_id: OTHER }, 9));
    let other = Arc::new(Other { confirmed: Confirmed { last, ..Confirmed::default() }, ..Other::default() });
    let (server, _guards) = beside(Arc::clone(&other)).await;
    let confirmations = server.network.log.confirmations.clone();
    tokio::select! {
        ended = server.run() => panic!("{ended:?}"),
        known = timeout(TEST_TIMEOUT, async { while confirmations.ready().await.is_err() {} }) => known.unwrap(),
    }
    assert!(!confirmations.is_met_by(None) && confirmations.is_met_by(last), "what it had confirmed");
}

/// The founder is the only voter in the first entry, and the leader may be slow to send the rest.
#[tokio::test]
async fn a_rejoining_founder_does_not_elect_itself_before_it_has_caught_up() {
    let log_id = |term, node_id, index| LogId::new(LeaderIdOf::<Types> { term, node_id }, index);
    let first = log_id(0, 0, 0);
    let applied_by_leader = log_id(3, OTHER, 1);

    let (diverged, (_guard, dir)) = beside(Arc::default()).await;
    diverged.registry.loss.set(Loss::new(first, Some(applied_by_leader))).unwrap();
    diverged.shutdown().await;
    diverged.give_up_registry("copy.db").await.unwrap();
    drop(diverged);

    let tasks = Tasks::default();
    let _abort = tasks.abort_on_drop();
    let server = Consensus::start(settings(dir.path()), testing::registry(dir.path()), tasks).await.unwrap();
    let append = async |prev_log_id, entry| {
        let vote = VoteOf::<Types>::new_committed(3, OTHER);
        let rpc = AppendEntriesRequest { vote, prev_log_id, entries: vec![entry], leader_commit: None };
        server.registry.answer(Request::Append(Box::new(rpc))).await.unwrap();
    };

    let rejoin = async {
        let alone = Members::from(BTreeMap::from([(OWN, Address::default())]));
        append(None, EntryOf::<Types>::new_membership(first, alone)).await;
        sleep(8 * ELECTION_TIMEOUT).await;
        assert_eq!(state(&server.raft).current_leader, Some(OTHER));

        append(Some(first), EntryOf::<Types>::new_blank(applied_by_leader)).await;
        server.leadership_gained().await;
    };
    tokio::select! {
        ended = server.run() => panic!("{ended:?}"),
        done = timeout(TEST_TIMEOUT, rejoin) => done.unwrap(),
    }
}

/// Clients wait for the first change of a new leading server, so they must not do so without a limit.
#[tokio::test]
async fn leader_hands_over_if_no_majority_stores_its_first_entry() {
    let other = Arc::new(Other::default());
    let (server, _guards) = beside(Arc::clone(&other)).await;
    let leads = async {
        server.leadership_gained().await;
        assert!(!server.has_majority(Duration::from_millis(50)).await);
        other.is_to_lead.notified().await;
    };
    tokio::select! {
        ended = server.run() => panic!("{ended:?}"),
        done = timeout(TEST_TIMEOUT, leads) => done.unwrap(),
    }
}

/// The link to a leader that has ended fails, and the next leader is there long before the pause is over.
#[tokio::test]
async fn a_new_leader_is_followed_without_the_pause() {
    let (server, _guards) = beside(Arc::default()).await;
    let attempts = Notify::new();
    let fail = async |_: &Address| Err(io::ErrorKind::ConnectionRefused.into());
    let other_leads = async |term| {
        let vote = VoteOf::<Types>::new_committed(term, OTHER);
        let heartbeat =
            AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        server.raft.append_entries(heartbeat).await.unwrap().unwrap();
        attempts.notified().await;
    };
    let changes = async {
        other_leads(100).await;
        server.leadership_gained().await;
        other_leads(200).await;
    };
    tokio::select! {
        ended = server.run() => panic!("{ended:?}"),
        () = server.follow_leader(2 * TEST_TIMEOUT, fail, |_| attempts.notify_one()) => panic!("it has returned"),
        done = timeout(TEST_TIMEOUT, changes) => done.unwrap(),
    }
    server.shutdown().await;
    assert!(server.other_leader().await.is_err(), "or its callers would not wait");
}

#[tokio::test]
async fn the_end_of_the_consensus_is_noticed_without_a_change_of_the_leader() {
    let (server, _guards) = beside(Arc::default()).await;
    let waits = timeout(TEST_TIMEOUT, crate::handle::until_leader(&server.raft, |_| false));
    let (waited, ()) = tokio::join!(waits, server.shutdown());
    assert!(waited.unwrap().is_err());
}

/// Tests rely on this to start quickly with a long election timeout.
#[tokio::test]
async fn a_sole_voter_does_not_wait_for_the_election_timeout() {
    let dir = tempfile::tempdir().unwrap();

    for start in ["first start", "restart"] {
        let tasks = Tasks::default();
        let _abort = tasks.abort_on_drop();
        let registry = testing::registry(dir.path());
        let settings = Settings { election_timeout: Some(2 * TEST_TIMEOUT), ..settings(dir.path()) };
        let server = Consensus::start(settings, registry, tasks).await.unwrap();

        server.join().await;
        timeout(TEST_TIMEOUT, server.leadership_gained()).await.expect(start);
        server.shutdown().await;
    }
}

/// A server that was restored from a backup has founded its service too, and may have run for weeks
/// when one of its former peers starts again.
#[tokio::test]
async fn only_a_new_service_stops_when_it_is_mistaken_for_another() {
    let dir = tempfile::tempdir().unwrap();
    let tasks = Tasks::default();
    let server = Consensus::start(settings(dir.path()), testing::registry(dir.path()), tasks).await.unwrap();
    server.join().await;
    server.leadership_gained().await;

    let new = SecondService::default();
    new.suspect(&server.registry).await.unwrap();
    assert!(new.detected.is_cancelled());

    server.registry.log().set_note(ESTABLISHED, &true).await.unwrap();
    let established = SecondService::default();
    established.suspect(&server.registry).await.unwrap();
    assert!(!established.detected.is_cancelled());
}
