//! Serves [host proofs](meetpoint_proto::host_proof), and decides which hosts are this server's.
//!
//! Nothing about a request shows where it came from, because a stolen seed can send it through the
//! server's real proxy. The decision therefore only depends on the operator's configuration:
//!
//! * If no seed has ever been invited, every host is confirmed, so proxies need no setup.
//! * Otherwise, only hosts that are known to be the server's are confirmed. A list of the seeds
//!   would not be enough, because a seed may have other names, or may have been deleted.

use std::net::SocketAddr;
use std::time::Instant;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::header::CACHE_CONTROL;
use axum::response::{IntoResponse as _, Response};
use meetpoint_proto::host_proof::{self, Request, parse_host};
use meetpoint_proto::id::{Fingerprint, Nonce};
use meetpoint_proto::seed::Host;
use meetpoint_relay::machine_ips;
use serde::Deserialize;

use crate::http::App;
use crate::http::middleware::extract::Query;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::store::seeds::SeedRow;

/// Whom a host belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// This server, one of its replicas, or a proxy in front of them.
    Server,
    Seed,
    Unknown,
}

/// The query of a [`Request`].
#[derive(Deserialize)]
pub(crate) struct ProofQuery {
    nonce: Nonce,
    host: String,
    key: Fingerprint,
    pins: String,
}

impl ProofQuery {
    fn parse(self) -> Result<Request, Problem> {
        let invalid = |detail| Problem::new(ProblemCode::BadQuery, detail);
        let host =
            parse_host(&self.host).ok_or_else(|| invalid("host: expected a DNS name or an IP address"))?;
        let pins = self.pins.split(',').map(str::parse).collect::<Result<_, _>>();
        let pins = pins.map_err(|_| invalid("pins: expected fingerprints, separated by commas"))?;

        Ok(Request { nonce: self.nonce, host, key: self.key, pins })
    }
}

pub(crate) async fn prove(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Query(query): Query<ProofQuery>,
) -> Result<Response, Response> {
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;

    let response = respond(&app, query).await.map_err(Problem::into_response)?;
    Ok(([(CACHE_CONTROL, "no-store")], Json(response)).into_response())
}

async fn respond(app: &App, query: ProofQuery) -> Result<host_proof::Response, Problem> {
    let request = query.parse()?;

    let any_key = match owner(app, &request.host) {
        Owner::Server => true,
        // The client has reached this server, but has pinned a former key.
        _ if request.key == app.keys.identity.fingerprint() => false,
        Owner::Seed => return Ok(host_proof::Response::Seed),
        Owner::Unknown => return Ok(host_proof::Response::UnknownHost),
    };

    let identity = &app.keys.seed_identity;
    let Some(delegation) = app.service.delegation(&request.pins, &identity.public_key()).await? else {
        return Ok(host_proof::Response::UnknownPin);
    };

    let proof = request.prove(&identity.key, &delegation.tls_key, &delegation.signature, any_key);
    Ok(host_proof::Response::Proven(Box::new(proof)))
}

/// Returns whom a host belongs to. Ports are ignored, because a certificate is valid for all.
pub(crate) fn owner(app: &App, host: &Host) -> Owner {
    if !app.service.has_invited_seed() {
        return Owner::Server;
    }

    let clusters = app.service.cache().clusters();
    let seeds = clusters.values().flat_map(|cluster| &cluster.seeds);
    let seeds: Vec<&SeedRow> = seeds.filter(|seed| seed.approved && seed.addr.host == *host).collect();

    let sites = &app.links.linker.sites;
    if seeds.iter().any(|seed| seed.public_key.is_some() && sites.is_remote(seed)) {
        return Owner::Seed;
    }

    let config = app.controls.reloader().config();
    let proxied = app.keys.seed_identity.proxied.as_ref().map(|seed| &seed.host);
    let is_configured =
        [config.public_host.as_ref(), config.external_ip.as_ref(), proxied].contains(&Some(host));
    let is_local = match host {
        Host::Ip(ip) => machine_ips().contains(ip),
        Host::Dns(name) => name == "localhost",
    };

    // Any other seed is the operator's word. Verifying it may require a node to join through it.
    if is_configured || is_local || !seeds.is_empty() { Owner::Server } else { Owner::Unknown }
}
