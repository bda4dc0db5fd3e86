//! A speed test between two nodes, which can also be web pages or Node.js programs.
//!
//! Set `MEETPOINT_RENDEZVOUS` to the server's URL and `MEETPOINT_JOIN_TOKEN` to a join token, then
//! run:
//!
//! ```text
//! cargo run --release --features browsers --example speed -- serve
//! cargo run --release --features browsers --example speed -- download 10
//! ```
//!
//! The serving node and its service are both called `speed`. The first byte of a stream selects the
//! test.

use std::error::Error;
use std::time::Duration;
use std::{env, io};

use meetpoint::{Node, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

const NAME: &str = "speed";
const USAGE: &str = "usage: speed serve | speed download SECONDS | speed echo PEER";

/// The server returns all following bytes.
const ECHO: u8 = b'e';
/// The server sends zeros until the stream is closed.
const DOWNLOAD: u8 = b'd';
/// The server discards all following bytes, and reports their total each second as a big-endian
/// `u64`.
const UPLOAD: u8 = b'u';

const BUFFER_BYTES: usize = 64 * 1024;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A test continues after an outage of up to this length.
const PATH_LOSS_TIMEOUT: Duration = Duration::from_secs(600);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let variable = |name| env::var(name).map_err(|_| format!("{name} is not set"));
    let builder = Node::builder(variable("MEETPOINT_RENDEZVOUS")?)
        .name(format!("client-{}", std::process::id()))
        .join_token(variable("MEETPOINT_JOIN_TOKEN")?)
        .path_loss_timeout(PATH_LOSS_TIMEOUT);

    match (env::args().nth(1).as_deref(), env::args().nth(2)) {
        (Some("serve"), None) => serve(builder.name(NAME).listen(NAME).start().await?).await?,
        (Some("download"), Some(seconds)) => {
            let duration = Duration::try_from_secs_f64(seconds.parse()?)?;
            download(builder.start().await?, duration).await?;
        }
        (Some("echo"), Some(peer)) => echo(builder.start().await?, &peer).await?,
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

async fn serve(node: Node) -> io::Result<()> {
    let listener = node.listen(NAME)?;
    println!("ready");

    loop {
        let (stream, peer) = listener.accept().await?;
        tokio::spawn(async move {
            if let Err(error) = respond(stream).await {
                eprintln!("{}: {error}", peer.name);
            }
        });
    }
}

async fn respond(stream: Stream) -> io::Result<()> {
    let (mut reader, mut writer) = stream.into_split();
    let mut buffer = vec![0; BUFFER_BYTES];

    match reader.read_u8().await? {
        ECHO => {
            tokio::io::copy(&mut reader, &mut writer).await?;
        }
        DOWNLOAD => loop {
            writer.write_all(&buffer).await?;
        },
        UPLOAD => {
            let mut total = 0;
            let mut reports = tokio::time::interval(REPORT_INTERVAL);
            reports.tick().await;
            loop {
                tokio::select! {
                    _ = reports.tick() => writer.write_u64(total).await?,
                    len = reader.read(&mut buffer) => match len? {
                        0 => break,
                        len => total += len as u64,
                    },
                }
            }
        }
        other => return Err(io::Error::other(format!("unknown test {other:#04x}"))),
    }
    writer.shutdown().await
}

#[expect(clippy::cast_precision_loss, reason = "the total is far below 2^52")]
async fn download(node: Node, duration: Duration) -> io::Result<()> {
    let mut stream = node.dial(NAME, NAME).await?;
    stream.write_u8(DOWNLOAD).await?;

    let mut buffer = vec![0; BUFFER_BYTES];
    let mut total = 0;
    let started = Instant::now();
    while started.elapsed() < duration {
        total += stream.read_exact(&mut buffer).await?;
    }
    println!("{:.1} Mbit/s", 8e-6 * total as f64 / started.elapsed().as_secs_f64());

    drop(stream);
    node.leave().await;
    Ok(())
}

/// Sends a line from standard input to the peer, and prints the response.
async fn echo(node: Node, peer: &str) -> io::Result<()> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;

    let mut stream = node.dial(peer, NAME).await?;
    stream.write_u8(ECHO).await?;
    stream.write_all(line.as_bytes()).await?;
    stream.shutdown().await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    print!("{response}");

    node.leave().await;
    Ok(())
}
