//! The span implementation that is used when the `opentelemetry` feature is enabled.

use std::fmt::Display;

use meetpoint_proto::trace::{parent, traceparent};
use opentelemetry::context::{FutureExt as _, WithContext};
use opentelemetry::trace::{Span as _, SpanBuilder, SpanKind, Status, TraceContextExt as _};
use opentelemetry::{Context, KeyValue, global};
use web_time::SystemTime;

/// A span that ends when it is dropped. It is empty if the application has not set up tracing.
#[derive(Debug)]
pub struct Span(Option<Context>);

impl Span {
    /// Starts a client span as a child of the current span.
    #[must_use]
    pub fn client(name: &'static str) -> Self {
        Self::start(SpanBuilder::from_name(name).with_kind(SpanKind::Client), &Context::current())
    }

    /// The part of this node in another machine's operation, begun at `since`.
    pub(crate) fn server(name: &'static str, traceparent: &str, since: SystemTime) -> Option<Self> {
        let builder = SpanBuilder::from_name(name).with_kind(SpanKind::Server).with_start_time(since);
        Some(Self::start(builder, &parent(traceparent)?))
    }

    fn start(builder: SpanBuilder, parent: &Context) -> Self {
        let span = builder.start_with_context(&global::tracer("meetpoint"), parent);
        Self(span.span_context().is_valid().then(|| parent.with_span(span)))
    }

    /// Sets an attribute. The value is formatted only if the span is recorded.
    pub fn set(&self, key: &'static str, value: impl Display) {
        if let Some(context) = self.recorded() {
            context.span().set_attribute(KeyValue::new(key, value.to_string()));
        }
    }

    /// Marks the span as failed.
    pub fn fail(&self, error: impl Display) {
        if let Some(context) = self.recorded() {
            context.span().set_status(Status::error(error.to_string()));
        }
    }

    /// Runs a future with this span as the current one.
    pub fn within<F: Future>(&self, future: F) -> WithContext<F> {
        future.with_context(self.0.clone().unwrap_or_else(Context::current))
    }

    pub(super) fn traceparent(&self) -> Option<String> {
        traceparent(self.0.as_ref()?.span().span_context())
    }

    fn recorded(&self) -> Option<&Context> {
        self.0.as_ref().filter(|context| context.span().is_recording())
    }
}

/// Runs a future in the context of the span that `traceparent` identifies.
pub fn resume<F: Future>(traceparent: Option<&str>, future: F) -> WithContext<F> {
    future.with_context(traceparent.and_then(parent).unwrap_or_else(Context::current))
}

pub(super) fn is_parent(traceparent: &str) -> bool {
    parent(traceparent).is_some()
}
