//! Exports the session to Node.js. The main thread and each worker have their own.

#![allow(missing_docs, reason = "napi generates public items without documentation")]
#![allow(clippy::needless_pass_by_value, reason = "napi only passes owned strings")]

use std::panic;
use std::sync::{Arc, Once, Weak};

use bytes::Bytes;
use napi::bindgen_prelude::{BufferSlice, Either, Unknown};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Env, Error, Result, Status};
use napi_derive::napi;
use parking_lot::Mutex;
use tokio::runtime::Runtime;

use crate::session::{self, Response};

/// The call to poll again, or the message of a panic.
type Notification = Either<f64, String>;

/// This function is weak, because the TypeScript code decides how long the process stays alive.
type Notify = ThreadsafeFunction<Notification, Unknown<'static>, Notification, Status, false, true>;

type Polled<'env> = Option<Either<String, BufferSlice<'env>>>;

/// The sessions that a panic on any thread must reach.
static SESSIONS: Mutex<Vec<Weak<Notify>>> = Mutex::new(Vec::new());

/// Implements `Session` in `ts/bridge.ts`.
#[napi]
pub struct Session {
    inner: session::Session,
    runtime: &'static Runtime,
}

#[napi]
impl Session {
    #[napi(constructor)]
    pub fn new(notify: Notify) -> Result<Self> {
        // A page shows warnings in its console too.
        meetpoint_bindings::print_warnings();
        let runtime = meetpoint_bindings::runtime().map_err(|failure| Error::from_reason(failure.text))?;
        let notify = Arc::new(notify);
        report_panics(&notify);

        let inner = session::Session::new(move |call| {
            notify.call(Either::A(call as f64), ThreadsafeFunctionCallMode::NonBlocking);
        });
        Ok(Self { inner, runtime })
    }

    #[napi(catch_unwind)]
    pub fn start<'env>(
        &mut self,
        env: &'env Env,
        call: f64,
        handle: f64,
        method: String,
        json: String,
        data: &[u8],
    ) -> Result<Polled<'env>> {
        let _context = self.runtime.enter();
        convert(
            env,
            self.inner.start(call as u64, handle as u64, method, &json, Bytes::copy_from_slice(data)),
        )
    }

    #[napi(catch_unwind)]
    pub fn poll<'env>(&mut self, env: &'env Env, call: f64) -> Result<Polled<'env>> {
        let _context = self.runtime.enter();
        convert(env, self.inner.poll(call as u64))
    }

    #[napi(catch_unwind)]
    pub fn cancel(&mut self, call: f64) {
        let _context = self.runtime.enter();
        self.inner.cancel(call as u64);
    }

    #[napi(catch_unwind)]
    pub fn release(&mut self, handle: f64) {
        let _context = self.runtime.enter();
        self.inner.release(handle as u64);
    }

    /// Makes this session's nodes leave in the background.
    #[napi(catch_unwind)]
    pub fn close(&mut self) {
        self.runtime.spawn(self.inner.close());
    }

    /// Blocks until this session's nodes have left. The main thread also waits for those of
    /// workers.
    #[napi(catch_unwind)]
    pub fn exit(&mut self, is_main_thread: bool) {
        self.runtime.block_on(self.inner.close());
        if is_main_thread {
            meetpoint_bindings::leave_all();
        }
    }
}

impl Drop for Session {
    /// A worker that is terminated does not run its exit handlers.
    fn drop(&mut self) {
        self.close();
    }
}

fn convert(env: &Env, response: Option<Response>) -> Result<Polled<'_>> {
    Ok(match response {
        None => None,
        Some(Response::Json(json)) => Some(Either::A(json)),
        // Unlike an external buffer, a copy has no spare capacity and can be sent to a worker.
        Some(Response::Data(data)) => Some(Either::B(BufferSlice::copy_from(env, data)?)),
    })
}

fn report_panics(notify: &Arc<Notify>) {
    static HOOK: Once = Once::new();

    // The addon has its own copy of the standard library, so this affects no other addon.
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            print(panic);
            for notify in SESSIONS.lock().iter().filter_map(Weak::upgrade) {
                notify.call(Either::B(panic.to_string()), ThreadsafeFunctionCallMode::NonBlocking);
            }
        }));
    });

    let mut sessions = SESSIONS.lock();
    sessions.retain(|session| session.strong_count() > 0);
    sessions.push(Arc::downgrade(notify));
}
