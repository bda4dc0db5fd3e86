//! One Meetpoint member of the mesh, with the default settings.

mod workload;

use std::env;

use meetpoint::{Connection, Node, PathKind};

use crate::HarnessError;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Runs the commands of the workload until standard input is closed.
pub fn run() -> Result<(), HarnessError> {
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("a runtime"))?;
    runtime.block_on(workload::run()).map_err(|error| HarnessError::Unexpected(error.to_string()))
}

async fn start(number: u8) -> Outcome<Node> {
    let builder = Node::builder(env::var("MEETPOINT_RENDEZVOUS")?)
        .join_token(env::var("MEETPOINT_JOIN_TOKEN")?)
        .name(format!("member-{number}"));
    Ok(builder.start().await?)
}

async fn accept_all(node: Node) {
    while let Some(connection) = node.accept().await {
        tokio::spawn(workload::discard_datagrams(connection));
    }
}

async fn connect(node: &Node, number: u8) -> Outcome<Connection> {
    Ok(node.connect(format!("member-{number}")).await?)
}

fn is_direct(connection: &Connection) -> bool {
    connection.path().borrow().kind == PathKind::Direct
}
