//! Stores room bans, which keep removed members from returning with an earlier pass.

use meetpoint_broker::{BanTarget, RoomBan, RoomBanKey};
use sqlx::SqliteConnection;

use super::clusters::ClusterId;
use super::{Change, StoreError, Tx};

/// The first schema that contains room bans.
pub(crate) const SCHEMA: i64 = 22;

/// A ban with its key. The ban is `None` if it was deleted.
pub(crate) type BanRow = (ClusterId, RoomBanKey, Option<RoomBan>);

/// Returns the bans of all clusters.
pub(super) async fn all(db: &mut SqliteConnection) -> Result<Vec<BanRow>, StoreError> {
    let sql = "SELECT cluster_id, room, target, cutoff_s, until_s, reason FROM room_bans";
    let rows = sqlx::query_as::<_, (i64, String, String, u64, u64, _)>(sql).fetch_all(db).await?;

    let bans = rows.into_iter().filter_map(|(cluster, room, target, cutoff_unix_s, until_unix_s, reason)| {
        let key = RoomBanKey { room, target: decode(&target)? };
        Some((ClusterId(cluster), key, Some(RoomBan { cutoff_unix_s, until_unix_s, reason })))
    });
    Ok(bans.collect())
}

pub(super) async fn find(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    key: RoomBanKey,
) -> Result<BanRow, StoreError> {
    let sql = "SELECT cutoff_s, until_s, reason FROM room_bans
               WHERE cluster_id = ? AND room = ? AND target = ?";
    let row = sqlx::query_as(sql)
        .bind(cluster.0)
        .bind(&key.room)
        .bind(encode(&key.target))
        .fetch_optional(db)
        .await?;

    let ban =
        row.map(|(cutoff_unix_s, until_unix_s, reason)| RoomBan { cutoff_unix_s, until_unix_s, reason });
    Ok((cluster, key, ban))
}

/// Stores a ban, or extends the existing ban with the same key.
pub(crate) async fn put(
    tx: &mut Tx,
    cluster: ClusterId,
    key: RoomBanKey,
    ban: &RoomBan,
) -> Result<(), StoreError> {
    let sql = "INSERT INTO room_bans (cluster_id, room, target, cutoff_s, until_s, reason)
               VALUES (?1, ?2, ?3, ?4, ?5, ?6) ON CONFLICT DO UPDATE
               SET cutoff_s = max(cutoff_s, ?4), until_s = max(until_s, ?5), reason = ?6";
    sqlx::query(sql)
        .bind(cluster.0)
        .bind(&key.room)
        .bind(encode(&key.target))
        .bind(ban.cutoff_unix_s.cast_signed())
        .bind(ban.until_unix_s.cast_signed())
        .bind(&ban.reason)
        .execute(&mut **tx)
        .await?;

    tx.mark_changed(Change::RoomBan(cluster, key));
    Ok(())
}

/// Deletes up to `limit` bans that expire before `before_s`, starting with the earliest.
pub(crate) async fn prune(
    tx: &mut Tx,
    cluster: ClusterId,
    before_s: i64,
    limit: u32,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM room_bans WHERE (cluster_id, room, target) IN (
                   SELECT cluster_id, room, target FROM room_bans
                   WHERE cluster_id = ? AND until_s < ? ORDER BY until_s LIMIT ?)
               RETURNING room, target";
    let rows: Vec<(String, String)> =
        sqlx::query_as(sql).bind(cluster.0).bind(before_s).bind(limit).fetch_all(&mut **tx).await?;

    for (room, target) in rows {
        if let Some(target) = decode(&target) {
            tx.mark_changed(Change::RoomBan(cluster, RoomBanKey { room, target }));
        }
    }
    Ok(())
}

fn encode(target: &BanTarget) -> String {
    match target {
        BanTarget::Everyone => "*".to_owned(),
        BanTarget::Node(node) => format!("node:{node}"),
        BanTarget::Owner(owner) => format!("owner:{owner}"),
    }
}

fn decode(text: &str) -> Option<BanTarget> {
    match text.split_once(':') {
        Some(("node", node)) => node.parse().ok().map(BanTarget::Node),
        Some(("owner", owner)) => Some(BanTarget::Owner(owner.to_owned())),
        _ => (text == "*").then_some(BanTarget::Everyone),
    }
}
