//! Helpers for commands that join a cluster as a temporary node.
//!
//! The submodules handle the settings saved by `meetpoint login`, HTTP requests to the server, and
//! outage logging.

pub(crate) mod home_server;
pub(crate) mod known_servers;
pub(crate) mod outage;
pub(crate) mod own_token;
pub(crate) mod pass;
pub(crate) mod stored_login;

use std::error::Error;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use meetpoint::{Builder, CloseReason, ConnectError, Event, Events, Node, RoomError, StartError};
use meetpoint_io::text_file::read_secret;
use meetpoint_proto::Code;
use meetpoint_proto::shown::printable;

use crate::args::JoinArgs;
use crate::exit::Failure;
use crate::input::secret_file;
use crate::os::config_dir;
use stored_login::Login;

/// Random characters in the name of a temporary node.
const NAME_LEN: usize = 8;
/// The server on this machine.
const LOCAL_URL: &str = "http://127.0.0.1:8080";
const LOCAL_ADDR: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 8080);
/// Timeout of a connection to the server on this machine.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The builder of a node whose name is the command's with a random suffix. An invited machine may take such a name only if
/// [`meetpoint_server::is_temporary_name`] knows the command.
pub(crate) fn temporary(args: &JoinArgs, command: &str, start_timeout: Duration) -> Result<Builder, Failure> {
    let mut random = [0; NAME_LEN];
    getrandom::fill(&mut random)
        .map_err(|error| Failure::failed(format!("failed to generate random bytes: {error}")))?;
    let suffix: String = random.iter().map(|byte| char::from(b'a' + byte % 26)).collect();
    Ok(builder(args)?.name(format!("{command}-{suffix}")).start_timeout(start_timeout))
}

/// The builder of a node, without a name yet.
pub(crate) fn builder(args: &JoinArgs) -> Result<Builder, Failure> {
    reject_trust_variables()?;

    let Login { rendezvous, cluster, join_token, fingerprints, insecure_http, known_servers, .. } =
        known(args)?;
    let mut builder = Builder::default().insecure_http(insecure_http).known_servers(known_servers);
    if let Some(cluster) = cluster {
        builder = builder.cluster(cluster);
    }
    builder = rendezvous.iter().fold(builder, Builder::server);
    builder = fingerprints.into_iter().fold(builder, Builder::fingerprint);
    let token = match join_token {
        Some(token) => Some(token),
        None => token_of(&args.right.join_token_file)?,
    };
    Ok(token.into_iter().fold(builder, Builder::join_token))
}

/// Fails instead of trusting the server when the user expects peers to be verified.
fn reject_trust_variables() -> Result<(), Failure> {
    for name in ["MEETPOINT_TRUST_ISSUER", "MEETPOINT_TRUST_PEER"] {
        if std::env::var_os(name).is_some_and(|value| !value.is_empty()) {
            return Err(Failure::usage(format!(
                "{name} is set, but only `meetpoint node` can verify its peers; unset it to run this command"
            )));
        }
    }
    Ok(())
}

/// The server to join at, as [`resolve`] finds it, with the credentials.
///
/// # Errors
/// At once, if no server is known and none listens on this machine.
pub(crate) fn known(args: &JoinArgs) -> Result<Login, Failure> {
    let is_known = !args.rendezvous.is_empty() || stored_login::remembered()?.is_some();
    if !is_known && TcpStream::connect_timeout(&SocketAddr::from(LOCAL_ADDR), LOCAL_TIMEOUT).is_err() {
        if let Some(remedy) = config_dir::sudo_remedy() {
            return Err(Failure::no_server(remedy));
        }
        return Err(Failure::no_server(format!(
            "this machine is not logged in, and no server is running at {LOCAL_URL}; to log in, \
             run `meetpoint invite` on the server, then run the command it prints on this machine. \
             Alternatively, specify a server with --server URL"
        )));
    }
    resolve(args)
}

/// The settings for joining: from the flags, or else as `meetpoint login` has stored them.
pub(crate) fn resolve(args: &JoinArgs) -> Result<Login, Failure> {
    let known = if args.rendezvous.is_empty() { stored_login::remembered()? } else { None };
    let mut login = known.unwrap_or_else(|| Login {
        rendezvous: if args.rendezvous.is_empty() {
            vec![LOCAL_URL.to_owned()]
        } else {
            args.rendezvous.clone()
        },
        ..Login::default()
    });
    let right = &args.right;
    login.cluster = right.cluster.clone().or(login.cluster);
    login.join_token = right.join_token.clone().or(login.join_token);
    login.fingerprints.extend(&right.fingerprints);
    login.insecure_http |= right.insecure_http;

    for server in known_servers::cached(&login) {
        if !login.known_servers.contains(&server) {
            login.known_servers.push(server);
        }
    }
    Ok(login)
}

/// Reads a token file. A missing file is no error, because the cluster may admit any node.
pub(crate) fn token_of(file: &Path) -> Result<Option<String>, Failure> {
    match read_secret(file) {
        Ok(token) => Ok(Some(token)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(secret_file::unreadable("--join-token-file", file, &error)),
    }
}

pub(crate) fn refused(error: StartError) -> Failure {
    match error {
        StartError::Rejected(refusal) => Failure::refused(&refusal),
        StartError::NoServer { .. } => Failure::no_server(error),
        StartError::Io(_) => Failure::failed(error),
        _ => Failure::usage(error),
    }
}

/// The failure for a room that the node could not enter.
pub(crate) fn room_failure(room: &str, error: &RoomError) -> Failure {
    Failure::rejected(printable(&format!("failed to enter room \"{room}\": {error}")))
}

/// The message for a peer that can't be reached. If the two networks are the cause, it has the words of `meetpoint explain`.
pub(crate) fn no_path(node: &Node, peer: &str, error: &ConnectError) -> String {
    match error {
        ConnectError::Refused(refusal) if refusal.code == Code::NoPath => {
            format!("failed to connect to {peer}: {error} ({})", node.explain(peer))
        }
        error => format!("failed to connect to {peer}: {error}"),
    }
}

/// Describes the error of a stream. If the connection was closed, this gives the reason instead of
/// QUIC's description of the error code.
pub(crate) fn stream_error(error: impl Error + 'static) -> String {
    CloseReason::of(&error).map_or_else(|| error.to_string(), |reason| reason.to_string())
}

/// The message for a peer that still can't be reached after this time.
pub(crate) fn late(node: &Node, peer: &str, after: Duration) -> String {
    format!("failed to connect to {peer} within {after:?}: still waiting for {}", node.waiting_for(peer))
}

/// Waits for the end of a node that was not asked to leave, and returns the cause. `heard` gets each event until then.
pub(crate) async fn ended(mut events: Events, heard: impl Fn(&Event)) -> Failure {
    while let Some(event) = events.next().await {
        heard(&event);
        match event {
            Event::Rejected(refusal) => return Failure::refused(&refusal),
            Event::TaskFailed(failure) => return Failure::failed(format!("the node stopped: {failure}")),
            _ => {}
        }
    }
    Failure::failed("the node stopped unexpectedly")
}
