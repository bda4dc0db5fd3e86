//! Forms or joins a cluster, and prints who comes and goes. On the first machine, and then on any other:
//!
//! ```text
//! export CLUSTER_SECRET=$(openssl rand -hex 32)
//! NODE_NAME=seed1 cargo run --example members
//! NODE_NAME=worker1 CLUSTER_SEEDS=seed1@192.168.1.10:4369 cargo run --example members
//! ```

use meetpoint_cluster::Builder;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Builder::from_env()?.start().await?;
    let mut watch = cluster.watch();
    while let Some(event) = watch.next().await {
        println!("{event:?}");
    }
    Ok(())
}
