//! Tracks daily traffic, quotas and credential revocations for relay users.
//!
//! The leader compares each user's traffic with their quota and stores the result. The relay on
//! each server reads that result from its local copy of the registry, along with the relay keys.

use std::time::Duration;

use meetpoint_turn::Usage;
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{MAX_LIFETIME_S, Service, ServiceError};
use crate::store::relay_usage::{self, UsageFilter, UsageRow};
use crate::store::{LimitedRows, Tx, relay_limits};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// How long the bytes of a day are kept: a quarter, and time to bill it.
const RETENTION: Duration = Duration::from_secs(100 * 24 * 60 * 60);
/// The oldest days are dropped early beyond this number of rows, which take some 50 MB.
const MAX_ROWS: u32 = 1_000_000;
/// Rows that one transaction adds or drops, so that joins do not wait long.
pub(super) const ROWS_PER_WRITE: u32 = 2_000;
/// The most quotas, and the most revocations. Each server has the latter in memory.
const MAX_LIMITS: i64 = 100_000;

impl Service {
    /// Adds relayed bytes to the current day, and blocks the users who have used up their quota.
    pub(crate) async fn add_relay_usage(&self, now: UnixMs, mut usage: Usage) -> Result<(), ServiceError> {
        while !usage.is_empty() {
            let part: Usage = (0..ROWS_PER_WRITE).map_while(|_| usage.pop_first()).collect();
            let added = self.store.write::<_, ServiceError, _>(move |tx| {
                Box::pin(async move {
                    relay_usage::add(tx, now.0 / 1000, &part).await?;
                    Ok(relay_limits::note_exhausted(tx, now.0 / 1000, &part).await?)
                })
            });
            added.await?;
        }
        Ok(())
    }

    /// At most `limit` rows behind the cursor `after`.
    pub(crate) async fn relay_usage(
        &self,
        filter: &UsageFilter,
        after: &str,
        limit: u32,
    ) -> Result<Page<UsageRow>, ServiceError> {
        Ok(self.store.timed(relay_usage::page(self.store.reads(), filter, after, limit)).await?)
    }

    /// Drops old days, and the revocations whose credentials have all expired.
    pub(crate) async fn prune_relay_usage(&self, now: UnixMs) -> Result<(), ServiceError> {
        let first_day =
            relay_usage::first_day(self.store.reads(), now.minus(RETENTION).0 / 1000, MAX_ROWS).await?;
        let revoked = now.minus(Duration::from_secs(MAX_LIFETIME_S));
        loop {
            let first_day = first_day.clone();
            let has_more = self.store.write::<_, ServiceError, _>(move |tx| {
                Box::pin(async move {
                    relay_limits::delete_ended(tx, now.0 / 1000, revoked.0).await?;
                    Ok(relay_usage::delete_before(tx, &first_day, ROWS_PER_WRITE).await?)
                })
            });
            if !has_more.await? {
                return Ok(());
            }
        }
    }

    /// At most `limit` users above `after`, each with its bytes per day.
    pub(crate) async fn relay_quotas(
        &self,
        after: &str,
        limit: u32,
    ) -> Result<Page<(String, i64)>, ServiceError> {
        Ok(self.store.timed(relay_limits::page_quotas(self.store.reads(), after, limit)).await?)
    }

    /// Returns the daily quota that is set for exactly this user.
    pub(crate) async fn relay_quota(&self, user: &str) -> Result<Option<i64>, ServiceError> {
        Ok(self.store.timed(relay_limits::quota(self.store.reads(), user)).await?)
    }

    /// Returns when a user's credentials were revoked, in milliseconds since the Unix epoch.
    pub(crate) async fn relay_revocation(&self, user: &str) -> Result<Option<i64>, ServiceError> {
        Ok(self.store.timed(relay_limits::revoked_ms(self.store.reads(), user)).await?)
    }

    /// Sets or removes a daily quota. That of the user `*` is the default.
    pub(crate) async fn set_relay_quota(
        &self,
        now: UnixMs,
        actor: &Actor,
        user: String,
        bytes_per_day: Option<i64>,
    ) -> Result<(), ServiceError> {
        if bytes_per_day.is_some() {
            self.require_upgraded_servers().await?;
        }
        let actor = *actor;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                relay_limits::set_quota(tx, now.0 / 1000, &user, bytes_per_day).await?;
                check_room(tx, LimitedRows::RelayQuotas, "quotas").await?;
                let detail = json!({ "bytes_per_day": bytes_per_day });
                record(tx, now, &actor, Action::RelayQuotaSet, &user, detail).await
            })
        });
        stored.await
    }

    /// Revokes the time-limited credentials that a user has now, and ends their allocations on all servers.
    pub(crate) async fn revoke_relay_user(
        &self,
        now: UnixMs,
        actor: &Actor,
        user: &str,
    ) -> Result<(), ServiceError> {
        self.require_upgraded_servers().await?;
        let actor = *actor;
        let user = user.to_owned();
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                relay_limits::revoke(tx, &user, now.0).await?;
                check_room(tx, LimitedRows::RelayRevocations, "revocations").await?;
                record(tx, now, &actor, Action::CredentialsRevoke, &user, json!({})).await
            })
        });
        stored.await
    }

    /// Accepts a user's revoked credentials again.
    pub(crate) async fn restore_relay_user(
        &self,
        now: UnixMs,
        actor: &Actor,
        user: String,
    ) -> Result<(), ServiceError> {
        let actor = *actor;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                relay_limits::restore(tx, &user).await?;
                record(tx, now, &actor, Action::CredentialsRestore, &user, json!({})).await
            })
        });
        stored.await
    }
}

/// Fails, and so rolls the use case back, if it has added a row too many.
async fn check_room(tx: &mut Tx, rows: LimitedRows, kind: &'static str) -> Result<(), ServiceError> {
    if tx.exceeds(rows, MAX_LIMITS).await? { Err(ServiceError::RelayFull(kind)) } else { Ok(()) }
}
