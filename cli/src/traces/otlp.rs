//! Encodes spans as an OTLP `ExportTraceServiceRequest` in Protocol Buffers format.
//!
//! The field numbers come from `opentelemetry/proto/trace/v1`. The encoder only supports the
//! features that Meetpoint's spans use. It omits events and links and encodes all attribute values
//! as strings.

use std::time::{SystemTime, UNIX_EPOCH};

use opentelemetry::trace::{SpanId, SpanKind, Status};
use opentelemetry::{Key, Value};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SpanData;

/// The wire types of Protocol Buffers.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const LENGTH_DELIMITED: u64 = 2;
/// `STATUS_CODE_ERROR`.
const STATUS_ERROR: u64 = 2;

/// The body of a request with these spans.
pub(super) fn request(resource: &Resource, spans: &[SpanData]) -> Vec<u8> {
    let resource =
        resource.iter().fold(Message::default(), |all, (key, value)| all.bytes(1, attribute(key, value)));
    let scope = Message::default().bytes(1, Message::default().bytes(1, "meetpoint"));
    let scope_spans = spans.iter().fold(scope, |all, one| all.bytes(2, span(one)));
    Message::default().bytes(1, Message::default().bytes(1, resource).bytes(2, scope_spans)).0
}

fn span(span: &SpanData) -> Message {
    let kind = match span.span_kind {
        SpanKind::Internal => 1,
        SpanKind::Server => 2,
        SpanKind::Client => 3,
        SpanKind::Producer => 4,
        SpanKind::Consumer => 5,
    };
    let mut message = Message::default()
        .bytes(1, span.span_context.trace_id().to_bytes())
        .bytes(2, span.span_context.span_id().to_bytes());
    if span.parent_span_id != SpanId::INVALID {
        message = message.bytes(4, span.parent_span_id.to_bytes());
    }
    message = message.bytes(5, &*span.name).number(6, kind).time(7, span.start_time).time(8, span.end_time);
    message =
        span.attributes.iter().fold(message, |all, pair| all.bytes(9, attribute(&pair.key, &pair.value)));
    match &span.status {
        Status::Error { description } => {
            message.bytes(15, Message::default().bytes(2, &**description).number(3, STATUS_ERROR))
        }
        Status::Unset | Status::Ok => message,
    }
}

fn attribute(key: &Key, value: &Value) -> Message {
    Message::default().bytes(1, key.as_str()).bytes(2, Message::default().bytes(1, &*value.as_str()))
}

/// The fields of a message.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    /// Adds a text, bytes or a message.
    fn bytes(self, field: u64, value: impl AsRef<[u8]>) -> Self {
        let value = value.as_ref();
        self.varint(field << 3 | LENGTH_DELIMITED).varint(value.len() as u64).raw(value)
    }

    fn number(self, field: u64, value: u64) -> Self {
        self.varint(field << 3 | VARINT).varint(value)
    }

    /// Adds nanoseconds since 1970.
    fn time(self, field: u64, time: SystemTime) -> Self {
        let nanos = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        self.varint(field << 3 | FIXED_64).raw(&u64::try_from(nanos).unwrap_or(u64::MAX).to_le_bytes())
    }

    fn varint(mut self, mut value: u64) -> Self {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.raw(&[value as u8])
    }

    fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
