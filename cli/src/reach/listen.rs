//! Local listeners whose connections are forwarded to other nodes, for `meetpoint forward` and `meetpoint proxy`.

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

use super::access::temporary_node;
use super::connections::Connections;
use super::in_order::InOrder;
use super::internet::via;
use super::local::{Client, LentListener};
use super::proxy::Routes;
use super::{ACCEPT_RETRY_DELAY, forward, proxy, udp};
use crate::args::{Target, TemporaryNodeArgs};
use crate::exit::Failure;
use crate::join;
use crate::join::outage;
use crate::os::signals::Stop;
use crate::output;

/// A port of this machine.
pub(super) enum Listener {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl Listener {
    pub(super) async fn bind(addr: SocketAddr, is_udp: bool) -> io::Result<Self> {
        if is_udp {
            udp::bind(addr).await.map(Self::Udp)
        } else {
            TcpListener::bind(addr).await.map(Self::Tcp)
        }
    }

    pub(super) fn addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Udp(socket) => socket.local_addr(),
        }
    }

    /// The listener's address, as the user writes it.
    pub(super) fn label(&self) -> io::Result<String> {
        let prefix = if matches!(self, Self::Udp(_)) { "udp:" } else { "" };
        Ok(format!("{prefix}{}", self.addr()?))
    }
}

/// The failure for a port that can't be bound, with a remedy.
pub(super) fn unavailable(port: impl Display, error: &io::Error) -> Failure {
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => ": another program uses this port, so choose another one",
        io::ErrorKind::PermissionDenied => ": ports below 1024 are for root, so choose a higher one",
        io::ErrorKind::AddrNotAvailable => ": this machine does not have this address",
        _ => "",
    };
    Failure::usage(format!("{port}: {error}{remedy}"))
}

/// The destination of a listener's connections.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Destination {
    /// One offer.
    Offer(Target),
    /// The offer that each connection requests.
    Proxy,
    /// Like `Proxy`, but other hosts are reached through this exit. It is a separate variant so that an older
    /// `up` refuses it instead of ignoring the exit.
    ProxyVia(String),
}

impl Destination {
    /// Serves a port until the future is dropped. `warn` gets warnings for the user.
    pub(super) async fn serve(
        self,
        listener: Listener,
        connections: Arc<Connections>,
        warn: impl Fn(String),
    ) {
        match (self, listener) {
            (Self::Offer(target), Listener::Udp(socket)) => {
                udp::listen(connections.datagrams.clone(), socket, target, warn).await;
            }
            (lead, Listener::Tcp(listener)) => {
                tokio::join!(lead.check(&connections, &warn), lead.serve_each(listener, &connections, &warn));
            }
            (Self::Proxy | Self::ProxyVia(_), Listener::Udp(_)) => {}
        }
    }

    /// Warns of an exit that can't be used now. Browsers show no reason for a failure of their proxy.
    async fn check(&self, connections: &Connections, warn: impl Fn(String)) {
        if let Self::ProxyVia(exit) = self
            && let Err(error) = via::check(connections, exit).await
        {
            warn(error.to_string());
        }
    }

    /// Accepts and serves TCP connections.
    async fn serve_each(&self, listener: TcpListener, connections: &Connections, warn: impl Fn(String)) {
        let serve = async |tcp| {
            if let Err(error) = self.connect(tcp, connections, &warn).await {
                warn(format!("a connection broke off: {error}"));
            }
        };
        let mut uses = InOrder::new();
        loop {
            match uses.until(listener.accept()).await {
                Ok((tcp, _)) => {
                    // On a busy machine the runtime may not have noticed yet that earlier connections were closed.
                    uses.until(yield_now()).await;
                    uses.add(serve(tcp));
                }
                Err(_) => uses.until(sleep(ACCEPT_RETRY_DELAY)).await,
            }
        }
    }

    async fn connect(
        &self,
        tcp: TcpStream,
        connections: &Connections,
        warn: impl Fn(String),
    ) -> io::Result<()> {
        tcp.set_nodelay(true)?;
        match self {
            Self::Offer(target) => forward::lead(connections, tcp, target, warn).await,
            Self::Proxy => proxy::serve(Routes { connections, exit: None }, tcp).await,
            Self::ProxyVia(exit) => proxy::serve(Routes { connections, exit: Some(exit) }, tcp).await,
        }
    }
}

/// The node that a UDP listener forwards to.
fn datagrams_to((lead, listener): &(Destination, Listener)) -> Option<&str> {
    match (lead, listener) {
        (Destination::Offer(target), Listener::Udp(_)) => Some(&target.node),
        (Destination::Offer(_), Listener::Tcp(_)) | (Destination::Proxy | Destination::ProxyVia(_), _) => {
            None
        }
    }
}

/// Serves listeners until the command is stopped. `told` is printed once they are served.
pub(super) async fn listen(
    args: &TemporaryNodeArgs,
    command: &str,
    told: &str,
    mut leads: Vec<(Destination, Listener)>,
) -> Result<(), Failure> {
    let mut stop = Stop::with_terminal()?;
    // The node of this machine also forwards to its own offers, but not to UDP ports.
    let nodes: Vec<&str> = leads.iter().filter_map(|lead| datagrams_to(lead)).collect();
    let mut told = Some(told);
    if let Some(client) = Client::find(args, &nodes).await? {
        leads = tokio::select! {
            leads = lend(&client, leads, &mut told) => leads?,
            _ = stop.wait() => return Ok(()),
        };
    }
    let node = tokio::select! {
        joined = temporary_node(args, command) => joined?,
        _ = stop.wait() => return Ok(()),
    };
    if let Some(told) = told {
        output::print(told)?;
    }
    let connections = Arc::new(Connections::new(&node).map_err(Failure::failed)?);
    let mut serving = JoinSet::new();
    for (lead, listener) in leads {
        serving.spawn(lead.serve(listener, connections.clone(), |warning| tracing::warn!("{warning}")));
    }
    let login = join::resolve(&args.join)?;
    let outcome = tokio::select! {
        failure = join::ended(node.events(), |event| connections.heard(event)) => Err(failure),
        never = outage::report(node.events(), &login) => match never {},
        Some(ended) = serving.join_next() => Err(Failure::failed(match ended {
            Ok(()) => "a listener has ended".to_owned(),
            Err(error) => format!("the task of a listener failed: {error}"),
        })),
        _ = stop.wait() => Ok(()),
    };
    node.leave().await;
    outcome
}

/// Lets `meetpoint up` serve the listeners, and returns them when it has ended. `told` is printed and taken once they are served.
async fn lend(
    client: &Client,
    leads: Vec<(Destination, Listener)>,
    told: &mut Option<&str>,
) -> Result<Vec<(Destination, Listener)>, Failure> {
    let lent = leads.into_iter().map(|(lead, listener)| Ok((lead, LentListener::new(listener)?)));
    let lent: Vec<_> = lent.collect::<io::Result<_>>().map_err(Failure::failed)?;
    if let Ok(served) = try_join_all(lent.iter().map(|(lead, listener)| client.listen(lead, listener))).await
    {
        told.take().map_or(Ok(()), output::print)?;
        join_all(served).await;
    }
    tracing::info!(
        "`meetpoint up` on this machine has ended or is of an earlier release, so this command joins by itself"
    );
    let mut leads = Vec::new();
    for (lead, listener) in lent {
        leads.push((
            lead,
            listener.take_back().await.map_err(|error| unavailable("a port of this command", &error))?,
        ));
    }
    Ok(leads)
}
