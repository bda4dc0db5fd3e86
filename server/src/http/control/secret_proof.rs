//! Authenticates this server to a node using the cluster secret.
//!
//! This is for nodes that have no other way to verify the server. The node must prove that it knows
//! the secret first; only then does the server send its own proof. The proof is described in
//! [`meetpoint_proto::secret::channel`]. It does not replace the credential that the node must
//! present in its join request.
//!
//! Only the cluster's home server (the one that hosts the cluster) can admit the node. In case the
//! node has reached a different server, the response also lists the cluster's seeds.

use std::net::SocketAddr;

use axum::Extension;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use meetpoint_proto::addr;
use meetpoint_proto::secret::channel::{ChannelBinding, DIFFERS, PROOF_HEADER, SEEDS_HEADER};
use serde::{Deserialize, Serialize};

use super::super::App;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::ServiceError;

/// The server's answer to a node's proofs.
#[derive(Serialize, Deserialize)]
pub(super) enum Verdict {
    /// The values of the response's headers.
    Proven {
        proof: String,
        seeds: String,
    },
    Differs,
}

impl Verdict {
    /// The headers of the response, or the refusal.
    pub(super) fn into_headers(self) -> Result<HeaderMap, Response> {
        let Self::Proven { proof, seeds } = self else {
            let differs = [(PROOF_HEADER, HeaderValue::from_static(DIFFERS))];
            let problem = Problem::new(ProblemCode::SecretDiffers, "the cluster secret does not match");
            return Err((differs, problem).into_response());
        };
        let headers =
            [(PROOF_HEADER, proof), (SEEDS_HEADER, seeds)].into_iter().filter_map(|(name, value)| {
                Some((HeaderName::from_static(name), HeaderValue::try_from(value).ok()?))
            });
        Ok(headers.collect())
    }
}

/// The node's proofs in a request, if it has any.
pub(super) fn proofs(request: &HeaderMap) -> Option<&str> {
    request.get(PROOF_HEADER).map(|proofs| proofs.to_str().unwrap_or_default())
}

/// The headers that prove the secret to the node and name the seeds, or the refusal. There are none if the request has no proof.
pub(super) async fn answer(
    app: &App,
    source: SocketAddr,
    binding: Option<Extension<ChannelBinding>>,
    request: &HeaderMap,
) -> Result<HeaderMap, Response> {
    let Some(proofs) = proofs(request) else { return Ok(HeaderMap::new()) };
    let verdict = check(app, source, binding.map(|Extension(binding)| binding), proofs).await;
    verdict.map_err(|error| Problem::from(error).into_response())?.into_headers()
}

/// Checks a node's proofs. Wrong ones count as a failed join.
pub(super) async fn check(
    app: &App,
    source: SocketAddr,
    binding: Option<ChannelBinding>,
    proofs: &str,
) -> Result<Verdict, ServiceError> {
    // There is no channel binding if the node's TLS terminates at a proxy, or is older than 1.3.
    if let Some(binding) = binding
        && let Some((proof, cluster)) = app.service.prove_secret(&binding, proofs).await?
    {
        return Ok(Verdict::Proven {
            proof: proof.to_string(),
            seeds: cluster.seeds_for(source.ip()).join(","),
        });
    }
    // If the broker is gone the server ends.
    let _ = app.broker.secret_differs(addr::unmap(source)).await;
    Ok(Verdict::Differs)
}
