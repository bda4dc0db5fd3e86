//! OpenTelemetry's context goes with a request from one member to the other.

use std::time::Duration;

use meetpoint_cluster::Cluster;
use opentelemetry::propagation::text_map_propagator::FieldIter;
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};
use opentelemetry::trace::{
    FutureExt as _, SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{Context, global};

use crate::member_process::SECRET;

const FIELD: &str = "traceparent";

/// A minimal propagator without OpenTelemetry's SDK, in the format of W3C's Trace Context, section 3.2.
#[derive(Debug)]
struct Propagator;

impl TextMapPropagator for Propagator {
    fn inject_context(&self, context: &Context, injector: &mut dyn Injector) {
        let span = context.span().span_context().clone();
        if span.is_valid() {
            injector.set(FIELD, format!("00-{}-{}-01", span.trace_id(), span.span_id()));
        }
    }

    fn extract_with_context(&self, context: &Context, extractor: &dyn Extractor) -> Context {
        let words: Vec<&str> = extractor.get(FIELD).unwrap_or_default().split('-').collect();
        let [_, trace, span, _] = words[..] else { return context.clone() };
        let ids = (TraceId::from_hex(trace), SpanId::from_hex(span));
        let (Ok(trace), Ok(span)) = ids else { return context.clone() };
        let span = SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::default());
        context.with_remote_span_context(span)
    }

    fn fields(&self) -> FieldIter<'_> {
        FieldIter::new(&[])
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_runs_in_the_callers_trace() {
    global::set_text_map_propagator(Propagator);
    let ada = Cluster::builder("ada").host("127.0.0.1").port(0).secret(SECRET).temporary_data();
    let ada = ada.start().await.unwrap_or_else(|error| panic!("{error}"));
    let seed = ada.members()[0].metadata["seed"].clone();
    let bea = Cluster::builder("bea").host("127.0.0.1").secret(SECRET).seed(seed).start().await;
    let bea = bea.unwrap_or_else(|error| panic!("{error}"));
    let current = || Context::current().span().span_context().trace_id().to_string();
    ada.serve("trace", move |received| {
        let called = current();
        async move {
            tokio::task::yield_now().await;
            received.answer(format!("{called} {}", current()));
        }
    })
    .expect("the name is free");

    let trace = TraceId::from(7);
    let span = SpanContext::new(trace, SpanId::from(9), TraceFlags::SAMPLED, false, TraceState::default());
    let asked = async {
        loop {
            // Retries until the members know each other.
            match bea.request("ada", "trace", "").await {
                Ok(answer) => return answer,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    let answer = asked.with_context(Context::new().with_remote_span_context(span)).await;
    assert_eq!(answer, format!("{trace} {trace}"));
}
