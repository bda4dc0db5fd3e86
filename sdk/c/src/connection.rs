//! The C API for peer connections.

use std::ffi::{CString, c_char};
use std::ptr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meetpoint_bindings::{Failure, Receiver};
use sdk::{CloseReason, ConnectionError, PathInfo, RecvStream, SendStream};
use tokio::sync::{Mutex, watch};

use crate::call::{enter, free, query};
use crate::close_reason::ReasonNumber;
use crate::error::{Error, Status, c_text};
use crate::ffi::{Buffer, Input, Out, Text, given, text_or_null};
use crate::pollable::{Pending, Pollable};
use crate::streams::Sender;

/// `meetpoint_connection`
pub(crate) struct Connection {
    pub(crate) connection: sdk::Connection,
    peer: CString,
    peer_name: CString,
    peer_owner: Option<CString>,
    peer_tags: Vec<CString>,
    peer_capabilities: Vec<CString>,
    peer_close_message: OnceLock<CString>,
    pub(crate) paths: Arc<Mutex<watch::Receiver<PathInfo>>>,
    pub(crate) awaiting_path: Pending<PathInfo>,
    opening_bi: Pending<(SendStream, RecvStream)>,
    accepting_bi: Pending<(SendStream, RecvStream)>,
    opening_uni: Pending<SendStream>,
    accepting_uni: Pending<RecvStream>,
    reading_datagram: Pending<Bytes>,
}

impl Connection {
    pub(crate) fn new(connection: sdk::Connection) -> Self {
        let mut paths = connection.path();
        paths.mark_changed();

        Self {
            peer: c_text(connection.peer().to_string()),
            peer_name: c_text(connection.peer_name()),
            peer_owner: connection.peer_owner().map(c_text),
            peer_tags: connection.peer_tags().iter().map(|tag| c_text(tag.as_str())).collect(),
            peer_capabilities: connection.peer_capabilities().iter().cloned().map(c_text).collect(),
            peer_close_message: OnceLock::new(),
            paths: Arc::new(Mutex::new(paths)),
            awaiting_path: Pending::default(),
            opening_bi: Pending::default(),
            accepting_bi: Pending::default(),
            opening_uni: Pending::default(),
            accepting_uni: Pending::default(),
            reading_datagram: Pending::default(),
            connection,
        }
    }
}

impl Pollable<Connection> {
    /// Like [`Pollable::run`], but adds the close reason to an error.
    pub(crate) fn run_on<T, W>(
        &self,
        pending: &Pending<T>,
        operation: impl FnOnce(sdk::Connection) -> W,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        W: Future<Output = Result<T, ConnectionError>> + Send + 'static,
    {
        let connection = self.connection.clone();
        let operation = operation(connection.clone());
        self.run(pending, async move { operation.await.map_err(|error| Failure::on(error, &connection)) })
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer(connection: Option<&Pollable<Connection>>) -> *const c_char {
    connection.map_or(ptr::null(), |connection| connection.peer.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_name(connection: Option<&Pollable<Connection>>) -> *const c_char {
    connection.map_or(ptr::null(), |connection| connection.peer_name.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_owner(connection: Option<&Pollable<Connection>>) -> *const c_char {
    text_or_null(connection.and_then(|connection| connection.peer_owner.as_ref()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_tag(
    connection: Option<&Pollable<Connection>>,
    index: usize,
) -> *const c_char {
    text_or_null(connection.and_then(|connection| connection.peer_tags.get(index)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_capability(
    connection: Option<&Pollable<Connection>>,
    index: usize,
) -> *const c_char {
    text_or_null(connection.and_then(|connection| connection.peer_capabilities.get(index)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_open_bi(
    connection: Option<&Pollable<Connection>>,
    send: Out<'_, *mut Pollable<Sender>>,
    recv: Out<'_, *mut Pollable<Receiver>>,
) -> Status {
    bi(connection, send, recv, |handle| {
        handle.run_on(&handle.opening_bi, |connection| async move { connection.open_bi().await })
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_accept_bi(
    connection: Option<&Pollable<Connection>>,
    send: Out<'_, *mut Pollable<Sender>>,
    recv: Out<'_, *mut Pollable<Receiver>>,
) -> Status {
    bi(connection, send, recv, |handle| {
        handle.run_on(&handle.accepting_bi, |connection| async move { connection.accept_bi().await })
    })
}

fn bi(
    connection: Option<&Pollable<Connection>>,
    send: Out<'_, *mut Pollable<Sender>>,
    recv: Out<'_, *mut Pollable<Receiver>>,
    open: impl FnOnce(&Pollable<Connection>) -> Result<(SendStream, RecvStream), Error>,
) -> Status {
    enter(|| {
        let handle = given(connection, "connection")?;
        let to_send = given(send, "send")?;
        let to_recv = given(recv, "recv")?;

        let (send, recv) = open(handle)?;
        to_send.write(handle.child(Sender::new(send, &handle.connection)));
        to_recv.write(handle.child(Receiver::new(recv, &handle.connection)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_open_uni(
    connection: Option<&Pollable<Connection>>,
    send: Out<'_, *mut Pollable<Sender>>,
) -> Status {
    enter(|| {
        let handle = given(connection, "connection")?;
        let out = given(send, "send")?;

        let send =
            handle.run_on(&handle.opening_uni, |connection| async move { connection.open_uni().await })?;
        out.write(handle.child(Sender::new(send, &handle.connection)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_accept_uni(
    connection: Option<&Pollable<Connection>>,
    recv: Out<'_, *mut Pollable<Receiver>>,
) -> Status {
    enter(|| {
        let handle = given(connection, "connection")?;
        let out = given(recv, "recv")?;

        let recv = handle
            .run_on(&handle.accepting_uni, |connection| async move { connection.accept_uni().await })?;
        out.write(handle.child(Receiver::new(recv, &handle.connection)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_send_datagram(
    connection: Option<&Pollable<Connection>>,
    data: Input<'_>,
    length: usize,
) -> Status {
    enter(|| {
        let message = Bytes::copy_from_slice(data.read(length)?);
        let connection = &given(connection, "connection")?.connection;
        connection.send_datagram(message).map_err(|error| Failure::on(error, connection).into())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_read_datagram(
    connection: Option<&Pollable<Connection>>,
    buffer: Buffer<'_>,
    size: usize,
    length: Out<'_, usize>,
) -> Status {
    enter(|| {
        let handle = given(connection, "connection")?;
        let buffer = buffer.clear(size)?;
        let length = given(length, "length")?;

        let message = handle
            .run_on(&handle.reading_datagram, |connection| async move { connection.read_datagram().await })?;
        let fits = message.len().min(size);
        buffer[..fits].copy_from_slice(&message[..fits]);
        length.write(message.len());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_max_datagram_size(connection: Option<&Pollable<Connection>>) -> usize {
    query(connection, |connection| connection.connection.max_datagram_size()).unwrap_or(0)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_close(
    connection: Option<&Pollable<Connection>>,
    code: u32,
    reason: Text<'_>,
) -> Status {
    enter(|| {
        given(connection, "connection")?.connection.close(code, reason.read("reason")?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_close_reason(connection: Option<&Pollable<Connection>>) -> ReasonNumber {
    ReasonNumber::of(query(connection, |connection| connection.connection.reason()).as_ref())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_peer_close(
    connection: Option<&Pollable<Connection>>,
    out: Out<'_, u64>,
) -> *const c_char {
    let reason = query(connection, |connection| connection.connection.reason());
    let Some(connection) = connection else { return ptr::null() };
    let Some(CloseReason::ClosedByPeer { code, message }) = reason else {
        return ptr::null();
    };

    if let Some(out) = out {
        out.write(code);
    }
    connection.peer_close_message.get_or_init(|| c_text(message)).as_ptr()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_free(connection: Option<Box<Pollable<Connection>>>) {
    free(connection);
}
