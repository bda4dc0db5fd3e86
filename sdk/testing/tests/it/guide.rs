//! A service that converts text to uppercase, and its client.

use std::io;

use meetpoint::{Listener, Node, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Handles requests until the node shuts down, and then returns the reason.
pub async fn serve(listener: Listener) -> io::Result<()> {
    loop {
        let (stream, _peer) = listener.accept().await?;
        tokio::spawn(respond(stream));
    }
}

async fn respond(mut stream: Stream) -> io::Result<()> {
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;

    stream.write_all(text.to_uppercase().as_bytes()).await?;
    stream.shutdown().await
}

/// Sends text to a peer and returns its response.
pub async fn shout(node: &Node, peer: &str, text: &str) -> io::Result<String> {
    let mut stream = node.dial(peer, "shout").await?;
    stream.write_all(text.as_bytes()).await?;
    stream.shutdown().await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

#[cfg(test)]
mod tests;
