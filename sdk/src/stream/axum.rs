//! Support for serving an axum router on a [`Listener`].

use std::future::pending;
use std::io;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;

use super::{Listener, PeerIdentity, Stream};

/// Lets you pass a [`Listener`] to `axum::serve`. Requires the `axum` feature.
///
/// Stop the server before you call [`Node::leave`], so that requests in flight can finish.
/// `axum::serve` cannot detect that a listener has closed, so also stop it on [`Node::ended`],
/// which completes if the node is removed from the cluster.
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// use axum::Router;
/// use axum::routing::get;
///
/// let router: Router = Router::new().route("/", get(|| async { "hello" }));
/// let listener = node.listen("web")?;
///
/// let ended = node.ended();
/// let stop = async {
///     tokio::select! {
///         _ = tokio::signal::ctrl_c() => {}
///         () = ended => {}
///     }
/// };
/// axum::serve(listener, router).with_graceful_shutdown(stop).await?;
/// if let meetpoint::ServerState::Ended { reason } = &node.state().borrow().server {
///     return Err(reason.as_str().into());
/// }
/// node.leave().await;
/// # Ok(())
/// # }
/// ```
///
/// [`Node::ended`]: crate::Node::ended
/// [`Node::leave`]: crate::Node::leave
impl axum::serve::Listener for Listener {
    type Io = Stream;
    type Addr = PeerIdentity;

    async fn accept(&mut self) -> (Stream, PeerIdentity) {
        match Listener::accept(self).await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "listener closed; HTTP server is no longer accepting connections");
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

/// Lets axum handlers identify the peer with the `ConnectInfo<PeerIdentity>` extractor.
impl Connected<IncomingStream<'_, Listener>> for PeerIdentity {
    fn connect_info(stream: IncomingStream<'_, Listener>) -> Self {
        stream.remote_addr().clone()
    }
}
