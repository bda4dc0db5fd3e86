//! Measures a topic with many subscribers, and a stream as long as a file.
//!
//! All members run in this process, over loopback. A topic's message goes by way of other members, so what its publisher sends is
//! counted by its own counters.

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use meetpoint::Node;
use meetpoint_cluster::{Cluster, Subscription};
use meetpoint_test_support::binary::Server;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::contestant::failed;
use crate::HarnessError;
use crate::program::program;
use meetpoint_test_support::harness::meter::{Meter, machine};

/// Time between two messages of the topic.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(50);
const CHUNK_LEN: usize = 256 << 10;

/// `meetpoint-bench spread`.
#[derive(Debug, Args)]
pub struct SpreadArgs {
    /// Members that have subscribed.
    #[arg(long, default_value_t = 50)]
    subscribers: usize,
    /// Messages to all of them.
    #[arg(long, default_value_t = 100)]
    messages: usize,
    /// Bytes of such a message.
    #[arg(long, default_value_t = 1_024, value_name = "BYTES")]
    size: usize,
    /// Bytes of the stream between two members.
    #[arg(long, default_value_t = 1 << 30, value_name = "BYTES")]
    stream: u64,
}

/// Runs the benchmark and prints the results.
///
/// # Errors
/// If the members do not find each other, or something does not arrive.
pub fn run(args: &SpreadArgs) -> Result<(), HarnessError> {
    println!("{}\n", machine());
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
    runtime.block_on(async {
        let data = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
        let server = Server::on_loopback_by(&program(None)?, &data.path().join("data"), &[]);
        let mut members = Vec::new();
        for number in 0..=args.subscribers {
            let builder = Node::builder(server.url()).name(format!("member{number}"));
            let node = builder.join_token(server.join_token()).start().await.map_err(failed)?;
            members.push(Cluster::start(node).map_err(failed)?);
        }
        for member in &members {
            let mut watch = member.watch();
            while member.alive().len() < members.len() {
                watch.next().await;
            }
        }
        topic(args, &members).await?;
        streams(args, &members).await
    })
}

async fn topic(args: &SpreadArgs, members: &[Cluster]) -> Result<(), HarnessError> {
    let [publisher, others @ ..] = members else { return Ok(()) };
    let mut subscriptions: Vec<Subscription> = Vec::new();
    for member in others {
        subscriptions.push(member.subscribe("news").await.map_err(failed)?);
    }
    let payload = Bytes::from(vec![7; args.size]);
    let sent = || publisher.message_counters().sent_bytes.iter().sum::<u64>();
    let (mut times, mut before) = (Vec::new(), 0);
    // The first messages build the broadcast tree.
    for number in 0..2 * args.messages {
        if number == args.messages {
            (times, before) = (Vec::new(), sent());
        }
        let began = Instant::now();
        publisher.publish("news", payload.clone()).await.map_err(failed)?;
        for subscription in &mut subscriptions {
            subscription.next().await.ok_or_else(|| failed("a member has ended"))?;
        }
        times.push(began.elapsed());
        tokio::time::sleep(PUBLISH_INTERVAL).await;
    }
    times.sort();
    let out = (sent() - before) as f64 / (args.messages * args.size) as f64;
    let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
    println!("{} bytes to {} subscribers: the publisher sends {out:.1} times that", args.size, others.len());
    println!("all have it after {median:.1?} in the median, {longest:.1?} at most");
    Ok(())
}

/// Sends the same bytes by [`Cluster::send_stream`] and on a plain QUIC stream, in turn.
async fn streams(args: &SpreadArgs, members: &[Cluster]) -> Result<(), HarnessError> {
    let [from, to, ..] = members else { return Ok(()) };
    let mut incoming = to.receive_streams("file").map_err(failed)?;
    tokio::spawn(async move {
        while let Some(mut stream) = incoming.next().await {
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
            stream.done().await;
        }
    });
    let protocols = [from, to].map(|member| member.node().protocol("plain/1").map_err(failed));
    let [here, there] = protocols;
    let (here, there) = (here?, there?);
    tokio::spawn(async move {
        while let Some(connection) = there.accept().await {
            while let Ok((mut send, mut recv)) = connection.accept_bi().await {
                let _ = tokio::io::copy(&mut recv, &mut tokio::io::sink()).await;
                let _ = send.write_all(b"!").await;
                let _ = send.finish();
            }
        }
    });
    let connection = here.connect("member1").await.map_err(failed)?;
    let meter = Meter::new(std::process::id())?;
    for _ in 0..3 {
        let (began, cpu) = (Instant::now(), meter.cpu()?);
        let zeros = tokio::io::repeat(0).take(args.stream);
        from.send_stream("member1", "file", zeros, |_| {}).await.map_err(failed)?;
        tell("send_stream", args.stream, began.elapsed(), meter.cpu()? - cpu);

        let (began, cpu) = (Instant::now(), meter.cpu()?);
        let (mut send, mut recv) = connection.open_bi().await.map_err(failed)?;
        let chunk = Bytes::from(vec![0; CHUNK_LEN]);
        for _ in 0..args.stream / CHUNK_LEN as u64 {
            send.write_chunk(chunk.clone()).await.map_err(failed)?;
        }
        send.shutdown().await.map_err(HarnessError::io("the stream"))?;
        recv.read_to_end(1).await.map_err(failed)?;
        tell("plain QUIC stream", args.stream, began.elapsed(), meter.cpu()? - cpu);
    }
    Ok(())
}

fn tell(name: &str, len: u64, took: Duration, cpu: Duration) {
    let megabytes = len as f64 / 1e6;
    println!(
        "{name}: {:.0} MB/s, {:.2} ms of processor time each MB",
        megabytes / took.as_secs_f64(),
        cpu.as_secs_f64() * 1e3 / megabytes
    );
}
