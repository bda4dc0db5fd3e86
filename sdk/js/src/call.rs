//! The arguments and results of a method call, and the table of objects that JavaScript refers to.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint::CloseReason;
use meetpoint_bindings::{Endpoint, Failure, Kind};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};

/// Identifies an object. Handles are never reused, so a stale one cannot reach another object.
pub(crate) type Handle = u64;

pub(crate) type Outcome = Result<Output, Failure>;

/// An object with methods that JavaScript can call.
pub(crate) trait Object: Send + Sync + 'static {
    /// Runs a method. Dropping the future must not lose an incoming item.
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome>;

    /// Returns the node that must leave when the session closes, if this object is one.
    #[cfg_attr(target_family = "wasm", expect(dead_code, reason = "a page never closes its session"))]
    fn endpoint(&self) -> Option<Endpoint> {
        None
    }
}

/// The objects of one session.
#[derive(Default)]
pub(crate) struct Table {
    pub(crate) objects: HashMap<Handle, Arc<dyn Object>>,
    next: Handle,
}

impl Table {
    pub(crate) fn insert(&mut self, object: Arc<dyn Object>) -> Handle {
        let handle = self.next;
        self.next += 1;
        self.objects.insert(handle, object);
        handle
    }
}

/// A method call from JavaScript.
pub(crate) struct Call {
    pub(crate) method: String,
    pub(crate) arguments: Value,
    pub(crate) data: Bytes,
    pub(crate) table: Arc<Mutex<Table>>,
}

impl Call {
    /// Parses an argument. `name` is what the error calls it.
    pub(crate) fn argument<'a, T: Deserialize<'a>>(&'a self, index: usize, name: &str) -> Result<T, Failure> {
        T::deserialize(&self.arguments[index])
            .map_err(|error| Failure::new(Kind::Argument, format_args!("{name}: {error}")))
    }

    /// Stores an object until JavaScript releases it. The method must return the handle without
    /// awaiting anything else, because canceling it would otherwise leak the object.
    pub(crate) fn export(&self, object: impl Object) -> Handle {
        self.table.lock().insert(Arc::new(object))
    }

    pub(crate) fn unknown_method(&self) -> Failure {
        Failure::new(Kind::Internal, format_args!("unknown method {:?}; reinstall the package", self.method))
    }
}

/// The result of a successful call.
pub(crate) enum Output {
    Json(Value),
    Data(Bytes),
}

pub(crate) fn value(value: impl Into<Value>) -> Outcome {
    Ok(Output::Json(value.into()))
}

/// Returns the fields of a `MeetpointError`.
pub(crate) fn error_fields(failure: &Failure) -> Value {
    let peer_close = match &failure.close_reason {
        Some(CloseReason::ClosedByPeer { code, message }) => json!({ "code": code, "message": message }),
        _ => Value::Null,
    };

    json!({
        "kind": kind_name(failure.kind),
        "message": failure.text,
        "code": failure.code,
        "detail": failure.detail,
        "transient": failure.is_transient,
        "unexpected": failure.is_unexpected,
        "closeReason": failure.close_reason.as_ref().map(CloseReason::as_str),
        "peerClose": peer_close,
    })
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Argument => "argument",
        Kind::Start => "start",
        Kind::NoServer => "no_server",
        Kind::Rejected => "rejected",
        Kind::Refused => "refused",
        Kind::Handshake => "handshake",
        Kind::ProtocolNotAccepted => "protocol_not_accepted",
        Kind::NodeEnded => "node_ended",
        Kind::Connection => "connection",
        Kind::Stream => "stream",
        Kind::Internal => "internal",
        Kind::Timeout => "timeout",
    }
}
