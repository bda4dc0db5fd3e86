//! Black-box tests of the directory, on real files.

mod copies;
mod crash;
#[cfg(target_os = "linux")]
mod full_disk;
mod model;
mod replicas;
mod rules;

use std::path::Path;

use meetpoint_directory::{Block, Directory, Settings};
use meetpoint_proto::directory::{Accepted, Batch, BlockId, Heat, Held, Metadata, Update};
use meetpoint_proto::{ClusterName, NodeId};

/// Some time in 2027.
const NOW_MS: u64 = 1_800_000_000_000;
const HOUR_MS: u64 = 60 * 60 * 1_000;
const DAY_MS: u64 = 24 * HOUR_MS;

fn open(folder: &Path) -> Directory {
    Directory::open(folder, Settings::default()).expect("a directory")
}

fn plant() -> ClusterName {
    "plant".parse().expect("a name")
}

fn node(number: u16) -> NodeId {
    let mut bytes = [0; 32];
    bytes[..2].copy_from_slice(&number.to_be_bytes());
    NodeId::from_bytes(bytes)
}

fn id(text: &str) -> BlockId {
    text.parse().expect("an id")
}

fn location(block: &str, held: bool) -> Update {
    Update::Location { block_id: id(block), data: Held { held } }
}

fn used(block: &str, amount: f64) -> Update {
    Update::Temperature { block_id: id(block), data: Heat { amount } }
}

fn metadata(block: &str, data: Metadata) -> Update {
    Update::Metadata { block_id: id(block), data: Box::new(data) }
}

/// Sends a batch that is made at `at_ms`, and arrives then.
async fn send(directory: &Directory, from: u16, batch: &str, at_ms: u64, updates: Vec<Update>) -> Accepted {
    let batch = Batch { batch_id: batch.to_owned(), timestamp: at_ms, updates };
    directory.apply(&plant(), node(from), at_ms, batch.into()).await.expect("accepted")
}

async fn block(directory: &Directory, name: &str, now_ms: u64) -> Option<Block> {
    directory.block(&plant(), &id(name), now_ms).await.expect("readable")
}
