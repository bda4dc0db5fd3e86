//! Completes the registries of servers during a rolling upgrade.
//!
//! Each server uses the newest schema that it knows, also while it leads. Servers of an older release receive only the tables and columns
//! that they know ([`OlderSchema`]), and go on voting. After its upgrade such a server lacks the rest, which it may need in order to lead.
//! So once all servers know the newer schema, the leader replicates the affected rows again.

use std::io;
use std::time::Duration;

use meetpoint_raft::Consensus;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::store::older_schema::{self, OlderSchema};
use crate::store::{Store, newest_schema};

/// The interval for checking the releases of the other servers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs while this server leads. Never returns.
pub(super) async fn complete(store: Store, consensus: &Consensus) {
    let mut warned = Vec::new();
    loop {
        let older = older_servers(consensus);
        if older != warned && !older.is_empty() {
            warn!(
                servers = older.join(", "),
                "some servers run an older Meetpoint version and cannot store data for newer \
                 features; upgrade them"
            );
        }
        warned = older;
        if let Err(error) = resend_missing(&store, consensus).await {
            warn!(%error, "failed to backfill data on upgraded servers; retrying");
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The names of the servers whose schema is older than this server's.
fn older_servers(consensus: &Consensus) -> Vec<String> {
    let others = consensus.schemas_of_others().into_iter();
    let older = others.filter(|(_, schema)| schema.is_some_and(|schema| schema < newest_schema()));
    older.map(|(name, _)| name).collect()
}

async fn resend_missing(store: &Store, consensus: &Consensus) -> io::Result<()> {
    let others = consensus.schemas_of_others().into_iter();
    // A server that has not answered since this process started may be of any release.
    let Some(known) = others.map(|(_, schema)| schema).collect::<Option<Vec<i64>>>() else {
        return Ok(());
    };
    let by_all = known.into_iter().fold(newest_schema(), i64::min);
    let kept = older_schema::common_schema(store).await.map_err(io::Error::other)?;
    if by_all > kept {
        info!(
            from = kept,
            to = by_all,
            "all servers support the newer schema; backfilling data that older versions could not \
             store"
        );
        let before = OlderSchema::new(kept).await.map_err(io::Error::other)?;
        let now = OlderSchema::new(by_all).await.map_err(io::Error::other)?;
        before.resend_missing(&now, store).await.map_err(io::Error::other)?;
    }
    if by_all != kept {
        older_schema::set_common_schema(store, by_all).await.map_err(io::Error::other)?;
    }
    Ok(())
}
