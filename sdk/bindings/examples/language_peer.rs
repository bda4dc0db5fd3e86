//! The Rust peer of the cross-language test, which uses only the Rust SDK.
//!
//! `sdk/python/tests/test_language_pairs.py` describes the arguments and the exchange.

use std::env;
use std::error::Error;

use meetpoint::{Node, Stream};
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};

const SERVICE: &str = "echo";
const PAYLOAD_BYTES: usize = 2_000_000;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [url, token, name, peers @ ..] = &arguments[..] else {
        return Err("usage: language_peer URL TOKEN NAME [PEER]".into());
    };
    let node = Node::builder(url.as_str()).name(name).join_token(token).listen(SERVICE).start().await?;

    match peers.first() {
        Some(peer) => request(node.dial_when_present(peer, SERVICE).await?, name).await?,
        None => respond(node.listen(SERVICE)?.accept().await?.0).await?,
    }
    Ok(())
}

async fn respond(mut stream: Stream) -> io::Result<()> {
    let peer = stream.peer();
    stream.write_all(peer.name.as_bytes()).await?;

    let mut payload = Vec::new();
    stream.read_to_end(&mut payload).await?;
    stream.write_all(&payload).await
}

async fn request(mut stream: Stream, name: &str) -> io::Result<()> {
    let mut greeting = vec![0; name.len()];
    stream.read_exact(&mut greeting).await?;
    assert_eq!(greeting, name.as_bytes());

    let payload: Vec<u8> = (0..251).cycle().take(PAYLOAD_BYTES).collect();
    stream.write_all(&payload).await?;
    stream.shutdown().await?;

    let mut echo = Vec::new();
    stream.read_to_end(&mut echo).await?;
    assert!(echo == payload, "the echo of {} bytes differs from the payload", echo.len());
    Ok(())
}
