//! The public ports while another server leads: passes the connections of visitors on to the leader's ingress, unchanged.

use std::io;
use std::sync::Weak;
use std::time::Duration;

use meetpoint_ingress::{Ends, Entrypoint, Ingress, Wire};
use meetpoint_io::tasks::Tasks;
use meetpoint_raft::Channel;
use meetpoint_relay::ConnectionLimiter;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::debug;

use super::leader_proxy::{LeaderLink, LeaderProxy};
use crate::addons::publish::publishing::PublicSockets;
use crate::config::ServeConfig;
use crate::net::trusted_proxies::TrustedProxies;

/// The visitors that one server passes on at a time.
const MAX_VISITORS: usize = 8_192;
/// How long a visitor waits for a leader, and for its ingress.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const BUFFER_BYTES: usize = 16 * 1024;
/// The first byte of a visitor's header. No header of a client begins with it, so a server that has no ingress refuses the stream, and does
/// not take the visitor for a client of its REST interface.
const VISITOR_MARK: u8 = 0x7F;

/// Passes visitors on until it is dropped. `proxy` is for visitors alone, so that their downloads delay no control message.
pub(super) async fn pass_on(
    config: &ServeConfig,
    sockets: &PublicSockets,
    proxy: LeaderProxy,
    tasks: &Tasks,
) {
    let per_source = config.public.as_ref().map_or(0, |public| public.requests_per_source);
    let limiter = ConnectionLimiter::new(MAX_VISITORS, Ingress::max_connections_per_source(per_source));
    let proxies = TrustedProxies::new(config.access_limits.trusted_proxies.clone());
    let front = sockets.front(config);
    let admit = |entrypoint, tcp, ends: Ends| {
        let Ok(permit) = limiter.acquire(front.source(entrypoint, ends)) else { return };
        let proxy = proxy.clone();
        tasks.spawn("visitor", async move {
            if let Err(error) = pass_on_one(&proxy, entrypoint, tcp, ends).await {
                debug!(visitor = %ends.visitor, %error, "forwarded visitor connection closed");
            }
            drop(permit);
        });
    };
    match sockets.accept(&proxies, admit).await {}
}

async fn pass_on_one(
    proxy: &LeaderProxy,
    entrypoint: Entrypoint,
    mut tcp: TcpStream,
    ends: Ends,
) -> io::Result<()> {
    let LeaderLink { opener, over, .. } = timeout(LEADER_TIMEOUT, proxy.any_link()).await?;
    let mut to_leader = opener.open().await?;
    let header = postcard::to_vec(&(VISITOR_MARK, entrypoint, ends)).map_err(io::Error::other)?;
    Channel::on(&mut to_leader).send_frame(&header).await?;
    let copy = copy_bidirectional_with_sizes(&mut tcp, &mut to_leader, BUFFER_BYTES, BUFFER_BYTES);
    over.run_until_cancelled(copy).await.transpose().map(drop)
}

/// Reads the first frame of a stream, if it is that of a visitor.
pub(super) fn header(frame: &[u8]) -> Option<(Entrypoint, Ends)> {
    postcard::from_bytes(frame.strip_prefix(&[VISITOR_MARK])?).ok()
}

/// The leader's end: gives a visitor to the ingress. Waits for the ingress while this server begins to lead.
pub(super) async fn receive(
    wire: Wire,
    (entrypoint, ends): (Entrypoint, Ends),
    mut ingresses: watch::Receiver<Weak<Ingress>>,
) {
    let ingress = timeout(LEADER_TIMEOUT, ingresses.wait_for(|ingress| ingress.strong_count() > 0)).await;
    if let Some(ingress) = ingress.ok().and_then(Result::ok).and_then(|ingress| Weak::upgrade(&ingress)) {
        ingress.admit(entrypoint, wire, ends);
    }
}
