//! An axum router behind a [`Listener`].

use std::future::pending;
use std::io;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;

use super::{Listener, PeerIdentity, Stream};

/// `axum::serve` has no way to learn that a listener has ended. Give it [`Node::ended`](crate::Node::ended) as the signal for its graceful
/// shutdown.
impl axum::serve::Listener for Listener {
    type Io = Stream;
    type Addr = PeerIdentity;

    async fn accept(&mut self) -> (Stream, PeerIdentity) {
        match Listener::accept(self).await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "listener closed; HTTP server no longer accepts connections");
                pending().await
            }
        }
    }

    fn local_addr(&self) -> io::Result<PeerIdentity> {
        let membership = self.node.shared().membership();
        let capabilities =
            membership.map(|membership| membership.certificate.capabilities).unwrap_or_default();
        Ok(PeerIdentity {
            id: self.node.id(),
            name: self.node.current_name(),
            capabilities,
            owner: None,
            tags: Vec::new(),
        })
    }
}

/// Lets handlers extract `ConnectInfo<PeerIdentity>`.
impl Connected<IncomingStream<'_, Listener>> for PeerIdentity {
    fn connect_info(stream: IncomingStream<'_, Listener>) -> Self {
        stream.remote_addr().clone()
    }
}
