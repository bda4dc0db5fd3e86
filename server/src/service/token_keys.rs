//! Caches the public keys of join tokens.
//!
//! A thousand nodes per second may join using the same few tokens. A token's ID is derived from its
//! key, so a cache entry can never become stale. Whether the token is still valid is checked
//! separately, in the transaction that stores the join.

use std::collections::BTreeMap;

use meetpoint_proto::PublicKey;
use meetpoint_proto::id::TokenId;
use parking_lot::Mutex;

use crate::store::clusters::ClusterId;
use crate::store::{Store, StoreError, tokens};

/// The cache's capacity. A full cache is emptied.
const MAX_KEYS: usize = 1024;

/// The public keys of join tokens that were used lately.
#[derive(Debug, Default)]
pub(super) struct TokenKeys(Mutex<BTreeMap<(ClusterId, TokenId), PublicKey>>);

impl TokenKeys {
    /// The key of a registered token. Unknown tokens are not cached, because clients can invent any number.
    pub(super) async fn get(
        &self,
        store: &Store,
        cluster: ClusterId,
        id: TokenId,
    ) -> Result<Option<PublicKey>, StoreError> {
        let known = self.with(|keys| keys.get(&(cluster, id)).copied());
        if known.is_some() {
            return Ok(known);
        }
        let Some(token) = tokens::find(store.reads(), cluster, &id).await? else { return Ok(None) };
        self.with(|keys| {
            if keys.len() >= MAX_KEYS {
                keys.clear();
            }
            keys.insert((cluster, id), token.public_key);
        });
        Ok(Some(token.public_key))
    }

    fn with<T>(&self, work: impl FnOnce(&mut BTreeMap<(ClusterId, TokenId), PublicKey>) -> T) -> T {
        work(&mut self.0.lock())
    }
}
