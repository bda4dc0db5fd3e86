//! The subscriptions of a connection. Each source is a stream of its own, so that none waits for another.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::ws::close_code;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, SelectAll, select_all, unfold};
use meetpoint_proto::{ClusterName, NodeId};
use serde::Serialize;
use serde_json::json;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{MissedTickBehavior, interval};

use super::{BLOCK_LOCATION, BLOCK_TEMPERATURE, METADATA_UPDATE, PING, text};
use crate::blocks::{BlockChange, RareWatch};
use crate::events::{Filter, Kind};
use crate::http::App;
use crate::http::blocks::MetadataView;
use crate::http::events::PING_INTERVAL;
use crate::http::frames::End;
use crate::service::ServiceError;

const GAP: &str = "system:gap";

/// The messages that are pushed to a connection. An error ends the connection.
pub(super) type Subscription = SelectAll<BoxStream<'static, Result<Bytes, End>>>;

/// A block whose metadata has changed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Changed<'a> {
    block_id: &'a str,
    metadata: MetadataView,
}

/// Subscribes a connection to the messages of these types about a cluster.
pub(super) fn subscribe(
    app: &App,
    cluster: &ClusterName,
    node: Option<NodeId>,
    types: &BTreeSet<&'static str>,
) -> Subscription {
    let mut sources = vec![pings(app, cluster, node)];
    let kinds: BTreeSet<Kind> = types.iter().filter_map(|word| word.parse().ok()).collect();
    if !kinds.is_empty() {
        sources.push(nodes(app, cluster, kinds));
    }
    if types.contains(BLOCK_LOCATION) {
        sources.push(rare(app, cluster));
    }
    let types: Vec<&str> =
        [METADATA_UPDATE, BLOCK_TEMPERATURE].into_iter().filter(|word| types.contains(word)).collect();
    if !types.is_empty() {
        sources.push(news(app, cluster, types));
    }
    select_all(sources)
}

/// Pings, the first one at once. They end the connection when its node has been removed.
fn pings(app: &App, cluster: &ClusterName, node: Option<NodeId>) -> BoxStream<'static, Result<Bytes, End>> {
    let mut ticks = interval(PING_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let state = (ticks, Arc::clone(&app.service), cluster.clone());
    let pings = unfold(state, move |(mut ticks, service, cluster)| async move {
        ticks.tick().await;
        let known = match node {
            Some(node) => service.node(cluster.as_str(), &node).await.map(drop),
            None => Ok(()),
        };
        let ping = match known {
            Err(ServiceError::UnknownNode | ServiceError::UnknownCluster) => {
                Err(End::Close(close_code::POLICY, "the node was removed"))
            }
            // If the registry fails, the answer to the node's next message reports it.
            Ok(()) | Err(_) => Ok(text(PING, json!({}), None)),
        };
        Some((ping, (ticks, service, cluster)))
    });
    pings.boxed()
}

/// Node events, in the format of the event stream.
fn nodes(app: &App, cluster: &ClusterName, kinds: BTreeSet<Kind>) -> BoxStream<'static, Result<Bytes, End>> {
    let types: Vec<&str> = kinds.iter().map(|kind| kind.as_str()).collect();
    let filter = Filter { kinds, cluster: Some(cluster.clone()) };
    let events = unfold(app.service.events().subscribe(None, filter), |mut events| async move {
        let event = events.next().await;
        Some((event, events))
    });
    events.map(move |event| Ok(if event.kind() == Kind::Gap { gap(&types) } else { event.json() })).boxed()
}

/// Blocks that become rare, and those that are no longer.
fn rare(app: &App, cluster: &ClusterName) -> BoxStream<'static, Result<Bytes, End>> {
    let watch = RareWatch::new(Arc::clone(&app.blocks), cluster.clone());
    let changes = unfold(watch, |mut watch| async move {
        let block = watch.next().await;
        Some((block, watch))
    });
    changes.map(|block| Ok(text(BLOCK_LOCATION, block, None))).boxed()
}

/// Metadata and temperatures that have changed.
fn news(
    app: &App,
    cluster: &ClusterName,
    types: Vec<&'static str>,
) -> BoxStream<'static, Result<Bytes, End>> {
    let news = unfold(app.blocks.listen(cluster), |mut news| async move {
        match news.recv().await {
            Ok(one) => Some((one, news)),
            Err(RecvError::Lagged(_)) => Some((Arc::new(BlockChange::Missed), news)),
            // The server is shutting down.
            Err(RecvError::Closed) => None,
        }
    });
    let tell = move |news: Arc<BlockChange>| match &*news {
        BlockChange::Metadata(id, metadata) if types.contains(&METADATA_UPDATE) => {
            let changed = Changed { block_id: id.as_str(), metadata: metadata.clone().into() };
            Some(Ok(text(METADATA_UPDATE, changed, None)))
        }
        BlockChange::Temperature(id, temperature) if types.contains(&BLOCK_TEMPERATURE) => {
            let hot = json!({"blockId": id.as_str(), "temperature": temperature});
            Some(Ok(text(BLOCK_TEMPERATURE, hot, None)))
        }
        BlockChange::Missed => Some(Ok(gap(&types))),
        BlockChange::Metadata(..) | BlockChange::Temperature(..) => None,
    };
    news.filter_map(move |news| std::future::ready(tell(news))).boxed()
}

/// The notice that messages of these types were dropped.
fn gap(types: &[&str]) -> Bytes {
    text(GAP, json!({ "types": types }), None)
}
