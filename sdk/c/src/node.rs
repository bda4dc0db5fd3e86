//! The C API for nodes and application protocols.

use std::ffi::{CString, c_char, c_int, c_void};
use std::ptr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use meetpoint_bindings::{Endpoint, Failure, Kind, States, new_key};
use serde_json::Value;

use crate::attempt::{Attempt, Outcome, hand_out, within};
use crate::call::enter;
use crate::connection::Connection;
use crate::error::{Error, Status, c_text};
use crate::ffi::{Out, Pairs, Text, given, handle, text_or_null};
use crate::fields::Fields;
use crate::passes::{Backend, FetchPass};
use crate::pollable::{Pending, Pollable, Suspended};
use crate::wait::{block_on, wait};

/// How long the library's threads may take to run an empty task. This only detects a deadlock.
const THREAD_START_TIMEOUT: Duration = Duration::from_secs(20);

/// `meetpoint_node`
pub(crate) struct Node {
    pub(crate) endpoint: Endpoint,
    id: CString,
    name: CString,
    accepting: Pending<sdk::Connection>,
    leaving: Pending<()>,
    pub(crate) states: Arc<States>,
    pub(crate) awaiting_state: Pending<Fields>,
    pub(crate) awaiting_upgrade: Suspended<Value>,
    pub(crate) keep_alive: KeepAlive,
}

/// Keeps a node running and able to renew its pass.
#[derive(Clone)]
pub(crate) struct KeepAlive {
    pub(crate) endpoint: Arc<Endpoint>,
    backend: Option<Arc<Backend>>,
}

impl KeepAlive {
    pub(crate) fn downgrade(&self) -> Weak<Endpoint> {
        Arc::downgrade(&self.endpoint)
    }
}

/// Lets a handle that does not keep its node running create one that does.
pub(crate) struct WeakKeepAlive {
    endpoint: Weak<Endpoint>,
    backend: Weak<Backend>,
}

impl WeakKeepAlive {
    pub(crate) fn new(keep_alive: &KeepAlive) -> Self {
        let backend = keep_alive.backend.as_ref().map(Arc::downgrade).unwrap_or_default();
        Self { endpoint: keep_alive.downgrade(), backend }
    }

    pub(crate) fn upgrade(&self) -> Option<KeepAlive> {
        Some(KeepAlive { endpoint: self.endpoint.upgrade()?, backend: self.backend.upgrade() })
    }
}

impl Node {
    fn handle(endpoint: Endpoint, keep_alive: KeepAlive) -> *mut Pollable<Self> {
        let weak = keep_alive.downgrade();
        let node = Self {
            id: c_text(endpoint.node.id().to_string()),
            name: c_text(endpoint.node.name()),
            states: Arc::new(endpoint.states()),
            endpoint,
            accepting: Pending::default(),
            leaving: Pending::default(),
            awaiting_state: Pending::default(),
            awaiting_upgrade: Suspended::default(),
            keep_alive,
        };
        handle(Pollable::new(node, weak))
    }
}

pub(crate) fn has_shut_down() -> Failure {
    Failure::new(Kind::NodeEnded, "this node has shut down; start a new one")
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_start(settings: Pairs<'_>, node: Out<'_, *mut Pollable<Node>>) -> Status {
    enter(|| start(&settings, None, node))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_start_with_pass(
    settings: Pairs<'_>,
    fetch: Option<FetchPass>,
    context: *mut c_void,
    node: Out<'_, *mut Pollable<Node>>,
) -> Status {
    enter(|| start(&settings, Some(Backend::new(given(fetch, "fetch")?, context)), node))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_begin_start(
    settings: Pairs<'_>,
    fetch: Option<FetchPass>,
    context: *mut c_void,
    attempt: Out<'_, *mut Attempt>,
) -> Status {
    hand_out(attempt, || begin_start(&settings, fetch.map(|fetch| Backend::new(fetch, context))))
}

fn start(
    settings: &Pairs<'_>,
    backend: Option<Backend>,
    node: Out<'_, *mut Pollable<Node>>,
) -> Result<(), Error> {
    ensure_threads_can_run()?;
    given(node, "node")?.write(begin_start(settings, backend)?.finish()?.node);
    Ok(())
}

/// Prevents a deadlock in a plugin's constructor, which runs with the dynamic loader's lock held.
fn ensure_threads_can_run() -> Result<(), Failure> {
    // The first request for randomness calls `dlsym`, so it must be made by the lock's owner.
    new_key()?;

    if block_on(Some(THREAD_START_TIMEOUT), tokio::spawn(async {})).is_err() {
        let text = "the library's threads did not start; if this is the constructor of a plugin, \
                    start the node after dlopen() has returned, or link the shared library";
        return Err(Failure::new(Kind::Start, text));
    }
    Ok(())
}

fn begin_start(settings: &Pairs<'_>, backend: Option<Backend>) -> Result<Attempt, Failure> {
    let settings = settings.read()?;
    let attach = backend.as_ref().map(Backend::attach);
    let configure = |builder| match attach {
        Some(attach) => attach(builder),
        None => builder,
    };

    let work = move |limit| async move {
        let settings: Vec<_> = settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        within(limit, Endpoint::start(&settings, configure)).await?
    };
    Ok(Attempt::begin(Weak::new(), work, move |endpoint: Endpoint| {
        let keep_alive = KeepAlive { endpoint: Arc::new(endpoint.clone()), backend: backend.map(Arc::new) };
        Outcome { node: Node::handle(endpoint, keep_alive), ..Outcome::default() }
    }))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_protocol(
    node: Option<&Pollable<Node>>,
    name: Text<'_>,
    protocol: Out<'_, *mut Pollable<Node>>,
) -> Status {
    enter(|| {
        let out = given(protocol, "protocol")?;
        let node = given(node, "node")?;
        out.write(Node::handle(node.endpoint.protocol(name.read("name")?)?, node.keep_alive.clone()));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_id(node: Option<&Pollable<Node>>) -> *const c_char {
    node.map_or(ptr::null(), |node| node.id.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_name(node: Option<&Pollable<Node>>) -> *const c_char {
    text_or_null(node.map(|node| &node.name))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_connect(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    connection: Out<'_, *mut Pollable<Connection>>,
) -> Status {
    enter(|| connect(node, &peer, false, connection))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_connect_when_present(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    connection: Out<'_, *mut Pollable<Connection>>,
) -> Status {
    enter(|| connect(node, &peer, true, connection))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_begin_connect(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    when_present: c_int,
    attempt: Out<'_, *mut Attempt>,
) -> Status {
    hand_out(attempt, || begin_connect(node, &peer, when_present != 0))
}

fn connect(
    node: Option<&Pollable<Node>>,
    peer: &Text<'_>,
    when_present: bool,
    connection: Out<'_, *mut Pollable<Connection>>,
) -> Result<(), Error> {
    given(connection, "connection")?.write(begin_connect(node, peer, when_present)?.finish()?.connection);
    Ok(())
}

fn begin_connect(
    node: Option<&Pollable<Node>>,
    peer: &Text<'_>,
    when_present: bool,
) -> Result<Attempt, Failure> {
    let node = given(node, "node")?;
    let peer = peer.read("peer")?.to_owned();
    let endpoint = node.endpoint.clone();
    let keep_alive = node.keep_alive.clone();

    let work = move |limit| async move {
        endpoint.within(limit, &peer, endpoint.connect(&peer, when_present)).await
    };
    Ok(Attempt::begin(keep_alive.downgrade(), work, move |connection| Outcome {
        connection: handle(Pollable::new(Connection::new(connection), keep_alive.downgrade())),
        ..Outcome::default()
    }))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_accept(
    node: Option<&Pollable<Node>>,
    connection: Out<'_, *mut Pollable<Connection>>,
) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        let out = given(connection, "connection")?;
        let endpoint = node.endpoint.clone();

        let accept = async move { endpoint.accept().await?.ok_or_else(has_shut_down) };
        out.write(node.child(Connection::new(node.run(&node.accepting, accept)?)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_network_changed(node: Option<&Pollable<Node>>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.node.network_changed()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_suspend(node: Option<&Pollable<Node>>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.node.suspend()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_resume(node: Option<&Pollable<Node>>) -> Status {
    enter(|| complete(given(node, "node")?.endpoint.node.resume()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_leave(node: Option<&Pollable<Node>>) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        let endpoint = node.endpoint.clone();

        node.run(&node.leaving, async move {
            endpoint.leave().await;
            Ok(())
        })
    })
}

/// Passes a command to the node's driver, which does not involve the network.
fn complete(command: impl Future<Output = ()>) -> Result<(), Error> {
    Ok(wait(async {
        command.await;
        Ok(())
    })?)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_free(node: Option<Box<Pollable<Node>>>) {
    Pollable::free(node);
}
