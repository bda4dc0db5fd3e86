//! The C API for generating in-memory node keys and fetching passes (JWTs) through an application
//! callback.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::Arc;

use meetpoint_bindings::{Failure, Kind, new_key};
use sdk::{Builder, NodeId};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::call::enter_without_runtime;
use crate::error::{Status, c_text};
use crate::ffi::Buffer;
use crate::process::{self, SignalMask};
use crate::wait::block_on;

/// The size of the buffer for a pass. It exceeds the longest pass, so the SDK refuses one that was cut off.
const PASS_SIZE: usize = 16 * 1024;

/// `meetpoint_fetch_pass`
pub(crate) type FetchPass = extern "C" fn(*mut c_void, *const c_char, *mut c_char, usize) -> c_int;

struct Callback {
    fetch: FetchPass,
    context: *mut c_void,
    signals: SignalMask,
}

// SAFETY: the header says that the function gets its context in threads of the library, one call at a time.
unsafe impl Send for Callback {}

impl Callback {
    fn call(&self, key: NodeId) -> Result<String, String> {
        // The callback may depend on objects and libraries that have been destroyed.
        if process::is_exiting() {
            return Err("the process is exiting".to_owned());
        }

        let key = c_text(key.to_string());
        // The last byte stays zero.
        let mut buffer = vec![0_u8; PASS_SIZE + 1];
        let fetch = || (self.fetch)(self.context, key.as_ptr(), buffer.as_mut_ptr().cast(), PASS_SIZE);
        let status = self.signals.apply_during(fetch);
        if status != 0 {
            return Err(format!("the pass callback returned {status}"));
        }
        Ok(CStr::from_bytes_until_nul(&buffer).unwrap_or_default().to_string_lossy().into_owned())
    }
}

/// The program's source of passes. Dropping it waits for a running call and prevents further ones, so the program can free the context.
pub(crate) struct Backend(Arc<Mutex<Option<Callback>>>);

impl Backend {
    pub(crate) fn new(fetch: FetchPass, context: *mut c_void) -> Self {
        Self(Arc::new(Mutex::new(Some(Callback { fetch, context, signals: SignalMask::current() }))))
    }

    /// Returns a function that makes a builder fetch its passes from this backend.
    pub(crate) fn attach(&self) -> impl FnOnce(Builder) -> Builder + use<> {
        let callback = Arc::clone(&self.0);
        move |builder| builder.pass(move |key| fetch(callback, key))
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        if let Ok(mut callback) = block_on(None, self.0.lock()) {
            *callback = None;
        }
    }
}

async fn fetch(callback: Arc<Mutex<Option<Callback>>>, key: NodeId) -> Result<String, String> {
    // The lock comes first, so a function that hangs occupies only one thread.
    let callback = callback.lock_owned().await;
    let called = spawn_blocking(move || callback.as_ref().map(|callback| callback.call(key))).await;
    called.ok().flatten().unwrap_or_else(|| Err("the node has shut down".to_owned()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_new_key(buffer: Buffer<'_>, size: usize) -> Status {
    enter_without_runtime(|| {
        let key = new_key()?;
        if size <= key.len() {
            return Err(Failure::new(
                Kind::Argument,
                "the buffer is too small; provide at least MEETPOINT_KEY_SIZE bytes",
            )
            .into());
        }
        buffer.clear(size)?[..key.len()].copy_from_slice(key.as_bytes());
        Ok(())
    })
}
