//! Backoff between attempts while the server is unreachable or busy.

use std::time::{Duration, Instant};

use crate::exit::Failure;
use crate::output;

/// The first pause. Each further one is twice as long, up to [`MAX_DELAY`].
const FIRST_DELAY: Duration = Duration::from_millis(250);
const MAX_DELAY: Duration = Duration::from_secs(4);
/// How long a command with an end tries again: longer than a window of the default `--limit-rest`.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(70);

pub(super) struct Retries {
    timeout: Duration,
    /// The start of the present outage, and the next pause.
    outage: Option<(Instant, Duration)>,
}

impl Retries {
    pub(super) fn limited() -> Self {
        Self { timeout: OUTAGE_TIMEOUT, outage: None }
    }

    pub(super) fn endless() -> Self {
        Self { timeout: Duration::MAX, outage: None }
    }

    /// Resets the backoff after a successful request.
    pub(super) fn reset(&mut self) {
        self.outage = None;
    }

    /// Waits for the next attempt, or returns the failure if there is none. The first failure of an outage goes to stderr.
    pub(super) async fn pause(&mut self, failure: Failure) -> Result<(), Failure> {
        let (since, delay) = self.outage.unwrap_or((Instant::now(), FIRST_DELAY));
        if !failure.is_temporary() || since.elapsed() > self.timeout {
            return Err(failure);
        }
        if self.outage.replace((since, (delay * 2).min(MAX_DELAY))).is_none() {
            output::warn(format_args!("{}; retrying", failure.message()));
        }
        tokio::time::sleep(delay).await;
        Ok(())
    }
}
