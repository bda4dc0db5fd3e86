//! Endpoint that lets other servers verify that a given seed address really belongs to this server.

mod query;

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::http::header::HOST;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use meetpoint_broker::Site;
use meetpoint_proto::id::Nonce;
use serde::Serialize;
use utoipa::ToSchema;

use self::query::ProofQuery;
use crate::http::App;
use crate::http::listener::serve::ArrivedAt;
use crate::http::middleware::extract::Query;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::broker_channel::Via;

/// Proof that the server at the requested address owns a seed key.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedProof {
    /// This server's seed key.
    public_key: String,
    /// The signature over the nonce, the seed key and the address.
    signature: String,
    /// The public keys of all clusters that this server serves, either as the home server or as a
    /// foreign server.
    cluster_keys: Vec<String>,
}

/// Whether the address is that of a public seed which leads here. A request that was sent to a seed which the operator has
/// registered shows that by arriving, as it does through the NAT of a cloud or of Docker.
fn is_seed(app: &App, at: SocketAddr, headers: &HeaderMap) -> bool {
    let sites = &app.links.linker.sites;
    let was_sent_there = headers.get(HOST).is_some_and(|host| *host == at.to_string());
    app.service.cache().clusters().values().any(|cluster| {
        sites
            .seed_at(cluster, at)
            .is_some_and(|seed| was_sent_there || sites.routes_to_this_server(cluster, seed))
    })
}

fn cluster_keys(app: &App) -> Vec<String> {
    let own = app.service.cache().clusters();
    let foreign = app.service.cache().foreign();
    let keys = own.values().map(|own| own.public_key()).chain(foreign.values().map(|foreign| foreign.home));
    keys.map(|key| key.to_string()).collect()
}

fn is_site(site: &Site, ip: IpAddr) -> bool {
    site.relay.ips.contains(&ip) || site.stun.iter().any(|stun| stun.primary.ip() == ip)
}

/// Prove that this server is the seed at an address
///
/// The server signs the nonce and the address with its seed key. The public key is also available
/// from `/v1/status`.
#[utoipa::path(
    get, path = "/v1/seed-proof", tag = "seeds", operation_id = "prove_seed",
    params(ProofQuery),
    responses(
        (status = OK, body = SeedProof, description = "The signed proof"),
        (status = "default", body = Problem, content_type = "application/problem+json", description = "The request was rejected. The status is 421 if the server does not recognize the address as its own")
    )
)]
pub(crate) async fn prove(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Extension(ArrivedAt(arrived_at)): Extension<ArrivedAt>,
    via: Option<Extension<Via>>,
    headers: HeaderMap,
    Query(question): Query<ProofQuery>,
) -> Result<Json<SeedProof>, Response> {
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;
    let bad = |detail: String| Problem::new(ProblemCode::BadQuery, detail).into_response();
    let nonce: Nonce = question.nonce.parse().map_err(|error| bad(format!("nonce: {error}")))?;
    let at: SocketAddr =
        question.at.parse().map_err(|_| bad("at: expected IP:PORT, or [IP]:PORT for IPv6".to_owned()))?;
    // Servers that share a registry share one seed key. Behind a NAT, a server's address is known from its STUN and relay addresses.
    let is_others = via.is_some_and(|Extension(via)| is_site(&via.site, at.ip()));
    let arrived_at = if is_others || is_seed(&app, at, &headers) { at } else { arrived_at };
    let proof = app.keys.seed_identity.prove(&nonce, at, arrived_at).ok_or_else(|| {
        let detail = format!("this server does not recognize {at} as one of its addresses");
        Problem::new(ProblemCode::NotHere, detail).into_response()
    })?;
    Ok(Json(SeedProof {
        public_key: proof.public_key.to_string(),
        signature: proof.signature.to_string(),
        cluster_keys: cluster_keys(&app),
    }))
}
