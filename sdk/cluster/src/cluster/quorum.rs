//! The quorum rule, and work that only the side with the quorum does.

use meetpoint_cluster_machine::{Quorum, QuorumStatus};

use super::{Cluster, Watch};
use crate::quorum::{self, QuorumError};

impl Cluster {
    /// The quorum rule that this member goes by. `None`: it has just started, and neither a member nor the server has told it yet.
    #[must_use]
    pub fn quorum(&self) -> Option<QuorumStatus> {
        self.core().machine().quorum()
    }

    /// Sets the quorum rule of the whole cluster, in place of each member's [`Config::quorum`](crate::Config::quorum). The registry keeps
    /// it, so it also holds for members that start later. Returns when all members have confirmed it. Until then a side needs the
    /// previous rule and the new one, so a partition during the change does not give two sides the quorum.
    ///
    /// # Errors
    /// [`QuorumError`], which says whether the change has begun. It is harmless to set the same rule again.
    pub async fn set_quorum(&self, rule: Quorum) -> Result<(), QuorumError> {
        quorum::change(self.core(), rule).await
    }

    /// Runs `work` while this side of the cluster has the [quorum](Cluster::quorum). The future is dropped at its next `await`
    /// when the quorum is lost, and started again when the quorum returns. Returns its output, or `None` once this member has
    /// left.
    pub async fn with_quorum<W: Future>(&self, mut work: impl FnMut() -> W) -> Option<W::Output> {
        let mut watch = self.watch();
        loop {
            self.quorum_becomes(true, &mut watch).await?;
            tokio::select! {
                done = work() => return Some(done),
                lost = self.quorum_becomes(false, &mut watch) => lost?,
            }
        }
    }

    /// `None` once this member has left.
    async fn quorum_becomes(&self, wanted: bool, watch: &mut Watch) -> Option<()> {
        while self.has_quorum() != wanted {
            watch.next().await?;
        }
        Some(())
    }
}
