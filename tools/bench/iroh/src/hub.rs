//! Runs the workload of the SDK's `hub_load` example over iroh.

#[path = "../../../../sdk/examples/hub_load/workload.rs"]
pub(crate) mod workload;

use std::net::SocketAddr;

use iroh::endpoint::Connection;
use iroh::{Endpoint, EndpointAddr, RelayUrl, SecretKey};

use crate::{OFFER_KEY, Outcome, PROTOCOL, bind};

#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) endpoint: Endpoint,
    pub(crate) relay: RelayUrl,
}

pub(crate) async fn start(key: SecretKey) -> Outcome<Node> {
    let address: SocketAddr = std::env::var("BENCH_RELAY").map_err(|_| "BENCH_RELAY is not set")?.parse()?;
    let (endpoint, relay) = bind(address, key).await?;
    Ok(Node { endpoint, relay })
}

async fn start_hub() -> Outcome<Node> {
    let hub = start(SecretKey::from_bytes(&OFFER_KEY)).await?;
    hub.endpoint.online().await;
    Ok(hub)
}

async fn serve(hub: &Node) {
    while let Some(incoming) = hub.endpoint.accept().await {
        // The handshake has its own task, so that an idle connection does not retain its memory.
        tokio::spawn(async move {
            if let Ok(connection) = incoming.await {
                tokio::spawn(workload::respond(connection));
            }
        });
    }
}

async fn start_peer() -> Outcome<Node> {
    start(SecretKey::generate()).await
}

async fn connect(node: &Node) -> Outcome<Connection> {
    let hub =
        EndpointAddr::new(SecretKey::from_bytes(&OFFER_KEY).public()).with_relay_url(node.relay.clone());
    Ok(node.endpoint.connect(hub, PROTOCOL).await?)
}

pub(crate) fn is_direct(connection: &Connection) -> bool {
    connection.paths().iter().any(|path| path.is_selected() && path.is_ip())
}

async fn leave(node: &Node) {
    node.endpoint.close().await;
}
