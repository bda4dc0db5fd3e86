//! REST: reloads the configuration, and drains the server.
//!
//! Both act on the process that the client connected to. If that is a follower, the leader checks
//! the token, writes the audit entry, and sends the request back to the follower.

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
/// The longest drain that a request can ask for.
const MAX_DRAIN_S: u64 = 24 * 3600;

/// The result of a reload.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Reloaded {
    /// The change of the certificate: `same`, `renewed`, or `rekeyed`. After `rekeyed`, clients that pinned the old key refuse this
    /// server.
    #[schema(example = "same")]
    certificate: String,
    /// The tokens that were replaced from their files: `admin`, `viewer`.
    tokens: Vec<String>,
    /// Changed settings that are in use now.
    #[schema(example = json!(["relay-rate"]))]
    changed: Vec<String>,
    /// Changed settings that need a restart.
    needs_restart: Vec<String>,
}

/// A request to drain.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDrain {
    /// Seconds to wait for nodes to leave; `--drain-timeout` if absent.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 86_400, example = 30)]
    timeout_s: Option<u64>,
}

/// The deadline of a drain.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct DrainView {
    /// When the server ends at the latest. It ends sooner if all nodes have left.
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

/// Reloads the configuration.
///
/// The server reads the configuration file, the certificate and the token files again, as at SIGHUP. If anything is invalid, nothing
/// changes. No allocation and no connection ends.
#[utoipa::path(
    post, path = "/v1/reload", tag = "status", operation_id = "reload", security(("admin" = [])),
    responses(
        (status = OK, body = Reloaded, description = "The applied changes, and those that need a restart"),
        (status = "default", body = Problem, content_type = "application/problem+json", description = "Refused, and nothing was changed: the detail names file, key, value and what is allowed")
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

/// Ends the server gracefully.
///
/// The server reports not ready, refuses joins and new allocations, and tells its nodes to move to another server. It ends when they
/// have left, or at the deadline.
#[utoipa::path(
    post, path = "/v1/drain", tag = "status", operation_id = "drain", security(("admin" = [])),
    request_body = NewDrain,
    responses(
        (status = ACCEPTED, body = DrainView, description = "The drain has begun, or was running already")
    )
)]
pub(crate) async fn drain(
    Admin(actor): Admin,
    State(app): State<App>,
    via: Option<Extension<Via>>,
    Body(body): Body<NewDrain>,
) -> Result<(StatusCode, Json<DrainView>), Problem> {
    if body.timeout_s.is_some_and(|seconds| !(1..=MAX_DRAIN_S).contains(&seconds)) {
        return Err(Problem::new(ProblemCode::Invalid, format!("timeout_s: expected 1 to {MAX_DRAIN_S}")));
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
    let reason = match crate::http::api::servers::ask_follower(app, via, path).await {
        Ok(Some(response)) => return Ok(response),
        Ok(None) => "this server runs an earlier release, which cannot reload or drain as a follower: \
                     restart it instead"
            .to_owned(),
        Err(error) => format!(
            "this server did not confirm the request to the leader ({error}): check its log, or \
             send it a signal instead"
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
            | ConfigReloadError::Certificate(_)
            | ConfigReloadError::Token(_) => Self::new(ProblemCode::ConfigRefused, error.to_string()),
            ConfigReloadError::Service(error) => error.into(),
            ConfigReloadError::Broken => Self::new(ProblemCode::Internal, error.to_string()),
        }
    }
}
