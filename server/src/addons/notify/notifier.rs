//! Notifications to the operator: about nodes that are offline, back, new or refused, and about certificates and the disk.
//!
//! Two pure state machines decide: [`watch`] what is reported, and [`outbox`] when it is sent. This module
//! does their I/O. It takes a [`survey`] every few seconds, and has one loop for each [`channel`]. No node
//! waits for any of it.
//!
//! A delivery is stored as begun before the receiver gets it. So a server that has lost the lead sends nothing, and its successor knows
//! what has been sent. The one exception is a full disk, which has to be reported although nothing can be stored.

mod channel;
mod ledger;
mod notification;
mod outbox;
mod survey;
mod tracked;
mod watch;

use std::sync::Arc;
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use futures_util::future::join_all;
use tokio::sync::watch::Sender;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::config::{Channel, ChannelKind, NotifySettings};
use crate::service::{Service, ServiceError};
use crate::store::StoreError;
use crate::util::clock::{self, UnixMs};
use crate::util::random;
use ledger::Ledger;
use notification::{Content, Notification};
pub(crate) use outbox::{Delivery, DeliveryState, Failure};
pub(crate) use survey::Sources;
use survey::Survey;

/// Surveys within the time of `--notify-offline-after`.
const SURVEYS_PER_OFFLINE_TIME: u32 = 20;
/// The longest time between two surveys.
const MAX_SURVEY_INTERVAL: Duration = Duration::from_secs(10);
/// How long an attempt that is under way may go on when the server ends.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Watches the server, and delivers notifications.
pub(crate) struct Notifier {
    service: Arc<Service>,
    /// This server's address, as notifications name it.
    server: String,
    ledger: Ledger,
    /// The settings. Their receivers are also woken when there are new deliveries.
    settings: Sender<Arc<NotifySettings>>,
}

impl Notifier {
    /// Loads the marks of earlier reports, and the pending deliveries.
    pub(crate) async fn open(
        service: Arc<Service>,
        now: UnixMs,
        server: String,
        settings: NotifySettings,
    ) -> Result<Self, ServiceError> {
        let ledger = Ledger::load(Arc::clone(&service), now, server.clone()).await?;
        let notifier = Self { service, server, ledger, settings: Sender::new(Arc::new(settings.clone())) };
        notifier.configure(now, settings);
        Ok(notifier)
    }

    /// Applies new settings. Deliveries that wait are attempted at once.
    pub(crate) fn configure(&self, now: UnixMs, settings: NotifySettings) {
        let channels: Vec<ChannelKind> = settings.channels.iter().map(Channel::kind).collect();
        let mut machines = self.ledger.lock();
        if !channels.is_empty() {
            machines.watch.enable(now);
        }
        machines.outbox.set_channels(now, &channels);
        self.settings.send_replace(Arc::new(settings));
    }

    pub(crate) fn settings(&self) -> Arc<NotifySettings> {
        Arc::clone(&self.settings.borrow())
    }

    /// The deliveries that wait and the latest ones that have ended, newest first.
    pub(crate) fn deliveries(&self) -> Vec<Delivery> {
        self.ledger.lock().outbox.deliveries.values().rev().cloned().collect()
    }

    /// Makes one attempt to send a test notification on each channel.
    pub(crate) async fn test(
        &self,
        now: UnixMs,
    ) -> Result<Vec<(Channel, Result<(), Failure>)>, ServiceError> {
        let (settings, notification) = (self.settings(), self.notification(now, Content::test())?);
        let attempt = |to| channel::test(to, &settings.roots, &notification);
        let outcomes = join_all(settings.channels.iter().map(attempt)).await;
        Ok(settings.channels.iter().cloned().zip(outcomes).collect())
    }

    /// Runs until `stop`.
    pub(crate) async fn run(self: Arc<Self>, sources: Sources, stop: CancellationToken) {
        let channels = join_all(ChannelKind::ALL.map(|kind| self.deliver(kind, &stop)));
        tokio::join!(self.watch(&sources, &stop), channels);
    }

    /// Takes surveys while any channel is configured.
    async fn watch(self: &Arc<Self>, sources: &Sources, stop: &CancellationToken) {
        let mut changes = self.settings.subscribe();
        let mut is_failing = false;
        while !stop.is_cancelled() {
            let settings = self.settings();
            let is_on = !settings.channels.is_empty();
            let mut outcome = Ok(());
            if is_on && !(sources.is_draining)() {
                let survey = stop.run_until_cancelled(sources.survey(&self.service, UnixMs::now())).await;
                outcome = match survey {
                    None => return,
                    Some(Ok(survey)) => self.report(survey, Arc::clone(&settings)).await,
                    Some(Err(error)) => Err(error),
                };
            }
            let outcome = outcome.and(self.ledger.save().await.map_err(ServiceError::from));
            if let (Err(error), false) = (&outcome, is_failing) {
                warn!(%error, "failed to update notification state; notifications may be delayed or repeated");
            }
            is_failing = outcome.is_err();
            let interval = (settings.rules.offline_after / SURVEYS_PER_OFFLINE_TIME).min(MAX_SURVEY_INTERVAL);
            tokio::select! {
                () = stop.cancelled() => {}
                () = sleep(interval), if is_on => {}
                _ = changes.changed(), if !is_on => {}
            }
        }
    }

    /// Queues the notifications that a survey calls for.
    async fn report(
        self: &Arc<Self>,
        survey: Survey,
        settings: Arc<NotifySettings>,
    ) -> Result<(), ServiceError> {
        let this = Arc::clone(self);
        // A large registry would hold up the tasks of nodes on this thread.
        let work = tokio::task::spawn_blocking(move || {
            let (now, mut machines) = (UnixMs::now(), this.ledger.lock());
            for report in machines.watch.handle(now, &settings.rules, survey) {
                let notification = this.notification(now, Content::of(now, &report))?;
                info!(
                    id = notification.id,
                    kind = notification.kind,
                    title = notification.title,
                    "notification queued"
                );
                for channel in &settings.channels {
                    machines.outbox.push(now, channel.kind(), notification.clone());
                }
                this.settings.send_modify(|_| ());
            }
            Ok(())
        });
        work.await.map_err(|_| StoreError::Closed)?
    }

    fn notification(&self, now: UnixMs, content: Content) -> Result<Notification, getrandom::Error> {
        let id = format!("msg_{}", HEXLOWER.encode(&random::bytes::<16>()?));
        Ok(Notification::new(id, now, &self.server, content))
    }

    /// Delivers the notifications of one channel.
    async fn deliver(&self, kind: ChannelKind, stop: &CancellationToken) {
        let mut changes = self.settings.subscribe();
        while !stop.is_cancelled() {
            let settings = Arc::clone(&changes.borrow_and_update());
            let channel = settings.channels.iter().find(|channel| channel.kind() == kind);
            let next = self
                .ledger
                .lock()
                .outbox
                .next(UnixMs::now(), kind)
                .map(|(n, next, wait)| (n, next.clone(), wait));
            match channel.zip(next) {
                Some((channel, (number, notification, Duration::ZERO))) => {
                    let Some(outcome) = self.attempt(channel, &settings, number, &notification, stop).await
                    else {
                        continue;
                    };
                    let state = self.ledger.lock().outbox.finish(UnixMs::now(), number, &outcome);
                    if let (Err(Failure { reason, .. }), Some(state)) = (&outcome, state) {
                        let is_retried = state == DeliveryState::Waiting;
                        warn!(channel = %kind, id = notification.id, reason, is_retried, "failed to deliver notification; run `meetpoint notifications` for details");
                    }
                    // After an error the next survey saves again, and logs it.
                    let _ = self.ledger.save().await;
                }
                later => tokio::select! {
                    () = stop.cancelled() => {}
                    _ = changes.changed() => {}
                    () = clock::sleep_until(later.map(|(_, (.., wait))| Instant::now() + wait)) => {}
                },
            }
        }
    }

    /// Makes one attempt. `None` if the server ends or the settings change before anything is sent.
    async fn attempt(
        &self,
        channel: &Channel,
        settings: &NotifySettings,
        number: i64,
        notification: &Notification,
        stop: &CancellationToken,
    ) -> Option<Result<(), Failure>> {
        let mut changes = self.settings.subscribe();
        let replaced =
            async { drop(changes.wait_for(|current| !std::ptr::eq(current.as_ref(), settings)).await) };
        let connected = tokio::select! {
            connected = stop.run_until_cancelled(channel::connect(channel, &settings.roots)) => connected?,
            () = replaced => return None,
        };
        let connection = match connected {
            Ok(connection) => connection,
            Err(failure) => return Some(Err(failure)),
        };
        self.ledger.lock().outbox.begin(number);
        match self.ledger.save().await {
            Ok(()) | Err(StoreError::Full) => {}
            Err(error) => return Some(Err(Failure::new(error.to_string()))),
        }
        let ending = async {
            stop.cancelled().await;
            sleep(STOP_TIMEOUT).await;
        };
        tokio::select! {
            outcome = connection.send(notification) => Some(outcome),
            () = ending => Some(Err(Failure::interrupted())),
        }
    }
}
