//! Settings that all members share: prints them whenever they change, and changes one if `key=value` is given.
//!
//! ```text
//! export CLUSTER_SECRET=$(openssl rand -hex 32)
//! NODE_NAME=ada cargo run --example config -- version=2.1
//! NODE_NAME=bea CLUSTER_SEEDS=ada@192.168.1.10:4369 cargo run --example config
//! ```

use meetpoint_cluster::Builder;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Builder::from_env()?.start().await?;
    let mut changes = cluster.state().watch();
    for argument in std::env::args().skip(1) {
        let (key, value) = argument.split_once('=').ok_or("key=value")?;
        cluster.state().set(key, value.to_owned()).await?;
    }
    loop {
        let (key, value) = changes.recv().await?;
        match value {
            Some(value) => println!("{key}={}", String::from_utf8_lossy(&value)),
            None => println!("{key} is gone"),
        }
    }
}
