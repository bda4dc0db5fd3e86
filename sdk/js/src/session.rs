//! The flat interface that both adapters export.
//!
//! The JavaScript thread polls the future of each call itself, and is notified when it should poll
//! again. A call that does not have to wait therefore completes synchronously, and canceling one
//! cannot race with its completion. The nodes run on the runtime, regardless of this thread.

use std::collections::HashMap;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint_bindings::{Failure, Kind};
use parking_lot::Mutex;
use serde_json::json;

use crate::call::{Call, Handle, Outcome, Output, Table, error_fields};
use crate::objects::Library;

/// Identifies a call. JavaScript chooses the numbers.
pub(crate) type CallId = u64;

type Notify = Arc<dyn Fn(CallId) + Send + Sync>;

/// The outcome of a call, in the form that JavaScript receives.
pub(crate) enum Response {
    /// An object with either a `value` or an `error`.
    Json(String),
    Data(Bytes),
}

/// The objects and pending calls of one JavaScript thread. Use it within the runtime's context.
pub(crate) struct Session {
    table: Arc<Mutex<Table>>,
    pending: HashMap<CallId, (BoxFuture<'static, Outcome>, Waker)>,
    notify: Notify,
}

impl Session {
    /// Creates a session with the [`Library`] as handle 0. Any thread may call `notify`.
    pub(crate) fn new(notify: impl Fn(CallId) + Send + Sync + 'static) -> Self {
        let mut table = Table::default();
        table.insert(Arc::new(Library));

        Self { table: Arc::new(Mutex::new(table)), pending: HashMap::new(), notify: Arc::new(notify) }
    }

    /// Starts a call whose arguments are a JSON array, and polls it once.
    pub(crate) fn start(
        &mut self,
        id: CallId,
        handle: Handle,
        method: String,
        json: &str,
        data: Bytes,
    ) -> Option<Response> {
        let Some(object) = self.table.lock().objects.get(&handle).cloned() else {
            return Some(respond(Err(Failure::new(Kind::NodeEnded, "the process is exiting"))));
        };
        let Ok(arguments) = serde_json::from_str(json) else {
            return Some(respond(Err(Failure::new(Kind::Argument, "an argument is not valid Unicode text"))));
        };

        let future = object.call(Call { method, arguments, data, table: Arc::clone(&self.table) });
        let waker = Arc::new(CallWaker { id, notify: Arc::clone(&self.notify) });
        self.pending.insert(id, (future, waker.into()));
        self.poll(id)
    }

    /// Returns the response if the call completes now.
    pub(crate) fn poll(&mut self, id: CallId) -> Option<Response> {
        let (future, waker) = self.pending.get_mut(&id)?;
        let Poll::Ready(outcome) = future.as_mut().poll(&mut Context::from_waker(waker)) else { return None };

        self.pending.remove(&id);
        Some(respond(outcome))
    }

    pub(crate) fn cancel(&mut self, id: CallId) {
        self.pending.remove(&id);
    }

    pub(crate) fn release(&mut self, handle: Handle) {
        self.table.lock().objects.remove(&handle);
    }

    /// Drops all calls and objects, and returns a future that makes the nodes leave.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn close(&mut self) -> impl Future<Output = ()> + use<> {
        let pending = std::mem::take(&mut self.pending);
        let objects = std::mem::take(&mut self.table.lock().objects);

        async move {
            let endpoints: Vec<_> = objects.values().filter_map(|object| object.endpoint()).collect();
            drop(pending);
            drop(objects);

            futures_util::future::join_all(endpoints.iter().map(|endpoint| endpoint.leave())).await;
        }
    }
}

struct CallWaker {
    id: CallId,
    notify: Notify,
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        (self.notify)(self.id);
    }
}

fn respond(outcome: Outcome) -> Response {
    match outcome {
        Ok(Output::Data(data)) => Response::Data(data),
        Ok(Output::Json(value)) => Response::Json(json!({ "value": value }).to_string()),
        Err(failure) => Response::Json(json!({ "error": error_fields(&failure) }).to_string()),
    }
}
