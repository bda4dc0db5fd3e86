//! Endpoints for reloading the configuration and draining the server.
//!
//! Both endpoints act on the server the client is connected to. If that server is a follower, the
//! leader verifies the token, writes the audit log entry, and sends the request back to the
//! follower to execute.

use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Extension, Json, Router};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::config::ServeConfig;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::lifecycle::config_reload::{Changes, ConfigReloadError};
use crate::lifecycle::controls::Controls;
use crate::service::broker_channel::Via;
use crate::service::{Action, Actor};
use crate::util::clock::UnixMs;

/// The paths at which the leader sends a request back to a follower. Clients cannot request them.
const FOLLOWER_RELOAD_PATH: &str = "/reload";
const FOLLOWER_DRAIN_PATH: &str = "/drain";
/// How long an empty follower delays its exit, because it still has to forward the leader's response
/// to the request that drains it.
const FOLLOWER_RESPONSE_TIME: Duration = Duration::from_secs(2);
/// The time in which a follower must carry out a request. A reload may have to wait for a disk, or
/// for an earlier reload.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(20);
/// The longest drain that a request can ask for.
const MAX_DRAIN_S: u64 = 24 * 3600;

/// The result of a configuration reload.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Reloaded {
    /// How the TLS certificate changed: `same`, `renewed` or `rekeyed`. After `rekeyed`, clients
    /// that pinned the old key can no longer connect to this server.
    #[schema(example = "same")]
    certificate: String,
    /// The tokens that changed when their files were reloaded: `admin`, `viewer`, both or neither.
    tokens: Vec<String>,
    /// The changed settings that have been applied.
    #[schema(example = json!(["relay-rate"]))]
    changed: Vec<String>,
    /// The changed settings that will take effect only after a restart.
    needs_restart: Vec<String>,
}

/// A request to drain the server.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDrain {
    /// How long to wait for nodes to leave, in seconds. Defaults to the value of `--drain-timeout`.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 86_400, example = 30)]
    timeout_s: Option<u64>,
}

/// The deadline of a drain in progress.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct DrainView {
    /// The latest time at which the server will exit, in milliseconds since the Unix epoch. It
    /// exits earlier if all nodes have left.
    until_unix_ms: i64,
}

impl From<Changes> for Reloaded {
    fn from(Changes { certificate, tokens, changed, needs_restart }: Changes) -> Self {
        Self { certificate, tokens, changed, needs_restart }
    }
}

impl App {
    /// Applies the reloadable settings of the HTTP interface and the add-ons.
    pub(crate) fn configure(&self, now: UnixMs, config: &ServeConfig) {
        self.addons.reload(now, config);
        self.access.joining_connections.set_max_per_source(config.access_limits.joins_per_source);
        self.access.rest.set_policy(config.access_limits.rest);
    }
}

/// Reload the configuration
///
/// The server rereads its configuration file, TLS certificate and token files, just as it does on
/// `SIGHUP`. If any of them is invalid, no changes are applied. Connections are not interrupted, and
/// an allocation is only closed if the secret that it depends on was removed.
#[utoipa::path(
    post, path = "/v1/reload", tag = "status", operation_id = "reload", security(("admin" = [])),
    responses(
        (status = OK, body = Reloaded, description = "The changes that were applied, and the changes that require a restart"),
        (status = "default", body = Problem, content_type = "application/problem+json", description = "The reload failed and nothing was changed. `detail` identifies the file, the setting, its value and the allowed values")
    )
)]
pub(crate) async fn reload(
    Admin(actor): Admin,
    State(app): State<App>,
    via: Option<Extension<Via>>,
) -> Result<Json<Reloaded>, Problem> {
    let running = app.clone();
    let reload = async move {
        let Some(Extension(via)) = via else {
            return Ok(running.controls.reloader().reload(UnixMs::now(), actor).await?.into());
        };

        let outcome: Result<Reloaded, String> = send_back(&running, &via, FOLLOWER_RELOAD_PATH).await?;
        let reloaded = outcome.map_err(|reason| Problem::new(ProblemCode::ConfigRefused, reason))?;
        let detail = json!({ "changed": &reloaded.changed, "needs_restart": &reloaded.needs_restart });
        audit(&running, actor, Action::Reload, "configuration", Some(&via), detail).await?;
        Ok::<_, Problem>(reloaded)
    };
    app.finish(reload).await.map(Json)
}

/// Drain and shut down the server
///
/// The server starts failing its readiness probe, rejects new joins and allocations, and instructs
/// its nodes to move to another server. It exits when all nodes have left or when the timeout
/// expires.
#[utoipa::path(
    post, path = "/v1/drain", tag = "status", operation_id = "drain", security(("admin" = [])),
    request_body = NewDrain,
    responses(
        (status = ACCEPTED, body = DrainView, description = "The drain has started, or was already in progress")
    )
)]
pub(crate) async fn drain(
    Admin(actor): Admin,
    State(app): State<App>,
    via: Option<Extension<Via>>,
    Body(body): Body<NewDrain>,
) -> Result<(StatusCode, Json<DrainView>), Problem> {
    if let Some(seconds) = body.timeout_s
        && !(1..=MAX_DRAIN_S).contains(&seconds)
    {
        let detail = format!("timeout_s: must be between 1 and {MAX_DRAIN_S} (one day), got {seconds}");
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }

    let running = app.clone();
    let drain = async move {
        let via = via.as_deref();
        audit(&running, actor, Action::Drain, "server", via, json!({ "timeout_s": body.timeout_s })).await?;
        match (via, body.timeout_s) {
            (None, timeout_s) => Ok(begin_drain(&running.controls, timeout_s, Duration::ZERO)),
            (Some(via), None) => send_back(&running, via, FOLLOWER_DRAIN_PATH).await,
            (Some(via), Some(seconds)) => {
                send_back(&running, via, &format!("{FOLLOWER_DRAIN_PATH}/{seconds}")).await
            }
        }
    };
    Ok((StatusCode::ACCEPTED, Json(app.finish(drain).await?)))
}

fn begin_drain(controls: &Controls, timeout_s: Option<u64>, min_duration: Duration) -> DrainView {
    let timeout = timeout_s.map(|seconds| Duration::from_secs(seconds.min(MAX_DRAIN_S)));
    DrainView { until_unix_ms: controls.drain().begin_within(timeout, min_duration).unix_ms }
}

/// Writes the audit entry. While no server leads there is no audit log to write to, and the
/// operator must still be able to stop a server.
async fn audit(
    app: &App,
    actor: Actor,
    action: Action,
    target: &str,
    via: Option<&Via>,
    mut detail: Value,
) -> Result<(), Problem> {
    if app.service.is_leaderless() {
        return Ok(());
    }

    if let (Some(via), Some(servers)) = (via, &app.raft_group.servers) {
        detail["server"] = json!(servers.name(via.server));
    }
    app.service.note(UnixMs::now(), actor, action, target.to_owned(), detail).await?;
    Ok(())
}

/// Has the follower that forwarded a request carry it out.
async fn send_back<T: DeserializeOwned>(app: &App, via: &Via, path: &str) -> Result<T, Problem> {
    let reason = match crate::http::api::servers::ask_follower(app, via, path, FOLLOWER_TIMEOUT).await {
        Ok(Some(response)) => return Ok(response),
        Ok(None) => "this server is running an older build that cannot reload or drain while it is a \
                     follower; restart it instead"
            .to_owned(),
        Err(error) => format!(
            "this follower did not confirm the operation to the leader ({error}); check the \
             follower's log, or send a signal to its process instead"
        ),
    };
    Err(Problem::new(ProblemCode::NotReady, reason))
}

/// The follower's end of [`send_back`].
pub(crate) fn follower_routes(controls: Controls) -> Router {
    let reload = async |State(controls): State<Controls>| {
        let outcome = controls.reloader().reload(UnixMs::now(), Actor::SERVER).await;
        Json(outcome.map(Reloaded::from).map_err(|error| error.to_string()))
    };
    let drain = async |State(controls): State<Controls>, timeout_s: Option<Path<u64>>| {
        Json(begin_drain(&controls, timeout_s.map(|Path(seconds)| seconds), FOLLOWER_RESPONSE_TIME))
    };

    Router::new()
        .route(FOLLOWER_RELOAD_PATH, get(reload))
        .route(FOLLOWER_DRAIN_PATH, get(drain))
        .route(&format!("{FOLLOWER_DRAIN_PATH}/{{timeout_s}}"), get(drain))
        .with_state(controls)
}

impl From<ConfigReloadError> for Problem {
    fn from(error: ConfigReloadError) -> Self {
        match error {
            ConfigReloadError::Config(_)
            | ConfigReloadError::FileReplaced(_)
            | ConfigReloadError::Certificate(_)
            | ConfigReloadError::Token(_) => Self::new(ProblemCode::ConfigRefused, error.to_string()),
            ConfigReloadError::Service(error) => error.into(),
            ConfigReloadError::Broken => Self::new(ProblemCode::Internal, error.to_string()),
        }
    }
}
