//! Support for serving gRPC with tonic on a [`Listener`](super::Listener).

use tonic::transport::server::Connected;

use super::{PeerIdentity, Stream};

/// Lets a tonic server accept streams from [`Listener::into_incoming`]. Requires the `tonic`
/// feature.
///
/// A handler can identify its caller with `request.extensions().get::<PeerIdentity>()`.
///
/// [`Listener::into_incoming`]: crate::Listener::into_incoming
impl Connected for Stream {
    type ConnectInfo = PeerIdentity;

    fn connect_info(&self) -> PeerIdentity {
        self.peer()
    }
}
