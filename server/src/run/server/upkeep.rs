//! Periodically removes expired data.
//!
//! This includes relay secrets that are no longer needed to verify any credentials, ephemeral nodes
//! that did not reconnect after a restart, old audit log entries, and expired add-on data.

use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, interval_at, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::addons;
use crate::http::App;
use crate::util::clock::UnixMs;

/// How long the nodes of an earlier run have to come back, before ephemeral ones and the locations of absent ones are forgotten. The
/// audit log is not shortened earlier either, because all nodes rejoin after a start.
pub(crate) const RETURN_TIMEOUT: Duration = Duration::from_secs(600);
/// How often to look for credential secrets that are no longer needed: it compares a few numbers in memory.
const RETIRE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after the registry has failed to drop a secret or to store a key.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often the audit log is shortened.
const SHORTEN_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// The pause between two transactions that drop many entries, so that others can write.
const SHORTEN_PAUSE: Duration = Duration::from_millis(200);
/// How often the last-seen time of present nodes is stored. Without it, a node that has been present for weeks would count as absent for
/// weeks after a crash of the server.
const NOTE_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The delay of the full registry check, because all nodes rejoin after a start.
const CHECK_DELAY: Duration = Duration::from_secs(60);

/// How often the keys of issuers are fetched again.
const KEYS_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Removes expired data from time to time.
pub(super) struct Upkeep {
    pub(super) app: App,
    /// When the server started.
    pub(super) started: UnixMs,
    /// How long entries of the audit log are kept; `None`: for ever.
    pub(super) audit_retention: Option<Duration>,
}

impl Upkeep {
    /// Runs until `stop`.
    pub(super) async fn run(self, stop: CancellationToken) {
        let work = async {
            tokio::join!(
                self.retire_secrets(),
                self.delegate_new_keys(),
                self.forget_unseen(),
                self.shorten_audit(),
                self.note_present(),
                self.check_registry(),
                self.refresh_issuer_keys(),
                super::relay_usage::run(&self.app),
                addons::upkeep(&self.app),
            )
        };
        stop.run_until_cancelled(work).await;
    }

    /// Drops credential secrets whose last credential has ended.
    async fn retire_secrets(&self) {
        let mut tick = interval(RETIRE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            if let Err(error) = self.app.service.drop_unneeded_relay_secrets(UnixMs::now()).await {
                warn!(%error, "failed to remove obsolete TURN credential secret; the secret remains valid");
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Stores the delegation of each TLS key that a reload brings.
    async fn delegate_new_keys(&self) {
        let keys = &self.app.keys;
        loop {
            keys.identity.rekeyed().await;
            while let Err(error) =
                self.app.service.delegate(&keys.identity, keys.seed_identity.public_key()).await
            {
                warn!(%error, "failed to register the new TLS key; retrying");
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Forgets, once, the ephemeral nodes of an earlier run that did not come back.
    async fn forget_unseen(&self) {
        sleep(RETURN_TIMEOUT).await;
        match self.app.service.forget_unseen(self.started).await {
            Ok(0) => {}
            Ok(forgotten) => info!(forgotten, "removed ephemeral nodes that did not reconnect"),
            Err(error) => warn!(%error, "failed to remove ephemeral nodes that did not reconnect"),
        }
    }

    /// Drops entries of the audit log that are too old.
    async fn shorten_audit(&self) {
        let Some(keep) = self.audit_retention else { return };
        let mut days = interval_at(Instant::now() + RETURN_TIMEOUT, SHORTEN_INTERVAL);
        loop {
            days.tick().await;
            loop {
                match self.app.service.shorten_audit(UnixMs::now(), keep).await {
                    Ok(true) => sleep(SHORTEN_PAUSE).await,
                    Ok(false) => break,
                    Err(error) => {
                        break warn!(%error, "failed to prune audit log entries older than --audit-retention");
                    }
                }
            }
        }
    }

    /// Drops the keys that issuers have withdrawn, and learns their new ones.
    async fn refresh_issuer_keys(&self) {
        loop {
            self.app.service.refresh_all_keys().await;
            sleep(KEYS_INTERVAL).await;
        }
    }

    /// Checks the whole registry once. The start has checked only a part.
    async fn check_registry(&self) {
        sleep(CHECK_DELAY).await;
        if let Err(error) = self.app.service.check_registry().await {
            warn!(%error, "failed to run registry integrity check");
        }
    }

    /// Keeps the last-seen time of present nodes accurate to two hours, however often the leader changes.
    async fn note_present(&self) {
        let mut tick = interval_at(Instant::now() + RETURN_TIMEOUT, NOTE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            let now = UnixMs::now();
            if let Err(error) = self.app.service.note_present(now, now.minus(NOTE_INTERVAL)).await {
                warn!(%error, "failed to record online nodes in the registry");
            }
        }
    }
}
