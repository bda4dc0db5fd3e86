//! Measures what Meetpoint's own layers cost, by comparing it with plain quinn on a LAN.
//!
//! Both ends run in this process, each on its own thread and host. Both contestants use their
//! default settings, and take turns within each round.

mod plain;

use std::error::Error;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint::{Builder, Node, PathKind};
use meetpoint_lab::{Lab, NatKind};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::harness::meter::machine;
use meetpoint_test_support::lab::runtime_on;
use quinn::{RecvStream, SendStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::HarnessError;
use super::compare::Series;
use super::program::program;
use super::table::medians;
use super::workload::figure;

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// The length of each request and response.
const MESSAGE_LEN: usize = 64;
/// The number of requests that are in progress concurrently, each on a new stream.
const CONCURRENT_REQUESTS: usize = 64;

/// The arguments of `meetpoint-bench overhead`.
#[derive(Debug, Args)]
pub struct OverheadArgs {
    /// The duration of each measurement.
    #[arg(long, default_value_t = 300, value_name = "MS")]
    pub millis: u64,
    /// How often each contestant is measured.
    #[arg(long, default_value_t = 21)]
    pub rounds: usize,
    /// The server binary. Defaults to `meetpoint` in the directory of this binary.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

#[derive(Clone)]
enum Connection {
    Plain(quinn::Connection),
    Meetpoint(meetpoint::Connection),
}

impl Connection {
    async fn open(&self) -> Outcome<(SendStream, RecvStream)> {
        match self {
            Self::Plain(connection) => Ok(connection.open_bi().await?),
            Self::Meetpoint(connection) => Ok(connection.open_bi().await?),
        }
    }

    async fn accept(&self) -> Outcome<(SendStream, RecvStream)> {
        match self {
            Self::Plain(connection) => Ok(connection.accept_bi().await?),
            Self::Meetpoint(connection) => Ok(connection.accept_bi().await?),
        }
    }
}

/// Prints the rates of both contestants, and their ratio within each round.
pub fn run(args: &OverheadArgs) -> Result<(), HarnessError> {
    let mut lab = Lab::new()?;
    let mut gateway = lab.gateway(NatKind::PortRestricted)?;
    let near = lab.host_behind(&mut gateway)?;
    let far = lab.host_behind(&mut gateway)?;

    let directory = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let program = program(args.meetpoint.as_deref())?;
    let server = Server::public_by(&program, &lab, &directory.path().join("data"), &[]);
    let builder = Node::builder(server.url()).join_token(server.join_token());

    let client = runtime_on(&near);
    let service = runtime_on(&far);
    let listener = run_on(&service, plain::listen(far.addr()))?;
    let plain = run_on(&client, plain::connect(listener))?;
    service.spawn(listen(builder.clone().name("service")));
    let (_node, meetpoint) = run_on(&client, connect(builder.name("client")))?;

    let duration = Duration::from_millis(args.millis);
    let mut rows =
        ["Plain quinn", "Meetpoint", "Ratio"].map(|name| Series { name: name.into(), rounds: vec![] });
    for _ in 0..args.rounds {
        let trips = [&plain, &meetpoint].map(|one| run_on(&client, round_trips(one.clone(), duration)));
        let requests = [&plain, &meetpoint].map(|one| run_on(&client, requests(one.clone(), duration)));

        let figures = with_ratio(trips)?.into_iter().zip(with_ratio(requests)?);
        for ((row, (trips, requests)), decimals) in rows.iter_mut().zip(figures).zip([0, 0, 2]) {
            row.rounds.push(vec![
                figure("round trips/s", trips, decimals),
                figure("requests/s", requests, decimals),
            ]);
        }
    }

    println!("{}\n\n{}", machine(), medians("Overhead", &rows));
    Ok(())
}

fn with_ratio([plain, meetpoint]: [Result<f64, HarnessError>; 2]) -> Result<[f64; 3], HarnessError> {
    let plain = plain?;
    let meetpoint = meetpoint?;
    Ok([plain, meetpoint, meetpoint / plain])
}

/// Runs a future on the runtime's own thread, which is inside its host's network namespace.
fn run_on<T: Send + 'static>(
    runtime: &Runtime,
    future: impl Future<Output = Outcome<T>> + Send + 'static,
) -> Result<T, HarnessError> {
    runtime.block_on(runtime.spawn(future))?.map_err(|error| HarnessError::Unexpected(error.to_string()))
}

async fn listen(builder: Builder) -> Outcome {
    let node = builder.start().await?;
    let connection = node.accept().await.ok_or("the node has shut down")?;
    serve(Connection::Meetpoint(connection)).await
}

async fn connect(builder: Builder) -> Outcome<(Node, Connection)> {
    let node = builder.start().await?;
    let connection = node.connect_when_present("service").await?;
    connection.path().wait_for(|path| path.kind == PathKind::Direct).await?;

    Ok((node, Connection::Meetpoint(connection)))
}

/// Echoes the data of each stream.
async fn serve(connection: Connection) -> Outcome {
    loop {
        let (mut send, mut recv) = connection.accept().await?;

        tokio::spawn(async move {
            let mut buffer = [0; MESSAGE_LEN];
            while let Some(len) = recv.read(&mut buffer).await? {
                send.write_all(&buffer[..len]).await?;
            }
            Outcome::Ok(())
        });
    }
}

/// Returns the rate of consecutive round trips on one stream.
async fn round_trips(connection: Connection, duration: Duration) -> Outcome<f64> {
    let (mut send, mut recv) = connection.open().await?;
    let mut message = [0; MESSAGE_LEN];
    let started = Instant::now();
    let mut count: u32 = 0;

    while started.elapsed() < duration {
        send.write_all(&message).await?;
        recv.read_exact(&mut message).await?;
        count += 1;
    }

    Ok(f64::from(count) / started.elapsed().as_secs_f64())
}

/// Returns the rate of concurrent requests.
async fn requests(connection: Connection, duration: Duration) -> Outcome<f64> {
    let started = Instant::now();
    let clients: JoinSet<_> =
        (0..CONCURRENT_REQUESTS).map(|_| request_until(connection.clone(), started + duration)).collect();

    let count: u32 = clients.join_all().await.into_iter().sum::<Outcome<_>>()?;
    Ok(f64::from(count) / started.elapsed().as_secs_f64())
}

async fn request_until(connection: Connection, end: Instant) -> Outcome<u32> {
    let mut count = 0;

    while Instant::now() < end {
        let (mut send, mut recv) = connection.open().await?;
        send.write_all(&[0; MESSAGE_LEN]).await?;
        send.finish()?;

        if recv.read_to_end(MESSAGE_LEN).await?.len() < MESSAGE_LEN {
            return Err("a response is incomplete".into());
        }
        count += 1;
    }

    Ok(count)
}
