//! Charges the relay traffic of nodes to their owners, and applies the owners' daily quotas.
//!
//! A relay only knows a node by its session, because TURN usernames are sent in cleartext and an
//! owner is often an email address. The leader translates in both directions. It adds each
//! session's bytes to the *account* `CLUSTER/OWNER`, and stores a restriction for each session of
//! an exhausted account. Followers and seeds receive these like any other restriction.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::Input;
use meetpoint_proto::{ClusterName, PresenceId};
use meetpoint_turn::{Usage, UserTimes, node_user, user_presence};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::warn;

use super::relay_usage::ROWS_PER_WRITE;
use super::{Service, ServiceError};
use crate::store::relay_limits;
use crate::util::clock::UnixMs;

/// The number of closed sessions that are remembered, because their allocations can outlive them.
const MAX_CLOSED_SESSIONS: usize = 1 << 16;
/// Beyond this many restrictions, those of unknown sessions are dropped. Otherwise they are kept
/// until midnight, because the session may be about to resume after a failover.
const MAX_RESTRICTIONS: usize = 1 << 17;
/// How often the quotas are reviewed without a change. This detects midnight and retries failures.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// The accounts of the sessions that have or had an owner.
#[derive(Default)]
pub(crate) struct NodeAccounts {
    sessions: Mutex<Sessions>,
    needs_review: Notify,
}

#[derive(Default)]
struct Sessions {
    accounts: BTreeMap<PresenceId, Option<Arc<str>>>,
    by_account: BTreeSet<(Arc<str>, PresenceId)>,
    online: BTreeSet<PresenceId>,
    /// The closed sessions, oldest first.
    closed: VecDeque<PresenceId>,
    /// The online sessions that have been notified of an exhausted quota.
    notified: BTreeSet<PresenceId>,
}

impl NodeAccounts {
    /// Records that a session has closed.
    pub(crate) fn close(&self, presence: PresenceId) {
        let mut sessions = self.sessions.lock();
        sessions.notified.remove(&presence);
        if sessions.online.remove(&presence) {
            sessions.closed.push_back(presence);
        }

        if sessions.closed.len() > MAX_CLOSED_SESSIONS
            && let Some(oldest) = sessions.closed.pop_front()
            && !sessions.online.contains(&oldest)
        {
            sessions.remove(oldest);
        }
    }

    /// Returns the account that is charged for a TURN user, if that user is a node with an owner.
    pub(crate) fn account_of(&self, user: &str) -> Option<Arc<str>> {
        self.sessions.lock().accounts.get(&user_presence(user)?).cloned().flatten()
    }

    /// Replaces the sessions in a relay's report with their accounts, and drops those without one.
    /// A seed can only report on the nodes of its `cluster`.
    pub(crate) fn charge_owners(&self, usage: Usage, cluster: Option<&ClusterName>) -> Usage {
        let prefix = cluster.map(|cluster| format!("{cluster}/")).unwrap_or_default();

        let mut charged = Usage::new();
        for (mut user, [to_peer, to_client]) in usage {
            if user_presence(&user).is_some() {
                let account = self.account_of(&user);
                let Some(account) = account.filter(|account| account.starts_with(&prefix)) else { continue };
                user = account.to_string();
            }

            let sum = charged.entry(user).or_default();
            *sum = [sum[0].saturating_add(to_peer), sum[1].saturating_add(to_client)];
        }
        charged
    }

    /// Returns the sessions of exhausted accounts, and the Unix time at which each is unblocked.
    fn blocked(&self, now: UnixMs, exhausted: &UserTimes) -> BTreeMap<PresenceId, u64> {
        let mut blocked = BTreeMap::new();
        for (account, until_s) in exhausted.iter().filter(|(_, until_s)| now.unsigned() / 1000 < **until_s) {
            let [first, last] = [0, u8::MAX].map(|byte| {
                (Arc::<str>::from(account.as_str()), PresenceId::from_bytes([byte; PresenceId::LEN]))
            });
            let sessions = self.sessions.lock();
            blocked
                .extend(sessions.by_account.range(first..=last).map(|(_, presence)| (*presence, *until_s)));
        }
        blocked
    }

    /// Returns the changes that make the stored restrictions match `blocked`.
    fn changes(&self, stored: &UserTimes, blocked: &BTreeMap<PresenceId, u64>) -> Vec<(String, Option<u64>)> {
        let is_lifted = |presence: &PresenceId| {
            !blocked.contains_key(presence)
                && (stored.len() > MAX_RESTRICTIONS || self.sessions.lock().accounts.contains_key(presence))
        };
        let lifted = stored.iter().filter_map(|(user, _)| user_presence(user)).filter(is_lifted);

        blocked
            .iter()
            .map(|(presence, until_s)| (node_user(presence), Some(*until_s)))
            .chain(lifted.map(|presence| (node_user(&presence), None)))
            .filter(|(user, until_s)| stored.get(user) != until_s.as_ref())
            .collect()
    }

    /// Returns a notice for each online session whose state has changed since its last one.
    fn take_notices(&self, blocked: BTreeMap<PresenceId, u64>) -> Vec<Input> {
        let mut sessions = self.sessions.lock();
        let current = blocked.into_keys().filter(|presence| sessions.online.contains(presence)).collect();
        let previous = std::mem::replace(&mut sessions.notified, current);

        let changed = previous.symmetric_difference(&sessions.notified);
        changed
            .map(|&presence| Input::RelayQuota { presence, exhausted: !previous.contains(&presence) })
            .collect()
    }
}

impl Sessions {
    /// Forgets a session's account. Returns whether the session was known.
    fn remove(&mut self, presence: PresenceId) -> bool {
        let Some(account) = self.accounts.remove(&presence) else { return false };
        if let Some(account) = account {
            self.by_account.remove(&(account, presence));
        }
        true
    }
}

impl Service {
    pub(crate) const fn node_accounts(&self) -> &NodeAccounts {
        &self.node_accounts
    }

    /// Records the owner of a session that has started, or whose owner may have changed.
    pub(crate) fn set_session_owner(&self, cluster: &ClusterName, presence: PresenceId, owner: Option<&str>) {
        let mut sessions = self.node_accounts.sessions.lock();
        if !sessions.remove(presence) && owner.is_none() {
            return;
        }

        let account: Option<Arc<str>> = owner.map(|owner| format!("{cluster}/{owner}").into());
        if let Some(account) = &account {
            sessions.by_account.insert((Arc::clone(account), presence));
            if self.exhausted_quotas().get(account).is_some() {
                self.node_accounts.needs_review.notify_one();
            }
        }
        sessions.accounts.insert(presence, account);
        sessions.online.insert(presence);
    }

    /// Keeps the restrictions of sessions in line with their accounts. Never returns.
    pub(crate) async fn enforce_node_quotas(&self) {
        let mut keys = self.cache.relay_keys();
        loop {
            let reviewed = self.exhausted_quotas();
            if let Err(error) = self.review_node_quotas(UnixMs::now()).await {
                warn!(%error, "failed to apply daily relay quotas to nodes; retrying");
            }

            let quotas_changed = async {
                while reviewed.differences(&self.exhausted_quotas()).count() == 0 {
                    // This cannot fail, because the service owns the sender.
                    let _ = keys.changed().await;
                }
            };
            tokio::select! {
                () = quotas_changed => {}
                () = self.node_accounts.needs_review.notified() => {}
                () = sleep(REVIEW_INTERVAL) => {}
            }
        }
    }

    /// Blocks the sessions of exhausted accounts, unblocks all others, and notifies the nodes.
    pub(super) async fn review_node_quotas(&self, now: UnixMs) -> Result<(), ServiceError> {
        let exhausted = self.exhausted_quotas();
        let blocked = self.node_accounts.blocked(now, &exhausted);

        for part in self.node_accounts.changes(&exhausted, &blocked).chunks(ROWS_PER_WRITE as usize) {
            let part = part.to_vec();
            self.store
                .write(move |tx| Box::pin(async move { relay_limits::set_exhausted(tx, &part).await }))
                .await?;
        }

        let notices = self.node_accounts.take_notices(blocked);
        if !notices.is_empty() {
            // This only fails while the server is shutting down.
            let _ = self.broker.tell(notices).await;
        }
        Ok(())
    }

    fn exhausted_quotas(&self) -> UserTimes {
        self.cache.relay_keys().borrow().restrictions.exhausted_until_unix_s.clone()
    }
}
