//! The C API for nodes and application protocols.

use std::ffi::{CString, c_char, c_void};
use std::ptr;
use std::sync::Arc;

use meetpoint_bindings::{Endpoint, Failure, Kind};

use crate::connection::Connection;
use crate::error::{Status, c_text};
use crate::ffi::{Buffer, Out, Pairs, Text, enter, free, given, handle, leave_at_exit, text_or_null};
use crate::passes::{Backend, FetchPass};
use crate::wait::{wait, wait_for_peer};

/// `meetpoint_node`
pub(crate) struct Node {
    pub(crate) endpoint: Endpoint,
    id: CString,
    name: CString,
    pub(crate) backend: Option<Arc<Backend>>,
}

impl Node {
    fn new(endpoint: Endpoint, backend: Option<Arc<Backend>>) -> Self {
        let id = c_text(endpoint.node.id().to_string());
        let name = c_text(endpoint.node.name());
        Self { endpoint, id, name, backend }
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_start(settings: Pairs<'_>, node: Out<'_, *mut Node>) -> Status {
    enter(|| start(&settings, None, node))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_start_with_pass(
    settings: Pairs<'_>,
    fetch: Option<FetchPass>,
    context: *mut c_void,
    node: Out<'_, *mut Node>,
) -> Status {
    enter(|| start(&settings, Some(Backend::new(given(fetch, "fetch")?, context)), node))
}

fn start(settings: &Pairs<'_>, backend: Option<Backend>, node: Out<'_, *mut Node>) -> Result<(), Failure> {
    let out = given(node, "node")?;
    let settings = settings.read()?;
    leave_at_exit();

    let endpoint = wait(Endpoint::start(&settings, |builder| match &backend {
        Some(backend) => backend.attach(builder),
        None => builder,
    }))?;
    out.write(handle(Node::new(endpoint, backend.map(Arc::new))));
    Ok(())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_protocol(
    node: Option<&Node>,
    name: Text<'_>,
    protocol: Out<'_, *mut Node>,
) -> Status {
    enter(|| {
        let out = given(protocol, "protocol")?;
        let node = given(node, "node")?;
        out.write(handle(Node::new(node.endpoint.protocol(name.read("name")?)?, node.backend.clone())));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_id(node: Option<&Node>) -> *const c_char {
    node.map_or(ptr::null(), |node| node.id.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_name(node: Option<&Node>) -> *const c_char {
    text_or_null(node.map(|node| &node.name))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_connect(
    node: Option<&Node>,
    peer: Text<'_>,
    connection: Out<'_, *mut Connection>,
) -> Status {
    enter(|| connect(node, &peer, false, connection))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_connect_when_present(
    node: Option<&Node>,
    peer: Text<'_>,
    connection: Out<'_, *mut Connection>,
) -> Status {
    enter(|| connect(node, &peer, true, connection))
}

fn connect(
    node: Option<&Node>,
    peer: &Text<'_>,
    when_present: bool,
    connection: Out<'_, *mut Connection>,
) -> Result<(), Failure> {
    let (node, out) = (given(node, "node")?, given(connection, "connection")?);
    let peer = peer.read("peer")?;
    let connected = wait_for_peer(&node.endpoint, peer, node.endpoint.connect(peer, when_present))?;
    out.write(handle(Connection::new(connected)));
    Ok(())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_accept(node: Option<&Node>, connection: Out<'_, *mut Connection>) -> Status {
    enter(|| {
        let (node, out) = (given(node, "node")?, given(connection, "connection")?);
        let ended = || Failure::new(Kind::NodeEnded, "this node has shut down; start a new one");
        let accepted = wait(async { node.endpoint.accept().await.ok_or_else(ended) })?;
        out.write(handle(Connection::new(accepted)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_network_changed(node: Option<&Node>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.node.network_changed()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_suspend(node: Option<&Node>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.node.suspend()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_resume(node: Option<&Node>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.node.resume()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_leave(node: Option<&Node>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.leave()))
}

/// Waits for work that has no error of its own.
fn complete(work: impl Future<Output = ()>) -> Result<(), Failure> {
    wait(async {
        work.await;
        Ok::<_, Failure>(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_check_delivery(node: Option<&Node>) -> Status {
    enter(|| {
        let reports = given(node, "node")?.endpoint.node.undelivered();
        let lines: Vec<String> = reports.iter().map(ToString::to_string).collect();
        if lines.is_empty() { Ok(()) } else { Err(Failure::new(Kind::Connection, lines.join("\n"))) }
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_limits_reached(
    node: Option<&Node>,
    index: usize,
    name: Buffer<'_>,
    size: usize,
    count: Out<'_, u64>,
) -> Status {
    enter(|| {
        let reached = given(node, "node")?.endpoint.node.limits_reached();
        let out = given(count, "count")?;
        let buffer = name.clear(size)?;

        let (text, times) = reached.get(index).map_or(("", 0), |(limit, times)| (limit.name(), *times));
        if text.len() >= size {
            let message = format!("a buffer of {size} bytes is too small; use MEETPOINT_LIMIT_NAME_SIZE");
            return Err(Failure::new(Kind::Argument, message));
        }

        buffer[..text.len()].copy_from_slice(text.as_bytes());
        out.write(times);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_free(node: Option<Box<Node>>) {
    free(node);
}
