//! Detects that two seeds have each founded a cluster.
//!
//! The responses are not authenticated. They only cause a warning, or an attempt to join, in which
//! the other seed has to prove the secret.

use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use meetpoint_io::http;
use meetpoint_proto::SeedAddr;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use crate::health::{Health, Problem};

/// A new founder waits this long for seeds that are offline.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between checks doubles from the first value to the second.
const CHECK_INTERVALS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The seeds in a member's list, including its own entry, which may belong to another machine.
#[derive(Debug, Clone)]
pub(crate) struct ListedSeeds {
    pub(crate) seeds: Vec<SeedAddr>,
    /// Whether public addresses must not be contacted.
    pub(crate) is_private: bool,
}

/// A seed that has founded a cluster.
pub(crate) struct Home {
    pub(crate) seed: SeedAddr,
    fingerprint: String,
}

/// The relevant parts of a response to `GET /v1/status`.
#[derive(Deserialize)]
struct Status {
    fingerprint: String,
    clusters: Vec<ClusterStatus>,
}

#[derive(Deserialize)]
struct ClusterStatus {
    name: String,
    foreign: bool,
}

impl ListedSeeds {
    /// Returns the seeds that are the home of a cluster, in the order of the list.
    pub(crate) async fn homes(&self) -> Vec<Home> {
        let statuses =
            join_all(self.seeds.iter().map(|seed| timeout(RESPONSE_TIMEOUT, self.status(seed)))).await;

        let homes = self.seeds.iter().zip(statuses).filter_map(|(seed, status)| {
            let Status { fingerprint, clusters } = status.ok()??;
            let is_home = clusters.iter().any(|cluster| cluster.name == "default" && !cluster.foreign);
            is_home.then(|| Home { seed: seed.clone(), fingerprint })
        });
        homes.collect()
    }

    /// Returns a founder other than the one with the fingerprint `own`, or than the first in the list.
    async fn second_founder(&self, own: Option<&str>) -> Option<String> {
        let homes = self.homes().await;
        let first = own.or_else(|| homes.first().map(|home| home.fingerprint.as_str()))?;

        homes.iter().find(|home| home.fingerprint != first).map(|home| home.seed.to_string())
    }

    /// Reports a second founder in the member's health, until that member is dropped. `own` is the
    /// member's fingerprint if it is a founder itself.
    pub(crate) async fn watch(self, own: Option<String>, health: Weak<Health>) {
        let mut interval = CHECK_INTERVALS.0;
        loop {
            sleep(interval).await;
            interval = CHECK_INTERVALS.1.min(2 * interval);

            let found = self.second_founder(own.as_deref()).await;
            let Some(health) = health.upgrade() else { return };
            let known = std::mem::replace(&mut *health.second_founder.lock(), found.clone());
            if let Some(seed) = found
                && known.is_none()
            {
                tracing::warn!("{}", Problem::SecondFounder(seed));
            }
        }
    }

    async fn status(&self, seed: &SeedAddr) -> Option<Status> {
        let host = format!("{}:{}", seed.host, seed.port);
        let url = format!("http://{host}").parse().ok()?;
        let stream = if self.is_private {
            meetpoint::open_private_stream(&url).await
        } else {
            meetpoint::open_stream(&url, None, true).await
        };

        let request = http::Request::get(host, "/v1/status").close();
        let response = http::exchange(stream.ok()?, &request, MAX_RESPONSE_BYTES).await.ok()?;
        serde_json::from_slice(&response.body).ok()
    }
}
