//! The block directory: which node has which block, and how hot each block is. `meetpoint-directory` stores it.

mod http;
pub(crate) mod service;

use std::sync::Arc;
use std::time::Duration;

use meetpoint_directory::{Directory, Replica, Role};
use meetpoint_io::tasks::Tasks;
use tokio::time::{Instant, MissedTickBehavior, interval, interval_at};
use tracing::{info, warn};

use super::Context;
use crate::http::App;
use crate::run::server::upkeep::RETURN_TIMEOUT;
use crate::util::clock::UnixMs;
pub(super) use http::routes;
use service::Blocks;

/// How often expired entries are removed from the block directory.
const TIDY_INTERVAL: Duration = Duration::from_secs(60);

/// The add-on's state in a running server.
pub(super) struct Addon {
    blocks: Arc<Blocks>,
    signatures: http::SignatureCache,
    unsubscribed: http::UnsubscribedPermits,
}

impl App {
    fn blocks(&self) -> &Arc<Blocks> {
        &self.addons.blocks.blocks
    }
}

/// Creates the block directory.
pub(super) fn open(context: &Context<'_>) -> Addon {
    let directory = match context.raft_group.addons.blocks.clone() {
        None => Directory::new(Replica::new(&service::folder(&context.config.data)), Role::Single),
        Some((replica, _)) if context.raft_group.leaderless_since.is_some() => {
            Directory::new(replica, Role::Leaderless)
        }
        Some((replica, group)) => Directory::new(replica, Role::Leader(group)),
    };
    Addon {
        blocks: Arc::new(Blocks::new(directory, Arc::clone(context.service), context.broker.clone())),
        signatures: http::SignatureCache::default(),
        unsubscribed: http::UnsubscribedPermits::default(),
    }
}

pub(super) fn spawn(app: &App, supervisor: &Tasks) {
    let feed = Arc::clone(app.blocks()).publish_changes(app.lifecycle.shutdown.clone());
    supervisor.spawn_essential("block change feed", feed);
}

pub(super) async fn upkeep(app: &App) {
    tokio::join!(tidy_blocks(app.blocks()), forget_locations(app.blocks()));
}

/// Forgets blocks that have expired.
async fn tidy_blocks(blocks: &Blocks) {
    let mut tick = interval(TIDY_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        if let Err(error) = blocks.tidy(UnixMs::now()).await {
            warn!(%error, "failed to remove expired blocks");
        }
    }
}

/// Forgets the block locations of nodes that are gone.
async fn forget_locations(blocks: &Blocks) {
    let mut tick = interval_at(Instant::now() + RETURN_TIMEOUT, TIDY_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        match blocks.forget_gone(UnixMs::now()).await {
            Ok(0) => {}
            Ok(forgotten) => info!(forgotten, "removed block locations for nodes that have left"),
            Err(error) => {
                warn!(%error, "failed to remove block locations for nodes that have left");
            }
        }
    }
}
