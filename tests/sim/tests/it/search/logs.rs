//! Watches the SDK's log: an error is a violation, and `RUST_LOG` adds entries to the output.

use std::fmt::{self, Write as _};
use std::sync::{Arc, Weak};

use meetpoint_sim::live::last_polled_machine;
use tracing::field::Field;
use tracing::subscriber::DefaultGuard;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::{EnvFilter, Layer};

use super::stage::Stage;

/// Handles the log of this thread until the guard is dropped.
pub(super) fn capture(stage: &Arc<Stage>) -> DefaultGuard {
    let logs = Logs(Arc::downgrade(stage)).with_filter(EnvFilter::from_default_env());
    tracing::subscriber::set_default(tracing_subscriber::registry().with(logs))
}

struct Logs(Weak<Stage>);

impl<S: Subscriber> Layer<S> for Logs {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let Some((stage, machine)) = self.0.upgrade().zip(last_polled_machine()) else { return };

        let mut text = format!("node {}:", machine.0);
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = if field.name() == "message" {
                write!(text, " {value:?}")
            } else {
                write!(text, " {field}={value:?}")
            };
        });

        // This includes the panics of tasks.
        if *event.metadata().level() == Level::ERROR {
            stage.violate("a node logs an error", text);
        } else {
            println!("{:8.3} s  {text}", stage.now().as_secs_f64());
        }
    }
}
