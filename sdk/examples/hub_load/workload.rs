//! Runs commands from standard input, one per line.
//!
//! | Command | Effect |
//! |---|---|
//! | `serve` | Starts the hub, and serves peers until the process is killed. |
//! | `join COUNT` | Starts more peers. Each connects, sends a request and stays connected. |
//! | `visit COUNT` | Like `join`, but each peer leaves after its request. |
//! | `ping` | Each peer sends a request on its existing connection. |
//! | `upload BYTES` | Each peer sends a request of this size. |
//! | `reconnect` | Each peer waits until its connection closes, and then connects again. |
//!
//! A command prints `direct` or `relayed` for each successful request, `error MESSAGE` for each
//! failure, and finally `done`.
//!
//! `tools/bench/iroh` compiles this file too, so that both libraries do the same work. Everything
//! that is specific to one library belongs in the parent module.

use std::error::Error;
use std::time::Duration;
use std::{io, iter};

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{Connection, Node, Outcome, connect, is_direct, leave, serve, start_hub, start_peer};

/// Longer than the libraries' own timeouts, so that their error messages are reported.
const TIMEOUT: Duration = Duration::from_secs(60);

const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

/// After this many consecutive failures, a command skips the operations that it has not started.
const MAX_CONSECUTIVE_FAILURES: usize = 3;

/// All peers of a process share an IP address, and servers limit the request rate of an address.
const JOIN: Pace = Pace { concurrency: 2, interval: Duration::from_millis(100), timeout: TIMEOUT };
const VISIT: Pace = Pace { concurrency: 4, ..JOIN };
const UPLOAD: Pace = Pace { interval: Duration::ZERO, ..JOIN };
const PING: Pace = Pace { concurrency: usize::MAX, interval: Duration::from_millis(20), timeout: TIMEOUT };
const RECONNECT: Pace = Pace { interval: Duration::ZERO, timeout: Duration::from_secs(180), ..PING };

static ZEROS: [u8; 16 * 1024] = [0; 16 * 1024];

/// How the operations of one command are scheduled.
#[derive(Clone, Copy)]
struct Pace {
    concurrency: usize,
    /// The minimum time between the starts of two operations.
    interval: Duration,
    timeout: Duration,
}

struct Peer {
    connection: Connection,
    node: Node,
}

/// Runs commands until standard input is closed. Blocks the calling thread between commands.
pub(crate) async fn run() -> Outcome {
    let mut peers: Vec<Peer> = Vec::new();

    for line in io::stdin().lines() {
        let line = line?;
        match line.split_once(' ').unwrap_or((line.as_str(), "")) {
            ("serve", "") => {
                let hub = start_hub().await?;
                println!("done");
                serve(&hub).await;
                return Err("the hub has shut down".into());
            }
            ("join", count) => {
                peers.extend(run_all(JOIN, iter::repeat_with(join).take(count.parse()?)).await?);
            }
            ("visit", count) => {
                run_all(VISIT, iter::repeat_with(visit).take(count.parse()?)).await?;
            }
            ("ping", "") => {
                run_all(PING, peers.iter().map(|peer| request(peer.connection.clone(), 1))).await?;
            }
            ("upload", bytes) => {
                let bytes: usize = bytes.parse()?;
                run_all(UPLOAD, peers.iter().map(|peer| request(peer.connection.clone(), bytes))).await?;
            }
            ("reconnect", "") => peers = run_all(RECONNECT, peers.into_iter().map(reconnect)).await?,
            _ => return Err(format!("unknown command {line:?}").into()),
        }
        println!("done");
    }
    Ok(())
}

/// Reads each request of one peer, and responds with its length.
pub(super) async fn respond(connection: Connection) -> Outcome {
    loop {
        let (mut send, mut recv) = connection.accept_bi().await?;
        let len = tokio::io::copy(&mut recv, &mut tokio::io::sink()).await?;

        send.write_all(&len.to_be_bytes()).await?;
        send.finish()?;
    }
}

/// Runs the operations, prints their errors, and returns the results of the successful ones.
async fn run_all<T, F>(pace: Pace, operations: impl Iterator<Item = F>) -> Outcome<Vec<T>>
where
    T: Send + 'static,
    F: Future<Output = Outcome<T>> + Send + 'static,
{
    let mut running: JoinSet<Option<T>> = JoinSet::new();
    let mut results = Vec::new();
    let mut failures = 0;

    for operation in operations {
        if running.len() >= pace.concurrency {
            let result = running.join_next().await.transpose()?.flatten();
            failures = if result.is_some() { 0 } else { failures + 1 };
            results.push(result);
        }
        if failures >= MAX_CONSECUTIVE_FAILURES {
            break;
        }

        let operation = timeout(pace.timeout, Box::pin(operation));
        running.spawn(async move {
            let result = operation.await.unwrap_or_else(|_| Err("the load test's timeout expired".into()));
            result.inspect_err(|error| report("failed", &**error)).ok()
        });
        if !pace.interval.is_zero() {
            sleep(pace.interval).await;
        }
    }

    results.extend(running.join_all().await);
    Ok(results.into_iter().flatten().collect())
}

async fn join() -> Outcome<Peer> {
    let node = start_peer().await?;
    let connection = connect_and_ping(&node).await?;
    Ok(Peer { connection, node })
}

async fn visit() -> Outcome {
    let peer = join().await?;
    leave(&peer.node).await;
    Ok(())
}

async fn reconnect(peer: Peer) -> Outcome<Peer> {
    let Peer { connection, node } = peer;
    let reason = connection.closed().await;
    report("disconnected", &reason);
    drop(connection);

    loop {
        let result = connect_and_ping(&node).await;
        match result {
            Ok(connection) => return Ok(Peer { connection, node }),
            Err(error) => report("retrying", &*error),
        }
        sleep(RECONNECT_PAUSE).await;
    }
}

async fn connect_and_ping(node: &Node) -> Outcome<Connection> {
    let connection = connect(node).await?;
    request(connection.clone(), 1).await?;
    Ok(connection)
}

async fn request(connection: Connection, bytes: usize) -> Outcome {
    let (mut send, mut recv) = connection.open_bi().await?;
    for offset in (0..bytes).step_by(ZEROS.len()) {
        send.write_all(&ZEROS[..ZEROS.len().min(bytes - offset)]).await?;
    }
    send.finish()?;

    let response = recv.read_to_end(size_of::<u64>()).await?;
    if response != (bytes as u64).to_be_bytes() {
        return Err(format!("the hub responded to {bytes} bytes with {response:?}").into());
    }

    println!("{}", if is_direct(&connection) { "direct" } else { "relayed" });
    Ok(())
}

/// Prints an error and its causes on one line.
fn report(context: &str, error: &(dyn Error + 'static)) {
    let causes = iter::successors(Some(error), |&error| error.source());
    let messages: Vec<String> = causes.map(ToString::to_string).collect();
    println!("error {context}: {}", messages.join(": ").replace('\n', " "));
}
