//! Registered nodes: how they come back, their names, and how they are removed.

use meetpoint_proto::{Evidence, NetworkClass};
use meetpoint_test_support::binary::STEP_TIMEOUT;

use super::*;
use crate::config::data_dir::files;

/// Any number of deferred updates, for known and unknown nodes, takes few statements.
#[tokio::test]
async fn notes_are_written_together() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let (token, cluster) = (token(&service, None, None).await, CLUSTER.parse().unwrap());
    let id = |key: u8| NodeId::from(&SigningKey::from_bytes(&[key; 32]));
    for (key, name) in [(1, "judged"), (2, "seen"), (3, "left")] {
        let ephemeral = AdmitRequest { ephemeral: key == 3, ..request(key, name, &token) };
        service.admit(NOW, ephemeral).await.unwrap();
    }
    let (later, observed) = (UnixMs(NOW.0 + 1000), "20.0.0.9:5000".parse().ok());
    let verdict = (NetworkClass::PublicReachable, Evidence::Proven, observed);
    service.note_class(&cluster, id(1), (NetworkClass::Private, Evidence::Observed, None));
    service.note_class(&cluster, id(1), verdict);
    service.note_seen(later, &cluster, id(2));
    for key in 0..=u8::MAX {
        // Most of these nodes are unknown, and only an ephemeral one is removed.
        service.forget(&cluster, id(key));
        service.note_seen(later, &cluster, NodeId::from_bytes([key; 32]));
    }
    // The writer works in order, so the updates are stored after this write.
    service.probe(later).await.unwrap();
    let judged = service.node(CLUSTER, &id(1)).await.unwrap();
    let found = (judged.class.unwrap(), judged.evidence.unwrap(), judged.observed);
    assert_eq!((found, judged.last_seen_ms), (verdict, NOW.0));
    let seen = service.node(CLUSTER, &id(2)).await.unwrap();
    assert_eq!((seen.class, seen.last_seen_ms), (None, later.0));
    assert!(matches!(service.node(CLUSTER, &id(3)).await, Err(ServiceError::UnknownNode)));
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 2);
}

/// Each changed row is replicated, and a new leader judges all resumed nodes again.
#[tokio::test]
async fn a_class_that_is_noted_again_changes_no_row() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let (request, cluster) =
        (request(1, "a", &token(&service, None, None).await), service.cluster(CLUSTER).unwrap().id);
    let node = request.node;
    service.admit(NOW, request).await.unwrap();
    let addr = "20.0.0.9:5000".parse().ok();
    for (observed, expected) in [(None, 1), (None, 0), (addr, 1), (addr, 0), (None, 1)] {
        let note = nodes::Note {
            verdict: Some((NetworkClass::Private, Evidence::Observed, observed)),
            ..nodes::Note::default()
        };
        let changed = service.store.write(move |tx| {
            Box::pin(async move {
                nodes::note(tx, cluster, &[((cluster, node), note)]).await?;
                Ok::<i64, StoreError>(sqlx::query_scalar("SELECT changes()").fetch_one(&mut **tx).await?)
            })
        });
        assert_eq!(changed.await.unwrap(), expected, "{observed:?}");
    }
}

#[tokio::test]
async fn a_registered_node_comes_back_by_its_key() {
    let (service, dir) = service(EffectiveNetwork::Private).await;
    let once = token(&service, Some(NOW.0 + 1000), Some(1)).await;
    let session = join(&service, NOW, request(1, "a", &once)).await.unwrap().session_token.unwrap();
    service.revoke_token(NOW, &Actor::SERVER, CLUSTER, once.id()).await.unwrap();
    let stranger: JoinToken = "a-token-nobody-gave".parse().unwrap();
    let secret = ClusterSecret::from_bytes([9; 32]);
    // Weeks later, after a restart of the server.
    let (store, _) = Store::open(&dir.path().join(files::REGISTRY), &TaskTracker::new(), None).await.unwrap();
    let restarted = open(store, Arc::clone(&service.data), None).await;
    let late = UnixMs(NOW.0 + 50 * RESUME_LIFETIME_MS);
    let shown = |key| {
        let (ended, unknown) = (request(key, "a", &once), request(key, "a", &stranger));
        [ended, unknown, shows(key, "a", &[&secret], false), returns(key, "a", session), bare(key, "a")]
    };
    for request in shown(1) {
        code(&restarted, late, request).await.unwrap();
    }
    let refusals =
        [Code::BadToken, Code::BadToken, Code::BadSecret, Code::TokenRequired, Code::TokenRequired];
    for (request, refusal) in shown(2).into_iter().zip(refusals) {
        assert_eq!(code(&restarted, late, request).await.unwrap_err().0, refusal, "another key");
    }
    // A member may change its name, if what it came by allows that name.
    assert_eq!(code(&restarted, late, bare(1, "b")).await.unwrap_err().0, Code::TokenRequired);
    code(&restarted, late, request(1, "b", &once)).await.unwrap();
    code(&restarted, late, request(1, "a", &once)).await.unwrap();
    // Once the operator has ended its session it needs a right, as a new node does.
    let node = NodeId::from(&SigningKey::from_bytes(&[1; 32]));
    restarted.end_session(late, &Actor::SERVER, CLUSTER, node).await.unwrap();
    for (request, refusal) in shown(1).into_iter().zip(refusals) {
        assert_eq!(code(&restarted, late, request).await.unwrap_err().0, refusal, "no session");
    }
    let other = token(&restarted, None, None).await;
    code(&restarted, late, request(1, "a", &other)).await.unwrap();
    code(&restarted, late, bare(1, "a")).await.unwrap();
}

#[tokio::test]
async fn names_that_differ_only_in_case_are_one() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    code(&service, NOW, request(1, "Living-PC", &token)).await.unwrap();
    for name in ["living-pc", "LIVING-PC.", "Living-PC"] {
        let taken = code(&service, NOW, request(2, name, &token)).await.unwrap_err();
        assert_eq!(taken.0, Code::NameTaken, "{name}");
        // The node is found by any spelling, and shown in its own.
        assert_eq!(service.node_named(CLUSTER, name).await.unwrap().name.as_str(), "Living-PC");
    }
    code(&service, NOW, bare(1, "living-PC")).await.unwrap();
    assert_eq!(service.node_named(CLUSTER, "LIVING-PC").await.unwrap().name.as_str(), "living-PC");
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 1);
}

/// An earlier release has registered both.
#[tokio::test]
async fn legacy_nodes_whose_names_differ_only_in_case_both_rejoin() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    for (key, name) in [(1, "web"), (2, "other")] {
        code(&service, NOW, request(key, name, &token)).await.unwrap();
    }
    let rename = service.store.write::<_, StoreError, _>(|tx| {
        Box::pin(async move {
            sqlx::query("UPDATE nodes SET name = 'WEB' WHERE name = 'other'").execute(&mut **tx).await?;
            Ok(())
        })
    });
    rename.await.unwrap();
    let id = |key: u8| NodeId::from(&SigningKey::from_bytes(&[key; 32]));
    for (key, name) in [(1, "web"), (2, "WEB"), (1, "web")] {
        let request = AdmitRequest { name_holder: Some(id(3 - key)), ..bare(key, name) };
        code(&service, NOW, request).await.unwrap();
        assert_eq!(service.node_named(CLUSTER, name).await.unwrap().id, id(key));
    }
    for (key, name) in [(1, "WEB"), (1, "Web"), (3, "wEB")] {
        let taken = code(&service, NOW, request(key, name, &token)).await.unwrap_err();
        assert_eq!(taken.0, Code::NameTaken, "{key} {name}");
    }
}

/// A typing error is told as such, with the name that was probably meant.
#[tokio::test]
async fn mistyped_name_gets_a_suggestion() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    for (key, name) in [(1, "home"), (2, "laptop")] {
        code(&service, NOW, request(key, name, &token)).await.unwrap();
    }
    let cluster = CLUSTER.parse().unwrap();
    let [home, laptop, stranger] = [1, 2, 3].map(|key| request(key, "any", &token).node);
    let peers = ["HOME", "hoem", &laptop.to_string(), &stranger.to_string(), "", "laptop.", "home"];
    let found = service.registered_ids(&cluster, &peers).await.unwrap();
    assert_eq!(found, [Some(home), None, Some(laptop), None, None, Some(laptop), Some(home)]);
    for (peer, hint) in [
        ("hoem", "no node named hoem; did you mean home?"),
        ("printer", "no node named printer; check the name, or wait for the node to join"),
    ] {
        let refusal = service.unknown_peer(&cluster, peer).await;
        assert_eq!((refusal.code, refusal.hint.as_str()), (Code::PeerOffline, hint), "{peer}");
    }
    let refusal = service.unknown_peer(&cluster, "<b>").await;
    assert!(!refusal.hint.contains('<'), "{refusal:?}");
}

/// Attack: a stolen resume token.
#[tokio::test]
async fn stolen_resume_token_admits_no_other_key() {
    let (service, dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, Some(1)).await;
    let session = join(&service, NOW, request(1, "a", &token)).await.unwrap().session_token.unwrap();
    let cluster = service.cluster(CLUSTER).unwrap().id;
    let thief = returns(2, "a", session);

    // The token admits no other key, and the registry does not contain it.
    assert_eq!(code(&service, NOW, thief).await.unwrap_err().0, Code::TokenRequired);
    for file in ["meetpoint.db", "meetpoint.db-wal"] {
        let bytes = std::fs::read(dir.path().join(file)).unwrap();
        assert!(!bytes.windows(32).any(|window| window == session.as_bytes()), "{file}");
    }
    assert_eq!(nodes::count(service.store.reads(), cluster).await.unwrap(), 1);
}

#[tokio::test]
async fn a_removed_node_stays_out_until_it_is_let_in() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    let session = join(&service, NOW, request(1, "a", &token)).await.unwrap().session_token.unwrap();
    let node = NodeId::from(&SigningKey::from_bytes(&[1; 32]));
    service.remove_node(NOW, &Actor::SERVER, CLUSTER, node).await.unwrap();
    let late = UnixMs(NOW.0 + 10 * RESUME_LIFETIME_MS);
    for now in [NOW, late] {
        assert_eq!(code(&service, now, request(1, "a", &token)).await.unwrap_err().0, Code::Removed);
        assert_eq!(code(&service, now, returns(1, "a", session)).await.unwrap_err().0, Code::Removed);
    }
    let cluster = CLUSTER.parse().unwrap();
    let renewal = service.renew(NOW, &cluster, node, PresenceId::from_bytes([7; 16])).await;
    assert_eq!(renewal.unwrap_err().code(), Code::Removed);
    // The revocation is pushed as long as a certificate may be valid, and listed until it is lifted.
    let told = service.signed_revocations(NOW).await.unwrap();
    let until_unix_s = NOW.unsigned() / 1000 + CERTIFICATE_LIFETIME_S;
    assert_eq!(
        told[0].1.iter().map(|text| (text.id, text.until_unix_s)).collect::<Vec<_>>(),
        [(node, until_unix_s)]
    );
    assert!(service.signed_revocations(late).await.unwrap().is_empty());
    assert_eq!(service.revocations(CLUSTER, None, 10).await.unwrap().items[0].name.as_str(), "a");
    service.restore_node(NOW, &Actor::SERVER, CLUSTER, node).await.unwrap();
    assert!(matches!(
        service.restore_node(NOW, &Actor::SERVER, CLUSTER, node).await,
        Err(ServiceError::UnknownRevocation)
    ));
    code(&service, NOW, returns(1, "a", session)).await.expect_err("its session went with it");
    code(&service, NOW, request(1, "a", &token)).await.unwrap();
}

#[tokio::test]
async fn full_cluster_admits_registered_nodes() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    code(&service, NOW, request(1, "a", &token)).await.unwrap();
    let fill = service.store.write(|tx| {
        Box::pin(async move {
            sqlx::query("UPDATE node_counts SET nodes = 100000")
                .execute(&mut **tx)
                .await
                .map_err(StoreError::from)
        })
    });
    fill.await.unwrap();
    assert_eq!(code(&service, NOW, request(2, "b", &token)).await.unwrap_err().0, Code::ServerFull);
    code(&service, NOW, request(1, "a", &token)).await.unwrap();
}

#[tokio::test]
async fn nodes_of_an_earlier_run_are_forgotten_if_ephemeral() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    let guest = |key, name| AdmitRequest { ephemeral: true, ..request(key, name, &token) };
    code(&service, NOW, request(1, "registered", &token)).await.unwrap();
    code(&service, NOW, guest(2, "gone")).await.unwrap();
    code(&service, UnixMs(NOW.0 + 5), guest(3, "back")).await.unwrap();
    assert_eq!(service.forget_unseen(UnixMs(NOW.0 + 5)).await.unwrap(), 1);
    let id = service.cluster(CLUSTER).unwrap().id;
    let mut left: Vec<String> = nodes::page(service.store.reads(), id, None, 10)
        .await
        .unwrap()
        .items
        .into_iter()
        .map(|row| row.name.to_string())
        .collect();
    left.sort();
    assert_eq!(left, ["back", "registered"]);
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 2);
}

/// A row is damaged by an edit or a disk fault. Nodes that do not need the row are not affected.
#[tokio::test]
async fn damaged_row_fails_only_the_joins_that_need_it() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let (good, bad) = (token(&service, None, None).await, token(&service, None, None).await);
    for (key, name) in [(1, "a"), (2, "b")] {
        code(&service, NOW, request(key, name, &good)).await.unwrap();
    }
    let node = data_encoding::HEXLOWER.encode(NodeId::from(&SigningKey::from_bytes(&[2; 32])).as_bytes());
    let damage = format!(
        "UPDATE nodes SET name = 'no name' WHERE node_id = x'{node}';
         UPDATE join_tokens SET name_pattern = '' WHERE token_id = x'{}'",
        data_encoding::HEXLOWER.encode(bad.id().as_bytes())
    );
    let damaged = service.store.write::<_, StoreError, _>(move |tx| {
        Box::pin(async move {
            sqlx::raw_sql(AssertSqlSafe(damage)).execute(&mut **tx).await?;
            Ok(())
        })
    });
    damaged.await.unwrap();
    // All at once, so that they are one group.
    let joins = [(1, "a", &good), (2, "b", &good), (3, "c", &bad), (4, "d", &good)];
    let joins = joins.map(|(key, name, token)| code(&service, NOW, request(key, name, token)));
    let outcomes = futures_util::future::join_all(joins).await;
    let [Ok(()), Err((Code::Storage, of_node)), Err((Code::Storage, of_token)), Ok(())] = &outcomes[..]
    else {
        panic!("{outcomes:?}");
    };
    assert!(of_node.contains(&format!("DELETE FROM nodes WHERE node_id = x'{node}'")), "{of_node}");
    assert!(of_token.contains("join_tokens.name_pattern"), "{of_token}");
    // Lists skip the damaged row, also if it would be the last of a page.
    let mut listed = Vec::new();
    let mut after = None;
    loop {
        let page = service.nodes(CLUSTER, after, 1).await.unwrap();
        listed.extend(page.items.iter().map(|row| row.name.to_string()));
        after = match page.next {
            Some(next) => next.parse().ok(),
            None => break,
        };
    }
    listed.sort();
    assert_eq!(listed, ["a", "d"]);
}

#[tokio::test]
async fn a_resumed_node_is_checked_and_its_row_stays() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    let id = |key: u8| NodeId::from(&SigningKey::from_bytes(&[key; 32]));
    let resumed = |key, name| AdmitRequest {
        is_resumed: true,
        ephemeral: true,
        version: String::new(),
        ..bare(key, name)
    };
    for (key, name) in [(1, "stays"), (2, "ended")] {
        service.admit(NOW, AdmitRequest { ephemeral: true, ..request(key, name, &token) }).await.unwrap();
    }
    service.end_session(NOW, &Actor::SERVER, CLUSTER, id(2)).await.unwrap();
    let (before, later) = (service.node(CLUSTER, &id(1)).await.unwrap(), UnixMs(NOW.0 + 1000));
    assert!(service.admit(later, resumed(1, "stays")).await.unwrap().session_token.is_none());
    for (key, name) in [(1, "renamed"), (2, "ended"), (3, "unknown")] {
        assert!(service.admit(later, resumed(key, name)).await.is_err(), "{name}");
    }
    service.forget_unseen(later).await.unwrap();
    let after = service.node(CLUSTER, &id(1)).await.expect("it is no node of an earlier run");
    assert_eq!((after.version, after.last_seen_ms), (before.version, later.0));
}

#[tokio::test]
async fn a_join_stores_its_class_instead_of_the_earlier_one() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    let (private, public) =
        ((NetworkClass::Private, Evidence::Observed), (NetworkClass::PublicReachable, Evidence::Declared));
    for class in [Some(private), Some(public), None] {
        let request = AdmitRequest { class, ..request(1, "a", &token) };
        let id = request.node;
        service.admit(NOW, request).await.unwrap();
        let row = service.node(CLUSTER, &id).await.unwrap();
        assert_eq!((row.class, row.evidence), class.unzip());
    }
}

#[tokio::test]
async fn paced_notes_are_written_without_a_further_one() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let (token, cluster) = (token(&service, None, None).await, CLUSTER.parse().unwrap());
    let request = request(1, "a", &token);
    let id = request.node;
    service.admit(NOW, request).await.unwrap();
    let is_written =
        async |at: Option<std::net::SocketAddr>| service.node(CLUSTER, &id).await.unwrap().observed == at;
    let (mut at, mut ports) = (None, 1..10_000);
    while is_written(at).await {
        at = Some(([20, 0, 0, 9], ports.next().expect("a note is delayed")).into());
        service.note_class(&cluster, id, (NetworkClass::Private, Evidence::Observed, at));
        service.probe(NOW).await.unwrap();
    }
    let written = async {
        while !is_written(at).await {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(STEP_TIMEOUT, written).await.expect("the timer writes it");
}

#[tokio::test]
async fn an_ephemeral_node_that_returns_before_it_is_forgotten_stays_registered() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    let ephemeral = || AdmitRequest { ephemeral: true, ..request(1, "returns", &token) };
    let node = ephemeral().node;
    service.admit(NOW, ephemeral()).await.unwrap();
    let (release, released) = tokio::sync::oneshot::channel::<()>();
    let busy = service.store.post::<(), StoreError, _>(move |_| {
        Box::pin(async move {
            released.await.unwrap();
            Ok(())
        })
    });
    assert!(busy);
    // Each join gets time to reach the writer's queue.
    let queued = Duration::from_millis(100);
    let mut other = Box::pin(service.admit(NOW, request(2, "other", &token)));
    assert!(tokio::time::timeout(queued, &mut other).await.is_err());
    service.forget(&CLUSTER.parse().unwrap(), node);
    let mut again = Box::pin(service.admit(NOW, ephemeral()));
    assert!(tokio::time::timeout(queued, &mut again).await.is_err());

    release.send(()).unwrap();
    tokio::try_join!(other, again).unwrap();
    service.probe(NOW).await.unwrap();
    assert!(service.node(CLUSTER, &node).await.is_ok());
}
