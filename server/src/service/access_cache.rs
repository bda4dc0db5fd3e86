//! An in-memory cache of access rules and pass (JWT) issuers.
//!
//! Only the [publisher](super::publisher) modifies this cache.

use std::collections::BTreeMap;
use std::sync::{Arc, Once};

use meetpoint_proto::access::{Document, Rules};
use parking_lot::RwLock;
use tokio::sync::watch;
use tracing::error;

use super::passes::jwks::Jwks;
use crate::store::clusters::ClusterId;
use crate::store::issuers::{IssuerRow, KeySource};

/// A registered issuer.
pub(crate) struct Issuer {
    pub(crate) row: IssuerRow,
    /// The source of its keys, unless they were given.
    pub(crate) jwks: Option<Arc<Jwks>>,
    /// Ensures that ignored claims are logged once rather than for every join.
    pub(super) ignored_claims_log: Once,
}

#[derive(Default)]
pub(super) struct AccessCache {
    rules: RwLock<BTreeMap<ClusterId, Arc<Rules>>>,
    issuers: RwLock<Arc<Vec<Issuer>>>,
    /// Notified when rules or attributes have changed, or an owner was locked out.
    pub(super) changed: watch::Sender<()>,
}

impl AccessCache {
    pub(super) fn rules(&self, cluster: ClusterId) -> Option<Arc<Rules>> {
        self.rules.read().get(&cluster).cloned()
    }

    /// Replaces a cluster's rules by a stored document. A damaged one allows nothing.
    pub(super) fn set_rules(&self, cluster: ClusterId, document: Option<&str>) {
        let rules = document.and_then(|text| {
            let rules = serde_json::from_str(text).ok().and_then(|document| Rules::new(document).ok());
            rules.or_else(|| {
                error!(
                    cluster_id = cluster.0,
                    "stored access rules are corrupt; denying all access until they are set again"
                );
                Rules::new(Document::default()).ok()
            })
        });
        match rules {
            Some(rules) => self.rules.write().insert(cluster, Arc::new(rules)),
            None => self.rules.write().remove(&cluster),
        };
    }

    pub(super) fn issuers(&self) -> Arc<Vec<Issuer>> {
        Arc::clone(&self.issuers.read())
    }

    /// Replaces all issuers. An address keeps its limit of requests.
    pub(super) fn set_issuers(&self, rows: Vec<IssuerRow>) {
        let before = self.issuers();
        let mut sources: BTreeMap<KeySource, Arc<Jwks>> =
            before.iter().filter_map(|issuer| issuer.row.key_source().zip(issuer.jwks.clone())).collect();
        let issuer = |row: IssuerRow| {
            let source = |url: KeySource| {
                Arc::clone(sources.entry(url).or_insert_with_key(|url| Arc::new(Jwks::new(url.clone()))))
            };
            Issuer { jwks: row.key_source().map(source), row, ignored_claims_log: Once::new() }
        };
        *self.issuers.write() = Arc::new(rows.into_iter().map(issuer).collect());
    }
}
