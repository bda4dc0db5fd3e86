//! The batch that is being collected.

use std::collections::BTreeMap;

use meetpoint_proto::directory::{BlockId, Heat, Update};
use web_time::Instant;

/// The maximum length of a batch, as text within JSON. The server's limit is 64 KiB for a request, of which the signature and sums of uses
/// take a part.
pub(in crate::addons::directory) const MAX_BATCH_LEN: usize = 56 << 10;
/// The bytes by which an update may grow when further uses are added to its count.
const SUM_GROWTH_LEN: usize = 16;
/// The most that one update may report.
pub(in crate::addons::directory) const MAX_HEAT: f64 = 1e9;

/// The batch that is being collected.
#[derive(Debug, Default)]
pub(super) struct Open {
    pub(super) updates: Vec<Update>,
    /// The length of the updates in bytes.
    pub(super) len: usize,
    /// When the first of them came.
    pub(super) since: Option<Instant>,
    /// The index of the update that counts the uses of each block.
    heats: BTreeMap<BlockId, usize>,
}

impl Open {
    /// Uses of one block are added up.
    pub(super) fn add(&mut self, now: Instant, updates: Vec<Update>) {
        self.since.get_or_insert(now);
        for update in updates {
            if let Update::Temperature { block_id, data } = &update {
                if let Some(Update::Temperature { data: Heat { amount }, .. }) =
                    self.heats.get(block_id).and_then(|at| self.updates.get_mut(*at))
                    && *amount + data.amount <= MAX_HEAT
                {
                    *amount += data.amount;
                    continue;
                }
                self.heats.insert(block_id.clone(), self.updates.len());
            }
            self.len += len_in_batch(&update);
            self.updates.push(update);
        }
    }
}

/// Bytes that an update takes in a request: a batch is text within JSON, so quotes and backslashes take two.
pub(in crate::addons::directory) fn len_in_batch(update: &Update) -> usize {
    let json = serde_json::to_string(update).unwrap_or_default();
    json.len() + json.bytes().filter(|byte| matches!(byte, b'"' | b'\\')).count() + SUM_GROWTH_LEN
}
