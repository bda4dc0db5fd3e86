//! The OpenTelemetry variables of this process or of an installed service.
//!
//! The OpenTelemetry SDK only reads the process's environment, so this module converts the
//! variables that the SDK would otherwise interpret itself.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use opentelemetry_sdk::trace::{BatchConfig, BatchConfigBuilder, Sampler};

/// The environment variables with the prefix `OTEL_`.
pub(crate) struct Variables(pub(crate) BTreeMap<String, String>);

impl Variables {
    pub(crate) fn of_process() -> Self {
        let readable = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));

        Self(readable.filter(|(name, _)| name.starts_with("OTEL_")).collect())
    }

    /// Resolves the paths of certificates and keys, for a process with another working directory.
    #[cfg(feature = "reach")]
    pub(crate) fn with_absolute_paths(mut self) -> Self {
        for (name, value) in &mut self.0 {
            if (name.ends_with("_CERTIFICATE") || name.ends_with("_CLIENT_KEY"))
                && let Ok(path) = std::path::absolute(&*value)
            {
                *value = path.display().to_string();
            }
        }
        self
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }

    pub(super) fn sampler(&self) -> Sampler {
        let ratio = || Sampler::TraceIdRatioBased(self.number("OTEL_TRACES_SAMPLER_ARG").unwrap_or(1.0));
        let parent_based = |root| Sampler::ParentBased(Box::new(root));

        let expected = "always_on, always_off or traceidratio, optionally with the prefix parentbased_";
        let sampler = self.parse("OTEL_TRACES_SAMPLER", expected, |name| match &*name.to_ascii_lowercase() {
            "always_on" => Some(Sampler::AlwaysOn),
            "always_off" => Some(Sampler::AlwaysOff),
            "traceidratio" => Some(ratio()),
            "parentbased_always_on" => Some(parent_based(Sampler::AlwaysOn)),
            "parentbased_always_off" => Some(parent_based(Sampler::AlwaysOff)),
            "parentbased_traceidratio" => Some(parent_based(ratio())),
            _ => None,
        });
        sampler.unwrap_or_else(|| parent_based(Sampler::AlwaysOn))
    }

    pub(super) fn batch_config(&self) -> BatchConfig {
        let mut builder = BatchConfigBuilder::default();
        if let Some(delay_ms) = self.number("OTEL_BSP_SCHEDULE_DELAY") {
            builder = builder.with_scheduled_delay(Duration::from_millis(delay_ms));
        }
        if let Some(size) = self.number("OTEL_BSP_MAX_QUEUE_SIZE") {
            builder = builder.with_max_queue_size(size);
        }

        builder.build()
    }

    fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.parse(name, "a number", |value| value.parse().ok())
    }

    /// Parses a variable unless it is unset or empty, and warns if its value is invalid.
    fn parse<T>(&self, name: &str, expected: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let value = self.0.get(name).filter(|value| !value.is_empty())?;

        let parsed = parse(value);
        if parsed.is_none() {
            tracing::warn!(value, "ignoring invalid {name}; expected {expected}");
        }
        parsed
    }
}
