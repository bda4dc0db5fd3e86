//! Replaces the data channels if the `browsers` feature is disabled. Pages then stay relayed.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_agent::data_channel::{DataChannelEnd, DataChannelId, DataChannelSetup, Description};
use quinn::udp::RecvMeta;

use super::{Link, Mux, Sources};

/// A set of data channels that is always empty.
#[derive(Debug, Default)]
pub(crate) struct DataChannels {}

impl DataChannels {
    pub(crate) fn support() -> Option<DataChannelEnd> {
        None
    }

    pub(crate) fn open(
        &self,
        _mux: &Arc<Mux>,
        _setup: DataChannelSetup,
        _link: Link,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    pub(crate) fn connect(&self, _mux: &Mux, _id: DataChannelId, _remote: Description) {}

    pub(crate) fn send(&self, _mux: &Mux, _id: DataChannelId, _contents: &[u8], _segment_len: usize) {}

    pub(crate) fn remote_addr(&self, _id: DataChannelId) -> Option<SocketAddr> {
        None
    }

    /// Never takes a datagram, because no channel uses the UDP socket.
    pub(crate) fn extract(
        &self,
        _mux: &Mux,
        _sources: &Sources<'_>,
        _buffer: &mut [u8],
        _meta: &mut RecvMeta,
    ) -> bool {
        false
    }

    pub(crate) fn close(&self, _mux: &Mux, _id: DataChannelId) {}

    pub(crate) fn close_all(&self, _mux: &Mux) {}
}
