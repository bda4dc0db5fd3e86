//! The example from the README: joins a cluster as `alice` and sends a message to `bob`.

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let token = std::env::var("JOIN_TOKEN")?;
    let builder = meetpoint::Node::builder("https://127.0.0.1:8080");
    let node = builder.name("alice").join_token(token).start().await?;

    let connection = node.connect_when_present("bob").await?;
    let (mut send, mut recv) = connection.open_bi().await?;
    send.write_all(b"hello").await?;
    send.finish()?;

    let reply = recv.read_to_end(1024).await?;
    println!("bob replied: {}", String::from_utf8(reply)?);

    node.leave().await;
    Ok(())
}
