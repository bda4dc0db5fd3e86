//! The C API for the sending and receiving halves of a stream.

use bytes::Bytes;
use meetpoint_bindings::{Receiver, Sender};

use crate::error::Status;
use crate::ffi::{Buffer, Input, Out, enter, free, given};
use crate::wait::wait;

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_write(send: Option<&Sender>, data: Input<'_>, length: usize) -> Status {
    enter(|| {
        let data = Bytes::copy_from_slice(data.read(length)?);
        wait(given(send, "send")?.write(data))
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_finish(send: Option<&Sender>) -> Status {
    enter(|| wait(given(send, "send")?.finish()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_stopped(send: Option<&Sender>) -> Status {
    enter(|| wait(given(send, "send")?.stopped()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_reset(send: Option<&Sender>, code: u32) -> Status {
    enter(|| wait(given(send, "send")?.reset(code)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_send_free(send: Option<Box<Sender>>) {
    free(send);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_recv_read(
    recv: Option<&Receiver>,
    buffer: Buffer<'_>,
    size: usize,
    length: Out<'_, usize>,
) -> Status {
    enter(|| {
        let (recv, length) = (given(recv, "recv")?, given(length, "length")?);
        length.write(wait(recv.read(buffer.clear(size)?))?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_recv_stop(recv: Option<&Receiver>, code: u32) -> Status {
    enter(|| wait(given(recv, "recv")?.stop(code)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_recv_free(recv: Option<Box<Receiver>>) {
    free(recv);
}
