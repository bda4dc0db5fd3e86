//! `meetpoint up`: a node that offers the services of its machine.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint::{Builder, Connection, Event, Node, Protocol, StartError};
use meetpoint_proto::Code;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::connections::Connections;
use super::control_socket::ControlSocket;
use super::key::{own_key, record_name};
use super::local::Client;
use super::manager::Manager;
use super::offer_table::OfferTable;
use super::own::OwnOffers;
use super::publish::{Flags, Publisher};
use super::stream::Framing;
use super::{SESSION_TIMEOUT, answer, service, udp};
use crate::args::UpArgs;
use crate::exit::Failure;
use crate::join;
use crate::join::known_servers;
use crate::join::outage;
use crate::join::stored_login::{self, Login};
use crate::os::config_dir;
use crate::os::hostname::machine_name;
use crate::os::limits::allow_many_connections;
use crate::os::signals::Stop;
use crate::output;

/// With `--keep-trying`: the delay after the first refusal. It doubles after each further one.
const FIRST_RETRY: Duration = Duration::from_secs(60);
/// The longest delay. After the node has been a member for longer than this, the delays start over.
const LONGEST_RETRY: Duration = Duration::from_secs(60 * 60);
/// How long the end of `up` waits until the server is told that the published offers are away.
const TUNNEL_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves the offers that the flags name, and shares the node with the user's other commands, until it is stopped.
pub(crate) async fn up(mut args: UpArgs) -> Result<(), Failure> {
    if args.uninstall {
        return service::uninstall();
    }
    if args.name.is_none() {
        let remembered = stored_login::remembered()?.and_then(|login| login.name);
        args.name = Some(remembered.unwrap_or_else(machine_name));
    }
    let table = Arc::new(OfferTable::new(&args)?);
    if args.install {
        publisher(&args, &table)?;
        return service::install(&args, &table.summary()).await;
    }
    allow_many_connections();
    if args.keep_trying {
        service::variables::restore_proxy();
    }
    let mut stop = Stop::with_terminal()?;
    let mut last_wait = None;
    loop {
        let begun = Instant::now();
        let publisher = publisher(&args, &table)?;
        let outcome = stay(&args, &table, &publisher, &mut stop).await;
        Flags { published: args.published, options: args.published_with } = publisher.flags();
        let failure = match outcome {
            // After a temporary failure, the service manager restarts the process much sooner.
            Err(failure) if args.keep_trying && failure.is_rejection() && !failure.is_temporary() => failure,
            outcome => return outcome,
        };
        let wait = next_wait(last_wait, begun.elapsed());
        output::warn(format_args!("{}; retrying in {} min", failure.message(), wait.as_secs() / 60));
        tokio::select! {
            () = tokio::time::sleep(wait) => last_wait = Some(wait),
            _ = stop.wait() => return Ok(()),
        }
    }
}

/// How long to wait after a refusal.
fn next_wait(last: Option<Duration>, stayed: Duration) -> Duration {
    last.filter(|_| stayed < LONGEST_RETRY).map_or(FIRST_RETRY, |last| (last * 2).min(LONGEST_RETRY))
}

/// Returns the node's settings, except for its key.
fn builder(args: &UpArgs) -> Result<Builder, Failure> {
    let mut builder = join::builder(&args.join)?
        .name(args.name())
        .renamable(true)
        .path_loss_timeout(SESSION_TIMEOUT)
        .port_mapping(!args.no_port_mapping)
        .relay_only(args.relay_only)
        .wait_for_portal(true);
    builder = args.tags.iter().fold(builder, Builder::capability);

    if let Some(port) = args.port {
        builder = builder.port(port);
    }
    if let Some(peers) = args.max_peers {
        builder = builder.max_peers(peers as usize);
    }
    if let Some(mib) = args.receive_budget {
        let bytes = u64::from(mib) << 20;
        builder = builder.receive_budget(bytes).receive_budget_per_peer(bytes / 4);
    }

    Ok(builder)
}

/// Joins the cluster with this machine's key.
async fn start(args: &UpArgs) -> Result<Node, Failure> {
    let mut builder = builder(args)?;
    let key = args.key.clone().or_else(|| own_key(args.name()));
    match &key {
        Some(file) => builder = builder.key_file(file),
        None => tracing::warn!(
            "cannot save this machine's key because there is no usable home directory, so the \
             machine may lose its name after a restart; specify a key file with --key"
        ),
    }

    let builder = match join::pass::configure(builder, &args.pass, key.as_deref()).await {
        // A service can start before its source of passes is available.
        Err(failure) if args.keep_trying => return Err(Failure::rejected(failure.message())),
        outcome => outcome?,
    };

    let node = builder.start().await.map_err(|error| refused(args, error))?;
    remember(args.name(), key.as_deref());
    Ok(node)
}

/// Joins, and offers until it is stopped or the node ends.
async fn stay(
    args: &UpArgs,
    table: &Arc<OfferTable>,
    publisher: &Arc<Publisher>,
    stop: &mut Stop,
) -> Result<(), Failure> {
    let login = join::known(&args.join)?;
    if args.key.is_none() {
        check_alone(&login, args.name()).await?;
    }

    let node = tokio::select! {
        started = start(args) => started?,
        _ = stop.wait() => return Ok(()),
    };
    if args.pass.is_set() {
        // The pass determines the name, so a difference is not a rename by the operator.
        table.set_name(node.name());
    }

    let node = Arc::new(node);
    let itself = OwnOffers::new(table.clone(), node.id().to_string(), args.tags.clone());
    let connections = Connections::new(&node).map_err(Failure::failed)?.with_own(itself);
    let connections = Arc::new(connections);
    let manager = Arc::new(Manager {
        args: args.clone(),
        table: table.clone(),
        node: node.clone(),
        publisher: publisher.clone(),
        restart: Notify::new(),
    });
    let control_socket = ControlSocket::open(&login).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to open control socket; other commands will join as separate nodes");
        None
    });
    follow_name(args, &node, table, &connections);
    let heard = |event: &Event| {
        connections.heard(event);
        if matches!(event, Event::Joined { .. } | Event::Missed(_)) {
            follow_name(args, &node, table, &connections);
            if let Err(failure) = known_servers::store(&login, node.known_servers()) {
                tracing::warn!(error = failure.message(), "failed to save the cluster's server list");
            }
        }
    };
    output::print(table.summary())?;
    let mut publishing = AbortOnDropHandle::new(tokio::spawn(publisher.clone().run(node.clone())));
    let outcome = tokio::select! {
        _ = &mut publishing => Err(Failure::failed("the publishing task failed")),
        outcome = serve(&connections.streams, |user| answer::serve_user(table.clone(), node.clone(), user, Framing::Chunks)) => outcome,
        outcome = serve(&connections.first_streams, |user| answer::serve_user(table.clone(), node.clone(), user, Framing::Plain)) => outcome,
        outcome = serve(&connections.datagrams, |user| udp::serve_user(table.clone(), user)) => outcome,
        () = serve_commands(control_socket.as_ref(), &manager, &connections) => Ok(()),
        never = outage::report(node.events(), &login) => match never {},
        never = tell(&node, table) => match never {},
        failure = join::ended(node.events(), heard) => Err(failure),
        () = manager.restart.notified() => Err(Failure::restart("exiting so that the service restarts with the new binary")),
        _ = stop.wait() => Ok(()),
    };
    drop(control_socket);
    if publisher.stop() && !publishing.is_finished() {
        let _ = timeout(TUNNEL_CLOSE_TIMEOUT, publishing).await;
    }
    node.leave().await;
    outcome
}

fn publisher(args: &UpArgs, table: &Arc<OfferTable>) -> Result<Arc<Publisher>, Failure> {
    let key = args.key.clone().or_else(|| own_key(args.name()));
    Publisher::new(args, table.clone(), key.as_deref()).map(Arc::new).map_err(Failure::usage)
}

/// Takes the name that the operator has given this machine, if that has changed.
fn follow_name(args: &UpArgs, node: &Node, table: &OfferTable, connections: &Connections) {
    let name = node.current_name();
    if args.key.is_none()
        && !args.pass.is_set()
        && let Err(error) = record_name(args.name(), &name)
    {
        tracing::warn!(%error, "failed to save the machine's new name");
    }

    if table.set_name(&name) {
        connections.forget_all();
        output::warn(format_args!("the operator renamed this machine to {name}"));
    }
}

/// Fails if `meetpoint up` runs under this name already: two nodes with one key would keep replacing each other.
async fn check_alone(login: &Login, name: &str) -> Result<(), Failure> {
    match Client::id_of(login, name).await {
        Some(_) => Err(Failure::rejected(format!(
            "`meetpoint up` is already running on this machine as {name}, possibly as a service; \
             use `meetpoint offer` to change which services it shares"
        ))),
        None => Ok(()),
    }
}

/// Keeps the machine's name for commands that run without this one.
fn remember(name: &str, key: Option<&Path>) {
    if let Err(failure) = stored_login::rename(name) {
        tracing::warn!(error = failure.message(), "failed to save the machine name");
    }
    if let Some(Err(error)) = key.map(config_dir::give) {
        tracing::warn!(%error, "failed to change the key file's owner to match its directory");
    }
}

/// The failure for a refused node. A renamed machine has a new key that the cluster does not know; the message names the former key.
fn refused(args: &UpArgs, error: StartError) -> Failure {
    let is_unknown = matches!(
        &error,
        StartError::Rejected(refusal) if matches!(refusal.code, Code::BadToken | Code::TokenRequired | Code::NameTaken)
    );
    let is_copied = matches!(&error, StartError::Rejected(refusal) if refusal.code == Code::KeyInUse);
    let failure = join::refused(error);
    if let Some(key) = args.key.clone().or_else(|| own_key(args.name())).filter(|_| is_copied) {
        return Failure::rejected(format!("{}. The key file is {}", failure.message(), key.display()));
    }
    match former_key(args.name()).filter(|_| is_unknown && args.key.is_none()) {
        Some(key) => Failure::rejected(format!(
            "{}. If this machine previously used a different name, reuse its old key with --key {}",
            failure.message(),
            key.display()
        )),
        None => failure,
    }
}

/// The last key that this machine has used under another name.
fn former_key(name: &str) -> Option<PathBuf> {
    let own = own_key(name)?;
    let files = std::fs::read_dir(own.parent()?).ok()?.filter_map(Result::ok);
    let others = files.filter(|file| file.path() != own && file.path().extension() == Some("key".as_ref()));
    others.max_by_key(|file| file.metadata().and_then(|file| file.modified()).ok()).map(|file| file.path())
}

async fn serve_commands(
    control_socket: Option<&ControlSocket>,
    manager: &Arc<Manager>,
    connections: &Arc<Connections>,
) {
    match control_socket {
        Some(control_socket) => {
            control_socket.serve(&manager.node, connections.clone(), manager.clone()).await;
        }
        None => std::future::pending().await,
    }
}

/// Keeps the server informed of the offers and their users, for the operator.
async fn tell(node: &Node, table: &OfferTable) -> Infallible {
    loop {
        node.set_offers(table.offers()).await;
        table.changed().await;
    }
}

/// Serves each connection in its own task. Never returns: if the node ends, its events report the reason.
async fn serve<F>(protocol: &Protocol, serve_user: impl Fn(Connection) -> F) -> Result<(), Failure>
where
    F: Future<Output = ()> + Send + 'static,
{
    // Owned here, so that the tasks end with the node.
    let mut users = JoinSet::new();
    while let Some(connection) = protocol.accept().await {
        users.spawn(serve_user(connection));
        while users.try_join_next().is_some() {}
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_machine_backs_off_exponentially() {
        let minutes = |minutes: u64| Duration::from_secs(minutes * 60);
        let mut wait = None;
        for expect in [1, 2, 4, 8, 16, 32, 60, 60] {
            wait = Some(next_wait(wait, minutes(0)));
            assert_eq!(wait, Some(minutes(expect)));
        }
        assert_eq!(next_wait(wait, minutes(90)), minutes(1), "after a good stay");
    }
}
