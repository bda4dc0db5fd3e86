//! Holds the notifier's two state machines, and persists them in the registry.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::json;

use super::outbox::Outbox;
use super::watch::Watch;
use crate::addons::notify::store::Update;
use crate::service::Service;
use crate::store::StoreError;
use crate::util::clock::UnixMs;

/// The state of notifications. Memory has the newest, so that a full disk can be reported too.
pub(super) struct Ledger {
    service: Arc<Service>,
    machines: Mutex<Machines>,
    /// Held during a write, so that the registry gets the changes in their order.
    saving: tokio::sync::Mutex<()>,
}

/// Both machines are under one lock, so that a mark and its deliveries are stored together.
pub(super) struct Machines {
    pub(super) watch: Watch,
    pub(super) outbox: Outbox,
}

impl Ledger {
    pub(super) async fn load(service: Arc<Service>, now: UnixMs, server: String) -> Result<Self, StoreError> {
        let watch = Watch::new(server, service.notification_marks().await?);
        let stored = service.notification_deliveries().await?.into_iter();
        // A newer release may have stored deliveries for channels that this one lacks.
        let known = stored.filter_map(|(number, text)| Some((number, serde_json::from_str(&text).ok()?)));
        let machines = Mutex::new(Machines { watch, outbox: Outbox::new(now, known) });
        Ok(Self { service, machines, saving: tokio::sync::Mutex::default() })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Machines> {
        self.machines.lock()
    }

    /// Stores all changes. After an error the next call tries again. Not cancel safe.
    pub(super) async fn save(&self) -> Result<(), StoreError> {
        let _saving = self.saving.lock().await;
        let updates = self.lock().take_changes();
        let stored = self.service.store_notifications(&updates).await;
        if stored.is_err() {
            self.lock().mark_changed(updates);
        }
        stored
    }
}

impl Machines {
    fn take_changes(&mut self) -> Vec<Update> {
        let marks =
            self.watch.marks.take_changes().into_iter().map(|(subject, mark)| Update::Mark(subject, mark));
        let deliveries = self.outbox.deliveries.take_changes().into_iter().map(|(number, delivery)| {
            Update::Delivery(number, delivery.map(|delivery| json!(delivery).to_string()))
        });
        marks.chain(deliveries).collect()
    }

    fn mark_changed(&mut self, updates: Vec<Update>) {
        for update in updates {
            match update {
                Update::Mark(subject, _) => self.watch.marks.mark_changed(subject),
                Update::Delivery(number, _) => self.outbox.deliveries.mark_changed(number),
            }
        }
    }
}
