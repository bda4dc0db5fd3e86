//! A chat room: what one member types, all others read. On the first machine, and then on any other:
//!
//! ```text
//! export CLUSTER_SECRET=$(openssl rand -hex 32)
//! NODE_NAME=ada cargo run --example chat
//! NODE_NAME=bea CLUSTER_SEEDS=ada@192.168.1.10:4369 cargo run --example chat
//! ```

use meetpoint_cluster::Builder;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Builder::from_env()?.start().await?;
    let mut room = cluster.subscribe("room").await?;
    let mut lines = BufReader::new(stdin()).lines();
    loop {
        tokio::select! {
            line = lines.next_line() => match line? {
                Some(line) => cluster.publish("room", format!("{}: {line}", cluster.node().name())).await?,
                None => break,
            },
            Some(message) = room.next() => println!("{}", String::from_utf8_lossy(&message.payload)),
        }
    }
    cluster.stop().await;
    Ok(())
}
