//! The C API for dialing a service and for the resulting TCP-like streams.

use std::sync::Arc;

use bytes::Bytes;
use meetpoint_bindings::{ByteStream, Failure};

use crate::close_reason::ReasonNumber;
use crate::connection::Connection;
use crate::error::Status;
use crate::ffi::{Buffer, Input, Out, Text, enter, free, given, handle};
use crate::node::Node;
use crate::passes::Backend;
use crate::wait::{wait, wait_for_peer};

/// `meetpoint_stream`
pub(crate) struct Stream {
    connection: Connection,
    stream: ByteStream,
    /// The stream keeps its node alive, and the node must still be able to renew its pass.
    _backend: Option<Arc<Backend>>,
}

impl Stream {
    pub(crate) fn new(stream: ByteStream, backend: Option<Arc<Backend>>) -> Self {
        Self { connection: Connection::new(stream.connection().clone()), stream, _backend: backend }
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_dial(
    node: Option<&Node>,
    peer: Text<'_>,
    service: Text<'_>,
    stream: Out<'_, *mut Stream>,
) -> Status {
    enter(|| dial(node, &peer, &service, false, stream))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_dial_when_present(
    node: Option<&Node>,
    peer: Text<'_>,
    service: Text<'_>,
    stream: Out<'_, *mut Stream>,
) -> Status {
    enter(|| dial(node, &peer, &service, true, stream))
}

fn dial(
    node: Option<&Node>,
    peer: &Text<'_>,
    service: &Text<'_>,
    when_present: bool,
    stream: Out<'_, *mut Stream>,
) -> Result<(), Failure> {
    let node = given(node, "node")?;
    let peer = peer.read("peer")?;
    let service = service.read("service")?;
    let out = given(stream, "stream")?;

    let dialed = wait_for_peer(&node.endpoint, peer, node.endpoint.dial(peer, service, when_present))?;
    out.write(handle(Stream::new(dialed, node.backend.clone())));
    Ok(())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_read(
    stream: Option<&Stream>,
    buffer: Buffer<'_>,
    size: usize,
    length: Out<'_, usize>,
) -> Status {
    enter(|| {
        let stream = &given(stream, "stream")?.stream;
        let length = given(length, "length")?;

        length.write(wait(stream.read(buffer.clear(size)?))?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_write(stream: Option<&Stream>, data: Input<'_>, length: usize) -> Status {
    enter(|| {
        let data = Bytes::copy_from_slice(data.read(length)?);
        wait(given(stream, "stream")?.stream.write(data))
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_shutdown(stream: Option<&Stream>) -> Status {
    enter(|| wait(given(stream, "stream")?.stream.shutdown()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_abort(stream: Option<&Stream>) -> Status {
    enter(|| {
        given(stream, "stream")?.stream.abort();
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_connection(stream: Option<&Stream>) -> Option<&Connection> {
    stream.map(|stream| &stream.connection)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_close_reason(stream: Option<&Stream>) -> ReasonNumber {
    ReasonNumber::of(stream.and_then(|stream| stream.stream.connection().reason()).as_ref())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_free(stream: Option<Box<Stream>>) {
    free(stream);
}
