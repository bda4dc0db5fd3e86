//! The C API for peer connections.

use std::ffi::{CString, c_char};
use std::ptr;
use std::sync::OnceLock;

use bytes::Bytes;
use meetpoint_bindings::{Failure, Receiver, Sender};
use sdk::{CloseReason, PathKind};

use crate::close_reason::ReasonNumber;
use crate::error::{Status, c_text};
use crate::ffi::{Buffer, Input, Out, Text, enter, free, given, handle, text_or_null};
use crate::wait::wait;

/// Room for an address of IPv6 with its scope and port, and the zero byte.
const REMOTE_SIZE: usize = 64;

/// `meetpoint_connection`
pub(crate) struct Connection {
    connection: sdk::Connection,
    peer: CString,
    peer_name: CString,
    peer_owner: Option<CString>,
    peer_tags: Vec<CString>,
    peer_close_message: OnceLock<CString>,
}

/// `meetpoint_path`
#[repr(C)]
pub(crate) struct Path {
    kind: *const c_char,
    remote: [c_char; REMOTE_SIZE],
    rtt_us: u64,
    elapsed_us: u64,
}

impl Connection {
    pub(crate) fn new(connection: sdk::Connection) -> Self {
        let (peer, peer_name) = (c_text(connection.peer().to_string()), c_text(connection.peer_name()));
        let peer_owner = connection.peer_owner().map(c_text);
        let peer_tags = connection.peer_tags().iter().map(|tag| c_text(tag.as_str())).collect();
        Self { connection, peer, peer_name, peer_owner, peer_tags, peer_close_message: OnceLock::new() }
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer(connection: Option<&Connection>) -> *const c_char {
    connection.map_or(ptr::null(), |connection| connection.peer.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_name(connection: Option<&Connection>) -> *const c_char {
    connection.map_or(ptr::null(), |connection| connection.peer_name.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_owner(connection: Option<&Connection>) -> *const c_char {
    text_or_null(connection.and_then(|connection| connection.peer_owner.as_ref()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_tag(connection: Option<&Connection>, index: usize) -> *const c_char {
    text_or_null(connection.and_then(|connection| connection.peer_tags.get(index)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_path(connection: Option<&Connection>, path: Out<'_, Path>) -> Status {
    enter(|| {
        let info = *given(connection, "connection")?.connection.path().borrow();
        let kind = match info.kind {
            PathKind::Relayed => c"relayed",
            PathKind::Detour => c"detour",
            _ => c"direct",
        };
        let mut remote = [0; REMOTE_SIZE];
        // The last byte stays zero.
        for (to, from) in remote[..REMOTE_SIZE - 1].iter_mut().zip(info.remote.to_string().bytes()) {
            *to = c_char::from_ne_bytes([from]);
        }
        let micros = |time: std::time::Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let (rtt_us, elapsed_us) = (micros(info.rtt), micros(info.elapsed));
        given(path, "path")?.write(Path { kind: kind.as_ptr(), remote, rtt_us, elapsed_us });
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_open_bi(
    connection: Option<&Connection>,
    send: Out<'_, *mut Sender>,
    recv: Out<'_, *mut Receiver>,
) -> Status {
    enter(|| bi(connection, send, recv, async |connection| connection.open_bi().await))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_accept_bi(
    connection: Option<&Connection>,
    send: Out<'_, *mut Sender>,
    recv: Out<'_, *mut Receiver>,
) -> Status {
    enter(|| bi(connection, send, recv, async |connection| connection.accept_bi().await))
}

/// Waits for an operation on a connection, and adds the close reason to its error.
fn wait_on<T>(
    connection: &sdk::Connection,
    work: impl Future<Output = Result<T, sdk::ConnectionError>>,
) -> Result<T, Failure> {
    wait(work).map_err(|failure| Failure::on(failure, connection))
}

fn bi(
    connection: Option<&Connection>,
    send: Out<'_, *mut Sender>,
    recv: Out<'_, *mut Receiver>,
    open: impl AsyncFnOnce(&sdk::Connection) -> Result<(sdk::SendStream, sdk::RecvStream), sdk::ConnectionError>,
) -> Result<(), Failure> {
    let connection = &given(connection, "connection")?.connection;
    let (to_send, to_recv) = (given(send, "send")?, given(recv, "recv")?);
    let (send, recv) = wait_on(connection, open(connection))?;
    to_send.write(handle(Sender::new(send, connection)));
    to_recv.write(handle(Receiver::new(recv, connection)));
    Ok(())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_open_uni(
    connection: Option<&Connection>,
    send: Out<'_, *mut Sender>,
) -> Status {
    enter(|| {
        let (connection, out) = (&given(connection, "connection")?.connection, given(send, "send")?);
        out.write(handle(Sender::new(wait_on(connection, connection.open_uni())?, connection)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_accept_uni(
    connection: Option<&Connection>,
    recv: Out<'_, *mut Receiver>,
) -> Status {
    enter(|| {
        let (connection, out) = (&given(connection, "connection")?.connection, given(recv, "recv")?);
        out.write(handle(Receiver::new(wait_on(connection, connection.accept_uni())?, connection)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_send_datagram(
    connection: Option<&Connection>,
    data: Input<'_>,
    length: usize,
) -> Status {
    enter(|| {
        let message = Bytes::copy_from_slice(data.read(length)?);
        let connection = &given(connection, "connection")?.connection;
        connection.send_datagram(message).map_err(|error| Failure::on(error, connection))
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_read_datagram(
    connection: Option<&Connection>,
    buffer: Buffer<'_>,
    size: usize,
    length: Out<'_, usize>,
) -> Status {
    enter(|| {
        let connection = &given(connection, "connection")?.connection;
        let (buffer, length) = (buffer.clear(size)?, given(length, "length")?);
        let message = wait_on(connection, connection.read_datagram())?;
        let fits = message.len().min(size);
        buffer[..fits].copy_from_slice(&message[..fits]);
        length.write(message.len());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_max_datagram_size(connection: Option<&Connection>) -> usize {
    connection.and_then(|connection| connection.connection.max_datagram_size()).unwrap_or(0)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_close(
    connection: Option<&Connection>,
    code: u32,
    reason: Text<'_>,
) -> Status {
    enter(|| {
        given(connection, "connection")?.connection.close(code, reason.read("reason")?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_close_reason(connection: Option<&Connection>) -> ReasonNumber {
    ReasonNumber::of(connection.and_then(|connection| connection.connection.reason()).as_ref())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_close(
    connection: Option<&Connection>,
    out: Out<'_, u64>,
) -> *const c_char {
    let Some(connection) = connection else { return ptr::null() };
    let Some(CloseReason::ClosedByPeer { code, message }) = connection.connection.reason() else {
        return ptr::null();
    };

    if let Some(out) = out {
        out.write(code);
    }
    connection.peer_close_message.get_or_init(|| c_text(message)).as_ptr()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_free(connection: Option<Box<Connection>>) {
    free(connection);
}
