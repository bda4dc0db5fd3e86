//! An operator's request to restart this process.

use std::time::Duration;

use meetpoint_io::tasks::Tasks;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The delay before a restart, in which the response to its request is sent.
const RESTART_DELAY: Duration = Duration::from_millis(200);

/// The request to restart this process, and the time of its start. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Restart {
    pub(crate) started_ms: i64,
    pub(crate) wanted: CancellationToken,
    tasks: Tasks,
}

impl Restart {
    pub(crate) fn new(started_ms: i64, tasks: Tasks) -> Self {
        Self { started_ms, wanted: CancellationToken::new(), tasks }
    }

    /// Requests the restart after [`RESTART_DELAY`].
    pub(crate) fn begin(&self) {
        let wanted = self.wanted.clone();
        self.tasks.spawn("restart timer", async move {
            sleep(RESTART_DELAY).await;
            wanted.cancel();
        });
    }
}
