//! The C API for accepting the streams of a service.

use std::sync::Arc;

use crate::byte_stream::Stream;
use crate::error::Status;
use crate::ffi::{Out, Text, enter, free, given, handle};
use crate::node::Node;
use crate::passes::Backend;
use crate::wait::wait;

/// `meetpoint_listener`
pub(crate) struct Listener {
    listener: meetpoint_bindings::Listener,
    backend: Option<Arc<Backend>>,
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_listen(
    node: Option<&Node>,
    service: Text<'_>,
    listener: Out<'_, *mut Listener>,
) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        let out = given(listener, "listener")?;

        let listener = node.endpoint.listen(service.read("service")?)?;
        out.write(handle(Listener { listener, backend: node.backend.clone() }));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_listener_accept(listener: Option<&Listener>, stream: Out<'_, *mut Stream>) -> Status {
    enter(|| {
        let Listener { listener, backend } = given(listener, "listener")?;
        let out = given(stream, "stream")?;

        out.write(handle(Stream::new(wait(listener.accept())?, backend.clone())));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_listener_close(listener: Option<&Listener>) -> Status {
    enter(|| {
        given(listener, "listener")?.listener.close();
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_listener_free(listener: Option<Box<Listener>>) {
    free(listener);
}
