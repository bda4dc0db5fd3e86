//! The leader's view of the *fleet*, which consists of all relays in a deployment: its own, those
//! on the other servers, and those on linked seeds.
//!
//! The leader sends the same [`messages`] to every relay, one request at a time, and the relay's
//! [`responder`] handles them. Only the transport differs: a direct function call, a connection
//! between servers, or a seed link. The [`member`] module monitors a single relay, and [`sessions`]
//! and [`refusals`] query the whole fleet.
//!
//! Servers read revocations and quotas from their own copy of the registry. Seeds do not have a
//! registry, so the leader sends them this data with user names replaced by pseudonyms (see
//! [`seed_users`]).

mod member;
mod messages;
mod refusals;
mod responder;
mod seed_users;
mod sessions;
#[cfg(test)]
mod tests;
mod web_access;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meetpoint_acme::HostName;
use meetpoint_broker::{Site, server_relay_id};
use meetpoint_proto::ClusterName;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use member::Relay;
pub(crate) use member::{Fault, Member, REPORT_INTERVAL};
pub(crate) use messages::{ClosedPort, ClosedReason, Request, WebAccess};
pub(crate) use refusals::RelayRefusals;
pub(crate) use responder::{Responder, respond_for_member_relay};
pub(crate) use seed_users::SeedUsers;
pub(crate) use sessions::{Listed, Missing};

/// The relays of a service. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Fleet(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// By [`RelayName::number`].
    relays: Mutex<BTreeMap<u64, Arc<Relay>>>,
    changes: watch::Sender<()>,
    relayed_bytes: AtomicU64,
    seed_bytes: AtomicU64,
}

/// Identifies a relay. Seeds of different clusters may have the same id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RelayName {
    pub(crate) id: String,
    /// A seed's cluster.
    pub(crate) cluster: Option<ClusterName>,
}

/// The last known state of a relay. A seed's figures cover only this cluster's use of it.
#[derive(Debug, Clone, Default)]
pub(crate) struct RelayReport {
    pub(crate) id: String,
    /// A seed's cluster.
    pub(crate) cluster: Option<ClusterName>,
    /// Empty if the relay has not reported: its link is new, or it is of an earlier release. Its figures are 0 then.
    pub(crate) version: String,
    /// A server's region.
    pub(crate) region: Option<String>,
    /// The round trip from the leader; `None` for the leader itself.
    pub(crate) link_rtt: Option<Duration>,
    pub(crate) allocations: u64,
    /// Those of them that the relay would evict for new ones.
    pub(crate) idle_allocations: u64,
    /// The share of the relay's own quota that is taken and not idle, also by other clusters.
    pub(crate) quota_percent: u64,
    /// 0 if the relay is off or drains.
    pub(crate) max_allocations: u64,
    /// Payload bytes in both directions since the relay's start.
    pub(crate) relayed_bytes: u64,
    pub(crate) disk_free_bytes: Option<u64>,
    pub(crate) is_responsive: bool,
    pub(crate) site: Site,
    pub(crate) web: WebAccess,
    /// The names for which a server wants automatic certificates.
    pub(crate) acme_names: Vec<HostName>,
}

impl RelayName {
    pub(crate) fn of_server(server: Option<u64>) -> Self {
        Self { id: server_relay_id(server), cluster: None }
    }

    /// The name of the [member relay](super::members).
    pub(crate) fn of_members() -> Self {
        Self { id: "members".to_owned(), cluster: None }
    }

    /// A number of 61 bits that every leader computes alike: 0 for a single server, and lower for servers than for seeds.
    fn number(&self) -> u64 {
        if *self == Self::of_server(None) {
            return 0;
        }
        let cluster = self.cluster.as_ref().map_or("", ClusterName::as_str);
        let hash = Sha256::digest(format!("{cluster}/{}", self.id));
        let bits = hash.iter().take(8).fold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte));
        (u64::from(self.cluster.is_some()) << 60) | (bits >> 4)
    }
}

impl Fleet {
    /// This server, the other servers that have reported, and all linked seeds. The member relay
    /// is not included, because it reports no version.
    pub(crate) fn reports(&self) -> Vec<RelayReport> {
        let relays = self.0.relays.lock();
        let reports = relays.values().map(|relay| relay.report.lock().clone());
        reports.filter(|report| report.cluster.is_some() || !report.version.is_empty()).collect()
    }

    /// A receiver that is notified when [`Self::reports`] may have another result.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }

    /// The bytes that all relays have relayed since this server leads. It never falls.
    pub(crate) fn relayed_bytes(&self) -> u64 {
        self.0.relayed_bytes.load(Ordering::Relaxed)
    }

    /// The seeds' part of [`Self::relayed_bytes`].
    pub(crate) fn seed_bytes(&self) -> u64 {
        self.0.seed_bytes.load(Ordering::Relaxed)
    }

    /// The allocations at all seeds that answer.
    pub(crate) fn seed_allocations(&self) -> u64 {
        let seeds = self.reports().into_iter().filter(|report| report.cluster.is_some());
        seeds.filter(|report| report.is_responsive).map(|report| report.allocations).sum()
    }

    /// A client's username and password for a seed. `username` is that of the credential which the service has minted: the seed's has
    /// the same user, expiry and issue time, so one revocation ends both.
    ///
    /// `None` for a server, which takes the service's credential, and for a seed that has not confirmed the revocations and quotas.
    pub(crate) fn client_credential(&self, report: &RelayReport, username: &str) -> Option<(String, String)> {
        let name = RelayName { id: report.id.clone(), cluster: report.cluster.clone() };
        self.relay(name.number())?.users.as_ref()?.credential(username)
    }

    fn relay(&self, number: u64) -> Option<Arc<Relay>> {
        self.0.relays.lock().get(&number).cloned()
    }
}
