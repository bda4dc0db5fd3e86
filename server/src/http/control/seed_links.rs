//! HTTP endpoints for opening a link between a home server and a seed.
//!
//! A server can play either role. As a cluster's home server, it accepts links from that cluster's
//! seeds. As a seed for a cluster hosted elsewhere, it accepts links from the home server. The
//! requests do not carry a token, because both sides authenticate with their keys during the link
//! handshake.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{CONNECTION, UPGRADE};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use futures_util::FutureExt as _;
use tokio_util::either::Either;
use tracing::{debug, info, warn};

use crate::http::App;
use crate::http::listener::arrival::{Arrival, Security};
use crate::http::listener::handoff::Handoff;
use crate::http::middleware::extract::Path;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::relay::seed_link::LinkError;
use crate::relay::seed_link::homes::{Homes, guest_secret};
use crate::relay::seed_link::transport::{
    PROTOCOL, Transport, is_requested, path_at_home, path_at_seed, switching_protocols, upgraded,
};
use crate::seeds::linker::{AcceptClient, Linker};
use crate::service::{Foreign, ServiceError};

/// This server's links in both roles: as a home server, and as a seed.
pub(crate) struct Links {
    /// The links to this server's seeds.
    pub(crate) linker: Arc<Linker>,
    /// The links to the home servers of foreign clusters.
    pub(crate) homes: Homes,
}

/// Passes the clients of seeds to the listener. They have to use TLS, which ends here and not at the seed.
pub(crate) fn accept_client(handoff: Handoff<Arrival>) -> AcceptClient {
    Box::new(move |stream, source, hop| {
        let handoff = handoff.clone();
        let wire = Either::Right(Box::new(stream) as _);
        let arrival =
            Arrival { wire, security: Security::Handshake, source, at: None, via: None, hop: Some(hop) };
        // Sending fails only if the server shuts down.
        async move { drop(handoff.listener().await.send(arrival).await) }.boxed()
    })
}

pub(crate) fn routes() -> Router<App> {
    Router::new()
        .route(&path_at_home("{cluster}"), get(of_seed))
        .route(&path_at_seed("{cluster}"), get(of_home))
}

async fn of_seed(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(cluster): Path<String>,
    request: Request,
) -> Result<Response, Response> {
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;
    let cluster = app.service.cluster(&cluster).map_err(|error| Problem::from(error).into_response())?;
    let linker = Arc::clone(&app.links.linker);
    Ok(accept(&app, request, move |transport| async move {
        linker.serve(&cluster.name, transport, source.ip().to_canonical(), None).await
    }))
}

async fn of_home(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(cluster): Path<String>,
    request: Request,
) -> Result<Response, Response> {
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;
    let foreign = cluster.parse().ok().and_then(|name| app.service.cache().foreign().get(&name).cloned());
    let foreign = foreign.ok_or_else(|| Problem::from(ServiceError::UnknownCluster).into_response())?;
    Ok(accept(&app.clone(), request, move |transport| serve_home(app, foreign, transport)))
}

/// Serves a link in a task of its own, until the server shuts down.
fn accept<F>(app: &App, mut request: Request, serve: impl FnOnce(Transport) -> F + Send + 'static) -> Response
where
    F: Future<Output = Result<(), LinkError>> + Send,
{
    if !is_requested(request.headers()) {
        let headers = [(CONNECTION, "upgrade"), (UPGRADE, PROTOCOL)];
        let detail = format!("missing `Upgrade: {PROTOCOL}` header; a proxy may have removed it");
        return (headers, Problem::new(ProblemCode::UpgradeRequired, detail)).into_response();
    }

    let upgrade = hyper::upgrade::on(&mut request);
    let link = async move { serve(upgraded(upgrade).await?).await };
    let link = link.map(|ended| ended.unwrap_or_else(|error| debug!(%error, "seed link closed")));
    app.lifecycle.tasks.spawn(app.lifecycle.shutdown.clone().run_until_cancelled_owned(Box::pin(link)));
    switching_protocols()
}

/// Lends STUN and the relay to a foreign cluster's home server, while that cluster is served here.
async fn serve_home(app: App, cluster: Arc<Foreign>, transport: Transport) -> Result<(), LinkError> {
    let homes = &app.links.homes;
    let cache = app.service.cache();
    let greeted = homes.greet(transport, cluster.home, |_| None).await?;
    let is_removed = |(): &()| cache.foreign().get(&cluster.name).is_none_or(|now| now.home != cluster.home);
    let secret = guest_secret(&homes.key, &cluster.home).map_err(std::io::Error::other)?;
    if is_removed(&()) || !cache.accept_link_secret(cluster.home, secret) {
        warn!(
            cluster = %cluster.name,
            "rejected link from home server: either the cluster was removed or the limit on linked \
             home servers has been reached"
        );
        return Ok(());
    }
    info!(cluster = %cluster.name, "link to home server established");
    let mut changes = cache.watch_clusters();
    tokio::select! {
        ended = homes.serve(greeted) => Ok(ended?),
        () = changes.wait_for(is_removed).map(drop) => Ok(()),
    }
}
