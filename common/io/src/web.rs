//! The platform layer for WebAssembly in a page, a Web Worker or Node.js.
//!
//! Tasks run on an ordinary current-thread Tokio [`runtime`], which the host's event loop drives.
//! Tokio cannot notify the host when a task becomes runnable, so **every call from JavaScript into
//! Rust must call [`wake`]**. [`enter`], [`Listener`] and [`resolve`] do this for you.

mod event_loop;
mod local;
mod websocket;

use std::cell::Cell;
use std::rc::Rc;

use js_sys::{Function, Promise, Reflect};
use tokio::sync::oneshot;
use wasm_bindgen::prelude::*;
use web_sys::{Event, EventTarget};

pub use event_loop::{enter, run_now, runtime, wake};
pub use local::{Local, local};
pub use websocket::{Message, WebSocket};

/// Stops all tasks and listeners permanently, and closes the WebSockets.
///
/// Call this from the panic hook. A panic does not unwind, so locks may still be held afterwards.
pub fn halt() {
    event_loop::halt();
    websocket::close_all();
}

/// An event listener that wakes the runtime after each event. Dropping it removes the listener.
#[derive(Debug)]
#[must_use = "dropping a listener removes it"]
pub struct Listener {
    target: EventTarget,
    name: &'static str,
    callback: Local<Closure<dyn FnMut(Event)>>,
}

impl Listener {
    /// Calls `handler` for each event of the type `name`.
    pub fn new(target: &EventTarget, name: &'static str, mut handler: impl FnMut(Event) + 'static) -> Self {
        let callback = Closure::<dyn FnMut(Event)>::new(move |event| {
            event_loop::dispatch(|| handler(event));
        });

        // This only throws if the callback is not a function.
        let _ = target.add_event_listener_with_callback(name, callback.as_ref().unchecked_ref());
        Self { target: target.clone(), name, callback: Local::new(callback) }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let _ = self.callback.with(|callback| {
            self.target.remove_event_listener_with_callback(self.name, callback.as_ref().unchecked_ref())
        });
    }
}

/// Waits until a promise settles. Unlike `JsFuture`, this wakes the runtime.
#[allow(clippy::needless_pass_by_value, reason = "callers rarely keep the promise")]
pub fn resolve(promise: Promise) -> impl Future<Output = Result<JsValue, JsValue>> + Send + Sync {
    let (sender, settled) = oneshot::channel();
    let sender = Rc::new(Cell::new(Some(sender)));

    // The garbage collector owns the callbacks, because the promise may outlive the future.
    let callback = |outcome: fn(JsValue) -> Result<JsValue, JsValue>| {
        let sender = Rc::clone(&sender);
        let settle = move |value| {
            if let Some(sender) = sender.take() {
                event_loop::dispatch(|| _ = sender.send(outcome(value)));
            }
        };
        Closure::<dyn FnMut(JsValue)>::new(settle).into_js_value()
    };
    let then: Function = property(&promise, "then").unchecked_into();
    let subscribed = then.call2(&promise, &callback(Ok), &callback(Err));

    async move {
        subscribed?;
        settled.await.unwrap_or_else(|_| Err("the promise was never settled".into()))
    }
}

/// Returns the message of a JavaScript exception.
#[must_use]
pub fn describe(error: &JsValue) -> String {
    let message = error.as_string().or_else(|| property(error, "message").as_string());
    message.unwrap_or_else(|| "unknown error".to_owned())
}

/// Returns a global variable, or `undefined` if this host does not have it.
#[must_use]
pub fn global(name: &str) -> JsValue {
    property(&js_sys::global(), name)
}

/// Returns a property, or `undefined` if it is missing or `object` is not an object.
#[must_use]
pub fn property(object: &JsValue, name: &str) -> JsValue {
    if !object.is_object() {
        return JsValue::UNDEFINED;
    }
    Reflect::get(object, &name.into()).unwrap_or_default()
}
