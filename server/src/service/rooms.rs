//! Lists rooms, removes their members and closes them.
//!
//! Rooms exist only in the broker's memory. The registry stores a ban for each removal, and the
//! broker removes the members when that ban is committed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use meetpoint_broker::{BanTarget, Broker, Input, RoomBan, RoomBanKey};
use meetpoint_proto::wire::RoomMember;
use meetpoint_proto::{ClusterName, NodeId};
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::store::{StoreError, attestations, nodes, room_bans};
use crate::telemetry::events::{Event, Sender};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// The minimum lifetime of a ban, which has to outlast passes that the server has never seen.
const MIN_BAN_LIFETIME_S: u64 = 24 * 60 * 60;
/// Up to this many bans per cluster are kept even after they expire, in case of long-lived passes.
const RETAINED_BANS: usize = 10_000;
/// At this many bans per cluster, new ones replace those that expire first.
const MAX_BANS: usize = 100_000;
/// A removal adds up to two bans, so deleting three lets the table shrink.
const PRUNED_PER_REMOVAL: u32 = 3;
/// In a larger cluster, some node is almost always offline, so returns are not tracked by node.
const MAX_EARLIER_NODES: u32 = 1_000;

impl Service {
    /// Gives the broker the nodes that were registered when this server started or became the
    /// leader. Any of them may have been in a room.
    pub(super) async fn expect_earlier_nodes(&self) -> Result<(), StoreError> {
        let mut clusters = BTreeMap::<_, Vec<_>>::new();
        for (cluster, node) in nodes::ids_by_cluster(self.store.reads(), MAX_EARLIER_NODES).await? {
            clusters.entry(cluster).or_default().push(node);
        }

        let inputs = clusters.into_iter().filter_map(|(id, nodes)| {
            Some(Input::EarlierNodes {
                cluster: self.cache.cluster_name(id)?,
                nodes: nodes.into_iter().collect(),
            })
        });

        // This fails only if the broker's task has ended, which stops the server.
        let _ = self.broker.tell(inputs.collect()).await;
        Ok(())
    }

    /// Returns how much longer members may take to return to their rooms after a restart or a
    /// failover, or `None` if the rooms are complete.
    pub(crate) async fn rooms_incomplete_for(&self, cluster: &str) -> Result<Option<Duration>, ServiceError> {
        self.query_rooms(cluster, |broker, cluster| broker.rooms_incomplete_for(Instant::now(), cluster))
            .await
    }

    /// Returns a page of room names with their member counts.
    pub(crate) async fn rooms(
        &self,
        cluster: &str,
        after: String,
        limit: u32,
    ) -> Result<Page<(String, usize)>, ServiceError> {
        let rows = self.query_rooms(cluster, move |broker, cluster| {
            let rooms = broker.rooms(cluster, &after).take(limit as usize + 1);
            rooms.map(|(name, count)| (name.to_owned(), count)).collect::<Vec<_>>()
        });

        Ok(Page::of(rows.await?, limit, |(name, _)| name.clone()))
    }

    /// Returns the members of a room.
    pub(crate) async fn room_members(
        &self,
        cluster: &str,
        room: String,
    ) -> Result<Vec<RoomMember>, ServiceError> {
        self.query_rooms(cluster, move |broker, cluster| {
            broker.room_members(cluster, &room).cloned().collect()
        })
        .await
    }

    /// Removes `node` from a room, or closes the room if it is `None`. Returns the number of
    /// members that were removed.
    pub(crate) async fn remove_from_room(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        room: &str,
        node: Option<NodeId>,
        reason: Option<String>,
    ) -> Result<usize, ServiceError> {
        let id = self.cluster(cluster)?.id;
        self.require_schema(room_bans::SCHEMA).await?;

        let name = room.to_owned();
        let mut preview = self
            .query_rooms(cluster, move |broker, cluster| broker.preview_removal(cluster, &name, node))
            .await?;
        if let Some(node) = node {
            // The broker does not know a node that has been offline since the server started.
            let stored =
                self.store.timed(attestations::find(self.store.reads(), id, node.as_bytes())).await?;
            preview.owner = preview.owner.or(stored.attributes.owner);
            preview
                .pass_times
                .extend(stored.pass.map(|pass| (pass.terms.issued_unix_s, pass.terms.until_unix_s)));
        }

        let action = if node.is_some() { Action::RoomRemove } else { Action::RoomClose };
        let target = format!("{cluster}/{room}");
        let detail = json!({ "room": room, "node": node, "owner": preview.owner, "reason": reason });
        let ban = ban_covering(now, &preview.pass_times, reason);
        let key_for = |target| RoomBanKey { room: room.to_owned(), target };
        let key = key_for(node.map_or(BanTarget::Everyone, BanTarget::Node));
        let owner_key = preview.owner.map(BanTarget::Owner).map(key_for);
        let prune_before_s = match preview.ban_count {
            ..RETAINED_BANS => 0,
            RETAINED_BANS..MAX_BANS => now.0 / 1000,
            _ => i64::MAX,
        };

        let work = self.store.write(move |tx| {
            Box::pin(async move {
                room_bans::prune(tx, id, prune_before_s, PRUNED_PER_REMOVAL).await?;
                for key in owner_key.into_iter().chain([key]) {
                    room_bans::put(tx, id, key, &ban).await?;
                }
                record(tx, now, &actor, action, &target, detail).await
            })
        });
        work.await?;

        if node.is_none() {
            // The broker's task publishes this event, so that it follows the members' departures.
            let events = self.events().clone();
            let closed = Event::RoomClose { room: room.to_owned() };
            self.query_rooms(cluster, move |_, cluster| events.publish(cluster, Sender::Server, &closed))
                .await?;
        }
        Ok(preview.member_count)
    }

    async fn query_rooms<T: Send + 'static>(
        &self,
        cluster: &str,
        query: impl FnOnce(&Broker, &ClusterName) -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        let cluster = self.cluster(cluster)?;
        let result = self.broker.query(move |broker| query(broker, &cluster.name)).await;
        Ok(result.map_err(|_| StoreError::Closed)?)
    }
}

/// Creates a ban that covers the given passes, even if their issuer's clock is ahead of ours.
fn ban_covering(now: UnixMs, pass_times: &[(Option<u64>, u64)], reason: Option<String>) -> RoomBan {
    let now_s = now.unsigned() / 1000;

    RoomBan {
        cutoff_unix_s: pass_times.iter().filter_map(|(issued, _)| *issued).fold(now_s, u64::max),
        until_unix_s: pass_times.iter().map(|(_, until)| *until).fold(now_s + MIN_BAN_LIFETIME_S, u64::max),
        reason,
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::EffectiveNetwork;

    use super::*;
    use crate::service::tests::{NOW, service};

    #[test]
    fn a_ban_covers_skewed_and_long_lived_passes() {
        let ban = ban_covering(UnixMs(1_000_999), &[(Some(1_030), 2_000), (None, 500_000)], None);
        assert_eq!((ban.cutoff_unix_s, ban.until_unix_s), (1_030, 500_000));
    }

    #[tokio::test]
    async fn pruning_deletes_only_expired_bans() {
        let (service, _dir) = service(EffectiveNetwork::Private).await;
        let id = service.cluster("default").unwrap().id;
        let work = service.store.write::<_, StoreError, _>(move |tx| {
            Box::pin(async move {
                // A repeated removal must not shorten a ban.
                for (room, now) in [("old", UnixMs(0)), ("new", NOW), ("new", UnixMs(0))] {
                    let key = RoomBanKey { room: room.into(), target: BanTarget::Everyone };
                    room_bans::put(tx, id, key, &ban_covering(now, &[], None)).await?;
                }
                room_bans::prune(tx, id, NOW.0 / 1000, PRUNED_PER_REMOVAL).await
            })
        });
        work.await.unwrap();

        let rooms = sqlx::query_scalar::<_, String>("SELECT room FROM room_bans");
        assert_eq!(rooms.fetch_all(service.store.reads()).await.unwrap(), ["new"]);
    }
}
