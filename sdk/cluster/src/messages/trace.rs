//! OpenTelemetry's context travels with requests (feature `opentelemetry`): the program's global propagator writes it, and the
//! handler runs with it. Without the feature nothing is written, and what comes is skipped.

#[cfg(feature = "opentelemetry")]
use std::collections::HashMap;

#[cfg(feature = "opentelemetry")]
use opentelemetry::context::{FutureExt as _, WithContext};
#[cfg(feature = "opentelemetry")]
use opentelemetry::trace::{SpanBuilder, SpanKind, TraceContextExt as _};
#[cfg(feature = "opentelemetry")]
use opentelemetry::{Context, global};

/// The maximum length of a context. A longer one is not sent, because it would not fit in a message's head.
#[cfg(feature = "opentelemetry")]
const MAX_LEN: usize = 512;

/// The context as it travels: the propagator's fields.
#[derive(Debug, Clone, Default)]
pub(crate) struct Trace {
    #[cfg(feature = "opentelemetry")]
    fields: Vec<u8>,
}

#[cfg(not(feature = "opentelemetry"))]
impl Trace {
    pub(super) const fn current() -> Self {
        Self {}
    }

    pub(super) const fn read(_: &[u8]) -> Self {
        Self {}
    }

    #[allow(clippy::unused_self, reason = "matches the signature used when the feature is enabled")]
    pub(super) const fn as_bytes(&self) -> &[u8] {
        &[]
    }

    #[allow(clippy::unused_self, reason = "matches the signature used when the feature is enabled")]
    pub(crate) fn carry<F>(self, handle: impl FnOnce() -> F) -> F {
        handle()
    }
}

#[cfg(feature = "opentelemetry")]
impl Trace {
    /// The caller's context.
    pub(super) fn current() -> Self {
        let mut fields = HashMap::new();
        global::get_text_map_propagator(|propagator| propagator.inject(&mut fields));
        let fields =
            if fields.is_empty() { Vec::new() } else { postcard::to_vec(&fields).unwrap_or_default() };
        Self { fields: if fields.len() > MAX_LEN { Vec::new() } else { fields } }
    }

    pub(super) fn read(bytes: &[u8]) -> Self {
        Self { fields: bytes.to_vec() }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.fields
    }

    pub(super) fn context(&self) -> Context {
        let fields: HashMap<String, String> = postcard::from_bytes(&self.fields).unwrap_or_default();
        global::get_text_map_propagator(|propagator| {
            propagator.extract_with_context(&Context::new(), &fields)
        })
    }

    /// Runs a handler within this context, in a span of its own if the caller has one.
    pub(crate) fn carry<F>(self, handle: impl FnOnce() -> F) -> WithContext<F> {
        let mut context = self.context();
        if context.has_active_span() {
            let span = SpanBuilder::from_name("handle").with_kind(SpanKind::Server);
            context = context.with_span(span.start_with_context(&global::tracer("meetpoint"), &context));
        }
        let handled = {
            let _current = context.clone().attach();
            handle()
        };
        handled.with_context(context)
    }
}

#[cfg(feature = "opentelemetry")]
impl super::Received {
    /// The caller's context, for programs that take requests from a [`Mailbox`](super::Mailbox). The handlers of
    /// [`Cluster::serve`](crate::Cluster::serve) run with it.
    #[must_use]
    pub fn trace_context(&self) -> Context {
        self.trace.context()
    }
}
