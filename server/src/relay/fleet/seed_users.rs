//! Manages credentials, restrictions (revocations and exhausted quotas) and traffic accounting for
//! the users of a seed's relay.
//!
//! On a seed, a user is identified as `PSEUDONYM/USER`, where the pseudonym is a keyed hash that
//! the seed cannot compute. As a result, a seed can only report sessions and traffic for users who
//! have actually connected to it. The restrictions sent to a seed contain only pseudonyms, so the
//! seed does not learn the names of any other users.
//!
//! A node is identified by its random session ID, so the seed does not learn its owner.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use data_encoding::BASE64URL_NOPAD;
use meetpoint_relay::RelayKeys;
use meetpoint_turn::{Restrictions, Secrets, Usage, user_presence};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use tokio::sync::watch;

use super::member::{MAX_REPORTED_BYTES, Member};
use super::messages::{PSEUDONYM_LEN, Part, Request, Restriction};

/// The parts of a seed's usage that are taken in one round.
const MAX_USAGE_PARTS: usize = 64;

/// The keys for the users of one seed.
pub(crate) struct SeedUsers {
    secrets: Secrets,
    pseudonyms: Sha256,
    has_restrictions: AtomicBool,
}

impl SeedUsers {
    /// `secrets` are the link's. `key` is unknown to the seed, and the same for all of its links.
    pub(crate) fn new(secrets: Secrets, key: &[u8]) -> Self {
        Self { secrets, pseudonyms: Sha256::new_with_prefix(key), has_restrictions: AtomicBool::new(false) }
    }

    /// The hash is truncated, so it can't be extended.
    fn pseudonym(&self, user: &str) -> String {
        let mut hash = BASE64URL_NOPAD.encode(&self.pseudonyms.clone().chain_update(user).finalize());
        hash.truncate(PSEUDONYM_LEN);
        hash
    }

    pub(super) fn credential(&self, username: &str) -> Option<(String, String)> {
        let (times, user) = username.split_once(':')?;
        let username = format!("{times}:{}/{user}", self.pseudonym(user));
        let password = self.secrets.password(&username);
        self.has_restrictions.load(Ordering::Relaxed).then_some((username, password))
    }

    /// The user that the seed names, if that one has got a credential for it.
    pub(super) fn verify<'a>(&self, named: &'a str) -> Option<&'a str> {
        if user_presence(named).is_some() {
            return Some(named);
        }

        let (pseudonym, user) = named.split_once('/')?;
        bool::from(self.pseudonym(user).as_bytes().ct_eq(pseudonym.as_bytes())).then_some(user)
    }

    fn changes(&self, before: &Restrictions, now: &Restrictions) -> Vec<Restriction> {
        let mut changed = BTreeSet::new();
        for (old, new) in [
            (&before.revoked_unix_ms, &now.revoked_unix_ms),
            (&before.exhausted_until_unix_s, &now.exhausted_until_unix_s),
        ] {
            changed.extend(old.differences(new));
        }
        let restriction = |user: &String| {
            (
                if user_presence(user).is_some() { user.clone() } else { self.pseudonym(user) },
                now.revoked_unix_ms.get(user).copied(),
                now.exhausted_until_unix_s.get(user).copied(),
            )
        };
        changed.into_iter().map(restriction).collect()
    }
}

impl Member {
    /// Sends a seed the restrictions, and then their changes. Returns if the seed does not take them; it gets no clients then.
    pub(crate) async fn send_restrictions(&self, mut keys: watch::Receiver<RelayKeys>) {
        let Some(users) = &self.relay.users else { return };
        let mut sent = Arc::<Restrictions>::default();
        loop {
            let now = Arc::clone(&keys.borrow_and_update().restrictions);
            let is_taken = self.send_changes(users.changes(&sent, &now)).await;
            users.has_restrictions.store(is_taken, Ordering::Relaxed);
            sent = now;
            if !is_taken || keys.changed().await.is_err() {
                return;
            }
        }
    }

    async fn send_changes(&self, mut changes: Vec<Restriction>) -> bool {
        loop {
            let request = Request::Restrict { changes: Part::take(&mut changes) };
            let is_taken = self.relay.ask::<bool>(request).await == Ok(true);
            if !is_taken || changes.is_empty() {
                return is_taken;
            }
        }
    }

    /// The bytes that a seed has relayed for each user since the last call. The seed reports them once, so this has no timeout.
    pub(crate) async fn take_usage(&self) -> Usage {
        let mut usage = Usage::new();
        let Some(users) = &self.relay.users else { return usage };
        for _ in 0..MAX_USAGE_PARTS {
            let Ok(part) = self.relay.ask::<Part<(String, [u64; 2])>>(Request::Usage).await else { break };
            for (named, bytes) in part.items {
                if let Some(user) = users.verify(&named) {
                    usage.insert(user.to_owned(), bytes.map(|bytes| bytes.min(MAX_REPORTED_BYTES)));
                }
            }
            if !part.has_more {
                break;
            }
        }
        usage
    }
}
