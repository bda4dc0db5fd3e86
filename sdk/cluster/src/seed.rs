//! The server inside a seed: `meetpoint-server` behind the member's port, for TCP and UDP.
//!
//! The founder's server is the cluster's home server, and the only one that admits new members. The other members' servers know
//! only the cluster's public key. They refer joining nodes to the home server, and introduce members to each other while it is
//! away.
//!
//! The home keeps its registry in a folder. That has the cluster's key, so a seed that starts again with its folder is the same seed, and
//! its members return to it. With a temporary folder it founds another cluster each time, and its members have to be started
//! anew.
//!
//! Deliberately absent: a relay, unless [`Builder::server_flags`](crate::Builder::server_flags) asks for it, and more than one thread for
//! STUN.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use meetpoint::tasks::catch_panic;
use meetpoint_proto::{AddressClass, ClusterNetwork, ClusterSecret, NodeId, SeedAddr, addr};
use meetpoint_server::{ClusterSecrets, Member, ServeArgs};
use tempfile::TempDir;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::error::StartError;

/// Timeout of a connection within this machine.
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of a seed's server: the registry's folder, and further flags.
#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    pub(crate) data: Data,
    pub(crate) external_ip: Option<IpAddr>,
    pub(crate) network_type: Option<ClusterNetwork>,
    pub(crate) flags: Vec<String>,
}

impl Settings {
    /// Returns whether the member with this name has founded a cluster before, and kept its data.
    pub(crate) fn has_registry(&self, name: &str) -> bool {
        !matches!(self.data, Data::Temporary) && meetpoint_server::has_registry(&self.directory(name))
    }

    fn directory(&self, name: &str) -> PathBuf {
        match &self.data {
            Data::Folder(directory) => directory.clone(),
            Data::Default | Data::Temporary => PathBuf::from(format!("meetpoint-{name}")),
        }
    }
}

/// Where the registry is kept.
#[derive(Debug, Clone, Default)]
pub(crate) enum Data {
    /// `meetpoint-NAME` in the working directory.
    #[default]
    Default,
    Folder(PathBuf),
    Temporary,
}

/// The cluster of a member that has joined, as it knows it.
#[derive(Debug)]
pub(crate) struct Home<'a> {
    /// The cluster's name and public key.
    pub(crate) cluster: &'a str,
    pub(crate) key: &'a str,
    /// The seeds that the member was given.
    pub(crate) seeds: &'a [SeedAddr],
}

/// A running server. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Server {
    name: String,
    addr: SocketAddr,
    pub(crate) fingerprint: String,
    pub(crate) is_founder: bool,
    join_token: Option<String>,
    awaits_others: bool,
    secrets: ClusterSecrets,
    member: Member,
    stop: CancellationToken,
    _ends_with_member: DropGuard,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Server {
    /// Starts the server of a cluster whose members have these secrets. Without any secret everybody is admitted. The founder's
    /// has no other home.
    pub(crate) async fn start(
        name: &str,
        addr: SocketAddr,
        secrets: &[ClusterSecret],
        settings: &Settings,
        home: Option<Home<'_>>,
    ) -> Result<Self, StartError> {
        let failed = |error: &dyn std::fmt::Display| StartError::Server(error.to_string());
        let is_temporary = match settings.data {
            Data::Temporary => true,
            // Only the home server has data to keep.
            Data::Default => home.is_some(),
            Data::Folder(_) => false,
        };
        let temporary = is_temporary.then(tempfile::tempdir).transpose();
        let temporary = temporary.map_err(|error| failed(&error))?;
        let mut flags = flags(name, addr, secrets, settings, temporary.as_ref());
        if let Some(Home { cluster, key, seeds }) = home {
            flags.extend(["--foreign-cluster".to_owned(), format!("{cluster}={key}")]);
            let others = seeds.iter().filter(|seed| seed.name.as_str() != name);
            flags.extend(others.flat_map(|seed| ["--seed".to_owned(), seed.to_string()]));
        } else if let Some(kind) = settings.network_type {
            flags.extend(["--cluster-network-type".to_owned(), kind.to_string()]);
        }
        let args = ServeArgs::of_flags(flags).map_err(|error| failed(&error))?;
        let mut config = args.validate().map_err(|error| failed(&error))?;
        // Members that insist on the type come here while the founder is away.
        config.foreign_network_type = settings.network_type.unwrap_or(config.foreign_network_type);
        let server = meetpoint_server::Server::bind(config).await.map_err(|error| failed(&error))?;
        let (known, member) = (server.cluster_secrets(), server.member());
        known.replace(secrets).await.map_err(|error| failed(&error))?;
        let awaits_others = server.awaits_others(name).await;
        let info = server.info();
        if secrets.is_empty() && !info.http.ip().is_loopback() {
            tracing::warn!(
                addr = %info.http,
                "NO CLUSTER SECRET IS SET: ANYONE WHO CAN REACH THIS ADDRESS CAN JOIN THE CLUSTER. \
                 Set the same secret on all members"
            );
        }
        let ip = own_ip(info.http.ip(), settings);
        let addr = SocketAddr::new(ip, info.http.port());
        let join_token =
            info.join_token.as_ref().filter(|_| secrets.is_empty()).map(|token| token.reveal().to_owned());
        let fingerprint = info.fingerprint.to_string();
        let stop = CancellationToken::new();
        let running = server.run(stop.clone());
        let task = tokio::spawn(async move {
            // A member works without its server, like one that is no seed. A panic is logged where it is caught.
            if let Ok(Err(error)) = catch_panic("seed server", Box::pin(running)).await {
                tracing::error!(%error, "seed server stopped; the member will keep running");
            }
            drop(temporary);
        });
        let task = Mutex::new(Some(task));
        let _ends_with_member = stop.clone().drop_guard();
        Ok(Self {
            name: name.to_owned(),
            addr,
            fingerprint,
            is_founder: home.is_none(),
            join_token,
            awaits_others,
            secrets: known,
            member,
            _ends_with_member,
            stop,
            task,
        })
    }

    /// The URL by which the member reaches its own server. It has an address that others reach too, because a member that comes by loopback
    /// counts as unreachable for others.
    pub(crate) fn url(&self) -> String {
        format!("https://{}", self.addr)
    }

    /// This seed as `name@host:port`, for the others; `None` without a secret, by which they could trust it.
    pub(crate) fn seed(&self) -> Option<String> {
        self.join_token.is_none().then(|| format!("{}@{}", self.name, self.addr))
    }

    /// The member's own right to join, if there is no secret. It also has the fingerprint.
    pub(crate) fn join_token(&self) -> Option<&str> {
        self.join_token.as_deref()
    }

    /// The cluster was there before, and other members may come back to it.
    pub(crate) const fn awaits_others(&self) -> bool {
        self.awaits_others
    }

    /// Tells the server which node it runs in, for clients that ask the server for its identity.
    pub(crate) fn runs_in(&self, id: NodeId) {
        if let Ok(name) = self.name.parse() {
            self.member.set(id, name);
        }
    }

    /// The secrets that admit members from now on.
    pub(crate) async fn set_secrets(&self, secrets: &[ClusterSecret]) -> Result<(), StartError> {
        self.secrets.replace(secrets).await.map_err(|error| StartError::Server(error.to_string()))
    }

    /// Tells the members, and waits until the registry is closed.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        // A second caller waits too.
        let mut task = self.task.lock().await;
        if let Some(task) = task.take() {
            // Joining fails only if the runtime is shutting down.
            let _ = task.await;
        }
    }
}

/// The address at which another program of this machine listens on `bound`. Loopback comes last, for the reason that [`Server::url`] gives.
pub(crate) async fn local_listener(bound: SocketAddr, settings: &Settings) -> Option<SocketAddr> {
    for ip in [interface_ip(bound.ip(), settings), Ipv4Addr::LOCALHOST.into()] {
        let addr = SocketAddr::new(ip, bound.port());
        let url = format!("http://{addr}").parse().ok()?;
        if let Ok(Ok(_)) = timeout(LOCAL_CONNECT_TIMEOUT, meetpoint::open_stream(&url, None, true)).await {
            return Some(addr);
        }
    }
    None
}

fn flags(
    name: &str,
    addr: SocketAddr,
    secrets: &[ClusterSecret],
    settings: &Settings,
    temporary: Option<&TempDir>,
) -> Vec<String> {
    let data = temporary.map_or_else(|| settings.directory(name), |temporary| temporary.path().join("data"));
    let addr_text = addr.to_string();
    // HTTP has the TCP port.
    let mut flags: Vec<String> =
        ["--http", &addr_text, "--stun", &addr_text, "--stun-tcp", "off", "--stun-tls", "off"]
            .into_iter()
            .chain(["--stun-alt-port", "0", "--stun-threads", "1", "--drain-timeout", "0s"])
            .map(str::to_owned)
            .collect();
    flags.extend(["--data".to_owned(), data.to_string_lossy().into_owned()]);
    if addr.port() != 0 {
        let seed = SocketAddr::new(own_ip(addr.ip(), settings), addr.port());
        flags.extend(["--seed".to_owned(), format!("{name}@{seed}")]);
    }
    if let Some(ip) = settings.external_ip {
        flags.extend(["--external-ip".to_owned(), ip.to_string()]);
    }
    if secrets.is_empty() {
        flags.push("--open-join".to_owned());
    }
    flags.extend(settings.flags.iter().cloned());
    flags
}

/// The address by which others know this machine.
fn own_ip(bound: IpAddr, settings: &Settings) -> IpAddr {
    settings.external_ip.unwrap_or_else(|| interface_ip(bound, settings))
}

/// The address that the server is bound to or, if that is all of them, the most public one that the cluster's type allows.
fn interface_ip(bound: IpAddr, settings: &Settings) -> IpAddr {
    if !bound.is_unspecified() {
        return bound;
    }
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let usable = interfaces.iter().map(if_addrs::Interface::ip).filter(|ip| ip.is_ipv4() || bound.is_ipv6());
    let rank = |ip: &IpAddr| match addr::classify(*ip) {
        AddressClass::Public if settings.network_type == Some(ClusterNetwork::Private) => 4,
        AddressClass::Public => 0,
        AddressClass::Private => 1 + u8::from(ip.is_ipv6()),
        AddressClass::Loopback => 3,
        AddressClass::Special => 4,
    };
    usable.min_by_key(rank).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}
