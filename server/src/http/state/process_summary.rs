//! Per-process information included in service-wide responses such as `/v1/status`.
//!
//! The summary describes the process the client is connected to, which may be a follower.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use serde::{Deserialize, Serialize};

use crate::http::App;
use crate::http::api::servers::ask_follower;
use crate::http::api::status::StunPorts;
use crate::http::state::raft_group::QUERY_TIMEOUT;
use crate::lifecycle::controls::Controls;
use crate::service::broker_channel::Via;
use crate::util::clock::millis;

/// The path at which the leader requests the summary of a follower. Clients cannot request it.
pub(crate) const SUMMARY_PATH: &str = "/summary";

/// Extractor: the process that received the request.
#[derive(Serialize, Deserialize)]
pub(crate) struct ProcessSummary {
    pub(crate) version: String,
    pub(crate) uptime_ms: u64,
    pub(crate) is_draining: bool,
    pub(crate) http_port: u16,
    pub(crate) stun: StunPorts,
}

impl ProcessSummary {
    pub(crate) fn new(controls: &Controls, http_port: u16, stun: StunPorts) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: millis(controls.uptime()),
            is_draining: controls.drain().is_on(),
            http_port,
            stun,
        }
    }
}

impl FromRequestParts<App> for ProcessSummary {
    type Rejection = Infallible;

    /// Falls back to the leader's summary if the follower provides none, as earlier releases do.
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Infallible> {
        if let Some(via) = parts.extensions.get::<Via>()
            && let Ok(Some(summary)) = ask_follower(app, via, SUMMARY_PATH, QUERY_TIMEOUT).await
        {
            return Ok(summary);
        }
        Ok(Self::new(&app.controls, app.keys.seed_identity.http.port(), app.stun.ports))
    }
}
