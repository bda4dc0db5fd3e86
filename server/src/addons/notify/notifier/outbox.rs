//! The deliveries of notifications, and when each is attempted. Pure.
//!
//! Each channel delivers in order, so that "is back" never overtakes "is offline", and waits only for its own receiver.
//!
//! A notification that may have arrived but was not confirmed is retried only on channels whose receivers
//! detect duplicates. The other channels drop it, so that it never arrives twice.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::notification::{Notification, quote};
use super::tracked::Tracked;
use crate::addons::notify::config::ChannelKind;
use crate::util::clock::UnixMs;

/// The wait after the first failed attempt. It doubles with each further one.
const FIRST_BACKOFF: Duration = Duration::from_secs(2);
/// The longest wait between two attempts, whatever `Retry-After` says.
const MAX_BACKOFF: Duration = Duration::from_secs(30 * 60);
/// A failed attempt is the last one if its notification is older than this.
const MAX_AGE: Duration = Duration::from_secs(24 * 3600);
/// Deliveries that wait in one channel. Beyond that the oldest are given up.
const MAX_WAITING: usize = 100;
/// Ended deliveries that are kept for the operator.
const MAX_ENDED: usize = 100;

/// The state of a notification delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DeliveryState {
    Waiting,
    Sending,
    Delivered,
    Unconfirmed,
    Failed,
}

/// One notification on one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub(crate) channel: ChannelKind,
    pub(crate) notification: Notification,
    pub(crate) state: DeliveryState,
    pub(crate) attempts: u32,
    pub(crate) created_ms: i64,
    pub(crate) due_ms: i64,
    /// Why the last attempt has failed.
    pub(crate) error: Option<String>,
}

/// Why an attempt has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    /// This program's words, which may be logged.
    pub(super) reason: String,
    /// The receiver's words. They may repeat a secret of the request, so only the admin gets them.
    answer: String,
    retry: Retry,
}

/// Whether a failed attempt is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    /// Yes, but not before this time has passed.
    After(Duration),
    /// The receiver may have the notification.
    IfIdempotent,
    /// The receiver refuses this very notification, which must not hold up the next ones.
    Never,
}

impl Failure {
    /// A failure after which the attempt is repeated.
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), answer: String::new(), retry: Retry::After(Duration::ZERO) }
    }

    /// The server has ended while it was sending.
    pub(super) fn interrupted() -> Self {
        Self::new("the server shut down before the receiver responded").retry(Retry::IfIdempotent)
    }

    pub(super) fn answer(self, answer: &str) -> Self {
        Self { answer: quote(answer), ..self }
    }

    pub(super) fn retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    /// The reason with the receiver's words.
    pub(crate) fn for_admin(&self) -> String {
        if self.answer.is_empty() { self.reason.clone() } else { format!("{}: {}", self.reason, self.answer) }
    }
}

impl Delivery {
    const fn has_ended(&self) -> bool {
        !matches!(self.state, DeliveryState::Waiting | DeliveryState::Sending)
    }

    fn fail(&mut self, now: UnixMs, failure: &Failure) {
        // Receivers of webhooks get an id to compare, and Matrix has transaction ids.
        let is_idempotent = matches!(self.channel, ChannelKind::Webhook | ChannelKind::Matrix);
        let backoff = FIRST_BACKOFF.saturating_mul(2u32.saturating_pow(self.attempts.saturating_sub(1)));
        let (state, wait) = match failure.retry {
            Retry::IfIdempotent if !is_idempotent => (DeliveryState::Unconfirmed, Duration::ZERO),
            Retry::Never => (DeliveryState::Failed, Duration::ZERO),
            _ if now >= UnixMs(self.created_ms).plus(MAX_AGE) => (DeliveryState::Failed, Duration::ZERO),
            Retry::IfIdempotent => (DeliveryState::Waiting, backoff),
            Retry::After(asked) => (DeliveryState::Waiting, backoff.max(asked)),
        };
        (self.state, self.due_ms) = (state, now.plus(wait.min(MAX_BACKOFF)).0);
        self.error = Some(failure.for_admin());
    }
}

/// All deliveries.
#[derive(Debug)]
pub(super) struct Outbox {
    /// By number, which is the order of their creation.
    pub(super) deliveries: Tracked<i64, Delivery>,
}

impl Outbox {
    /// Takes over the stored deliveries. Those that were being sent count as interrupted.
    pub(super) fn new(now: UnixMs, stored: impl IntoIterator<Item = (i64, Delivery)>) -> Self {
        let mut outbox = Self { deliveries: Tracked::new(stored) };
        for number in outbox.numbers(|delivery| delivery.state == DeliveryState::Sending) {
            outbox.finish(now, number, &Err(Failure::interrupted()));
        }
        outbox
    }

    pub(super) fn push(&mut self, now: UnixMs, channel: ChannelKind, notification: Notification) {
        let number = self.deliveries.last_key_value().map_or(1, |(last, _)| last + 1);
        let (state, created_ms, due_ms) = (DeliveryState::Waiting, now.0, now.0);
        let delivery =
            Delivery { channel, notification, state, attempts: 0, created_ms, due_ms, error: None };
        self.deliveries.insert(number, delivery);
        let waiting = self.numbers(|delivery| delivery.channel == channel && delivery.state == state);
        // The first one stays, because its attempt may be under way, and its backoff paces the channel.
        if waiting.len() > MAX_WAITING {
            self.give_up(waiting[1], "dropped because too many notifications were queued");
        }
    }

    /// Abandons the deliveries of channels that are not in `channels`, and makes the rest due at once: they
    /// may succeed with the new settings.
    pub(super) fn set_channels(&mut self, now: UnixMs, channels: &[ChannelKind]) {
        for number in self.numbers(|delivery| delivery.state == DeliveryState::Waiting) {
            match self.deliveries.get_mut(&number) {
                Some(delivery) if channels.contains(&delivery.channel) => delivery.due_ms = now.0,
                _ => self.give_up(number, "the channel is no longer configured"),
            }
        }
    }

    /// A channel's next delivery, and the time until it is due.
    pub(super) fn next(&self, now: UnixMs, channel: ChannelKind) -> Option<(i64, &Notification, Duration)> {
        let mut deliveries = self.deliveries.iter();
        let (number, next) =
            deliveries.find(|(_, delivery)| delivery.channel == channel && !delivery.has_ended())?;
        let wait = Duration::from_millis(UnixMs(next.due_ms).unsigned().saturating_sub(now.unsigned()));
        // A longer wait means that the clock was set back.
        Some((*number, &next.notification, if wait > MAX_BACKOFF { Duration::ZERO } else { wait }))
    }

    /// Notes that the receiver may have the notification from now on.
    pub(super) fn begin(&mut self, number: i64) {
        if let Some(delivery) = self.deliveries.get_mut(&number) {
            delivery.state = DeliveryState::Sending;
        }
    }

    /// Notes the outcome of an attempt, and returns the delivery's new state.
    pub(super) fn finish(
        &mut self,
        now: UnixMs,
        number: i64,
        outcome: &Result<(), Failure>,
    ) -> Option<DeliveryState> {
        let delivery = self.deliveries.get_mut(&number)?;
        delivery.attempts += 1;
        match outcome {
            Ok(()) => (delivery.state, delivery.error) = (DeliveryState::Delivered, None),
            Err(failure) => delivery.fail(now, failure),
        }
        let state = delivery.state;
        self.forget_old();
        Some(state)
    }

    fn give_up(&mut self, number: i64, reason: &str) {
        if let Some(delivery) = self.deliveries.get_mut(&number) {
            (delivery.state, delivery.error) = (DeliveryState::Failed, Some(reason.to_owned()));
        }
        self.forget_old();
    }

    fn forget_old(&mut self) {
        if let Some(last) = self.numbers(Delivery::has_ended).into_iter().nth_back(MAX_ENDED) {
            self.deliveries.retain(|number, delivery| *number > last || !delivery.has_ended());
        }
    }

    fn numbers(&self, is_wanted: impl Fn(&Delivery) -> bool) -> Vec<i64> {
        self.deliveries
            .iter()
            .filter(|(_, delivery)| is_wanted(delivery))
            .map(|(number, _)| *number)
            .collect()
    }
}

#[cfg(test)]
mod tests;
