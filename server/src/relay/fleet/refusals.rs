//! Collects the refusals of all relays.

use std::net::SocketAddr;
use std::time::Instant;

use futures_util::future::join_all;
use meetpoint_turn::{MAX_RECENT_REFUSALS, Refusals, RefusedClient};
use serde::{Deserialize, Serialize};

use super::member::{MAX_FIGURE, Relay};
use super::messages::{MAX_PART_BYTES, Request};
use super::sessions::UNKNOWN_USER;
use super::{Fleet, Missing, RelayName};
use crate::types::refusal_causes::{CAUSES, Cause};
use crate::util::clock::millis;

/// A relay's refusals for one reason, as it sends them to the leader.
#[derive(Serialize, Deserialize)]
pub(super) struct ReasonReport {
    code: String,
    count: u64,
    recent: Vec<ClientReport>,
}

/// The refusals of one user, client address and peer address.
#[derive(Serialize, Deserialize)]
pub(crate) struct ClientReport {
    pub(crate) user: String,
    pub(crate) client: SocketAddr,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) count: u64,
    /// The time since the most recent refusal. This does not depend on the relay's clock.
    pub(crate) age_ms: u64,
}

/// The refusals of one relay for one reason.
pub(crate) struct RelayRefusals {
    pub(crate) relay: RelayName,
    pub(crate) cause: &'static Cause,
    pub(crate) count: u64,
    pub(crate) recent: Vec<ClientReport>,
}

/// Converts refusals to a response. The lists are shortened until it fits into one message.
pub(super) fn report(now: Instant, refusals: &Refusals) -> Vec<ReasonReport> {
    let client = |refused: &RefusedClient| ClientReport {
        user: refused.user.clone(),
        client: refused.client,
        peer: refused.peer,
        count: refused.count,
        age_ms: millis(now.saturating_duration_since(refused.last)),
    };

    let mut reports = Vec::new();
    for (reason, history) in &refusals.0 {
        let Some(cause) = Cause::of(*reason) else { continue };
        let recent = history.recent.iter().map(client).collect();
        reports.push(ReasonReport { code: cause.code.to_owned(), count: history.count, recent });
    }

    for limit in (0..MAX_RECENT_REFUSALS).rev() {
        if serde_json::to_vec(&reports).is_ok_and(|json| json.len() <= MAX_PART_BYTES) {
            break;
        }
        reports.iter_mut().for_each(|report| report.recent.truncate(limit));
    }
    reports
}

impl Fleet {
    /// Queries all relays concurrently. Also returns the relays that did not respond.
    pub(crate) async fn refusals(&self) -> (Vec<RelayRefusals>, Vec<Missing>) {
        let relays: Vec<_> = self.0.relays.lock().values().cloned().collect();

        let mut all = Vec::new();
        let mut missing = Vec::new();
        for response in join_all(relays.iter().map(|relay| relay.refusals())).await {
            match response {
                Ok(refusals) => all.extend(refusals),
                Err(relay) => missing.push(relay),
            }
        }
        (all, missing)
    }
}

impl Relay {
    /// Queries the relay, and validates the response because a seed is not trusted.
    async fn refusals(&self) -> Result<Vec<RelayRefusals>, Missing> {
        let reports: Vec<ReasonReport> = self.ask_in_time(Request::Refusals).await?;

        let mut all = Vec::new();
        for ReasonReport { code, count, mut recent } in reports.into_iter().take(CAUSES.len()) {
            let Some(cause) = Cause::with_code(&code) else { continue };

            recent.truncate(MAX_RECENT_REFUSALS);
            for refused in &mut recent {
                refused.count = refused.count.min(MAX_FIGURE);
                if let Some(users) = &self.users {
                    refused.user = String::from(users.verify(&refused.user).unwrap_or(UNKNOWN_USER));
                }
            }
            all.push(RelayRefusals { relay: self.name.clone(), cause, count: count.min(MAX_FIGURE), recent });
        }
        Ok(all)
    }
}
