//! Detects when a remote seed has lost its connection to the home server.
//!
//! A remote seed is a process on a public machine that forwards connections to the cluster's home
//! server. It passes TLS traffic through without decrypting it and does not have the server's key,
//! so it cannot report an error inside the TLS session. It sends an `internal_error` alert instead.
//! Other software sends that alert too, so the node confirms the cause by querying the seed's
//! `/readyz` endpoint. The response is not authenticated and is only used to choose the error
//! message.

use meetpoint_proto::seed::HOME_OFFLINE;
use rustls::AlertDescription;
use tokio::time::{Instant, timeout_at};

use super::{OpenError, OpenOptions};
use crate::network::http::{self, Request};

/// Replaces the error of a TLS handshake with [`OpenError::HomeOffline`] if that is its cause.
pub(super) async fn diagnose(options: &OpenOptions, error: OpenError, deadline: Instant) -> OpenError {
    let OpenError::Tls { source, .. } = &error else { return error };
    let cause = source.get_ref().and_then(|inner| inner.downcast_ref());
    if !matches!(cause, Some(rustls::Error::AlertReceived(AlertDescription::InternalError))) {
        return error;
    }

    match timeout_at(deadline, is_home_offline(options)).await {
        Ok(Some(true)) => OpenError::HomeOffline { server: options.server.clone() },
        _ => error,
    }
}

async fn is_home_offline(options: &OpenOptions) -> Option<bool> {
    let server = &options.server;
    let mut stream = options.egress.dial(&server.host, server.port).connect(true).await.ok()?.stream;
    let response =
        http::exchange(&mut stream, &Request::get(server.authority(), "/readyz").close()).await.ok()?;
    let body: serde_json::Value = serde_json::from_slice(&response.body).ok()?;
    Some(body["code"] == HOME_OFFLINE)
}
