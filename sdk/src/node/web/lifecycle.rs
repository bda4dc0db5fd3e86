//! Translates the browser's lifecycle events into the notifications of a sleeping laptop.
//!
//! A page that is frozen or enters the back/forward cache suspends its node, so that peers keep
//! their connections until it returns. A page that is closed or reloaded never returns, so it
//! aborts its connections, although the browser may not deliver those packets. A hidden page keeps
//! running. Going offline only triggers a check, because a local server may still be reachable.
//!
//! A worker only receives `online` and `offline`, and Node.js receives none of these events.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use meetpoint_agent::Power;
use meetpoint_io::web::{self, Listener, global, property};
use tokio::sync::mpsc;
use wasm_bindgen::JsCast as _;

use crate::api::command::Command;
use crate::api::context::NodeContext;
use crate::api::lifetime::Connections;
use crate::quic::phrases::NODE_DROPPED;

/// The global variable that emits each event, the event's type, and its meaning.
const EVENTS: [(&str, &str, Power); 6] = [
    ("document", "freeze", Power::Suspend),
    ("document", "resume", Power::Resume),
    ("self", "pagehide", Power::Suspend),
    ("self", "pageshow", Power::Resume),
    ("self", "offline", Power::NetworkChanged),
    ("self", "online", Power::NetworkChanged),
];
/// Each event is handled before the next one arrives, so the queue rarely holds more than one.
const EVENT_QUEUE: usize = 16;

/// Forwards the events to the node's driver until the node shuts down.
pub(super) fn follow(node: &NodeContext) {
    let shared = Arc::clone(&node.dialer.shared);
    let commands = node.dialer.commands.clone();
    let connections = Arc::clone(&node.dialer.connections);
    let cancel = node.cancel.clone();

    node.dialer.background.spawn("page lifecycle", async move {
        let (sender, mut events) = mpsc::channel(EVENT_QUEUE);
        let _listeners = EVENTS.map(|(target, name, power)| listen(target, name, power, sender.clone()));
        let _unload = abort_on_unload(connections);

        // A node that the application has suspended stays suspended.
        let mut has_suspended = false;
        while let Some(Some(power)) = cancel.run_until_cancelled(events.recv()).await {
            match power {
                Power::Suspend if shared.is_suspended.load(Relaxed) => continue,
                Power::Resume if !has_suspended => continue,
                Power::Suspend | Power::Resume => has_suspended = power == Power::Suspend,
                _ => {}
            }
            let _ = commands.send(Command::Power(power)).await;
        }
    });
}

fn abort_on_unload(connections: Arc<Connections>) -> Option<Listener> {
    let target = global("self").dyn_into().ok()?;

    Some(Listener::new(&target, "pagehide", move |event| {
        if property(&event, "persisted") == false {
            // The first turn sends what the application has just written.
            web::run_now();
            connections.abort(NODE_DROPPED);
            web::run_now();
        }
    }))
}

/// Returns `None` if this host does not have the target.
fn listen(target: &str, name: &'static str, power: Power, events: mpsc::Sender<Power>) -> Option<Listener> {
    let target = global(target).dyn_into().ok()?;

    Some(Listener::new(&target, name, move |event| {
        // Page transitions only matter if they involve the back/forward cache.
        if property(&event, "persisted").as_bool().unwrap_or(true) {
            let _ = events.try_send(power);
            web::run_now();
        }
    }))
}
