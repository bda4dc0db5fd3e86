//! `meetpoint cluster`: runs a member, or sends requests to a running one through its socket file.

mod members;
mod messages;
mod quorum;
mod receive;
mod socket;

use std::path::PathBuf;

use meetpoint::sources::FixedSeeds;
use meetpoint_cluster::{Builder, Cluster, Config, Ending, NewFounder, StartError};
use meetpoint_proto::{Code, NodeName};

use crate::args::{MemberArgs, MemberCommand, OnNewFounder, SocketArgs, StartArgs};
use crate::exit::Failure;
use crate::input::secret_file;
use crate::os::signals::Stop;
use socket::Socket;

/// `meetpoint cluster`.
pub(crate) async fn cluster(args: MemberArgs) -> Result<(), Failure> {
    match args.command {
        MemberCommand::Start(args) => start(*args).await,
        MemberCommand::Members(at) => members::members(&at).await,
        MemberCommand::Status(at) => members::status(&at).await,
        MemberCommand::Watch(at) => members::watch(&at).await,
        MemberCommand::Check(at) => members::check(&at).await,
        MemberCommand::Explain { name, member } => members::explain(&name, &member).await,
        MemberCommand::Quorum(args) => quorum::run(args).await,
        MemberCommand::Restart(args) => members::restart(&args).await,
        MemberCommand::Remove { name, member } => members::remove(&name, &member).await,
        MemberCommand::Leave(at) => members::leave(&at).await,
        MemberCommand::Send(args) => messages::send(args).await,
        MemberCommand::Broadcast(args) => messages::broadcast(args).await,
        MemberCommand::Request(args) => messages::request(args).await,
        MemberCommand::Receive(args) => receive::receive(args).await,
        MemberCommand::Publish(args) => messages::publish(args).await,
        MemberCommand::Subscribe(args) => messages::subscribe(args).await,
        MemberCommand::State(args) => messages::state(args).await,
    }
}

/// Runs a member until it is stopped or leaves.
async fn start(args: StartArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let name = args.name.clone().or_else(|| std::env::var("NODE_NAME").ok()).unwrap_or_default();
    if name.is_empty() {
        return Err(Failure::usage(
            "a member name is required; pass --name, or set MEETPOINT_NAME or NODE_NAME",
        ));
    }
    let cluster = tokio::select! {
        started = builder(&name, &args)?.start() => started.map_err(refused)?,
        _ = stop.wait() => return Ok(()),
    };
    let described = cluster.describe(|details| {
        (details.datacenter, details.rack) = (args.datacenter, args.rack);
        details.metadata.extend(args.tags);
    });
    described.await.map_err(Failure::usage)?;
    if let Some(addr) = args.health {
        let served = cluster.serve_health(addr).await;
        served.map_err(|error| Failure::usage(format!("failed to listen on --health {addr}: {error}")))?;
    }
    let socket = args.socket.unwrap_or_else(|| PathBuf::from(format!("meetpoint-{name}.sock")));
    let served = cluster.serve_control(&socket).await;
    served.map_err(|error| {
        Failure::usage(format!("failed to listen on --socket {}: {error}", socket.display()))
    })?;
    let own = Socket::new(&SocketArgs { socket: Some(socket.clone()) })?;
    let outcome = tokio::select! {
        outcome = members::follow_own(&own, args.json) => outcome,
        _ = stop.wait() => Ok(()),
        ending = cluster.ending_requested() => match ending {
            Ok(Ending::Restart) => Err(Failure::restart("restart requested by another member")),
            _ => Ok(()),
        },
    };
    cluster.stop().await;
    // The member's task removes the file a moment later, but this process may have exited by then.
    let _ = std::fs::remove_file(&socket);
    outcome
}

/// The member's settings, from the flags and the environment.
fn builder(name: &str, args: &StartArgs) -> Result<Builder, Failure> {
    let mut builder = Cluster::builder(name)
        .seeds(&args.seeds)
        .node(|node| describe(node, args).port_mapping(!args.no_port_mapping));
    if !args.seeds_of.is_empty() || !args.discover.is_empty() {
        // A member that has a source, even an empty one, founds no cluster.
        builder = builder.source(FixedSeeds::default()).node(|node| {
            let node = args.seeds_of.iter().fold(node, meetpoint::Builder::seeds_of);
            args.discover.iter().fold(node, |node, source| source.add_to(node))
        });
    }
    if let Some(port) = args.port {
        builder = builder.port(port);
    }
    if let Some(host) = args.host {
        builder = builder.host(host);
    }
    builder = args.network.cluster_network_type.into_iter().fold(builder, Builder::cluster_network_type);
    builder = args.network.node_network_type.into_iter().fold(builder, Builder::node_network_type);
    builder = args.network.node_addr.into_iter().fold(builder, Builder::node_addr);
    if let Some(data) = &args.data {
        builder = builder.data(data);
    }
    if let Some(file) = &args.cluster_secret_file {
        let text = secret_file::read("--cluster-secret-file", file)?;
        let wrong =
            |error| Failure::usage(format!("invalid --cluster-secret-file {}: {error}", file.display()));
        builder = builder.secret_file_text(&text).map_err(wrong)?;
    }
    if args.heartbeat_interval.is_some() || args.heartbeat_misses.is_some() {
        let (interval, misses) = Config::HEARTBEAT;
        let interval = args.heartbeat_interval.unwrap_or(interval);
        builder = builder.config(Config::heartbeat(interval, args.heartbeat_misses.unwrap_or(misses)));
    }
    if let Some(does) = args.new_founder {
        builder = builder.new_founder(match does {
            OnNewFounder::Join => NewFounder::Join,
            OnNewFounder::Leave => NewFounder::Leave,
        });
    }
    builder.or_env().map_err(Failure::usage)
}

/// Adds the member's metadata for the server. The registry accepts only names, while members accept any text.
fn describe(mut node: meetpoint::Builder, args: &StartArgs) -> meetpoint::Builder {
    let is_name = |text: &&String| text.parse::<NodeName>().is_ok();
    if let Some(datacenter) = args.datacenter.as_ref().filter(is_name) {
        node = node.datacenter(datacenter);
    }
    if let Some(rack) = args.rack.as_ref().filter(is_name) {
        node = node.rack(rack);
    }
    if let Some(file) = &args.key {
        node = node.key_file(file);
    }
    node
}

fn refused(error: StartError) -> Failure {
    match error {
        StartError::Node(meetpoint::StartError::NoServer { .. }) => Failure::no_server(error),
        // The server's own hint names a join token, which this command does not take.
        StartError::Node(meetpoint::StartError::Rejected(refusal)) if refusal.code == Code::TokenRequired => {
            Failure::rejected(
                "rejected: token_required: this cluster requires a secret; pass --cluster-secret-file \
                 or set CLUSTER_SECRET",
            )
        }
        StartError::NameTaken(_) | StartError::Node(meetpoint::StartError::Rejected(_)) => {
            Failure::rejected(error)
        }
        error => Failure::usage(error),
    }
}
