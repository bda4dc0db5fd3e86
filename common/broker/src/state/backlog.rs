//! The queue of permission changes and room updates waiting to be sent to a member.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::NodeId;
use meetpoint_proto::rate::FixedWindow;

/// A quarter of the shell's queue for a connection.
const FRAMES_PER_WINDOW: u32 = 128;
const WINDOW: Duration = Duration::from_millis(40);

/// Frames that wait for their turn.
#[derive(Debug)]
pub(crate) struct Backlog {
    /// The newest permit for each peer. Permits go first.
    pub(crate) permits: BTreeMap<NodeId, Arc<str>>,
    pub(crate) updates: VecDeque<Arc<str>>,
    pub(crate) window: FixedWindow,
}

impl Default for Backlog {
    fn default() -> Self {
        let window = FixedWindow::new(FRAMES_PER_WINDOW, WINDOW);
        Self { permits: BTreeMap::new(), updates: VecDeque::new(), window }
    }
}
