//! Implements `meetpoint serve --dev`, a preset of ordinary settings for local development.
//!
//! The server admits nodes without credentials, so other machines must not be able to reach it. It
//! needs no relay settings, because a private cluster connects pages via the member relay.

use std::error::Error;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint::NodeKey;
use meetpoint_proto::{ClusterNetwork, shell};
use meetpoint_server::{Origin, ServeArgs, Setting};
use sha2::{Digest as _, Sha256};

use crate::exit::Failure;
use crate::os::config_dir;

const DEFAULT_HTTP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);
const KEY_FILE: &str = "dev-server.key";
/// These patterns also match `127.0.0.1` and `[::1]`.
const LOCAL_ORIGINS: [&str; 2] = ["http://localhost:*", "https://localhost:*"];

/// The settings that can be combined with `--dev`. All others are rejected, so that a flag that is
/// added later cannot expose the server by accident.
const COMPATIBLE: [&str; 12] = [
    "config",
    "dev",
    "http",
    "log-format",
    "log-level",
    "max-nodes",
    "metrics",
    "open-join",
    "binaries",
    "stun",
    "stun-alt-port",
    "stun-threads",
];
const COMPATIBLE_PREFIXES: [&str; 3] = ["limit-", "relay-allocations", "relay-rate"];

/// Rejects conflicting settings and applies the preset, except for the data directory.
pub(super) fn apply(args: &mut ServeArgs, settings: &[Setting]) -> Result<(), Failure> {
    let explicit = || settings.iter().filter(|setting| setting.origin != Origin::Default);
    explicit().try_for_each(|setting| check(setting, args))?;

    // Nodes learn the STUN ports from the server. Free ports let several servers run side by side.
    let http = *args.listen.http.get_or_insert(DEFAULT_HTTP);
    if args.listen.stun.is_empty() {
        args.listen.stun.push(SocketAddr::new(http.ip(), 0));
    }
    if !explicit().any(|setting| setting.name == "stun-alt-port") {
        args.listen.stun_alt_port = 0;
    }

    args.access.open_join = true;
    for origin in LOCAL_ORIGINS {
        args.access.allowed_origins.push(origin.parse().map_err(Failure::failed)?);
    }

    // Unlike the default type, this one cannot become public while the server is running.
    args.cluster.cluster_network_type = Some(ClusterNetwork::Private);
    args.drain_timeout = Duration::ZERO;
    Ok(())
}

/// Returns the settings that the preset changes, with their values.
pub(crate) fn preset(args: &ServeArgs, settings: &[Setting]) -> Vec<(&'static str, Vec<String>)> {
    fn shown(values: impl IntoIterator<Item: ToString>) -> Vec<String> {
        values.into_iter().map(|value| value.to_string()).collect()
    }

    // The caller reports conflicts when it validates the settings.
    let mut args = args.clone();
    if apply(&mut args, settings).is_err() {
        return Vec::new();
    }

    vec![
        ("allow-origin", shown(args.access.allowed_origins)),
        ("cluster-network-type", shown(args.cluster.cluster_network_type)),
        ("data", shown(["a temporary directory"])),
        ("drain-timeout", shown([format!("{}s", args.drain_timeout.as_secs())])),
        ("http", shown(args.listen.http)),
        ("open-join", shown([args.access.open_join])),
        ("stun", shown(args.listen.stun)),
        ("stun-alt-port", shown([args.listen.stun_alt_port])),
    ]
}

/// Returns the same key at each start, because running nodes reject a cluster with another key.
///
/// It cannot be a constant, because anyone could then sign certificates that those nodes accept.
pub(super) fn cluster_key() -> Result<SigningKey, Failure> {
    let secret = stored_secret().or_else(|error| {
        tracing::warn!(%error, "failed to keep {KEY_FILE}; restart your nodes whenever you restart this server");
        NodeKey::ephemeral().map_err(Failure::failed)
    })?;
    Ok(SigningKey::from_bytes(&Sha256::digest(secret.to_pem()).into()))
}

/// Warns if `localhost` can lead to another program, because most clients try `::1` first.
pub(super) fn warn_if_shadowed(http: SocketAddr) {
    let ipv6 = SocketAddr::from((Ipv6Addr::LOCALHOST, http.port()));
    if http.is_ipv4() && TcpListener::bind(ipv6).is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
        tracing::warn!("another program is listening on {ipv6}; use http://{http} instead of localhost");
    }
}

/// The instructions that end the startup output.
pub(super) fn summary(http: SocketAddr, data: &Path) -> String {
    // The literal address works regardless of how `localhost` is resolved.
    let url = format!("http://{http}");
    let quoted_url = shell::word(&url);
    let admin_token = shell::path(&data.join("admin-token"));
    let viewer_token = shell::path(&data.join("viewer-token"));

    format!(
        r#"
Meetpoint is running in development mode at {url}.
Any program on this machine can join. All data is deleted when you press Ctrl-C.

In a project with the meetpoint package, save this as hello.mjs. Then run
`node hello.mjs` in two terminals, or bundle it into a page on localhost:

  import {{ join }} from "meetpoint";

  const node = await join({{ server: "{url}" }});
  const room = await node.room("lobby");
  const chat = room.channel("chat");

  setInterval(() => chat.broadcast("hello"), 1000);
  for await (const {{ from, data }} of chat) console.log(from.name, data);

To add a node that echoes streams, but does not use channels:
  meetpoint node --server {quoted_url} --name bob --room lobby --echo

To run an operator command:
  meetpoint rooms list --admin-token-file {admin_token}

To sign in to the dashboard at {url}/, use the token in:
  {viewer_token}"#
    )
}

fn stored_secret() -> Result<NodeKey, Box<dyn Error>> {
    let directory = config_dir::folder().ok_or("there is no home directory")?;
    config_dir::create(&directory)?;

    Ok(NodeKey::load_or_create(&directory.join(KEY_FILE))?)
}

fn check(setting: &Setting, args: &ServeArgs) -> Result<(), Failure> {
    let name = setting.name.as_str();
    let source = match (&setting.origin, &setting.env) {
        (Origin::Environment, Some(variable)) => format!(" (set by {variable})"),
        (Origin::File(path), _) => format!(" (set in {})", path.display()),
        _ => String::new(),
    };

    // An origin from the environment or a file was probably meant for a server with credentials.
    let is_compatible = COMPATIBLE.contains(&name)
        || COMPATIBLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || (name == "allow-origin" && setting.origin == Origin::Flag);
    if !is_compatible {
        return Err(Failure::usage(format!(
            "--dev cannot be used with --{name}{source}, because it runs a temporary local server \
             without credentials; remove one of the two settings"
        )));
    }

    let addrs = match name {
        "http" => args.listen.http.as_slice(),
        "metrics" => args.listen.metrics.as_slice(),
        "stun" => args.listen.stun.as_slice(),
        _ => &[],
    };
    match addrs.iter().find(|addr| !addr.ip().is_loopback()) {
        Some(addr) => Err(Failure::usage(format!(
            "--dev cannot be used with --{name} {addr}{source}, because other machines could reach \
             it; use a loopback address such as 127.0.0.1:{}",
            addr.port()
        ))),
        None => Ok(()),
    }
}
