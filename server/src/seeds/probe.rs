//! Verifies a seed by one short request, whose answer is a signature over a nonce.
//!
//! The proof is a signature with the seed key and not a certificate. So seeds need no DNS names and no certificate authority, and one
//! behind a proxy that ends TLS can be verified too.

use std::io;
use std::net::SocketAddr;

use hyper::StatusCode;
use meetpoint_proto::PublicKey;
use meetpoint_proto::id::Nonce;
use meetpoint_proto::vouch::{PROOF_PATH, SeedProof};
use serde::Deserialize;

use super::http_client::{Request, fetch};
use crate::util::random;

/// A server that has proven its key.
pub(super) struct Proven {
    pub(super) key: PublicKey,
    /// The clusters that it serves. Earlier releases name none.
    pub(super) cluster_keys: Option<Vec<PublicKey>>,
}

#[derive(Deserialize)]
struct ProofResponse {
    #[serde(flatten)]
    proof: SeedProof,
    cluster_keys: Option<Vec<PublicKey>>,
}

/// Why there is no proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unproven {
    /// Nothing answered, or not as a Meetpoint server does. The details are withheld, because they would reveal which ports are open.
    Silent,
    /// A Meetpoint server answered, which does not know the address as its own.
    NotHere,
}

impl From<io::Error> for Unproven {
    fn from(_: io::Error) -> Self {
        Self::Silent
    }
}

/// Has the server at this address prove its seed key. The caller limits the time.
pub(super) async fn probe_key(at: SocketAddr) -> Result<Proven, Unproven> {
    let nonce = Nonce::from_bytes(random::bytes().map_err(io::Error::other)?);
    let here = at.to_string();
    let query = here.replace('[', "%5B").replace(']', "%5D");
    let (status, body) = fetch(at, Request::get(format!("{PROOF_PATH}?nonce={nonce}&at={query}"))).await?;
    match status {
        StatusCode::OK => {
            let ProofResponse { proof, cluster_keys } =
                serde_json::from_slice(&body).map_err(io::Error::from)?;
            let proven = Proven { key: proof.public_key, cluster_keys };
            proof.answers(&nonce, &here).then_some(proven).ok_or(Unproven::Silent)
        }
        StatusCode::MISDIRECTED_REQUEST => Err(Unproven::NotHere),
        _ => Err(Unproven::Silent),
    }
}
