//! Proves the cluster secret to a node that trusts this server by nothing else, if the node has proven it first.
//!
//! [`meetpoint_proto::secret::channel`] describes the proof. The node's join must still show a right of its own. A server that is not
//! the cluster's home can't admit the node, so the answer also names the cluster's seeds.

use std::net::SocketAddr;

use axum::Extension;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use meetpoint_proto::addr;
use meetpoint_proto::secret::channel::{ChannelBinding, DIFFERS, PROOF_HEADER, SEEDS_HEADER};

use super::super::App;
use super::super::problem::{Problem, ProblemCode};

/// The headers that prove the secret to the node and name the seeds, or the refusal. There are none if the request has no proof.
pub(super) async fn answer(
    app: &App,
    source: SocketAddr,
    binding: Option<Extension<ChannelBinding>>,
    request: &HeaderMap,
) -> Result<HeaderMap, Response> {
    let Some(proofs) = request.get(PROOF_HEADER) else { return Ok(HeaderMap::new()) };
    let proofs = proofs.to_str().unwrap_or_default();
    // Without a binding the node's TLS ends before this server, or is older than 1.3.
    let proven = match binding {
        Some(Extension(binding)) => app.service.prove_secret(&binding, proofs).await,
        None => Ok(None),
    };
    let answer = proven.map_err(|error| Problem::from(error).into_response())?;
    if let Some((proof, cluster)) = answer {
        let values =
            [(PROOF_HEADER, proof.to_string()), (SEEDS_HEADER, cluster.seeds_for(source.ip()).join(","))];
        let headers = values.into_iter().filter_map(|(name, value)| {
            Some((HeaderName::from_static(name), HeaderValue::try_from(value).ok()?))
        });
        return Ok(headers.collect());
    }
    // If the broker is gone the server ends.
    let _ = app.broker.secret_differs(addr::unmap(source)).await;
    let differs = [(PROOF_HEADER, HeaderValue::from_static(DIFFERS))];
    Err((differs, Problem::new(ProblemCode::SecretDiffers, "the cluster secret differs")).into_response())
}
