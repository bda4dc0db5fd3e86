//! The C API for accepting the streams of a service.

use std::sync::{Arc, Mutex};

use meetpoint_bindings::{ByteStream, Failure, Kind};

use crate::byte_stream::Stream;
use crate::call::enter;
use crate::error::Status;
use crate::ffi::{Out, Text, given};
use crate::node::{KeepAlive, Node};
use crate::pollable::{Pending, Pollable};
use crate::wait::lock;

/// `meetpoint_listener`
pub(crate) struct Listener {
    listener: Arc<meetpoint_bindings::Listener>,
    accepting: Pending<ByteStream>,
    /// `None` once the listener is closed.
    keep_alive: Mutex<Option<KeepAlive>>,
}

impl Drop for Listener {
    fn drop(&mut self) {
        // A canceled task may still refer to the listener, but the name must be released now.
        self.listener.close();
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_listen(
    node: Option<&Pollable<Node>>,
    service: Text<'_>,
    listener: Out<'_, *mut Pollable<Listener>>,
) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        let out = given(listener, "listener")?;

        out.write(node.child(Listener {
            listener: Arc::new(node.endpoint.listen(service.read("service")?)?),
            accepting: Pending::default(),
            keep_alive: Mutex::new(Some(node.keep_alive.clone())),
        }));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_listener_accept(
    listener: Option<&Pollable<Listener>>,
    stream: Out<'_, *mut Pollable<Stream>>,
) -> Status {
    enter(|| {
        let handle = given(listener, "listener")?;
        let out = given(stream, "stream")?;
        let listener = Arc::clone(&handle.listener);

        let keep_alive = lock(&handle.keep_alive).clone();
        let keep_alive = keep_alive.ok_or_else(|| Failure::new(Kind::NodeEnded, "the listener is closed"))?;

        let accepted = handle.run(&handle.accepting, async move { listener.accept().await })?;
        out.write(Stream::handle(accepted, keep_alive));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_listener_close(listener: Option<&Pollable<Listener>>) -> Status {
    enter(|| {
        let handle = given(listener, "listener")?;
        let _guard = handle.release_guard();
        let _keep_alive = lock(&handle.keep_alive).take();

        handle.listener.close();
        handle.accepting.cancel();
        if let Some(waker) = handle.waker() {
            waker.wake();
        }
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_listener_free(listener: Option<Box<Pollable<Listener>>>) {
    Pollable::free(listener);
}
