//! Exports traces using OTLP over HTTP if the standard OpenTelemetry environment variables specify
//! a collector.
//!
//! The OpenTelemetry SDK samples spans and queues them for a dedicated export thread. Spans are
//! dropped if the queue is full or the collector does not accept a batch in time.
//!
//! Invalid settings cause a warning rather than an error, because these variables are often set
//! system-wide.

mod collector;
mod otlp;
mod tls;
mod variables;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_proto::ClusterNetwork;
use opentelemetry::{KeyValue, global};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{BatchSpanProcessor, SdkTracerProvider, SpanData, SpanExporter};
use percent_encoding::percent_decode_str;
use tokio::runtime::{self, Runtime};

use self::collector::Collector;
pub(crate) use self::variables::Variables;
use crate::args::{Command, MemberArgs, MemberCommand};

/// How long the program's exit waits for the last spans to leave.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The export of traces. Dropping it sends the remaining spans.
pub(crate) struct Traces(SdkTracerProvider);

impl Traces {
    /// Starts the export, if there is a collector.
    pub(crate) fn start(command: &Command, variables: &Variables) -> Option<Self> {
        let exporter = Exporter::for_command(command, variables).unwrap_or_else(|error| {
            tracing::warn!(error, "trace export is disabled");
            None
        })?;

        let processor =
            BatchSpanProcessor::builder(exporter).with_batch_config(variables.batch_config()).build();
        let provider = SdkTracerProvider::builder()
            .with_span_processor(processor)
            .with_sampler(variables.sampler())
            .build();
        global::set_tracer_provider(provider.clone());
        global::set_text_map_propagator(TraceContextPropagator::new());
        Some(Self(provider))
    }
}

impl Drop for Traces {
    fn drop(&mut self) {
        if let Err(OTelSdkError::Timeout(_)) = self.0.shutdown_with_timeout(EXIT_TIMEOUT) {
            tracing::warn!("timed out exporting the remaining spans to the collector");
        }
    }
}

#[derive(Debug)]
struct Exporter {
    collector: Collector,
    /// The command's node must send nothing out of the private network.
    is_sealed: bool,
    resource: Resource,
    /// Runs on the exporting thread, independent of the command's runtime.
    runtime: Runtime,
    /// An outage is logged once.
    is_failing: AtomicBool,
}

impl Exporter {
    fn for_command(command: &Command, variables: &Variables) -> Result<Option<Self>, String> {
        let Some(collector) = Collector::named_by(|name| variables.get(name))? else { return Ok(None) };
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        let is_sealed = declared_cluster_type(command) == Some(ClusterNetwork::Private);
        let service = if matches!(command, Command::Serve(_)) { "meetpoint-server" } else { "meetpoint" };
        Ok(Some(Self {
            collector,
            is_sealed,
            resource: resource(service, |name| variables.get(name)),
            runtime,
            is_failing: false.into(),
        }))
    }
}

/// The type of cluster on which a node or member insists.
fn declared_cluster_type(command: &Command) -> Option<ClusterNetwork> {
    match command {
        Command::Node(args) => args.network.cluster_network_type,
        Command::Cluster(MemberArgs { command: MemberCommand::Start(args) }) => {
            args.network.cluster_network_type
        }
        _ => None,
    }
}

/// The attributes of this process. `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` take precedence over the defaults.
fn resource(service: &'static str, variable: impl Fn(&str) -> Option<String>) -> Resource {
    // OpenTelemetry's SDK reads the list too, but leaves it percent-encoded.
    let decode = |text: &str| percent_decode_str(text.trim()).decode_utf8_lossy().into_owned();
    let list = variable("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default();
    let pairs = list.split(',').filter_map(|pair| pair.split_once('='));
    let name = variable("OTEL_SERVICE_NAME").filter(|name| !name.is_empty());
    Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_service_name(service)
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .with_attributes(pairs.map(|(key, value)| KeyValue::new(decode(key), decode(value))))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build()
}

impl SpanExporter for Exporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let body = otlp::request(&self.resource, &batch);
        let outcome = self.runtime.block_on(self.collector.post(body, self.is_sealed));
        match (&outcome, self.is_failing.swap(outcome.is_err(), Relaxed)) {
            (Err(error), false) => {
                tracing::warn!(error, "failed to export spans; dropping them until the collector recovers");
            }
            (Ok(()), true) => tracing::info!("span export resumed"),
            _ => {}
        }
        outcome.map_err(OTelSdkError::InternalFailure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_decoded_and_replace_the_default_attributes() {
        for (list, name, key, expected) in [
            ("", "", "service.name", "default"),
            ("service.name=a%20b", "", "service.name", "a b"),
            ("service.name=listed", "named", "service.name", "named"),
            ("a=b, service.version = 7", "", "service.version", "7"),
        ] {
            let variable =
                |variable: &str| Some(if variable == "OTEL_SERVICE_NAME" { name } else { list }.to_owned());
            assert_eq!(resource("default", variable).get(&key.into()).unwrap().as_str(), expected);
        }
    }
}
