//! Tests of the broker task without sockets.

use std::net::SocketAddr;

use clap::Parser;
use ed25519_dalek::SigningKey;
use meetpoint_proto::id::Nonce;
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{FrameDigest, Hello, PROTOCOL_VERSION, Profile, Proof, REVISION, decode_server};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, NodeId};
use meetpoint_relay::StunRequest;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use sqlx::AssertSqlSafe;
use tempfile::TempDir;

use super::*;
use crate::config::LimitArgs;
use crate::config::data_dir::DataDir;
use crate::net::addresses::AddressWatch;
use crate::relay::ListenAddrs;
use crate::seeds::seed_identity::SeedIdentity;
use crate::service::broker_channel::queue::MAX_BORROWED_SLOTS;
use crate::service::broker_channel::{BrokerHandle, Connection, MAX_WAITING_MESSAGES, channel};
use crate::service::{Actor, ConfiguredSeeds, DEFAULT_CLUSTER, ServiceContext, establish_cluster};
use crate::store::{Change, Store, StoreError};

pub(crate) struct Rig {
    pub(crate) handle: BrokerHandle,
    halt: CancellationToken,
    pub(crate) cluster: ClusterName,
    /// The STUN server's end of the channel, with a capacity of one.
    stun: mpsc::Receiver<StunRequest>,
    store: Store,
    pub(crate) service: Arc<Service>,
    pub(crate) dir: TempDir,
}

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    limits: LimitArgs,
}

fn access() -> AccessLimits {
    Flags::parse_from(["flags"]).limits.validate().unwrap()
}

pub(crate) async fn rig() -> Rig {
    let dir = tempfile::tempdir().unwrap();
    let tasks = TaskTracker::new();
    let (store, _) = Store::open(&dir.path().join("t.db"), &tasks, None).await.unwrap();
    let cluster: ClusterName = DEFAULT_CLUSTER.parse().unwrap();
    let now = UnixMs::now();
    establish_cluster(
        &store,
        now,
        cluster.clone(),
        ClusterNetwork::Dynamic,
        [1; 32],
        ConfiguredSeeds::Listed(Vec::new()),
    )
    .await
    .unwrap();
    let (handle, broker_requests) = channel();
    let context = ServiceContext {
        is_leaderless: false,
        foreign_kind: ClusterNetwork::Dynamic,
        data: Arc::new(DataDir::open(dir.path()).unwrap()),
        broker: handle.clone(),
        stun: Vec::new(),
        open_join: true,
        configured_origins: Vec::new(),
        configured_seeds: ConfiguredSeeds::Listed(Vec::new()),
        relay_users: meetpoint_turn::Users::default(),
        credential_grace: Duration::ZERO,
    };
    let service = Arc::new(Service::open(store.clone(), now, context, &tasks).await.unwrap());
    let (_, observations) = mpsc::channel(1);
    let (requests, stun_requests) = mpsc::channel(1);
    let channels = StunChannels { observations, requests };
    let identity = SeedIdentity {
        key: SigningKey::from_bytes(&[1; 32]),
        http: "127.0.0.1:8080".parse().unwrap(),
        addresses: AddressWatch::fixed(None),
        own_addrs: Vec::new(),
        proxied: None,
    };
    let sites = Arc::new(Sites::new(Arc::new(identity), ListenAddrs::default()));
    let task = BrokerTask::new(
        Broker::new(meetpoint_broker::Limits::default(), [3; 32]),
        &access(),
        Arc::clone(&service),
        broker_requests,
        StunServers { channels, sites, homes: Arc::default(), member_relay: None },
        tasks.clone(),
    );
    let halt = CancellationToken::new();
    tasks.spawn(task.run(CancellationToken::new(), halt.clone()));
    Rig { handle, halt, cluster, stun: stun_requests, store, service, dir }
}

async fn hear(connection: &mut Connection) -> Option<ServerMessage> {
    Some(match connection.outbound.recv().await? {
        Outgoing::Message(message) => *message,
        Outgoing::Frame(frame) => decode_server(&frame).unwrap(),
    })
}

/// Runs the handshake up to the proof, after which the registry is asked.
async fn prove(broker: &BrokerHandle, key: u8) -> Connection {
    let key = SigningKey::from_bytes(&[key; 32]);
    let mut connection = broker.open("127.0.0.1:9".parse().unwrap(), None).await.unwrap();
    let hello = Hello {
        protocol: PROTOCOL_VERSION,
        cluster: DEFAULT_CLUSTER.to_owned(),
        name: format!("n{}", NodeId::from(&key)).chars().take(20).collect(),
        node_id: NodeId::from(&key),
        nonce: Nonce::from_bytes([4; 32]),
        token: None,
        declared: None,
        node_addr: None,
        local_ip: [127, 0, 0, 1].into(),
        expect: None,
        ephemeral: false,
        version: "test".to_owned(),
        secrets: Vec::new(),
        resume: None,
        certificate: None,
        profile: Profile::default(),
        revision: REVISION,
        instance: None,
        renamable: false,
        pass: None,
        page: false,
        digest: FrameDigest::default(),
    };
    let opening = ClientMessage::Hello(Box::new(hello.clone()));
    broker.message(connection.id, opening).await.unwrap();
    let Some(ServerMessage::Challenge(challenge)) = hear(&mut connection).await else {
        panic!("no challenge");
    };
    let transcript = Transcript::new(&hello, &challenge);
    let proof = Proof { node: transcript.sign(Domain::Node, &key), admission: None, secrets: Vec::new() };
    broker.message(connection.id, ClientMessage::Proof(proof)).await.unwrap();
    connection
}

/// The node with this key, as [`join`] makes it.
pub(crate) fn id(key: u8) -> NodeId {
    NodeId::from(&SigningKey::from_bytes(&[key; 32]))
}

pub(crate) async fn join(rig: &Rig, key: u8) -> Connection {
    join_at(&rig.handle, key).await
}

pub(crate) async fn join_at(broker: &BrokerHandle, key: u8) -> Connection {
    let mut connection = prove(broker, key).await;
    assert!(matches!(hear(&mut connection).await, Some(ServerMessage::Welcome(_))));
    connection
}

#[tokio::test]
async fn node_that_does_not_read_is_disconnected() {
    let rig = rig().await;
    let mut reader = join(&rig, 1).await;
    let slow = join(&rig, 2).await;
    let present = async || {
        let cluster = rig.cluster.clone();
        rig.handle.query(move |broker| broker.present(&cluster)).await.unwrap()
    };
    assert_eq!(present().await, 2);
    for seq in 0..=(MAX_WAITING_MESSAGES + MAX_BORROWED_SLOTS) as u64 {
        rig.handle.message(slow.id, ClientMessage::Ping { seq }).await.unwrap();
    }
    let kicked = tokio::time::timeout(STEP_TIMEOUT, slow.too_slow.cancelled());
    kicked.await.expect("the node that does not read is kept");
    assert_eq!(present().await, 1);
    // The other one is told, and served as before.
    rig.handle.message(reader.id, ClientMessage::Ping { seq: 7 }).await.unwrap();
    let mut heard = Vec::new();
    while !matches!(heard.last(), Some(ServerMessage::Pong { seq: 7 })) {
        heard.push(hear(&mut reader).await.unwrap());
    }
    assert!(heard.iter().any(|message| matches!(message, ServerMessage::PeerLeft { .. })), "{heard:?}");
    rig.halt.cancel();
}

/// A slow STUN server still gets every pair and the end of every presence, the latter after that presence's pairs.
#[tokio::test]
async fn stun_server_gets_pairs_in_order() {
    const PAIRS: u32 = 5;
    let mut rig = rig().await;
    let (mut asker, target) = (join(&rig, 1).await, join(&rig, 2).await);
    for (node, port) in [(&asker, 5001), (&target, 5002)] {
        let host = vec![SocketAddr::from(([127, 0, 0, 1], port))];
        rig.handle
            .message(node.id, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() })
            .await
            .unwrap();
    }
    let peer = NodeId::from(&SigningKey::from_bytes(&[2; 32])).to_string();
    for request in 0..PAIRS {
        let connect = ClientMessage::Connect { request, peer: peer.clone(), wait: false, traceparent: None };
        rig.handle.message(asker.id, connect).await.unwrap();
    }
    let mut introductions = 0;
    while introductions < PAIRS {
        let heard = hear(&mut asker).await.unwrap();
        introductions += u32::from(matches!(heard, ServerMessage::Introduction(_)));
    }
    for node in [&target, &asker] {
        rig.handle.message(node.id, ClientMessage::Leave).await.unwrap();
    }
    let mut heard = vec![];
    while heard.len() < PAIRS as usize + 2 {
        heard.push(tokio::time::timeout(STEP_TIMEOUT, rig.stun.recv()).await.unwrap().unwrap());
    }
    let ended = heard.split_off(PAIRS as usize);
    let [StunRequest::Ended { presence: first }, StunRequest::Ended { presence: second }] = ended[..] else {
        panic!("{ended:?}");
    };
    assert_ne!(first, second);
    for request in heard {
        let StunRequest::Introduced { a, b, lifetime } = request else { panic!("{request:?}") };
        assert_eq!((a, b), (second, first));
        assert_eq!(lifetime, PAIR_LIFETIME);
    }
    rig.halt.cancel();
}

#[tokio::test]
async fn requests_fail_after_the_task_has_ended() {
    let rig = rig().await;
    rig.halt.cancel();
    while rig.handle.query(|_| ()).await.is_ok() {
        tokio::task::yield_now().await;
    }
    assert!(rig.handle.open("127.0.0.1:9".parse().unwrap(), None).await.is_err());
}

/// Why a node's connection ends.
async fn end(connection: &mut Connection) -> Code {
    loop {
        match hear(connection).await.expect("the connection ends without a word") {
            ServerMessage::Rejected(refusal) | ServerMessage::Closing(refusal) => return refusal.code,
            _ => {}
        }
    }
}

/// Writes rows directly, as the commit of another server would be applied.
#[tokio::test]
async fn another_servers_commit_takes_effect() {
    let rig = rig().await;
    let (mut removed, mut ended, mut witness) =
        (join(&rig, 1).await, join(&rig, 2).await, join(&rig, 3).await);
    let elsewhere = async |sql: String, change: Change| {
        let work = rig.store.write::<_, StoreError, _>(move |tx| {
            Box::pin(async move {
                sqlx::query(AssertSqlSafe(sql)).execute(&mut **tx).await?;
                tx.mark_changed(change);
                Ok(())
            })
        });
        work.await.unwrap();
    };
    let cluster = rig.service.cluster(DEFAULT_CLUSTER).unwrap().id;
    let id = |key: u8| NodeId::from(&SigningKey::from_bytes(&[key; 32]));
    let row = |key: u8| format!("node_id = x'{}'", data_encoding::HEXLOWER.encode(id(key).as_bytes()));
    let sql = format!(
        "INSERT INTO revocations SELECT cluster_id, node_id, name, 0, 4000000000 FROM nodes WHERE {}",
        row(1)
    );
    elsewhere(sql, Change::Revocation(cluster, id(1))).await;
    assert_eq!(end(&mut removed).await, Code::Removed);
    elsewhere(
        format!("UPDATE nodes SET session_hash = NULL WHERE {}", row(2)),
        Change::SessionEnd(cluster, id(2)),
    )
    .await;
    assert_eq!(end(&mut ended).await, Code::SessionRevoked);

    let keys = rig.service.cache().relay_keys();
    let sql = "INSERT INTO relay_users VALUES ('alice', zeroblob(16), zeroblob(32), 0, 0)";
    elsewhere(sql.to_owned(), Change::RelayUser("alice".to_owned())).await;
    assert_eq!(&**keys.borrow().users.as_slice()[0].name(), "alice");
    let sql = "INSERT INTO relay_secrets VALUES (7, 'the north wind and the sun', 0, 0)";
    elsewhere(sql.to_owned(), Change::RelaySecrets).await;
    assert_eq!(rig.service.relay_secrets()[0].id, 7);
    assert_ne!(rig.service.mint_for_probe("x", 1), keys.borrow().secrets.mint("y", 1));
    assert_eq!(rig.service.mint_for_probe("x", 1), keys.borrow().secrets.mint("x", 1));
    let file = std::fs::read_to_string(rig.dir.path().join("credential-secret")).unwrap();
    assert_eq!(file.trim(), "the north wind and the sun");

    let sql = format!("INSERT INTO foreign_clusters VALUES ('fleet', x'{}', 0)", "11".repeat(32));
    elsewhere(sql, Change::ForeignClusters).await;
    let fleet = "fleet".parse().unwrap();
    assert!(rig.service.cache().foreign().contains_key(&fleet));
    let sql = "INSERT INTO seeds (cluster_id, name, host, port, is_public, created_ms) \
               SELECT id, 'a', '20.0.0.1', 80, 1, 0 FROM clusters";
    elsewhere(sql.to_owned(), Change::Clusters).await;
    assert_eq!(rig.service.effective(&fleet).unwrap(), EffectiveNetwork::Public);
    while !matches!(hear(&mut witness).await, Some(ServerMessage::Cluster { .. })) {}
    rig.halt.cancel();
}

/// The broker may hear of a node's join after the operator has ended its session.
#[tokio::test]
async fn ending_a_session_also_ends_a_pending_join() {
    let rig = rig().await;
    let (release, released) = tokio::sync::oneshot::channel::<()>();
    let busy = rig.store.post::<(), StoreError, _>(move |_| {
        Box::pin(async move {
            let _ = released.await;
            Ok(())
        })
    });
    assert!(busy);
    let mut connection = prove(&rig.handle, 1).await;
    let (cluster, node) = (rig.cluster.clone(), NodeId::from(&SigningKey::from_bytes(&[1; 32])));
    rig.handle.tell(vec![Input::EndPresence { cluster, node }]).await.unwrap();
    release.send(()).unwrap();
    assert_eq!(end(&mut connection).await, Code::SessionRevoked);
    rig.halt.cancel();
}

/// A crash of the server notes no departure, so the row is all that the next run knows.
#[tokio::test]
async fn a_node_that_is_present_for_weeks_does_not_count_as_away() {
    let rig = rig().await;
    let (_stays, left) = (join(&rig, 1).await, join(&rig, 2).await);
    rig.handle.closed(left.id, Disconnect::Exited).await.unwrap();
    let day = |number: u64| UnixMs::now().plus(Duration::from_secs(number * 24 * 60 * 60));
    let (noted, cluster) = (day(60), rig.cluster.as_str());
    rig.service.note_present(noted, day(59)).await.unwrap();
    rig.service.probe(noted).await.unwrap();
    rig.service.note_present(day(61), day(59)).await.unwrap();
    assert_eq!(rig.service.forget_away(noted, &Actor::SERVER, cluster, day(30)).await.unwrap(), 1);
    assert_eq!(rig.service.node(cluster, &id(1)).await.unwrap().last_seen_ms, noted.0, "noted once");
}
