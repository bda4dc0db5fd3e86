//! Clients of hyper and tonic over [`Stream`]s.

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

/// A connector for hyper's `Client` and tonic's `Endpoint`, from [`Node::connector`]. It keeps its node alive.
///
/// A URI's host is the name or id of a peer, as in `http://bob/`. Scheme and port are ignored: a stream is always encrypted.
#[derive(Debug, Clone)]
pub struct Connector {
    node: Node,
    service: Arc<str>,
}

impl Node {
    /// A connector that [dials](Node::dial) this service of the peer that a URI names.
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
