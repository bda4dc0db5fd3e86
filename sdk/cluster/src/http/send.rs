//! Routes by which scripts send messages and use topics and shared state. A payload is the body of a request or an answer; everything else
//! is in the query.

use std::error::Error;
use std::sync::Weak;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::{iter, unfold};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{CurrentMember, receive, reply};
use crate::cluster::{Broadcast, Cluster, Inner};
use crate::messages::{MAX_PAYLOAD_LEN, Message, Priority, REQUEST_TIMEOUT, TopicMessage};

pub(super) fn routes() -> Router<Weak<Inner>> {
    Router::new()
        .route("/send", post(send))
        // A route of its own: a member of an earlier release would ignore `keep_ms` at `/send`, and keep nothing.
        .route("/keep", post(keep))
        .route("/broadcast", post(broadcast))
        .route("/request", post(request))
        .route("/publish", post(publish))
        .route("/subscribe", get(subscribe))
        .route("/state", get(all_state))
        .route("/state/value", get(read_state).put(write_state).delete(delete_state))
        .route("/state/changes", get(watch_state))
        .merge(receive::routes())
        .layer(DefaultBodyLimit::max(MAX_PAYLOAD_LEN))
}

/// The reason why an operation failed, as text for the script.
pub(super) struct Failure(String);

impl<E: Error> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(format!("{error}\n"))
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (StatusCode::BAD_GATEWAY, self.0).into_response()
    }
}

/// Says also why the member was not reached, if that is known.
fn reached<T>(cluster: &Cluster, to: &str, outcome: Result<T, impl Error>) -> Result<T, Failure> {
    outcome.map_err(|error| match cluster.why_unreachable(to) {
        Some(why) => Failure(format!("{error}: {why}\n")),
        None => error.into(),
    })
}

#[derive(Deserialize)]
struct Recipient {
    to: String,
    within_ms: Option<u64>,
}

#[derive(Deserialize)]
struct Outgoing {
    name: String,
    #[serde(default)]
    priority: Priority,
    keep_ms: Option<u64>,
    id: Option<String>,
}

impl Outgoing {
    fn message(self, payload: Bytes) -> Message {
        let mut message = Message::new(&self.name, payload).priority(self.priority);
        if let Some(keep_ms) = self.keep_ms {
            message = message.keep(Duration::from_millis(keep_ms));
        }
        if let Some(id) = self.id {
            message = message.id(id);
        }
        message
    }
}

async fn send(
    CurrentMember(cluster): CurrentMember,
    Query(to): Query<Recipient>,
    Query(outgoing): Query<Outgoing>,
    payload: Bytes,
) -> Result<(), Failure> {
    reached(&cluster, &to.to, cluster.send(&to.to, outgoing.message(payload)).await)
}

async fn keep(
    CurrentMember(cluster): CurrentMember,
    Query(to): Query<Recipient>,
    Query(outgoing): Query<Outgoing>,
    payload: Bytes,
) -> Result<(), Failure> {
    Ok(cluster.send(&to.to, outgoing.message(payload)).await?)
}

async fn broadcast(
    CurrentMember(cluster): CurrentMember,
    Query(outgoing): Query<Outgoing>,
    payload: Bytes,
) -> Json<Value> {
    let Broadcast { reached, failed } = cluster.broadcast(outgoing.message(payload)).await;
    let failed = failed.iter().map(|(member, error)| json!({ "member": member, "error": error.to_string() }));
    Json(json!({ "reached": reached, "failed": failed.collect::<Value>() }))
}

async fn request(
    CurrentMember(cluster): CurrentMember,
    Query(to): Query<Recipient>,
    Query(outgoing): Query<Outgoing>,
    payload: Bytes,
) -> Result<Bytes, Failure> {
    let message = outgoing.message(payload);
    let within = to.within_ms.map_or(REQUEST_TIMEOUT, Duration::from_millis);
    reached(&cluster, &to.to, cluster.request_within(&to.to, message, within).await)
}

#[derive(Deserialize)]
struct Topic {
    topic: String,
    /// Begin with the newest message that the member has seen.
    #[serde(default)]
    last: bool,
}

async fn publish(
    CurrentMember(cluster): CurrentMember,
    Query(topic): Query<Topic>,
    payload: Bytes,
) -> Result<(), Failure> {
    Ok(cluster.publish(&topic.topic, payload).await?)
}

async fn subscribe(
    CurrentMember(cluster): CurrentMember,
    State(member): State<Weak<Inner>>,
    Query(Topic { topic, last }): Query<Topic>,
) -> Result<Response, Failure> {
    let subscription = cluster.subscribe(&topic).await?;
    let last = last.then(|| cluster.last_published(&topic)).flatten();
    let last: Vec<Value> = last.iter().map(|message| published(&member, message)).collect();
    let news = unfold((subscription, member, 0), async |(mut subscription, member, told)| {
        let message = published(&member, &subscription.next().await?);
        let missed = subscription.missed();
        Some((reply::with_missed(message, missed - told), (subscription, member, missed)))
    });
    Ok(reply::lines(iter(last).chain(news)))
}

fn published(member: &Weak<Inner>, TopicMessage { from, payload }: &TopicMessage) -> Value {
    let known = member.upgrade().map(Cluster);
    let name = known.and_then(|cluster| {
        cluster.core().machine().member(from).map(|known| known.profile.name.to_string())
    });
    reply::with_payload(json!({ "from": name.unwrap_or_else(|| from.to_string()) }), payload)
}

#[derive(Deserialize)]
struct Key {
    key: String,
}

async fn all_state(CurrentMember(cluster): CurrentMember) -> Json<Value> {
    let state = cluster.state().all();
    Json(state.iter().map(|(key, value)| reply::with_payload(json!({ "key": key }), value)).collect())
}

async fn read_state(
    CurrentMember(cluster): CurrentMember,
    Query(Key { key }): Query<Key>,
) -> Result<Bytes, (StatusCode, &'static str)> {
    cluster.state().get(&key).ok_or((StatusCode::NOT_FOUND, "key not found\n"))
}

async fn write_state(
    CurrentMember(cluster): CurrentMember,
    Query(key): Query<Key>,
    value: Bytes,
) -> Result<(), Failure> {
    Ok(cluster.state().set(&key.key, value).await?)
}

async fn delete_state(CurrentMember(cluster): CurrentMember, Query(key): Query<Key>) -> Result<(), Failure> {
    Ok(cluster.state().delete(&key.key).await?)
}

/// A deleted key comes without a payload.
async fn watch_state(CurrentMember(cluster): CurrentMember) -> Response {
    let changes = unfold((cluster.state().changes(), 0), async |(mut changes, told)| {
        let change = match changes.next().await? {
            (key, Some(value)) => reply::with_payload(json!({ "key": key }), &value),
            (key, None) => json!({ "key": key }),
        };
        let missed = changes.missed();
        Some((reply::with_missed(change, missed - told), (changes, missed)))
    });
    reply::lines(changes)
}
