//! Accepts the connections of a local port, and forwards each to its destination.

use std::io;
use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::connections::{Connections, WaitFor};
use super::in_order::InOrder;
use super::local_service::splice_tcp;
use super::port::{Destination, Listener};
use super::proxy_server::{self, Routes, via};
use super::{ACCEPT_RETRY_DELAY, udp};
use crate::args::Target;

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
                warn(format!("connection failed: {error}"));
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
            Self::Offer(target) => forward(connections, tcp, target, warn).await,
            Self::Proxy => proxy_server::serve(Routes { connections, exit: None }, tcp).await,
            Self::ProxyVia(exit) => proxy_server::serve(Routes { connections, exit: Some(exit) }, tcp).await,
        }
    }
}

/// Connects a local connection to an offer.
async fn forward(
    connections: &Connections,
    tcp: TcpStream,
    target: &Target,
    warn: impl Fn(String),
) -> io::Result<()> {
    let mut opened = connections.open(target, WaitFor::Known).await;
    if let Err(error) = &opened
        && error.kind() == io::ErrorKind::NotFound
    {
        warn(format!("waiting for {} to come online: {error}", target.node));
        opened = connections.open(target, WaitFor::Anybody).await;
    }
    match opened {
        Ok(stream) => splice_tcp(tcp, stream).await,
        Err(error) => {
            // A reset makes the program see an error instead of an empty answer.
            let _ = tcp.set_zero_linger();
            Err(error)
        }
    }
}
