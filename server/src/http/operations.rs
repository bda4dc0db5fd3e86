//! REST: reloads the configuration, and drains the server.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::App;
use super::extract::{Admin, Body, whole};
use super::problem::{Problem, ProblemCode};
use crate::clock::UnixMs;
use crate::config_reload::{Changes, ConfigReloadError, Targets};
use crate::service::{Action, Actor, ServiceError};

/// The longest drain that a request can ask for.
const MAX_DRAIN_S: u64 = 24 * 3600;

/// The result of a reload.
#[derive(Serialize, ToSchema)]
pub(super) struct Reloaded {
    /// The change of the certificate: `same`, `renewed`, or `rekeyed`. After `rekeyed`, clients that pinned the old key refuse this
    /// server.
    #[schema(example = "same")]
    certificate: &'static str,
    /// The tokens that were replaced from their files: `admin`, `viewer`.
    tokens: Vec<&'static str>,
    /// Changed settings that are in use now.
    #[schema(example = json!(["relay-rate"]))]
    changed: Vec<String>,
    /// Changed settings that need a restart.
    needs_restart: Vec<String>,
}

/// A request to drain.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewDrain {
    /// Seconds to wait for nodes to leave; `--drain-timeout` if absent.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 86_400, example = 30)]
    timeout_s: Option<u64>,
}

/// The deadline of a drain.
#[derive(Serialize, ToSchema)]
pub(super) struct DrainView {
    /// When the server ends at the latest. It ends sooner if all nodes have left.
    until_unix_ms: i64,
}

impl App {
    /// Reloads the configuration files, and applies them to the running server.
    pub(crate) async fn reload(&self, now: UnixMs, actor: Actor) -> Result<Changes, ConfigReloadError> {
        let set_rest = |limits: &crate::config::AccessLimits| self.access.rest.set_policy(limits.rest);
        let targets = Targets {
            addresses: &self.stun.addresses,
            machines: &self.stun.machines,
            broker: &self.broker,
            addons: &self.addons,
            joining_connections: &self.access.joining_connections,
            connections: &self.access.connections,
            set_rest: &set_rest,
        };
        self.config_reloader.reload(now, actor, &targets).await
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
pub(super) async fn reload(Admin(actor): Admin, State(app): State<App>) -> Result<Json<Reloaded>, Problem> {
    let reloading = app.clone();
    let reload = async move { reloading.reload(UnixMs::now(), actor).await };
    let Changes { certificate, tokens, changed, needs_restart } = app.finish(reload).await?;
    Ok(Json(Reloaded { certificate, tokens, changed, needs_restart }))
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
pub(super) async fn drain(
    Admin(actor): Admin,
    State(app): State<App>,
    Body(body): Body<NewDrain>,
) -> Result<(StatusCode, Json<DrainView>), Problem> {
    if body.timeout_s.is_some_and(|seconds| !(1..=MAX_DRAIN_S).contains(&seconds)) {
        return Err(Problem::new(ProblemCode::Invalid, format!("timeout_s: expected 1 to {MAX_DRAIN_S}")));
    }
    let (service, order) = (Arc::clone(&app.service), app.lifecycle.drain.clone());
    let drain = async move {
        let detail = json!({ "timeout_s": body.timeout_s });
        service.note(UnixMs::now(), actor, Action::Drain, "server".to_owned(), detail).await?;
        Ok::<_, ServiceError>(order.begin_within(body.timeout_s.map(Duration::from_secs)))
    };
    let until = app.finish(drain).await?;
    Ok((StatusCode::ACCEPTED, Json(DrainView { until_unix_ms: until.unix_ms })))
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
