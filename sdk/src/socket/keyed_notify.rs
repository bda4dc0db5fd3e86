//! Wakes only the tasks that wait for one key, such as a peer.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

/// One [`Notify`] for each key that has subscribers.
#[derive(Debug)]
pub(crate) struct KeyedNotify<K>(Mutex<HashMap<K, Entry>>);

/// A subscription to one key. The key is forgotten when its last subscription is dropped.
pub(crate) struct Subscription<'a, K: Hash + Eq> {
    owner: &'a KeyedNotify<K>,
    key: &'a K,
    notify: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Entry {
    notify: Arc<Notify>,
    subscribers: usize,
}

impl<K> Default for KeyedNotify<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Hash + Eq + Clone> KeyedNotify<K> {
    pub(crate) fn subscribe<'a>(&'a self, key: &'a K) -> Subscription<'a, K> {
        let mut entries = self.0.lock();
        let entry = entries.entry(key.clone()).or_default();
        entry.subscribers += 1;

        Subscription { owner: self, key, notify: Arc::clone(&entry.notify) }
    }

    pub(crate) fn notify(&self, key: &K) {
        // Waking a task may drop its subscription, so the lock is released first.
        let notify = self.0.lock().get(key).map(|entry| Arc::clone(&entry.notify));
        if let Some(notify) = notify {
            notify.notify_waiters();
        }
    }
}

impl<K: Hash + Eq> Subscription<'_, K> {
    /// Completes at the first notification after this call, even if it has not been polled by then.
    pub(crate) fn notified(&self) -> Notified<'_> {
        self.notify.notified()
    }
}

impl<K: Hash + Eq> Drop for Subscription<'_, K> {
    fn drop(&mut self) {
        let mut entries = self.owner.0.lock();
        let Some(entry) = entries.get_mut(self.key) else { return };

        entry.subscribers -= 1;
        if entry.subscribers == 0 {
            entries.remove(self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_subscribers_of_a_key_are_notified() {
        let keyed = KeyedNotify::<u8>::default();
        {
            let subscriptions = [keyed.subscribe(&1), keyed.subscribe(&2)];
            let waits = subscriptions.each_ref().map(Subscription::notified);
            drop(keyed.subscribe(&1));

            keyed.notify(&1);
            assert_eq!(waits.map(|wait| wait.now_or_never()), [Some(()), None]);
        }
        assert!(keyed.0.lock().is_empty());
    }
}
