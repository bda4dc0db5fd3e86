//! The round trips that a new connection with one answer takes over an existing path, and those that lingering adds to `leave`.
//!
//! Two nodes of this process are behind port-restricted NATs, on a public network with a delay.

use std::error::Error;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint::{Builder, Connection, Node};
use meetpoint_lab::{Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::lab::runtime_on;

use super::HarnessError;
use super::program::program;
use meetpoint_test_support::harness::delay::{SlowSwitch, round_trip};
use meetpoint_test_support::harness::meter::machine;

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The number of nodes that leave, for each row.
const LEAVES: usize = 9;
/// The requests after which the answering side closes the connection, and after which it does not.
const CLOSE: &[u8] = b"close";
const STAY: &[u8] = b"stay";

/// The line and the number of measurements.
#[derive(Debug, Args)]
pub struct ConnectionsArgs {
    /// The round trip between the nodes, in milliseconds.
    #[arg(long, default_value_t = 40)]
    pub round_trip_ms: u64,
    /// Number of connections for each row.
    #[arg(long, default_value = "200")]
    pub connections: NonZeroUsize,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// Measures, and prints a table.
pub fn run(args: &ConnectionsArgs) -> Result<(), HarnessError> {
    let mut lab = Lab::new()?;
    let near = lab.node(NatKind::PortRestricted)?;
    let far = lab.node(NatKind::PortRestricted)?;
    let _switch = SlowSwitch::replace(&lab, Duration::from_millis(args.round_trip_ms) / 2, None)?;
    let trip = round_trip(&near, SERVER_ADDRS[0].into())?;
    let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let program = program(args.meetpoint.as_deref())?;
    let server = Server::on_the_internet_by(&program, &lab, &folder.path().join("data"), &[]);
    let builder = Node::builder(server.url()).join_token(server.join_token());
    let [near, far] = [&near, &far].map(runtime_on);
    far.spawn(serve(builder.clone().name("bob")));
    println!("A round trip takes {trip:.1?}. {}\n", machine());
    println!("| round trips | median | p99 |\n|---|---|---|");
    let measured = near.block_on(near.spawn(measure(builder.name("alice"), args.connections.get(), trip)));
    measured.map_err(Into::into).flatten().map_err(|error| HarnessError::Unexpected(error.to_string()))
}

async fn serve(builder: Builder) -> Outcome<()> {
    let node = builder.start().await?;
    while let Some(connection) = node.accept().await {
        tokio::spawn(async move {
            let (mut send, mut recv) = connection.accept_bi().await?;
            let request = recv.read_to_end(CLOSE.len()).await?;
            send.write_all(&request).await?;
            send.finish()?;
            if request != CLOSE {
                connection.closed().await;
            }
            Outcome::Ok(())
        });
    }
    Ok(())
}

async fn ask(node: &Node, request: &[u8]) -> Outcome<Connection> {
    let connection = node.connect_when_present("bob").await?;
    let (mut send, mut recv) = connection.open_bi().await?;
    send.write_all(request).await?;
    send.finish()?;
    recv.read_to_end(request.len()).await?;
    Ok(connection)
}

async fn measure(builder: Builder, connections: usize, trip: Duration) -> Outcome<()> {
    let node = builder.clone().start().await?;
    ask(&node, STAY).await?;
    for (row, request) in [("the caller closes", STAY), ("the peer closes", CLOSE)] {
        let mut times = Vec::new();
        for _ in 0..connections {
            let started = Instant::now();
            let connection = ask(&node, request).await?;
            times.push(started.elapsed());
            if request == CLOSE {
                connection.closed().await;
            }
        }
        print_row(&format!("a new connection and one answer; {row}"), times, trip);
    }
    node.leave().await;
    for (row, builder, message_len) in [
        ("`leave` with lingering off", builder.clone().linger(Duration::ZERO), 0),
        ("`leave` with no stream open", builder.clone(), 0),
        ("`leave` after 100 bytes", builder, 100),
    ] {
        let mut times = Vec::new();
        for _ in 0..LEAVES {
            times.push(time_leave(builder.clone(), message_len).await?);
        }
        print_row(row, times, trip);
    }
    Ok(())
}

async fn time_leave(builder: Builder, message_len: usize) -> Outcome<Duration> {
    let node = builder.start().await?;
    let connection = ask(&node, STAY).await?;
    if message_len > 0 {
        connection.open_uni().await?.write_all(&vec![0; message_len]).await?;
    }
    let started = Instant::now();
    node.leave().await;
    Ok(started.elapsed())
}

fn print_row(row: &str, mut times: Vec<Duration>, trip: Duration) {
    times.sort();
    let [median, p99] = [50, 99].map(|percent| times[times.len() * percent / 100].div_duration_f64(trip));
    println!("| {row} | {median:.1} | {p99:.1} |");
}
