//! Propagation of trace context in messages, using the `traceparent` format (W3C Trace Context,
//! section 3.2).
//!
//! Only sampled traces are propagated. An invalid value is ignored, and the message that carries it
//! is still accepted.

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState};

/// The `traceparent` for children of a span; `None` unless the span is sampled.
#[must_use]
pub fn traceparent(span: &SpanContext) -> Option<String> {
    (span.is_valid() && span.is_sampled()).then(|| format!("00-{}-{}-01", span.trace_id(), span.span_id()))
}

/// A context with the remote span that a `traceparent` names; `None` unless that is valid and sampled.
#[must_use]
pub fn parent(traceparent: &str) -> Option<Context> {
    let mut fields = traceparent.split('-');
    let mut hex = |len: usize| {
        fields.next().filter(|field| field.len() == len && field.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let (version, trace, span, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
    let (trace, span) = (TraceId::from_hex(trace).ok()?, SpanId::from_hex(span).ok()?);
    let flags = TraceFlags::new(u8::from_str_radix(flags, 16).ok()?) & TraceFlags::SAMPLED;
    let span = SpanContext::new(trace, span, flags, true, TraceState::NONE);
    (version != "ff" && span.is_valid() && span.is_sampled())
        .then(|| Context::new().with_remote_span_context(span))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_sampled_parents_are_read() {
        let (trace, span) = ("0123456789abcdef0123456789abcdef", "00000000000000a1");
        let sampled = format!("00-{trace}-{span}-01");
        for (text, is_read) in [
            (sampled.clone(), true),
            (format!("01-{trace}-{span}-03-more"), true),
            (format!("00-{trace}-{span}-00"), false),
            (format!("ff-{trace}-{span}-01"), false),
            (format!("00-{trace}-0000000000000000-01"), false),
            (format!("00-{trace}-a1-01"), false),
            (format!("00-{trace}-{span}-+1"), false),
            (String::new(), false),
        ] {
            let read = parent(&text).and_then(|parent| traceparent(parent.span().span_context()));
            assert_eq!(read.as_ref(), is_read.then_some(&sampled), "{text}");
        }
    }
}
