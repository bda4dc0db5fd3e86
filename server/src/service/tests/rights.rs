//! Join tokens and cluster secrets.

use super::*;

#[tokio::test]
async fn a_token_ends_at_its_time() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, Some(NOW.0 + 1000), None).await;
    code(&service, UnixMs(NOW.0 + 999), request(1, "a", &token)).await.unwrap();
    let expired = Err((Code::BadToken, "the join token has expired".to_owned()));
    assert_eq!(code(&service, UnixMs(NOW.0 + 1000), request(2, "b", &token)).await, expired);
    // The token is needed only for the first join: a registered node comes back.
    code(&service, UnixMs(NOW.0 + 1000), request(1, "a", &token)).await.unwrap();
}

#[tokio::test]
async fn only_the_bearer_learns_a_tokens_state() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, Some(NOW.0), None).await;
    let mut guess = request(1, "a", &token);
    let stranger: JoinToken = "a-token-nobody-gave".parse().unwrap();
    let claims = guess.admission.as_mut().unwrap();
    let signature = claims.transcript.sign(Domain::Admission, &stranger.signing_key());
    claims.token = Some(TokenProof { token: token.id(), signature });
    let (code, detail) = code(&service, NOW, guess).await.unwrap_err();
    assert_eq!((code, detail.as_str()), (Code::BadToken, "the join token does not match the signature"));
}

#[tokio::test]
async fn uses_are_counted_once_for_each_new_node() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, Some(2)).await;
    for (key, name) in [(1, "a"), (1, "a"), (2, "b"), (1, "renamed")] {
        code(&service, NOW, request(key, name, &token)).await.unwrap();
    }
    let used_up = Err((Code::BadToken, "the join token has no uses left".to_owned()));
    assert_eq!(code(&service, NOW, request(3, "c", &token)).await, used_up);
    // A refused join has changed nothing, also if it is refused late.
    let taken = code(&service, NOW, request(2, "renamed", &token)).await.unwrap_err();
    assert_eq!(taken.0, Code::NameTaken);
    assert_eq!(service.token(CLUSTER, &token.id()).await.unwrap().uses, 2);
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 2);
}

#[tokio::test]
async fn token_admits_only_its_scope_and_names() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let make = async |new| {
        service
            .create_token(NOW, &Actor::SERVER, CLUSTER, new, Fingerprint::from_bytes([3; 32]))
            .await
            .unwrap()
            .1
    };
    let web = make(NewToken { names: Some("web-*".parse().unwrap()), ..NEW_TOKEN }).await;
    let seed = make(NewToken { scope: TokenScope::Seed, ..NEW_TOKEN }).await;
    let refused = |code, text: &str| Err((code, format!("the join token {text}")));
    let like_web = refused(Code::NameNotAllowed, "only allows names matching web-*");
    assert_eq!(code(&service, NOW, request(1, "db-1", &web)).await, like_web);
    assert_eq!(
        code(&service, NOW, request(2, "s", &seed)).await,
        refused(Code::TokenScope, "is only valid for a seed")
    );
    code(&service, NOW, request(1, "web-1", &web)).await.unwrap();
    // A known node gets no other name by it either, nor by its session.
    assert_eq!(code(&service, NOW, request(1, "db-1", &web)).await, like_web);
    let session = join(&service, NOW, request(1, "web-1", &web)).await.unwrap().session_token;
    assert_eq!(
        code(&service, NOW, returns(1, "db-1", session.unwrap())).await.unwrap_err().0,
        Code::TokenRequired
    );
    assert_eq!(service.token(CLUSTER, &web.id()).await.unwrap().uses, 1);
}

#[tokio::test]
async fn nodes_that_joined_by_a_token_are_removed_with_it() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let (lost, good) = (token(&service, Some(NOW.0 + 1000), None).await, token(&service, None, None).await);
    let late = UnixMs(NOW.0 + 1000);
    for key in 1..=110 {
        code(&service, NOW, request(key, &format!("n{key}"), &lost)).await.unwrap();
    }
    code(&service, NOW, request(200, "other", &good)).await.unwrap();
    // The operator has given this node another token meanwhile.
    code(&service, NOW, request(1, "n1", &good)).await.unwrap();
    // These nodes come back as usual, one of them by its key alone.
    code(&service, late, request(2, "n2", &lost)).await.unwrap();
    code(&service, late, bare(3, "n3")).await.unwrap();
    // As if it had joined before the registry noted tokens: it shows its own again.
    let forget = service.store.write::<_, StoreError, _>(|tx| {
        Box::pin(async move {
            sqlx::query("UPDATE nodes SET token_id = NULL WHERE name IN ('n4', 'n5')")
                .execute(&mut **tx)
                .await?;
            Ok(())
        })
    });
    forget.await.unwrap();
    code(&service, late, request(4, "n4", &lost)).await.unwrap();

    let removed = service.revoke_token_with_nodes(late, &Actor::SERVER, CLUSTER, lost.id()).await.unwrap();
    assert_eq!(removed, 108);
    for key in [2, 3, 4, 110] {
        let back = code(&service, late, request(key, &format!("n{key}"), &good)).await;
        assert_eq!(back.unwrap_err().0, Code::Removed, "{key}");
    }
    for (key, name) in [(1, "n1"), (5, "n5"), (200, "other")] {
        code(&service, late, bare(key, name)).await.unwrap();
    }
    // A node whose revocation is lifted needs a valid token like any new node.
    let node = NodeId::from(&SigningKey::from_bytes(&[2; 32]));
    service.restore_node(late, &Actor::SERVER, CLUSTER, node).await.unwrap();
    assert_eq!(code(&service, late, request(2, "n2", &lost)).await.unwrap_err().0, Code::BadToken);
    code(&service, late, request(2, "n2", &good)).await.unwrap();
}

/// Each build of a program has its own token, and each invitation, for years.
#[tokio::test]
async fn old_tokens_make_room_for_new_ones() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let of_start: JoinToken = "of-the-start-of-the-server".parse().unwrap();
    let start = || NewToken { label: TOKEN_OF_START.to_owned(), ..NEW_TOKEN };
    service.register_token(NOW, &Actor::SERVER, CLUSTER, start(), &of_start).await.unwrap();
    service.revoke_token(NOW, &Actor::SERVER, CLUSTER, of_start.id()).await.unwrap();
    let in_force = token(&service, None, None).await;
    let fill = service.store.write::<_, StoreError, _>(|tx| {
        Box::pin(async move {
            sqlx::query(
                "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 9998)
                 INSERT INTO join_tokens (cluster_id, token_id, public_key, label, created_ms, expires_ms)
                 SELECT 1, unhex(printf('%020x', n)), zeroblob(32), 'build', n, n FROM n",
            )
            .execute(&mut **tx)
            .await?;
            Ok(())
        })
    });
    fill.await.unwrap();
    let new = token(&service, None, None).await;
    for kept in [&of_start, &in_force, &new] {
        service.token(CLUSTER, &kept.id()).await.unwrap();
    }
    // The revoked token of the start is not registered again.
    let row = service.register_token(NOW, &Actor::SERVER, CLUSTER, start(), &of_start).await.unwrap();
    assert!(row.revoked_ms.is_some());
}

/// Attack: one token, a thousand nodes.
#[tokio::test]
async fn max_uses_limits_the_nodes_of_a_token() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    for (max_uses, expect) in [(None, 60), (Some(3), 3)] {
        let token = token(&service, None, max_uses).await;
        let first = if max_uses.is_none() { 1 } else { 101 };
        let mut admitted = 0;
        for key in first..first + 60 {
            admitted +=
                usize::from(code(&service, NOW, request(key, &format!("n{key}"), &token)).await.is_ok());
        }
        assert_eq!(admitted, expect, "{max_uses:?}");
    }
}

#[tokio::test]
async fn any_cluster_secret_in_use_admits() {
    let (service, dir) = service(EffectiveNetwork::Private).await;
    let (old_row, old) = service.add_secret(NOW, &Actor::SERVER, CLUSTER, None).await.unwrap();
    let given = ClusterSecret::from_bytes([5; 32]);
    let wrong =
        Err((Code::BadSecret, "none of the node's cluster secrets are valid for this cluster".to_owned()));
    assert_eq!(code(&service, NOW, shows(1, "a", &[&given], false)).await, wrong);
    assert_eq!(code(&service, NOW, shows(1, "a", &[&old], true)).await, wrong);
    code(&service, NOW, shows(1, "a", &[&old], false)).await.unwrap();
    // Both are in use for a while; a node may hold either, or both in any order.
    service.add_secret(UnixMs(NOW.0 + 1), &Actor::SERVER, CLUSTER, Some(given.clone())).await.unwrap();
    let again = service.add_secret(NOW, &Actor::SERVER, CLUSTER, Some(given.clone())).await;
    assert!(matches!(again, Err(ServiceError::KnownSecret)));
    let listed: Vec<_> = service.secrets(CLUSTER).await.unwrap().into_iter().map(|row| row.id).collect();
    assert_eq!(listed, [given.id(&CLUSTER.parse().unwrap()), old_row.id]);
    for (key, held) in [(2, vec![&old]), (3, vec![&given]), (4, vec![&given, &old]), (5, vec![&old, &given])]
    {
        code(&service, NOW, shows(key, &format!("n{key}"), &held, false)).await.unwrap();
    }
    service.drop_secret(NOW, &Actor::SERVER, CLUSTER, old_row.id).await.unwrap();
    assert!(matches!(
        service.drop_secret(NOW, &Actor::SERVER, CLUSTER, old_row.id).await,
        Err(ServiceError::UnknownSecret)
    ));
    assert_eq!(code(&service, NOW, shows(6, "b", &[&old], false)).await, wrong);
    code(&service, NOW, shows(6, "b", &[&old, &given], false)).await.unwrap();
    // The registry holds what checks a proof, not the secret.
    for file in ["meetpoint.db", "meetpoint.db-wal"] {
        let bytes = std::fs::read(dir.path().join(file)).unwrap();
        assert!(!bytes.windows(32).any(|window| window == [5; 32]), "{file}");
    }
    while service.add_secret(NOW, &Actor::SERVER, CLUSTER, None).await.is_ok() {}
    assert_eq!(service.secrets(CLUSTER).await.unwrap().len(), meetpoint_proto::wire::MAX_SECRETS);
}

#[tokio::test]
async fn concurrent_joins_do_not_exceed_max_uses() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, Some(10)).await;
    let joins = (1..=40).map(|key| code(&service, NOW, request(key, &format!("n{key}"), &token)));
    let outcomes = futures_util::future::join_all(joins).await;
    assert_eq!(outcomes.iter().filter(|outcome| outcome.is_ok()).count(), 10);
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 10);
}
