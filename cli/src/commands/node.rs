//! Implements `meetpoint node`, which runs a node from the command line for testing, scripting and
//! trying out Meetpoint.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint::sources::{HttpList, Multicast};
use meetpoint::{ConnectError, Connection, EffectiveNetwork, Event, Events, Node, StartError};
use meetpoint_proto::JoinToken;
use meetpoint_proto::text::trim;
use meetpoint_proto::wire::ProfileError;
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::args::{Discover, NodeArgs, SeedOrUrl};
use crate::exit::Failure;
use crate::input::secret_file;
use crate::join::{pass, stream_error};
use crate::log::target;
use crate::os::signals::Stop;
use crate::output;

mod echo;
mod membership;
mod printer;
mod rooms;

use printer::EventPrinter;

/// Size of the first echo of `--connect`.
const ECHO_BYTES: usize = 64 * 1024;
/// Size of the following pings.
const PING_BYTES: usize = 64;
/// A shorter interval would be a busy loop.
const MIN_PING_INTERVAL: Duration = Duration::from_millis(10);
/// Timeout of one echo. QUIC gives up after about the same time.
const ECHO_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time that `--settle` waits. STUN gives up after about the same time.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The service that peers can dial if `--echo` is set.
const ECHO_SERVICE: &str = "echo";
/// Time between two attempts to connect again to a peer that is present.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until stopped, rejected or failed.
pub(crate) async fn run(args: NodeArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let node = tokio::select! {
        started = start(&args) => started?,
        _ = stop.wait() => return Ok(()),
    };
    let printer = Arc::new(EventPrinter::new(args.json, node.name().to_owned()));
    let node = Arc::new(node);
    let mut tasks = JoinSet::new();
    tasks.spawn(accept(Arc::clone(&node), Arc::clone(&printer), args.echo));
    if args.echo {
        tasks.spawn(echo::serve_listener(node.listen(ECHO_SERVICE).map_err(Failure::failed)?));
    }
    if let Some(file) = args.membership_file {
        membership::save(&node, &file)?;
        tasks.spawn(membership::keep(Arc::clone(&node), file));
    }
    for peer in args.connect {
        let settled = args.settle.then(|| node.events());
        tasks.spawn(meet(Arc::clone(&node), Arc::clone(&printer), peer, settled, args.ping_interval));
    }
    let outcome = tokio::select! {
        outcome = print_events(&node, &printer) => outcome,
        failure = rooms::stay(&node, &printer, &args.rooms) => Err(failure),
        outcome = first_failure(&mut tasks) => outcome,
        _ = stop.wait() => Ok(()),
    };
    node.leave().await;
    let fields = json!({ "blocked": node.socket_stats().blocked });
    printer.print("left", fields, || "left the cluster".to_owned());
    outcome
}

async fn start(args: &NodeArgs) -> Result<Node, Failure> {
    let mut builder = pass::configure(builder(args)?, &args.pass, args.key.as_deref()).await?;
    if args.echo {
        builder = builder.listen(ECHO_SERVICE);
    }

    let printer = EventPrinter::new(args.json, args.name.as_deref().unwrap_or("node").to_owned());
    let node = builder.start().await.map_err(|error| refused(&printer, error))?;

    if args.pass.is_set() && args.name.as_ref().is_some_and(|name| name != node.name()) {
        output::warn(format_args!("ignoring --name, because the pass determines the name: {}", node.name()));
    }
    Ok(node)
}

/// The builder of the node. Reads the files that flags name.
pub(crate) fn builder(args: &NodeArgs) -> Result<meetpoint::Builder, Failure> {
    if args.retry_base > args.retry_max {
        let (base, max) = (args.retry_base, args.retry_max);
        return Err(Failure::usage(format!(
            "--retry-base ({base:?}) must not be greater than --retry-max ({max:?})"
        )));
    }
    if let Some(Err(error)) = args.join_token.as_deref().map(str::parse::<JoinToken>) {
        return Err(Failure::usage(format!("--join-token: {error}")));
    }
    let mut builder = meetpoint::Builder::default()
        .backoff(args.retry_base, args.retry_max)
        .port_lease(args.port_lease)
        .port_mapping(!args.no_port_mapping)
        .dormant(args.dormant)
        .relay_only(args.relay_only)
        .post_quantum(args.post_quantum)
        .insecure_http(args.insecure_http);
    builder = args.cluster.iter().fold(builder, meetpoint::Builder::cluster);
    builder = args.name.iter().fold(builder, meetpoint::Builder::name);
    builder = args.servers.iter().chain(&args.seeds).fold(builder, |builder, server| match server {
        SeedOrUrl::Seed(seed) => builder.seed(seed),
        SeedOrUrl::Url(url) => builder.server(url),
    });
    builder = discover(builder, args);
    builder = args.seeds_of.iter().fold(builder, meetpoint::Builder::seeds_of);
    if let Some(peers) = args.max_peers {
        builder = builder.max_peers(peers as usize);
    }
    if let Some(limit) = args.give_up_after {
        builder = builder.give_up_after(limit);
    }
    if let Some(token) = &args.join_token {
        builder = builder.join_token(token);
    }
    if let Some(file) = &args.key {
        builder = builder.key_file(PathBuf::clone(file));
    }
    if let Some(port) = args.port {
        builder = builder.port(port);
    }
    if let Some(addr) = args.network.node_addr {
        builder = builder.node_addr(addr);
    }
    if let Some(kind) = args.network.cluster_network_type {
        builder = builder.expect_network(kind);
    }
    if let Some(kind) = args.network.node_network_type {
        builder = builder.network_type(kind);
    }
    builder = args.fingerprints.iter().copied().fold(builder, meetpoint::Builder::fingerprint);
    if let Some(file) = &args.cluster_secret_file {
        let text = secret_file::read("--cluster-secret-file", file)?;
        let lines = text.lines().map(trim).filter(|line| !line.is_empty());
        builder = lines.fold(builder, meetpoint::Builder::cluster_secret);
    }
    if let Some(membership) = args.membership_file.as_deref().map(membership::read).transpose()?.flatten() {
        builder = builder.membership(membership);
    }
    Ok(describe(trust(builder, args)?, args))
}

/// Adds the settings with which the node verifies its peers.
fn trust(mut builder: meetpoint::Builder, args: &NodeArgs) -> Result<meetpoint::Builder, Failure> {
    for file in &args.trust_issuer {
        builder = builder.trust_issuer(secret_file::read("--trust-issuer", file)?);
    }
    Ok(args.trust_peer.iter().fold(builder, |builder, (name, id)| builder.trust_peer(name, *id)))
}

/// Adds the sources of `--discover`.
fn discover(builder: meetpoint::Builder, args: &NodeArgs) -> meetpoint::Builder {
    args.discover.iter().fold(builder, |builder, source| match source {
        Discover::Mdns | Discover::File(_) => source.add_to(builder),
        Discover::Multicast(group) => builder.source(Multicast::new(*group).timeout(args.discover_timeout)),
        Discover::Dns(dns) => builder.source(dns.clone().insecure_http(args.insecure_http)),
        Discover::HttpList(registry) => {
            let registry = registry.clone().insecure_http(args.insecure_http);
            builder.source(args.fingerprints.iter().copied().fold(registry, HttpList::fingerprint))
        }
    })
}

/// Adds the node's metadata for the registry.
fn describe(mut builder: meetpoint::Builder, args: &NodeArgs) -> meetpoint::Builder {
    builder = args.capabilities.iter().fold(builder, meetpoint::Builder::capability);
    if let Some(datacenter) = &args.datacenter {
        builder = builder.datacenter(datacenter);
    }
    if let Some(rack) = &args.rack {
        builder = builder.rack(rack);
    }
    args.metadata.iter().fold(builder, |builder, (key, value)| builder.metadata(key, value))
}

fn refused(printer: &EventPrinter, error: StartError) -> Failure {
    match error {
        StartError::Rejected(refusal) => {
            printer.rejected(&refusal);
            Failure::refused(&refusal)
        }
        StartError::NoServer { .. } => Failure::no_server(error),
        StartError::Io(_) => Failure::failed(error),
        error => Failure::usage(named(&error)),
    }
}

/// The error with the name of its flag.
fn named(error: &StartError) -> String {
    let flag = match error {
        StartError::Name(_) => "--name: ",
        StartError::Cluster(_) => "--cluster: ",
        StartError::Secret(_) | StartError::TooManySecrets => "--cluster-secret-file: ",
        StartError::Membership(_) => "--membership-file: ",
        StartError::Profile(ProfileError::Capabilities) => "--capability: ",
        StartError::Profile(ProfileError::Metadata) => "--meta: ",
        StartError::Key(_) => "--key: ",
        _ => "",
    };
    format!("{flag}{error}")
}

/// Prints the node's events until it ends.
async fn print_events(node: &Node, printer: &EventPrinter) -> Result<(), Failure> {
    let mut events = node.events();
    while let Some(event) = events.next().await {
        if let Event::Rejected(refusal) = &event {
            printer.rejected(refusal);
            return Err(Failure::refused(refusal));
        }
        if let Event::GivenUp(obstacles) = &event {
            return Err(Failure::no_server(format!("failed to connect to any server: {obstacles}")));
        }
        if let Event::TaskFailed(failure) = &event {
            return Err(Failure::failed(format!("the node stopped: {failure}")));
        }
        if let Event::Disconnected { retry_in, .. } = &event {
            let reason = node.server_error().unwrap_or_default();
            tracing::warn!(target: target::NODE, reason, retry_in_ms = retry_in.as_millis(), "disconnected from the server");
        }
        printer.event(&event);
    }
    Ok(())
}

/// Returns the first failure of a task. The accepting task does not end before the node.
async fn first_failure(tasks: &mut JoinSet<Result<(), Failure>>) -> Result<(), Failure> {
    while let Some(ended) = tasks.join_next().await {
        match ended {
            Ok(Ok(())) => {}
            Ok(Err(failure)) => return Err(failure),
            Err(error) => return Err(Failure::failed(format!("a node task failed: {error}"))),
        }
    }
    std::future::pending().await
}

async fn accept(node: Arc<Node>, printer: Arc<EventPrinter>, echo: bool) -> Result<(), Failure> {
    // Owned here, so that the tasks end with the node.
    let mut serving = JoinSet::new();
    while let Some(connection) = node.accept().await {
        serving.spawn(watch_path(connection.clone(), peer_name(&node, &connection), Arc::clone(&printer)));
        if echo {
            serving.spawn(echo::serve_connection(connection));
        } else {
            serving.spawn(async move {
                connection.closed().await;
            });
        }
        while serving.try_join_next().is_some() {}
    }
    Ok(())
}

fn peer_name(node: &Node, connection: &Connection) -> String {
    let id = connection.peer();
    let peers = node.peers();
    peers
        .into_iter()
        .find(|peer| peer.id == id)
        .map_or_else(|| connection.peer_name().to_owned(), |peer| peer.name)
}

/// Prints each new path of a connection.
async fn watch_path(connection: Connection, peer: String, printer: Arc<EventPrinter>) {
    let mut path = connection.path();
    let mut printed = None;
    loop {
        let info = *path.borrow_and_update();
        if printed != Some((info.kind, info.remote)) {
            printed = Some((info.kind, info.remote));
            printer.path(&peer, &info);
        }
        tokio::select! {
            changed = path.changed() => if changed.is_err() { return },
            _ = connection.closed() => return,
        }
    }
}

/// Waits until the node knows its class and the behavior of its NAT, or until a timeout.
async fn settle(mut events: Events) {
    let (mut is_classified, mut is_measured) = (false, false);
    let settled = async {
        while let Some(event) = events.next().await {
            match event {
                // Nodes of a PRIVATE cluster do not measure a NAT.
                Event::Joined { effective: EffectiveNetwork::Private, .. } => is_measured = true,
                Event::Behavior(_) => is_measured = true,
                Event::Classified(_) => is_classified = true,
                _ => {}
            }
            if is_classified && is_measured {
                return;
            }
        }
    };
    // Without answers over UDP the node never measures its NAT.
    let _ = tokio::time::timeout(SETTLE_TIMEOUT, settled).await;
}

/// Waits for a peer, checks an echo, and pings it while it is present. Starts again when the peer returns.
async fn meet(
    node: Arc<Node>,
    printer: Arc<EventPrinter>,
    peer: String,
    settled: Option<Events>,
    interval: Duration,
) -> Result<(), Failure> {
    if let Some(events) = settled {
        settle(events).await;
    }
    let mut has_met = false;
    loop {
        let connection = match node.connect_when_present(&peer).await {
            Ok(connection) => connection,
            Err(ConnectError::NodeEnded) => return Ok(()),
            // The peer is present but can't be reached, as on its way to another network. Only the first connect has to succeed.
            Err(error) if has_met => {
                tracing::warn!(target: target::NODE, %peer, %error, "failed to reconnect to peer; retrying");
                tokio::time::sleep(RECONNECT_INTERVAL).await;
                continue;
            }
            Err(error) => return Err(Failure::failed(format!("failed to connect to {peer}: {error}"))),
        };
        has_met = true;
        let path = watch_path(connection.clone(), peer.clone(), Arc::clone(&printer));
        let path = AbortOnDropHandle::new(tokio::spawn(path));
        let outcome = echo_and_ping(&connection, &peer, &printer, interval).await;
        drop(path);
        if let Err(error) = outcome {
            tracing::warn!(target: target::NODE, %peer, %error, "connection lost; waiting for the peer to come back online");
        }
    }
}

/// Sends the first echo and then pings, until one fails.
async fn echo_and_ping(
    connection: &Connection,
    peer: &str,
    printer: &EventPrinter,
    interval: Duration,
) -> Result<(), String> {
    let mut len = ECHO_BYTES;
    let mut ticks = tokio::time::interval(interval.max(MIN_PING_INTERVAL));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let rtt = tokio::time::timeout(ECHO_TIMEOUT, echo_once(connection, len))
            .await
            .map_err(|_| "echo timed out".to_owned())??;
        printer.echo(peer, len, rtt);
        len = PING_BYTES;
    }
}

async fn echo_once(connection: &Connection, len: usize) -> Result<Duration, String> {
    let message: Vec<u8> = (0..len).map(|at| (at * 31 + len).to_le_bytes()[0]).collect();
    let started = Instant::now();
    let (mut send, mut recv) = connection.open_bi().await.map_err(stream_error)?;
    send.write_all(&message).await.map_err(stream_error)?;
    send.finish().map_err(stream_error)?;
    let back = recv.read_to_end(len).await.map_err(stream_error)?;
    if back != message {
        return Err(format!("echoed data does not match: sent {} bytes, received {}", len, back.len()));
    }
    Ok(started.elapsed())
}
