//! The queue of permission changes and room updates waiting to be sent to a member.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::NodeId;
use meetpoint_proto::rate::FixedWindow;

/// A quarter of the I/O layer's queue for a connection.
const FRAMES_PER_WINDOW: u32 = 128;
const WINDOW: Duration = Duration::from_millis(40);

/// Frames that wait for their turn.
#[derive(Debug)]
pub(crate) struct Backlog {
    /// The newest permit for each peer. Permits go first.
    permits: BTreeMap<NodeId, Arc<str>>,
    updates: VecDeque<Arc<str>>,
    bytes: usize,
    pub(crate) window: FixedWindow,
}

impl Backlog {
    /// Returns the total size of the frames.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn set_permit(&mut self, peer: NodeId, frame: Arc<str>) {
        self.remove_permit(&peer);
        self.bytes += frame.len();
        self.permits.insert(peer, frame);
    }

    pub(crate) fn remove_permit(&mut self, peer: &NodeId) {
        self.bytes -= self.permits.remove(peer).map_or(0, |frame| frame.len());
    }

    pub(crate) fn push_update(&mut self, frame: Arc<str>) {
        self.bytes += frame.len();
        self.updates.push_back(frame);
    }

    pub(crate) fn pop(&mut self) -> Option<Arc<str>> {
        let permit = self.permits.pop_first().map(|(_, frame)| frame);
        let frame = permit.or_else(|| self.updates.pop_front())?;
        self.bytes -= frame.len();
        Some(frame)
    }
}

impl Default for Backlog {
    fn default() -> Self {
        let window = FixedWindow::new(FRAMES_PER_WINDOW, WINDOW);
        Self { permits: BTreeMap::new(), updates: VecDeque::new(), bytes: 0, window }
    }
}
