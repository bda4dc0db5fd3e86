//! The relay's bytes, quotas and revocations over days.

use super::*;
use crate::store::relay_usage::UsageFilter;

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
