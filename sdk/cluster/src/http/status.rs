//! Routes for a member's health, status, members and events, and for stopping and restarting members.

use std::sync::Weak;
use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bytes::Bytes;
use futures_util::stream::{once, unfold};
use futures_util::{StreamExt as _, future::ready};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{CurrentMember, reply};
use crate::cluster::Inner;

const NOT_FOUND: &str = "not found; the available paths are /health and /metrics. To list and manage members, \
                         use `meetpoint cluster` with a member's socket file. To add a member, run \
                         `meetpoint cluster start --seed NAME@HOST:PORT`\n";

pub(super) fn for_anyone() -> Router<Weak<Inner>> {
    Router::new()
        .route("/health", get(health))
        .route("/metrics", get(metrics))
        // Some monitoring programs append a slash to each path.
        .route("/health/", get(health))
        .route("/metrics/", get(metrics))
        .fallback(async || (StatusCode::NOT_FOUND, NOT_FOUND))
}

pub(super) fn for_operator() -> Router<Weak<Inner>> {
    Router::new()
        .route(
            "/members",
            get(async |CurrentMember(cluster): CurrentMember| Json(reply::members(&cluster.members()))),
        )
        .route("/status", get(status))
        .route("/check", get(check))
        .route(
            "/explain",
            post(async |CurrentMember(cluster): CurrentMember, member: String| cluster.explain(&member)),
        )
        .route("/watch", get(watch))
        .route("/leave", post(leave))
        .route("/restart", post(restart))
        .route("/remove", post(remove))
}

async fn health(CurrentMember(cluster): CurrentMember) -> (StatusCode, Json<Value>) {
    let status = cluster.status();
    cluster.health_checked(status.is_healthy());
    let code = if status.is_healthy() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, Json(reply::status(&status)))
}

/// The answer of `/health` with the quorum rule, which may name a member.
async fn status(CurrentMember(cluster): CurrentMember) -> Json<Value> {
    let mut status = reply::status(&cluster.status());
    status["rule"] = cluster.quorum().map(|quorum| quorum.rule.to_string()).into();
    Json(status)
}

/// The problems of the member and its cluster, in words.
async fn check(CurrentMember(cluster): CurrentMember) -> Json<Vec<String>> {
    Json(cluster.health_check().iter().map(ToString::to_string).collect())
}

async fn metrics(CurrentMember(cluster): CurrentMember) -> impl IntoResponse {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4")], cluster.metrics())
}

/// The members, and then each event, a line each.
async fn watch(CurrentMember(cluster): CurrentMember) -> Response {
    let watch = cluster.watch();
    let members = json!({ "event": "members", "members": reply::members(watch.members()) });
    let events =
        unfold(watch, async |mut watch| watch.next().await.map(|event| (reply::event(&event), watch)));
    reply::lines(once(ready(members)).chain(events))
}

async fn remove(CurrentMember(cluster): CurrentMember, name: String) -> Result<(), (StatusCode, String)> {
    cluster.remove_node(&name).await.map_err(|error| (StatusCode::CONFLICT, format!("{error}\n")))
}

#[derive(Deserialize)]
struct Restart {
    max_unavailable: usize,
    delay_ms: u64,
    patience_ms: u64,
    only: Option<String>,
}

/// The steps, a line each. If it stops, the last one says why.
async fn restart(CurrentMember(cluster): CurrentMember, wanted: Bytes) -> Response {
    let wanted: Restart = match serde_json::from_slice(&wanted) {
        Ok(wanted) => wanted,
        Err(error) => {
            return (StatusCode::BAD_REQUEST, format!("invalid rolling restart request: {error}\n"))
                .into_response();
        }
    };
    let (steps, told) = mpsc::unbounded_channel();
    cluster.messenger().tasks().clone().spawn_isolated("rolling restart", async move {
        let mut restart = cluster.rolling_restart().max_unavailable(wanted.max_unavailable);
        restart = restart.delay(Duration::from_millis(wanted.delay_ms));
        restart = restart.patience(Duration::from_millis(wanted.patience_ms));
        if let Some(tag) = &wanted.only {
            restart = restart.only(tag);
        }
        let tell = |step| drop(steps.send(reply::restart_step(&step)));
        if let Err(error) = restart.run(tell).await {
            let _ = steps.send(json!({ "step": "stopped", "error": error.to_string() }));
        }
    });
    reply::lines(unfold(told, async |mut told| told.recv().await.map(|step| (step, told))))
}

/// Says goodbye to the members. The program sees the end of the events, and stops the rest.
async fn leave(CurrentMember(cluster): CurrentMember) -> Json<Value> {
    cluster.say_goodbye().await;
    Json(reply::status(&cluster.status()))
}
