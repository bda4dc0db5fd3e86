//! The C API for the sending and receiving halves of a stream.

use std::sync::Arc;

use meetpoint_bindings::Receiver;

use crate::call::{enter, free};
use crate::error::Status;
use crate::ffi::{Buffer, Input, Out, given};
use crate::pollable::{Pending, Pollable};
use crate::wait::wait;
use crate::write_queue::WriteQueue;

/// `meetpoint_send`
pub(crate) struct Sender {
    sender: Arc<meetpoint_bindings::Sender>,
    writes: WriteQueue,
    stopping: Pending<()>,
}

impl Sender {
    pub(crate) fn new(stream: sdk::SendStream, connection: &sdk::Connection) -> Self {
        Self {
            sender: Arc::new(meetpoint_bindings::Sender::new(stream, connection)),
            writes: WriteQueue::new(connection),
            stopping: Pending::default(),
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_write(
    send: Option<&Pollable<Sender>>,
    data: Input<'_>,
    length: usize,
) -> Status {
    enter(|| {
        let send = given(send, "send")?;
        send.writes.write(send, data.read(length)?, |data| send.sender.write(data))
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_finish(send: Option<&Pollable<Sender>>) -> Status {
    enter(|| {
        let send = given(send, "send")?;
        send.writes.finish(send, send.sender.finish())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_stopped(send: Option<&Pollable<Sender>>) -> Status {
    enter(|| {
        let send = given(send, "send")?;
        let sender = Arc::clone(&send.sender);

        send.run(&send.stopping, async move {
            let stopped = sender.stopped();
            // Freeing the handle must finish the stream, even while this is pending.
            drop(sender);
            stopped.await
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_reset(send: Option<&Pollable<Sender>>, code: u32) -> Status {
    enter(|| Ok(wait(given(send, "send")?.sender.reset(code))?))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_free(send: Option<Box<Pollable<Sender>>>) {
    free(send);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_recv_read(
    recv: Option<&Pollable<Receiver>>,
    buffer: Buffer<'_>,
    size: usize,
    length: Out<'_, usize>,
) -> Status {
    enter(|| {
        let recv = given(recv, "recv")?;
        let length = given(length, "length")?;

        length.write(recv.read(buffer, size, async |buffer| Receiver::read(recv, buffer).await)?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_recv_stop(recv: Option<&Pollable<Receiver>>, code: u32) -> Status {
    enter(|| Ok(wait(given(recv, "recv")?.stop(code))?))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_recv_free(recv: Option<Box<Pollable<Receiver>>>) {
    free(recv);
}
