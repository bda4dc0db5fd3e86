//! Runs a member of `meetpoint-bench mesh` over iroh.

#[path = "../../src/mesh/member/workload.rs"]
pub(crate) mod workload;

use iroh::endpoint::Connection;
use iroh::{EndpointAddr, SecretKey};

use crate::hub::{self, Node, is_direct};
use crate::{Outcome, PROTOCOL};

fn key(number: u8) -> SecretKey {
    SecretKey::from_bytes(&[number; 32])
}

async fn start(number: u8) -> Outcome<Node> {
    let node = hub::start(key(number)).await?;
    node.endpoint.online().await;
    Ok(node)
}

async fn accept_all(node: Node) {
    while let Some(incoming) = node.endpoint.accept().await {
        tokio::spawn(async move {
            if let Ok(connection) = incoming.await {
                workload::discard_datagrams(connection).await;
            }
        });
    }
}

async fn connect(node: &Node, number: u8) -> Outcome<Connection> {
    let peer = EndpointAddr::new(key(number).public()).with_relay_url(node.relay.clone());
    Ok(node.endpoint.connect(peer, PROTOCOL).await?)
}
