//! Decides whether a host with a trusted certificate may stand in for the server that is pinned.
//!
//! Proxies that terminate TLS have such a certificate, but so can a stolen seed. Before anything
//! else is sent, the host has to relay a [proof](meetpoint_proto::host_proof) from the server.
//!
//! Older servers provide no proofs. With a token from such a server, a missing proof is therefore
//! tolerated until the node learns that its server has been upgraded.

use meetpoint_proto::host_proof::{Request, Response, parse_host};
use meetpoint_proto::id::{Fingerprint, Nonce};

use super::{ByteStream, OpenError, OpenOptions};
use crate::network::http;
use crate::server::tls::{Pins, UnprovenHost};

/// Returns whether a host that shows this key can be used without requesting a proof.
pub(super) fn is_accepted(options: &OpenOptions, key: Fingerprint) -> bool {
    let Some(hosts) = &options.pins.hosts else { return true };

    options.pins.keys.contains(&key)
        || parse_host(options.name()).is_some_and(|host| hosts.lock().accepts(&host, key))
}

/// Requests a proof on a connection that has shown `key`, which uses up the connection.
///
/// Returns whether the next connection can be used even if it is not [accepted](is_accepted),
/// which is the case if no proof is required.
pub(super) async fn check(
    options: &OpenOptions,
    mut stream: Box<dyn ByteStream>,
    key: Fingerprint,
) -> Result<bool, OpenError> {
    let OpenOptions { server, pins, .. } = options;
    let Some(hosts) = &pins.hosts else { return Ok(true) };
    let is_optional = !hosts.lock().requires_proof;
    let reject = |reason| OpenError::PinMismatch {
        expected: Pins { unproven: Some(reason), ..pins.clone() },
        found: key,
    };
    let broken =
        |error: String| OpenError::Tls { server: server.clone(), source: std::io::Error::other(error) };

    let Some(host) = parse_host(options.name()) else {
        return if is_optional { Ok(true) } else { Err(reject(UnprovenHost::Unknown)) };
    };
    let mut nonce = [0; Nonce::LEN];
    getrandom::fill(&mut nonce).map_err(|error| broken(error.to_string()))?;
    let request = Request { nonce: Nonce::from_bytes(nonce), host, key, pins: pins.keys.to_vec() };

    let get = http::Request::get(server.authority(), request.target()).close();
    let body = match http::exchange(&mut stream, &get).await {
        Ok(response) if !matches!(response.status.as_u16(), 408 | 429 | 500..) => response.body,
        _ if is_optional => return Ok(true),
        // The server may be restarting behind its proxy, so these errors are temporary.
        Ok(response) => {
            return Err(OpenError::Status { server: server.clone(), status: response.status.as_u16() });
        }
        Err(error) => return Err(broken(format!("failed to request the server's proof: {error}"))),
    };

    let mut hosts = hosts.lock();
    match serde_json::from_slice(&body) {
        Ok(Response::Proven(proof)) if request.is_proven(&proof, meetpoint_io::tls::verify) => {
            hosts.accept(request.host, (!proof.any_key).then_some(key));
        }
        Ok(Response::Seed) => return Err(reject(UnprovenHost::Seed)),
        _ if is_optional => hosts.accept(request.host, None),
        Ok(Response::UnknownHost) => return Err(reject(UnprovenHost::Unknown)),
        _ => return Err(reject(UnprovenHost::NoProof)),
    }
    Ok(is_optional)
}
