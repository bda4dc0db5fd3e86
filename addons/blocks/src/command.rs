//! The commands by which the store changes. Their effect depends only on the stored state, so all servers reach the same one.
//!
//! Raft logs hold them in `postcard`, which has no field names: add new actions at the end, and leave the existing ones as they are.

use meetpoint_proto::{ClusterName, NodeId};
use serde::{Deserialize, Serialize};

use crate::error::DirectoryError;
use crate::keys;
use crate::report::Report;
use crate::store::Space;
use crate::write_batch::WriteBatch;

/// One atomic change of the store.
#[derive(Serialize, Deserialize)]
pub(crate) struct Command {
    /// Identifies one run of a single server or of a leader, for the [versions](crate::versions).
    pub(crate) session: u64,
    pub(crate) action: Action,
}

/// The content of a command. A step of a [sweep](crate::sweep) continues after the key `last`.
#[derive(Serialize, Deserialize)]
pub(crate) enum Action {
    Reports(Vec<Report>),
    Forget {
        #[serde(with = "crate::report::cluster_name")]
        cluster: ClusterName,
        node: NodeId,
        last: Option<Vec<u8>>,
    },
    TidyDue {
        now_ms: u64,
        last: Option<Vec<u8>>,
    },
    TidyBatches {
        now_ms: u64,
        last: Option<Vec<u8>>,
    },
    /// Makes the content the first state of a new group.
    Adopt,
}

/// The result of a command.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Applied {
    /// For each report, whether the node had sent it before.
    pub(crate) repeated: Vec<bool>,
    /// The number of locations that a sweep has removed.
    pub(crate) locations: u64,
    /// The last key that a sweep has examined, if there may be more.
    pub(crate) last: Option<Vec<u8>>,
}

impl Applied {
    pub(crate) fn step(locations: usize, last: Option<Vec<u8>>) -> Self {
        Self { repeated: Vec::new(), locations: locations as u64, last }
    }
}

impl WriteBatch<'_> {
    pub(crate) fn execute(&mut self, command: &Command) -> Result<Applied, DirectoryError> {
        self.session = command.session;
        match &command.action {
            Action::Reports(reports) => {
                self.prepare(reports)?;
                let repeated = reports.iter().map(|report| self.apply(report)).collect::<Result<_, _>>()?;
                Ok(Applied { repeated, ..Applied::default() })
            }
            Action::Forget { cluster, node, last } => self.forget(cluster, *node, last.as_deref()),
            Action::TidyDue { now_ms, last } => self.tidy_due(*now_ms, last.as_deref()),
            Action::TidyBatches { now_ms, last } => self.tidy_batches(*now_ms, last.as_deref()),
            Action::Adopt => {
                self.remove(Space::Lists, keys::COPY);
                self.versions.session = 0;
                Ok(Applied::default())
            }
        }
    }
}
