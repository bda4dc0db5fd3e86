//! A load test for a hub, which is one node that many peers connect to.
//!
//! Set `MEETPOINT_RENDEZVOUS` to the URL of a test server and `MEETPOINT_JOIN_TOKEN` to a join
//! token, then run:
//!
//! ```text
//! echo serve | cargo run --release --example hub_load
//! printf 'join 100\nping\n' | cargo run --release --example hub_load
//! ```
//!
//! The [`workload`] module describes the commands. All nodes use the default settings.

mod workload;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, process};

use meetpoint::{Builder, Connection, Node, NodeKey, PathKind, ServerState};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const HUB_NAME: &str = "hub";

/// A fixed key lets the hub restart with the same identity. A real hub must keep its key secret,
/// for example with `Builder::key_file`.
const HUB_KEY: [u8; 32] = [1; 32];

#[tokio::main]
async fn main() -> Outcome {
    workload::run().await
}

fn builder() -> Outcome<Builder> {
    let variable = |name| env::var(name).map_err(|_| format!("{name} is not set"));
    Ok(Node::builder(variable("MEETPOINT_RENDEZVOUS")?).join_token(variable("MEETPOINT_JOIN_TOKEN")?))
}

async fn start_hub() -> Outcome<Node> {
    let builder = builder()?.name(HUB_NAME).key(NodeKey::from_secret(&HUB_KEY));
    Ok(builder.start().await?)
}

async fn serve(hub: &Node) {
    while let Some(connection) = hub.accept().await {
        tokio::spawn(workload::respond(connection));
    }

    if let ServerState::Ended { reason } = &hub.state().borrow().server {
        eprintln!("{reason}");
    }
}

async fn start_peer() -> Outcome<Node> {
    static STARTED: AtomicUsize = AtomicUsize::new(0);

    let number = STARTED.fetch_add(1, Ordering::Relaxed);
    let builder = builder()?.name(format!("peer-{}-{number}", process::id()));
    Ok(builder.start().await?)
}

async fn connect(node: &Node) -> Outcome<Connection> {
    Ok(node.connect(HUB_NAME).await?)
}

fn is_direct(connection: &Connection) -> bool {
    connection.path().borrow().kind == PathKind::Direct
}

async fn leave(node: &Node) {
    node.leave().await;
}
