//! The relay's bytes, quotas and revocations over days.

use meetpoint_turn::{Usage, node_user};

use super::*;
use crate::store::relay_usage::UsageFilter;
use crate::store::{LimitedRows, relay_limits};

#[tokio::test]
async fn days_are_counted_apart_and_dropped_in_time() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let keys = service.cache().relay_keys();
    let day = |days: i64| UnixMs(NOW.0 + days * 86_400_000);
    service.set_relay_quota(NOW, &Actor::SERVER, "*".to_owned(), Some(6)).await.unwrap();
    service.revoke_relay_user(NOW, &Actor::SERVER, "bob").await.unwrap();
    for (days, until) in [(0, None), (1, None), (1, Some(1_800_144_000))] {
        service.add_relay_usage(day(days), [("alice".to_owned(), [1, 2])].into()).await.unwrap();
        assert_eq!(keys.borrow().restrictions.exhausted_until_unix_s.get("alice").copied(), until);
    }
    let all = UsageFilter { period: String::new(), user: String::new() };
    for (days, rows, revocations) in [(7, 2, 1), (8, 2, 0), (101, 1, 0)] {
        service.prune_relay_usage(day(days)).await.unwrap();
        assert_eq!(service.relay_usage(&all, "", 10).await.unwrap().items.len(), rows);
        assert_eq!(keys.borrow().restrictions.revoked_unix_ms.len(), revocations);
    }
}

#[tokio::test]
async fn all_nodes_of_an_owner_share_a_quota_until_midnight() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let keys = service.cache().relay_keys();
    let sessions = [1, 2, 3, 4].map(|byte| PresenceId::from_bytes([byte; PresenceId::LEN]));
    for (session, owner) in sessions.into_iter().zip([Some("ann"), Some("ann"), Some("bob"), None]) {
        service.set_session_owner(&CLUSTER.parse().unwrap(), session, owner);
    }
    service.node_accounts().close(sessions[0]);
    service.set_relay_quota(NOW, &Actor::SERVER, "*".to_owned(), Some(6)).await.unwrap();

    let report = Usage::from(sessions.map(|session| (node_user(&session), [1, 2])));
    let other_cluster = "other".parse().unwrap();
    assert_eq!(service.node_accounts().charge_owners(report.clone(), Some(&other_cluster)), Usage::new());
    let usage = service.node_accounts().charge_owners(report, None);
    assert_eq!(usage, Usage::from([(format!("{CLUSTER}/ann"), [2, 4]), (format!("{CLUSTER}/bob"), [1, 2])]));
    service.add_relay_usage(NOW, usage).await.unwrap();

    for (now, expected) in [(NOW, [true, true, false, false]), (UnixMs(NOW.0 + 86_400_000), [false; 4])] {
        service.review_node_quotas(now).await.unwrap();
        let blocked = keys.borrow().restrictions.exhausted_until_unix_s.clone();
        assert_eq!(sessions.map(|session| blocked.get(&node_user(&session)).is_some()), expected);
    }
}

#[tokio::test]
async fn a_lockout_reads_only_its_own_revocation() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    // This row is not marked as changed, so only a full reload would find it.
    let insert = service.store.write::<_, StoreError, _>(|tx| {
        Box::pin(async move {
            sqlx::query("INSERT INTO relay_revocations VALUES ('other', 1)").execute(&mut **tx).await?;
            Ok(())
        })
    });
    insert.await.unwrap();

    service.lock_out(NOW, Actor::SERVER, CLUSTER, "ann".to_owned()).await.unwrap();

    let revoked = service.cache().relay_keys().borrow().restrictions.revoked_unix_ms.clone();
    assert!(revoked.iter().map(|(user, _)| user).eq([&format!("{CLUSTER}/ann")]));
}

#[tokio::test]
async fn the_row_limit_is_exact_after_updates_and_deletes() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let check = service.store.write::<_, StoreError, _>(|tx| {
        Box::pin(async move {
            let mut exceeded = Vec::new();
            for user in ["a", "a", "deleted", "b", "c", "d"] {
                relay_limits::restore(tx, "deleted").await?;
                relay_limits::revoke(tx, user, 1).await?;
                exceeded.push(tx.exceeds(LimitedRows::RelayRevocations, 3).await?);
            }
            Ok(exceeded)
        })
    });

    assert_eq!(check.await.unwrap(), [false, false, false, false, false, true]);
}
