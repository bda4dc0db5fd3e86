//! The handover of the leader's own change, once it is agreed upon, from the state machine to the proposer.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::Agreed;

/// The number of a proposal, and the channel to its proposer.
type Waiting = Option<(u64, oneshot::Sender<Agreed>)>;

/// Tells the proposer when the leader's own change is agreed upon. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Handover(Arc<Mutex<Waiting>>);

impl Handover {
    /// Resolves when the change with this number is agreed upon.
    pub(crate) fn wait_for(&self, proposal: u64) -> oneshot::Receiver<Agreed> {
        let (sender, agreed) = oneshot::channel();
        *self.0.lock() = Some((proposal, sender));
        agreed
    }

    pub(crate) fn take(&self, proposal: u64) -> Option<oneshot::Sender<Agreed>> {
        let mut waiting = self.0.lock();
        waiting.take_if(|(number, _)| *number == proposal).map(|(_, sender)| sender)
    }

    /// Withdraws the waiting proposal, whose changeset is then applied like that of another server.
    pub(crate) fn forget(&self) {
        self.0.lock().take();
    }
}
