//! The registry while servers are upgraded one by one.
//!
//! Each server uses the newest schema that it knows, also while it leads. Those of an older release are told what they can keep
//! ([`OlderSchema`]), and go on voting. When such a server is upgraded it lacks the rest, which it may need to lead. So once all servers can
//! keep everything, the leading one tells them again what some of them could not.

use std::io;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{info, warn};

use super::log::failed;
use super::peer::Network;
use super::types::{Raft, state};
use crate::store::older::{self, OlderSchema};
use crate::store::{Store, newest_schema};

/// Between two looks at the releases of the other servers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Works while this server leads.
pub(super) async fn complete(store: Store, raft: &Raft, network: &Network) {
    let mut warned = Vec::new();
    loop {
        let older = older_servers(raft, network);
        if older != warned && !older.is_empty() {
            warn!(servers = ?older, "these servers are of an older release and do not keep all that is stored: upgrade them too");
        }
        warned = older;
        if let Err(error) = tell_rest(&store, raft, network).await {
            warn!(%error, "servers that were upgraded may lack what only newer ones can keep; trying again");
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The names of those that know less of the registry than this one.
fn older_servers(raft: &Raft, network: &Network) -> Vec<String> {
    let now = state(raft);
    let is_older = |id: &u64| network.schema(*id).is_some_and(|schema| schema < newest_schema());
    let older = now.membership_config.nodes().filter(|(id, _)| **id != now.id && is_older(id));
    older.map(|(_, address)| address.name.clone()).collect()
}

async fn tell_rest(store: &Store, raft: &Raft, network: &Network) -> io::Result<()> {
    let now = state(raft);
    let others = now.membership_config.nodes().filter(|(id, _)| **id != now.id);
    // One that has not answered since this process was started may be of any release.
    let Some(known) = others.map(|(id, _)| network.schema(*id)).collect::<Option<Vec<i64>>>() else {
        return Ok(());
    };
    let by_all = known.into_iter().fold(newest_schema(), i64::min);
    let kept = older::kept_by_all(store).await.map_err(failed)?;
    if by_all > kept {
        info!(
            from = kept,
            to = by_all,
            "all servers know the newer schema: telling them what some could not keep"
        );
        let before = OlderSchema::new(kept).await.map_err(failed)?;
        let now = OlderSchema::new(by_all).await.map_err(failed)?;
        before.tell_rest(&now, store).await.map_err(failed)?;
    }
    if by_all != kept {
        older::set_kept_by_all(store, by_all).await.map_err(failed)?;
    }
    Ok(())
}
