//! The C API for reading and watching the state of a node.

use std::ffi::c_char;
use std::sync::Arc;

use crate::call::{enter, free};
use crate::error::Status;
use crate::ffi::{Out, Text, given, handle, text_or_null};
use crate::fields::Fields;
use crate::node::Node;
use crate::pollable::Pollable;

/// `meetpoint_state`
struct State(Fields);

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_state(node: Option<&Pollable<Node>>, state: Out<'_, *mut State>) -> Status {
    enter(|| {
        let current = given(node, "node")?.endpoint.state();
        given(state, "state")?.write(handle(State(Fields::new(current))));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_next_state(node: Option<&Pollable<Node>>, state: Out<'_, *mut State>) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        let out = given(state, "state")?;
        let states = Arc::clone(&node.states);
        let ending = node.endpoint.ending.clone();

        let next = async move { states.next().await.map(Fields::new).ok_or_else(|| ending.error()) };
        out.write(handle(State(node.run(&node.awaiting_state, next)?)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_wait_until_upgraded(node: Option<&Pollable<Node>>) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        node.resume(&node.awaiting_upgrade, node.endpoint.wait_until_upgraded())?;
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_state_field(state: Option<&State>, name: Text<'_>) -> *const c_char {
    text_or_null(state.and_then(|state| state.0.get(&name)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_state_free(state: Option<Box<State>>) {
    free(state);
}
