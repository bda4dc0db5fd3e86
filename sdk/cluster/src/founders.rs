//! Detects that another seed has founded a cluster too.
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

/// The seeds in a founder's list, including its own entry, which may belong to another machine.
#[derive(Debug, Clone)]
pub(crate) struct ListedSeeds {
    pub(crate) seeds: Vec<SeedAddr>,
    /// Whether public addresses must not be contacted.
    pub(crate) is_private: bool,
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
    /// Returns a seed that is the home of a cluster, except for the one with the fingerprint `own`.
    pub(crate) async fn find_founder(&self, own: Option<&str>) -> Option<&SeedAddr> {
        let statuses =
            join_all(self.seeds.iter().map(|seed| timeout(RESPONSE_TIMEOUT, self.status(seed)))).await;

        self.seeds.iter().zip(statuses).find_map(|(seed, status)| {
            let status = status.ok()??;
            let is_home = status.clusters.iter().any(|cluster| cluster.name == "default" && !cluster.foreign);
            (is_home && Some(status.fingerprint.as_str()) != own).then_some(seed)
        })
    }

    /// Reports a second founder in the member's health, until that member is dropped.
    pub(crate) async fn watch(self, own: String, health: Weak<Health>) {
        let mut interval = CHECK_INTERVALS.0;
        loop {
            sleep(interval).await;
            interval = CHECK_INTERVALS.1.min(2 * interval);

            let found = self.find_founder(Some(&own)).await.map(ToString::to_string);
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
