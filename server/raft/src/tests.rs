//! A server whose one companion answers as the test says.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use clap::Parser;
use meetpoint_proto::ClusterSecret;
use openraft::entry::RaftEntry as _;
use openraft::raft::{AppendEntriesResponse, VoteResponse};
use openraft::type_config::alias::{EntryOf, LeaderIdOf};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::channel::Channel;
use super::memory::Confirmed;
use super::rpc::{Request, Response};
use super::types::{LogId, Members, Membership, Types};
use super::*;
use crate::config::ServeArgs;
use crate::data_dir::DataDir;

/// Longer than anything may take here.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
const OWN: u64 = 1;
const OTHER: u64 = 2;

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    serve: ServeArgs,
}

/// The other server. Its disk hangs: it votes and answers signs of life, but takes no change.
#[derive(Default)]
struct Other {
    /// What it says that the server had confirmed.
    confirmed: Confirmed,
    /// How often it was asked that. It breaks off the first time.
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
                Request::Append(rpc) if rpc.entries.is_empty() => {
                    Response::Appended(AppendEntriesResponse::Success)
                }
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

/// A server that has one entry in its log: that there are two.
async fn beside(other: Arc<Other>) -> (RaftServer, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let secret = ClusterSecret::from_phrase("a phrase of all servers");
    let key = Key::new(&secret).unwrap();
    let identity = Identity::load_or_make(&DataDir::open(&dir.path().join("other")).unwrap()).unwrap();
    let tls = TlsAcceptor::from(Arc::new(identity).server_config(&[release::ALPN]).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = |raft: SocketAddr| Address { raft: raft.to_string(), ..Address::default() };
    let at_other = address(listener.local_addr().unwrap());
    tokio::spawn(accept::each(listener, CancellationToken::new(), move |stream, _| {
        let (other, tls, key) = (Arc::clone(&other), tls.clone(), key.clone());
        async move {
            let channel = Channel::accept(stream, &tls, &key).await.unwrap();
            // It ends with the test.
            let _ = other.serve(channel).await;
        }
    }));

    let data = dir.path().join("own");
    std::fs::create_dir_all(data.join(RAFT_FOLDER)).unwrap();
    let log = Log::open(&data.join(RAFT_FOLDER).join(RAFT_LOG)).await.unwrap();
    log.set_note(ID, &OWN).await.unwrap();
    let members = BTreeMap::from([(OWN, Address::default()), (OTHER, at_other)]);
    let log_id = LogId::new(LeaderIdOf::<Types> { term: 0, node_id: 0 }, 0);
    log.store(vec![EntryOf::<Types>::new_membership(log_id, Members::from(members))]).await.unwrap();
    drop(log);

    let data = data.to_str().unwrap();
    let flags =
        ["serve", "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0", "--data", data];
    let config = Cli::try_parse_from(flags).unwrap().serve.validate().unwrap();
    let settings =
        RaftSettings { addr: "127.0.0.1:0".parse().unwrap(), join: Vec::new(), edge: false, secret };
    (RaftServer::start(config, settings).await.unwrap(), dir)
}

/// The other server can't say whether it knows of something, so it is asked again.
#[tokio::test]
async fn a_server_that_breaks_off_is_asked_again() {
    let last = Some(LogId::new(LeaderIdOf::<Types> { term: 3, node_id: OTHER }, 9));
    let other = Arc::new(Other { confirmed: Confirmed { last, ..Confirmed::default() }, ..Other::default() });
    let (server, _dir) = beside(Arc::clone(&other)).await;
    let memory = server.network.memory.clone();
    tokio::select! {
        error = server.remember() => panic!("{error}"),
        known = timeout(TEST_TIMEOUT, async { while memory.ready().await.is_err() {} }) => known.unwrap(),
    }
    assert!(!memory.is_met_by(None) && memory.is_met_by(last), "what it had confirmed");
}

/// Clients wait for the first change of a new leading server, so they must not do so without a limit.
#[tokio::test]
async fn a_server_whose_first_change_nobody_takes_has_another_one_lead() {
    let other = Arc::new(Other::default());
    let (server, _dir) = beside(Arc::clone(&other)).await;
    let leads = async {
        server.wait_for_leadership(true).await;
        assert!(!server.has_majority(Duration::from_millis(50)).await);
        other.is_to_lead.notified().await;
    };
    tokio::select! {
        error = server.remember() => panic!("{error}"),
        done = timeout(TEST_TIMEOUT, leads) => done.unwrap(),
    }
}
