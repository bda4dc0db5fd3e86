//! The README's program: greets the node `bob`, and prints its answer.

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let builder = meetpoint::Node::builder("https://127.0.0.1:8080").name("alice");
    let node = builder.join_token(std::env::var("JOIN_TOKEN")?).start().await?;
    let connection = node.connect_when_present("bob").await?;
    let (mut send, mut recv) = connection.open_bi().await?;
    send.write_all(b"hello").await?;
    send.finish()?;
    println!("bob answers {}", String::from_utf8(recv.read_to_end(1024).await?)?);
    node.leave().await;
    Ok(())
}
