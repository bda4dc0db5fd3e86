//! The subscriptions of a connection. Each source is a stream of its own, so that none waits for another.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, SelectAll, select_all, unfold};
use meetpoint_proto::ClusterName;
use serde::Serialize;
use serde_json::json;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{MissedTickBehavior, interval};

use super::{BLOCK_LOCATION, BLOCK_TEMPERATURE, METADATA_UPDATE, PING, text};
use crate::addons::blocks::http::MetadataView;
use crate::addons::blocks::service::{BlockChange, RareWatch};
use crate::http::App;
use crate::http::api::events::PING_INTERVAL;
use crate::telemetry::events::{Filter, Kind};

const GAP: &str = "system:gap";

/// The messages that are pushed to a connection.
pub(super) type Subscription = SelectAll<BoxStream<'static, Bytes>>;

/// A block whose metadata has changed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Changed<'a> {
    block_id: &'a str,
    metadata: MetadataView,
}

/// Subscribes a connection to the messages of these types about a cluster.
pub(super) fn subscribe(app: &App, cluster: &ClusterName, types: &BTreeSet<&'static str>) -> Subscription {
    let mut sources = vec![pings()];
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

/// Pings, the first one at once.
fn pings() -> BoxStream<'static, Bytes> {
    let mut ticks = interval(PING_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let pings = unfold(ticks, |mut ticks| async move {
        ticks.tick().await;
        Some((text(PING, json!({}), None), ticks))
    });
    pings.boxed()
}

/// Node events, in the format of the event stream.
fn nodes(app: &App, cluster: &ClusterName, kinds: BTreeSet<Kind>) -> BoxStream<'static, Bytes> {
    let types: Vec<&str> = kinds.iter().map(|kind| kind.as_str()).collect();
    let filter = Filter { kinds, cluster: Some(cluster.clone()) };
    let events = unfold(app.service.events().subscribe(None, filter), |mut events| async move {
        let event = events.next().await;
        Some((event, events))
    });
    events.map(move |event| if event.kind() == Kind::Gap { gap(&types) } else { event.json() }).boxed()
}

/// Blocks that become rare, and those that are no longer.
fn rare(app: &App, cluster: &ClusterName) -> BoxStream<'static, Bytes> {
    let watch = RareWatch::new(Arc::clone(app.blocks()), cluster.clone());
    let changes = unfold(watch, |mut watch| async move {
        let block = watch.next().await;
        Some((block, watch))
    });
    changes.map(|block| text(BLOCK_LOCATION, block, None)).boxed()
}

/// Metadata and temperatures that have changed.
fn news(app: &App, cluster: &ClusterName, types: Vec<&'static str>) -> BoxStream<'static, Bytes> {
    let news = unfold(app.blocks().listen(cluster), |mut news| async move {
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
            Some(text(METADATA_UPDATE, changed, None))
        }
        BlockChange::Temperature(id, temperature) if types.contains(&BLOCK_TEMPERATURE) => {
            let hot = json!({"blockId": id.as_str(), "temperature": temperature});
            Some(text(BLOCK_TEMPERATURE, hot, None))
        }
        BlockChange::Missed => Some(gap(&types)),
        BlockChange::Metadata(..) | BlockChange::Temperature(..) => None,
    };
    news.filter_map(move |news| std::future::ready(tell(news))).boxed()
}

/// The notice that messages of these types were dropped.
fn gap(types: &[&str]) -> Bytes {
    text(GAP, json!({ "types": types }), None)
}
