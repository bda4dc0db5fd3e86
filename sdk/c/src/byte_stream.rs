//! The C API for dialing a service and for the resulting TCP-like streams.

use std::ffi::c_int;

use meetpoint_bindings::{ByteStream, Failure};

use crate::attempt::{Attempt, Outcome, hand_out};
use crate::call::{enter, query};
use crate::close_reason::ReasonNumber;
use crate::connection::Connection;
use crate::error::{Error, Status};
use crate::ffi::{Buffer, Input, Out, Text, given, handle};
use crate::node::{KeepAlive, Node};
use crate::pollable::Pollable;
use crate::write_queue::WriteQueue;

/// `meetpoint_stream`
pub(crate) struct Stream {
    connection: Pollable<Connection>,
    writes: WriteQueue,
    stream: ByteStream,
    _keep_alive: KeepAlive,
}

impl Stream {
    pub(crate) fn handle(stream: ByteStream, keep_alive: KeepAlive) -> *mut Pollable<Self> {
        let node = keep_alive.downgrade();
        let connection = Pollable::new(Connection::new(stream.connection().clone()), node.clone());
        let writes = WriteQueue::new(stream.connection());

        handle(Pollable::new(Self { connection, writes, stream, _keep_alive: keep_alive }, node))
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_dial(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    service: Text<'_>,
    stream: Out<'_, *mut Pollable<Stream>>,
) -> Status {
    enter(|| dial(node, &peer, &service, false, stream))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_dial_when_present(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    service: Text<'_>,
    stream: Out<'_, *mut Pollable<Stream>>,
) -> Status {
    enter(|| dial(node, &peer, &service, true, stream))
}

fn dial(
    node: Option<&Pollable<Node>>,
    peer: &Text<'_>,
    service: &Text<'_>,
    when_present: bool,
    stream: Out<'_, *mut Pollable<Stream>>,
) -> Result<(), Error> {
    given(stream, "stream")?.write(begin_dial(node, peer, service, when_present)?.finish()?.stream);
    Ok(())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_begin_dial(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    service: Text<'_>,
    when_present: c_int,
    attempt: Out<'_, *mut Attempt>,
) -> Status {
    hand_out(attempt, || begin_dial(node, &peer, &service, when_present != 0))
}

fn begin_dial(
    node: Option<&Pollable<Node>>,
    peer: &Text<'_>,
    service: &Text<'_>,
    when_present: bool,
) -> Result<Attempt, Failure> {
    let node = given(node, "node")?;
    let peer = peer.read("peer")?.to_owned();
    let service = service.read("service")?.to_owned();
    let endpoint = node.endpoint.without_protocol();
    let keep_alive = node.keep_alive.clone();

    let work = move |limit| async move {
        endpoint.within(limit, &peer, endpoint.dial(&peer, &service, when_present)).await
    };
    Ok(Attempt::begin(keep_alive.downgrade(), work, move |stream| Outcome {
        stream: Stream::handle(stream, keep_alive),
        ..Outcome::default()
    }))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_read(
    stream: Option<&Pollable<Stream>>,
    buffer: Buffer<'_>,
    size: usize,
    length: Out<'_, usize>,
) -> Status {
    enter(|| {
        let handle = given(stream, "stream")?;
        let length = given(length, "length")?;

        length.write(handle.read(buffer, size, async |buffer| handle.stream.read(buffer).await)?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_write(
    stream: Option<&Pollable<Stream>>,
    data: Input<'_>,
    length: usize,
) -> Status {
    enter(|| {
        let handle = given(stream, "stream")?;
        handle.writes.write(handle, data.read(length)?, |data| handle.stream.write(data))
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_shutdown(stream: Option<&Pollable<Stream>>) -> Status {
    enter(|| {
        let handle = given(stream, "stream")?;
        handle.writes.finish(handle, handle.stream.shutdown())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_abort(stream: Option<&Pollable<Stream>>) -> Status {
    enter(|| {
        given(stream, "stream")?.stream.abort();
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_connection(
    stream: Option<&Pollable<Stream>>,
) -> Option<&Pollable<Connection>> {
    stream.map(|stream| &stream.connection)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_close_reason(stream: Option<&Pollable<Stream>>) -> ReasonNumber {
    ReasonNumber::of(query(stream, |stream| stream.stream.connection().reason()).as_ref())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_stream_free(stream: Option<Box<Pollable<Stream>>>) {
    Pollable::free(stream);
}
