//! The example from the README: exchanges a message with `bob`, and then reports the upgrade.

use meetpoint::{Event, Node};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let token = std::env::var("JOIN_TOKEN").map_err(|_| "JOIN_TOKEN is not set")?;
    let builder = Node::builder("https://127.0.0.1:8080");
    let node = builder.name("alice").join_token(token).start().await?;
    let mut events = node.events();

    let mut stream = node.dial_when_present("bob", "echo").await?;
    stream.write_all(b"hello").await?;
    stream.shutdown().await?;

    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    println!("bob replied: {reply}");

    while let Some(event) = events.next().await {
        match event {
            Event::ClusterChanged { effective } => println!("the cluster is now {effective}"),
            Event::Classified(result) => println!("reachability: {}", result.reachability()),
            _ => {}
        }
    }
    Ok(())
}
