//! OpenTelemetry's context goes with a request from one member to the other, and calls, requests and handlers have spans.

use std::time::Duration;

use meetpoint_cluster::{Cluster, Message, Priority};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::poll::wait_until;
use opentelemetry::trace::{
    FutureExt as _, SpanContext, SpanId, Status, TraceContextExt as _, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{Context, global};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider, SpanData, SpanExporter};
use parking_lot::Mutex;

use crate::common::member_process::SECRET;

static SPANS: Mutex<Vec<SpanData>> = Mutex::new(Vec::new());

#[derive(Debug)]
struct Recorder;

impl SpanExporter for Recorder {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        SPANS.lock().extend(batch);
        Ok(())
    }
}

/// Whether spans of these names are recorded, each as a child of the one before.
fn is_chain(spans: &[SpanData], parent: SpanId, names: &[&str]) -> bool {
    let Some((name, below)) = names.split_first() else { return true };
    let mut children = spans.iter().filter(|span| span.parent_span_id == parent && span.name == *name);
    children.any(|span| is_chain(spans, span.span_context.span_id(), below))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_runs_in_the_callers_trace() {
    // Other tests of this process begin no trace, so nothing of theirs is recorded.
    let sampler = Sampler::ParentBased(Box::new(Sampler::AlwaysOff));
    global::set_tracer_provider(
        SdkTracerProvider::builder().with_sampler(sampler).with_simple_exporter(Recorder).build(),
    );
    global::set_text_map_propagator(TraceContextPropagator::new());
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
    let context = Context::new().with_remote_span_context(span);
    assert_eq!(asked.with_context(context.clone()).await, format!("{trace} {trace}"));

    bea.service("echo").serve(|call| async move { call.payload }).await.expect("the name is free");
    bea.call("echo", "").with_context(context.clone()).await.expect("an answer");
    bea.call("nothing", "").with_context(context.clone()).await.expect_err("nobody offers it");
    // Messages of low priority have a connection of their own, which this request causes.
    let message = Message::new("trace", "").priority(Priority::Low);
    bea.request_within("ada", message, STEP_TIMEOUT).with_context(context).await.expect("an answer");
    for names in [&["request", "handle"][..], &["call", "request", "handle"], &["request", "connect"]] {
        wait_until(
            || is_chain(&SPANS.lock(), SpanId::from(9), names),
            || format!("{names:?}: {:?}", SPANS.lock()),
        );
    }
    let failed = Status::error("no member offers the service nothing");
    assert!(SPANS.lock().iter().any(|span| span.name == "call" && span.status == failed));
}
