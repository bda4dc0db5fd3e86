//! Exports the session from the WebAssembly module.

use std::panic;

use js_sys::{Function, Uint8Array};
use meetpoint_io::web::{self, Local, WebSocket};
use wasm_bindgen::prelude::*;

use crate::session::{self, Response};

mod console;

/// Implements `Session` in `ts/bridge.ts`.
#[wasm_bindgen]
pub struct Session(session::Session);

#[wasm_bindgen]
impl Session {
    /// Creates the module's only session. `log` is the most verbose level to print.
    #[wasm_bindgen(constructor)]
    pub fn new(notify: Function, take_preconnected: Function, log: Option<String>) -> Self {
        WebSocket::use_preconnected(take_preconnected);
        if let Some(level) = log {
            console::init(&level);
        }

        // The module traps after the hook, without running any destructors.
        let on_panic = Local::new(notify.clone());
        panic::set_hook(Box::new(move |panic| {
            send(&on_panic, &panic.to_string().into());
            web::halt();
        }));

        let notify = Local::new(notify);
        Self(session::Session::new(move |call| send(&notify, &(call as f64).into())))
    }

    /// Starts a call, and returns its response if it completes immediately.
    pub fn start(&mut self, call: f64, handle: f64, method: String, json: &str, data: Vec<u8>) -> JsValue {
        convert(web::enter(|| self.0.start(call as u64, handle as u64, method, json, data.into())))
    }

    /// Returns the response of a call if it completes now.
    pub fn poll(&mut self, call: f64) -> JsValue {
        convert(web::enter(|| self.0.poll(call as u64)))
    }

    /// Drops a pending call.
    pub fn cancel(&mut self, call: f64) {
        web::enter(|| self.0.cancel(call as u64));
    }

    /// Drops an object.
    pub fn release(&mut self, handle: f64) {
        web::enter(|| self.0.release(handle as u64));
    }
}

fn send(notify: &Local<Function>, notification: &JsValue) {
    // The bridge's callback does not throw.
    let _ = notify.with(|notify| notify.call1(&JsValue::UNDEFINED, notification));
}

fn convert(response: Option<Response>) -> JsValue {
    match response {
        None => JsValue::UNDEFINED,
        Some(Response::Json(json)) => json.into(),
        Some(Response::Data(data)) => Uint8Array::from(&*data).into(),
    }
}
