//! Round trips between two nodes behind symmetric NATs, which only the relay connects.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::{Builder, Connection, Node, PathKind};
use meetpoint_lab::{Lab, NatKind};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::lab::runtime_on;
use tokio::time::timeout;

use crate::HarnessError;
use crate::engine::{LOST_AFTER, Span, Tally};
use crate::servers::UNBOUNDED_FLAGS;
use crate::workload::{AUDIO_LEN, Figure, figures_of};
use meetpoint_test_support::harness::meter::{Meter, Stopwatch};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Starts a server and both nodes, and measures once. `data` is an empty directory.
pub(super) fn measure(
    program: &Path,
    args: &[String],
    data: &Path,
    span: Span,
) -> Result<Vec<Figure>, HarnessError> {
    let mut lab = Lab::new()?;
    let near = lab.node(NatKind::SymmetricRandom)?;
    let far = lab.node(NatKind::SymmetricRandom)?;
    let flags: Vec<&str> = args.iter().map(String::as_str).chain(UNBOUNDED_FLAGS).collect();
    let server = Server::public_by(program, &lab, &data.join("data"), &flags);
    let meter = Meter::new(server.process.id())?;
    let builder = Node::builder(server.url()).join_token(server.join_token());
    let [near, far] = [&near, &far].map(runtime_on);
    far.spawn(echo(builder.clone().name("bob")));
    let tally = near.block_on(near.spawn(call(builder.name("alice"), span, meter)))?;
    figures_of(
        &tally.map_err(|error| HarnessError::Unexpected(format!("two relayed nodes: {error}")))?,
        Some(&meter),
    )
}

async fn echo(builder: Builder) -> Outcome<()> {
    let node = builder.start().await?;
    let connection = node.accept().await.ok_or("the node has stopped")?;
    loop {
        connection.send_datagram(connection.read_datagram().await?)?;
    }
}

async fn call(builder: Builder, span: Span, meter: Meter) -> Outcome<Tally> {
    let node = builder.start().await?;
    let connection = timeout(STEP_TIMEOUT, node.connect_when_present("bob")).await??;
    let mut number = 0;
    round_trips(&connection, &mut number, span.warm_up).await?;
    let stopwatch = Stopwatch::start(Some(&meter))?;
    let mut tally = round_trips(&connection, &mut number, span.measured).await?;
    tally.lap = stopwatch.stop()?;
    let kind = connection.path().borrow().kind;
    if kind == PathKind::Relayed { Ok(tally) } else { Err("they found a direct path; run it again".into()) }
}

async fn round_trips(connection: &Connection, number: &mut u8, duration: Duration) -> Outcome<Tally> {
    let mut tally = Tally::default();
    let started = Instant::now();
    while started.elapsed() < duration {
        *number = number.wrapping_add(1);
        let request = Bytes::from(vec![*number; AUDIO_LEN]);
        let sent = Instant::now();
        connection.send_datagram(request.clone())?;
        loop {
            let Ok(answer) = timeout(LOST_AFTER, connection.read_datagram()).await else {
                tally.lost += 1;
                break;
            };
            if answer? == request {
                tally.latency.record(sent.elapsed());
                break;
            }
            tally.stray += 1;
        }
    }
    Ok(tally)
}
