//! Grants, tokens and limits on a real registry.

use std::time::Duration;

use meetpoint_broker::ConnId;
use meetpoint_proto::{EffectiveNetwork, NodeId};
use sqlx::AssertSqlSafe;

use super::*;
use crate::service::tests::{CLUSTER, NOW, service};
use crate::store::StoreError;

fn change(name: &str, act: LeaseAct) -> LeaseChange {
    LeaseChange {
        cluster: CLUSTER.parse().unwrap(),
        name: name.parse().unwrap(),
        asker: None,
        author: None,
        act,
    }
}

fn taker(node: u8, request: u32) -> LeaseTaker {
    LeaseTaker {
        conn: ConnId(1),
        request,
        node: NodeId::from_bytes([node; 32]),
        name: format!("n{node}").parse().unwrap(),
        ttl: Duration::from_secs(10),
        waits: false,
    }
}

/// The token and the state of the grant; `None`: another node holds the lease.
async fn take(
    service: &Service,
    name: &str,
    node: u8,
    request: u32,
) -> Result<Option<(u64, Vec<u8>)>, String> {
    match service.change_lease(&change(name, LeaseAct::Take(taker(node, request)))).await {
        Ok(LeaseChanged::Taken { token, state }) => Ok(Some((token, state.0))),
        Ok(LeaseChanged::Held | LeaseChanged::Done | LeaseChanged::Decided(_)) => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

async fn write(service: &Service, name: &str, token: u64, state: &[u8]) -> bool {
    let act = LeaseAct::Write { token, state: LeaseState(state.to_vec()) };
    service.change_lease(&change(name, act)).await.is_ok()
}

async fn end(service: &Service, name: &str, token: u64) {
    service.change_lease(&change(name, LeaseAct::End { token })).await.unwrap();
}

async fn execute(service: &Service, sql: String) {
    let work = service.store.write::<_, StoreError, _>(move |tx| {
        Box::pin(async move {
            sqlx::query(AssertSqlSafe(sql)).execute(&mut **tx).await?;
            Ok(())
        })
    });
    work.await.unwrap();
}

#[tokio::test]
async fn one_node_holds_a_lease_and_tokens_only_grow() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    assert_eq!(take(&service, "job", 1, 5).await, Ok(Some((1, Vec::new()))));
    assert_eq!(take(&service, "job", 1, 5).await, Ok(Some((1, Vec::new()))), "it is the same request");
    assert_eq!(take(&service, "job", 1, 6).await, Ok(None));
    assert_eq!(take(&service, "job", 2, 5).await, Ok(None));
    assert!(write(&service, "job", 1, b"x").await);
    end(&service, "job", 1).await;
    assert!(!write(&service, "job", 1, b"late").await);
    assert_eq!(take(&service, "job", 2, 5).await, Ok(Some((2, b"x".to_vec()))));
    assert!(!write(&service, "job", 1, b"late").await);
    end(&service, "job", 1).await;
    assert_eq!(take(&service, "job", 3, 5).await, Ok(None), "the end of an earlier grant ends no other");

    // A free lease without a state is forgotten, but its tokens are not reused.
    assert_eq!(take(&service, "other", 1, 7).await, Ok(Some((3, Vec::new()))));
    end(&service, "other", 3).await;
    assert_eq!(service.leases(CLUSTER, None, 10).await.unwrap().items.len(), 1);
    assert_eq!(take(&service, "other", 1, 8).await, Ok(Some((4, Vec::new()))));

    service.break_lease(NOW, &Actor::SERVER, CLUSTER, "job").await.unwrap();
    let again = service.break_lease(NOW, &Actor::SERVER, CLUSTER, "job").await;
    assert!(matches!(again, Err(ServiceError::UnknownLease)));
    assert_eq!(take(&service, "job", 1, 9).await, Ok(Some((5, b"x".to_vec()))));
}

#[tokio::test]
async fn made_up_names_do_not_fill_the_registry() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    for request in 0..u32::try_from(MAX_LEASES_PER_NODE).unwrap() {
        assert!(take(&service, &format!("a{request}"), 1, request).await.unwrap().is_some());
    }
    let full = Err(ServiceError::TooManyLeases.to_string());
    assert_eq!(take(&service, "b", 1, 100).await, full);

    // Fills the cluster with free leases that have a state.
    let free = MAX_LEASES - MAX_LEASES_PER_NODE;
    execute(
        &service,
        format!(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {free})
         INSERT INTO leases SELECT c.id, 'c' || i, 100 + i, NULL, NULL, 0, 1000, 0, x'01' FROM clusters c, n"
        ),
    )
    .await;
    let names = async || service.leases(CLUSTER, None, 5_000).await.unwrap().items;
    assert!(take(&service, "b", 2, 1).await.unwrap().is_some());
    let kept = names().await;
    assert_eq!(i64::try_from(kept.len()), Ok(MAX_LEASES));
    assert!(kept.iter().all(|lease| lease.name.as_str() != "c1"), "the one that was free for longest");
    execute(&service, "UPDATE leases SET holder = zeroblob(32), holder_name = 'x'".to_owned()).await;
    assert_eq!(take(&service, "d", 2, 2).await, full);
}

async fn decide(service: &Service, name: &str, value: &[u8], forget: &[&str]) -> Result<Vec<u8>, String> {
    let forget = forget.iter().map(|name| name.parse().unwrap()).collect();
    let wanted = vec![(name.parse().unwrap(), LeaseState(value.to_vec()))];
    match service.change_lease(&change(name, LeaseAct::Decide { wanted, forget })).await {
        Ok(LeaseChanged::Decided(values)) => Ok(values[0].0.clone()),
        other => Err(format!("{other:?}")),
    }
}

#[tokio::test]
async fn the_first_decision_stays() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    assert_eq!(decide(&service, "tx", b"commit", &[]).await, Ok(b"commit".to_vec()));
    assert_eq!(decide(&service, "tx", b"abort", &[]).await, Ok(b"commit".to_vec()));
    assert_eq!(decide(&service, "other", b"abort", &["tx", "unknown"]).await, Ok(b"abort".to_vec()));
    assert_eq!(decide(&service, "tx", b"abort", &[]).await, Ok(b"abort".to_vec()), "it was forgotten");

    execute(
        &service,
        format!(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {MAX_DECISIONS})
         INSERT INTO decisions SELECT c.id, 'c' || i, x'01', unixepoch() * 1000 FROM clusters c, n"
        ),
    )
    .await;
    let full = decide(&service, "new", b"commit", &[]).await;
    assert!(full.as_ref().is_err_and(|error| error.contains("TooManyDecisions")), "{full:?}");
    execute(&service, "UPDATE decisions SET made_at = made_at - 8 * 86400000".to_owned()).await;
    assert_eq!(decide(&service, "new", b"commit", &[]).await, Ok(b"commit".to_vec()), "a week later");
}
