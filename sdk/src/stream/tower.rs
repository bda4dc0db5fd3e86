//! Support for running hyper and tonic clients over [`Stream`]s.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tower_service::Service;

use super::Stream;
use crate::node::Node;

/// A connector that lets hyper and tonic clients send requests to peers.
///
/// Create one with [`Node::connector`] and pass it to hyper's `Client` or tonic's `Endpoint`. The
/// connector keeps the node alive.
///
/// The host in a URI is the name or ID of the peer, as in `http://bob/`. The scheme and port are
/// ignored, because streams are always encrypted and are addressed by service name.
///
/// Requires the `tower` feature.
#[derive(Debug, Clone)]
pub struct Connector {
    node: Node,
    service: Arc<str>,
}

impl Node {
    /// Creates a connector for hyper and tonic clients.
    ///
    /// For each new connection, the connector [dials](Node::dial) `service` on the peer specified
    /// by the host in the URI.
    ///
    /// Requires the `tower` feature.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use hyper_util::client::legacy::Client;
    /// use hyper_util::rt::TokioExecutor;
    ///
    /// let connector = node.connector("web");
    /// let client: Client<_, String> = Client::builder(TokioExecutor::new()).build(connector);
    ///
    /// let response = client.get("http://bob/".parse()?).await?;
    /// println!("{}", response.status());
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn connector(&self, service: &str) -> Connector {
        Connector { node: self.clone(), service: service.into() }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { node, service } = self.clone();
        Box::pin(async move {
            let no_host = || {
                io::Error::new(io::ErrorKind::InvalidInput, "missing peer name in URI; use http://PEER/PATH")
            };
            node.dial(uri.host().ok_or_else(no_host)?, &service).await.map(TokioIo::new)
        })
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}
