//! Keeps the keys of issuers with a JWKS or discovery URL up to date.
//!
//! The most recently fetched keys are stored in the registry, so they remain available during a
//! provider outage, even after a restart or a leader change.
//!
//! Anyone can present a pass (JWT) with an unknown key, so fetches are rate limited. Such a pass
//! waits for the next fetch, or gets a temporary error if that would take too long. Forged passes
//! can therefore delay a key rotation, but cannot cause a new key to be rejected permanently.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::provider::{self, FetchError, Published};
use crate::service::{Service, ServiceError};
use crate::store::issuers::{self, KeySource};

/// The pause after a fetch that found no new keys, and the longest pause that a pass waits for.
const FETCH_INTERVAL: Duration = Duration::from_secs(2);
/// The number of fetches without new keys after which [`SLOW_FETCH_INTERVAL`] applies.
const MAX_MISSES: u32 = 3;
/// Must leave time for a fetch and a retry within the 30 s that a node allows for its first join.
const SLOW_FETCH_INTERVAL: Duration = Duration::from_secs(20);
/// Replaces [`SLOW_FETCH_INTERVAL`] after a failure, so that a first join survives a short outage.
const OUTAGE_FETCH_INTERVAL: Duration = Duration::from_secs(10);
/// Limits how long a `Retry-After` header can keep a withdrawn key in use.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// The number of passes that can wait for one source. Additional nodes retry.
const MAX_WAITING: usize = 128;

/// A source of keys, and the state of the requests to it.
pub(crate) struct Jwks {
    source: KeySource,
    waiting: Semaphore,
    /// Held during a fetch.
    fetching: Mutex<()>,
    history: parking_lot::Mutex<History>,
}

#[derive(Default)]
struct History {
    /// When the last fetch started.
    started: Option<Instant>,
    /// Whether the last fetch ran to completion and succeeded.
    has_succeeded: bool,
    /// The number of fetches since the keys last changed or were refreshed on schedule.
    misses: u32,
    /// Whether one of those fetches was for a pass with a known `kid`.
    has_missed_known_kid: bool,
    error: Option<FetchError>,
}

impl History {
    /// Returns the time until the next fetch is allowed.
    fn delay(&self, now: Instant) -> Duration {
        let interval = match self.misses {
            0 => Duration::ZERO,
            1..MAX_MISSES => FETCH_INTERVAL,
            _ if self.error.is_some() => OUTAGE_FETCH_INTERVAL,
            _ => SLOW_FETCH_INTERVAL,
        };
        let requested = self.error.as_ref().and_then(|error| error.retry_after).unwrap_or_default();
        let interval = requested.clamp(interval, MAX_RETRY_AFTER);
        self.started.map_or(Duration::ZERO, |started| (started + interval).saturating_duration_since(now))
    }

    /// Counts a fetch as a miss in advance, because its caller may be cancelled.
    const fn start(&mut self, now: Instant) {
        self.started = Some(now);
        self.has_succeeded = false;
        self.misses = self.misses.saturating_add(1);
    }

    const fn clear_misses(&mut self) {
        self.misses = 0;
        self.has_missed_known_kid = false;
    }

    /// Records whether a fetch changed the keys, and logs the first of consecutive failures.
    fn finish(&mut self, outcome: Result<bool, FetchError>) {
        match &outcome {
            Ok(true) => self.clear_misses(),
            Err(error) if self.error.is_none() => {
                warn!(%error, "failed to fetch issuer keys; continuing with cached keys");
            }
            _ => {}
        }
        self.has_succeeded = outcome.is_ok();
        self.error = outcome.err();
    }
}

impl Jwks {
    pub(crate) fn new(source: KeySource) -> Self {
        Self {
            source,
            waiting: Semaphore::new(MAX_WAITING),
            fetching: Mutex::default(),
            history: parking_lot::Mutex::default(),
        }
    }

    /// Returns the error of the last fetch.
    pub(crate) fn error(&self) -> Option<String> {
        self.history.lock().error.as_ref().map(ToString::to_string)
    }

    /// Resets the rate limit after an operator has saved the issuer, which fetches its keys.
    pub(in crate::service) fn reset(&self, error: Option<FetchError>) {
        *self.history.lock() = History { error, ..History::default() };
    }
}

impl Service {
    /// Fetches the keys of all issuers, so that withdrawn keys are no longer accepted.
    pub(crate) async fn refresh_all_keys(&self) {
        let known = self.issuers();
        let requested = Instant::now();
        let mut fetches = Vec::new();
        for issuer in known.iter() {
            let Some(jwks) = &issuer.jwks else { continue };
            fetches.push(async move {
                jwks.history.lock().clear_misses();
                if self.refresh_keys(requested, jwks).await.is_ok() {
                    jwks.history.lock().clear_misses();
                }
            });
        }
        join_all(fetches).await;
    }

    /// Fetches the keys for a pass with a known `kid` but a wrong signature. This is worth one
    /// attempt, because simple backends reuse the `kid` for a new key.
    pub(super) async fn refresh_known_kid(
        &self,
        requested: Instant,
        jwks: &Jwks,
    ) -> Result<(), ServiceError> {
        if jwks.history.lock().has_missed_known_kid {
            return Ok(());
        }
        self.refresh_keys(requested, jwks).await?;

        let mut history = jwks.history.lock();
        history.has_missed_known_kid = history.misses > 0;
        Ok(())
    }

    /// Waits for a fetch that starts after `requested`. Concurrent callers share it.
    pub(super) async fn refresh_keys(&self, requested: Instant, jwks: &Jwks) -> Result<(), ServiceError> {
        let _waiting = jwks.waiting.try_acquire().map_err(|_| ServiceError::KeysUnavailable)?;
        let _fetching = jwks.fetching.lock().await;

        let is_stale = jwks.history.lock().started.is_none_or(|started| started <= requested);
        if is_stale {
            let delay = jwks.history.lock().delay(Instant::now());
            if delay > FETCH_INTERVAL {
                let throttled = ServiceError::UnknownKey { retry_s: delay.as_secs() };
                return Err(if jwks.error().is_some() { ServiceError::KeysUnavailable } else { throttled });
            }
            sleep(delay).await;

            jwks.history.lock().start(Instant::now());
            let outcome = self.update_keys(jwks.source.clone()).await;
            jwks.history.lock().finish(outcome);
        }
        jwks.history.lock().has_succeeded.then_some(()).ok_or(ServiceError::KeysUnavailable)
    }

    /// Fetches and stores the keys. Returns whether they have changed.
    async fn update_keys(&self, source: KeySource) -> Result<bool, FetchError> {
        let Published { jwks_url, keys, .. } = provider::fetch(&source).await?;
        let is_changed = self.issuers().iter().map(|known| &known.row).any(|row| {
            // Some providers list their keys in a different order each time.
            let has_same_keys = row.keys.iter().all(|key| keys.contains(key))
                && keys.iter().all(|key| row.keys.contains(key));
            row.key_source().as_ref() == Some(&source)
                && !(has_same_keys && row.jwks_url.as_ref() == Some(&jwks_url))
        });

        if is_changed {
            let url = jwks_url.clone();
            let work = self.store.write(move |tx| {
                Box::pin(async move { issuers::set_fetched(tx, &source, &url, &keys).await })
            });
            work.await.map_err(|error| FetchError::new(&jwks_url, error))?;
        }
        Ok(is_changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetches_slow_down_until_the_keys_change() {
        let limited = |retry_after| Err(FetchError { message: String::new(), retry_after });
        let now = Instant::now();
        let mut history = History::default();
        for (outcome, delay_s) in [
            (Ok(false), 2),
            (limited(None), 2),
            (Ok(false), 20),
            (limited(None), 10),
            (limited(Some(Duration::from_secs(90))), 90),
            (limited(Some(Duration::MAX)), 3_600),
            (Ok(true), 0),
        ] {
            history.start(now);
            history.finish(outcome);
            assert_eq!(history.delay(now), Duration::from_secs(delay_s));
        }
    }
}
