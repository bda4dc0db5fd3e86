//! Implements `meetpoint ping`, which joins the cluster as a temporary node and measures the
//! round-trip time to another node.

use std::time::{Duration, Instant};

use meetpoint::{Connection, Node, PathKind, Room, StartError};
use serde_json::json;

use crate::args::PingArgs;
use crate::exit::Failure;
use crate::join;
use crate::os::signals::Stop;
use crate::output;

/// A ping fills two datagrams: a receiver acknowledges every second packet at once, but may delay the acknowledgement
/// of a single one (RFC 9000, section 13.2.1).
const PING_BYTES: usize = 2000;
/// Follows each error that the command's own timeout has caused.
const TIMEOUT_HINT: &str = "(use --timeout to wait longer)";

/// Joins, pings and leaves.
pub(crate) async fn run(args: PingArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    tokio::select! {
        outcome = ping(&args) => outcome,
        signal = stop.wait() => Err(Failure::stopped(signal, "interrupted")),
    }
}

async fn ping(args: &PingArgs) -> Result<(), Failure> {
    let mut builder = join::temporary(&args.join, "ping", args.timeout)?;
    if let Some(file) = &args.key {
        builder = builder.key_file(file);
    }
    let builder = join::pass::configure(builder, &args.pass, args.key.as_deref()).await?;

    let started = Instant::now();
    let node = match builder.start().await {
        Ok(node) => node,
        Err(error @ StartError::NoServer { .. }) if started.elapsed() >= args.timeout => {
            return Err(Failure::no_server(format!("{error} {TIMEOUT_HINT}")));
        }
        Err(error) => return Err(join::refused(error)),
    };
    let outcome = meet(args, &node).await;
    node.leave().await;
    let met = outcome?;
    conclude(args, &met)
}

/// The results of the pings.
struct PingResults {
    /// The final kind of the path.
    path: PathKind,
    /// The reason why the path is not direct, in the words of `meetpoint explain`.
    why: Option<String>,
    /// Why the connection was closed, if it was.
    closed: Option<String>,
    /// The round trip of each ping.
    times: Vec<Option<Duration>>,
}

/// Connects and pings.
async fn meet(args: &PingArgs, node: &Node) -> Result<PingResults, Failure> {
    let pinging = async {
        let _room = enter_room(args, node).await?;
        let connecting = tokio::time::timeout(args.timeout, node.connect_for_ping(&args.peer)).await;
        let late =
            |_| Failure::failed(format!("{} {TIMEOUT_HINT}", join::late(node, &args.peer, args.timeout)));
        let failed = |error| Failure::failed(join::no_path(node, &args.peer, &error));
        let connection = connecting.map_err(late)?.map_err(failed)?;
        let mut times = Vec::new();
        for number in 0..args.count {
            if number > 0 {
                tokio::time::sleep(args.interval).await;
            }
            let answered = tokio::time::timeout(args.timeout, once(&connection)).await;
            let took = answered.ok().and_then(Result::ok);
            show(args, number, took, &connection)?;
            times.push(took);
        }
        let path = connection.path().borrow().kind;
        let why = (path == PathKind::Relayed).then(|| node.explain(args.peer.as_str()));
        let closed = connection.reason().map(|reason| reason.to_string());
        Ok(PingResults { path, why, closed, times })
    };
    tokio::select! {
        outcome = pinging => outcome,
        failure = join::ended(node.events(), |_| ()) => Err(failure),
    }
}

async fn enter_room(args: &PingArgs, node: &Node) -> Result<Option<Room>, Failure> {
    let Some(name) = &args.room else { return Ok(None) };

    match tokio::time::timeout(args.timeout, node.room(name)).await {
        Ok(entered) => entered.map(Some).map_err(|error| join::room_failure(name, &error)),
        Err(_) => {
            Err(Failure::failed(format!("failed to enter the room within {:?} {TIMEOUT_HINT}", args.timeout)))
        }
    }
}

/// Time from the first byte to the acknowledgement of the last one. The peer's QUIC answers, not its application.
async fn once(connection: &Connection) -> Result<Duration, String> {
    let mut stream = connection.open_uni().await.map_err(|error| error.to_string())?;
    let start = Instant::now();
    stream.write_all(&[0; PING_BYTES]).await.map_err(|error| error.to_string())?;
    stream.finish().map_err(|error| error.to_string())?;
    // A peer that refuses the stream has answered too.
    stream.stopped().await.map_err(|error| error.to_string())?;
    Ok(start.elapsed())
}

fn show(
    args: &PingArgs,
    number: u32,
    took: Option<Duration>,
    connection: &Connection,
) -> Result<(), Failure> {
    if args.json {
        return Ok(());
    }
    let path = *connection.path().borrow();
    output::print(match took {
        Some(took) => format!(
            "{} from {} ({}): {:.2} ms",
            number + 1,
            path.remote,
            path.kind.as_str(),
            took.as_secs_f64() * 1e3
        ),
        None => format!("{} no response", number + 1),
    })
}

fn conclude(args: &PingArgs, PingResults { path, why, closed, times }: &PingResults) -> Result<(), Failure> {
    let path = path.as_str();
    let answered: Vec<f64> = times.iter().flatten().map(|took| took.as_secs_f64() * 1e3).collect();
    let (sent, received) = (times.len(), answered.len());
    let lost = 100 * (sent - received) / sent.max(1);
    let min = answered.iter().copied().reduce(f64::min);
    let max = answered.iter().copied().reduce(f64::max);
    let mean = (received > 0).then(|| answered.iter().sum::<f64>() / received as f64);
    let printed = if args.json {
        output::print(json!({
            "peer": args.peer, "path": path, "sent": sent, "received": received, "loss_percent": lost,
            "min_ms": min, "avg_ms": mean, "max_ms": max,
        }))
    } else if let (Some(min), Some(mean), Some(max)) = (min, mean, max) {
        let why = why.as_ref().map(|why| format!("\n{why}")).unwrap_or_default();
        output::print(format_args!(
            "{path}; {sent} sent, {received} received, {lost}% loss; min/avg/max \
             {min:.2}/{mean:.2}/{max:.2} ms{why}"
        ))
    } else {
        Ok(())
    };
    if received > 0 {
        return printed;
    }

    Err(Failure::failed(match closed {
        Some(reason) => format!("the connection to {} was closed: {reason}", args.peer),
        None => format!("no response from {} within {:?} {TIMEOUT_HINT}", args.peer, args.timeout),
    }))
}
