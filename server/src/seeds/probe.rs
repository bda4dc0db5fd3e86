//! Verifies a seed with a single HTTP request that challenges it to sign a nonce.
//!
//! The proof relies on the seed's own signing key rather than on a TLS certificate. As a result,
//! seeds need neither a DNS name nor a certificate authority, and they can be verified even behind
//! a proxy that terminates TLS.

use std::io;
use std::net::SocketAddr;

use hyper::StatusCode;
use meetpoint_proto::PublicKey;
use meetpoint_proto::id::Nonce;
use meetpoint_proto::vouch::{PROOF_PATH, SeedProof};
use serde::Deserialize;

use super::http_client::{Request, fetch};
use crate::util::random;

/// The result of a successful probe.
pub(super) struct ProbeSuccess {
    /// The remote server's verified seed key.
    pub(super) key: PublicKey,
    /// The public keys of the remote server's clusters. Older builds do not report them.
    pub(super) cluster_keys: Option<Vec<PublicKey>>,
}

#[derive(Deserialize)]
struct ProofResponse {
    #[serde(flatten)]
    proof: SeedProof,
    cluster_keys: Option<Vec<PublicKey>>,
}

/// The reason a probe failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeError {
    /// There was no valid response. The details are deliberately omitted, because they would reveal
    /// which ports are open.
    NoValidResponse,
    /// A Meetpoint server responded, but it does not recognize the address as its own.
    UnrecognizedAddress,
}

impl From<io::Error> for ProbeError {
    fn from(_: io::Error) -> Self {
        Self::NoValidResponse
    }
}

/// Challenges the server at `addr` to prove that it owns its seed key.
///
/// The caller is responsible for applying a timeout.
pub(super) async fn probe_key(addr: SocketAddr) -> Result<ProbeSuccess, ProbeError> {
    let nonce = Nonce::from_bytes(random::bytes().map_err(io::Error::other)?);
    let target = addr.to_string();
    // The brackets around an IPv6 address must be percent-encoded in a query string.
    let encoded = target.replace('[', "%5B").replace(']', "%5D");

    let request = Request::get(format!("{PROOF_PATH}?nonce={nonce}&at={encoded}"));
    let (status, body) = fetch(addr, request).await?;

    match status {
        StatusCode::OK => {
            let ProofResponse { proof, cluster_keys } =
                serde_json::from_slice(&body).map_err(io::Error::from)?;
            if !proof.answers(&nonce, &target) {
                return Err(ProbeError::NoValidResponse);
            }

            Ok(ProbeSuccess { key: proof.public_key, cluster_keys })
        }
        StatusCode::MISDIRECTED_REQUEST => Err(ProbeError::UnrecognizedAddress),
        _ => Err(ProbeError::NoValidResponse),
    }
}
