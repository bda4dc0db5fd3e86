//! Limits the probes (trial connections) that are pending for each server.
//!
//! The agent repeats a probe long before the previous one has timed out. When a stalled server
//! continues, it has to accept all pending connections of all nodes, which delays its recovery.

use tokio_util::sync::CancellationToken;

/// The oldest probe gets its full timeout, which a slow link needs. The newest one notices the end
/// of an outage first. Those in between add nothing.
const MAX_PROBES_PER_SERVER: usize = 2;

/// The pending probes with the numbers of their servers, oldest first.
#[derive(Default)]
pub(super) struct Probes(Vec<(usize, CancellationToken)>);

impl Probes {
    /// Registers a probe. The returned future runs it, and yields `None` if it is cancelled.
    pub(super) fn start<F: Future>(
        &mut self,
        server: usize,
        probe: F,
    ) -> impl Future<Output = Option<F::Output>> + use<F> {
        self.0.retain(|(_, token)| !token.is_cancelled());
        self.of_server(server).skip(MAX_PROBES_PER_SERVER - 1).for_each(CancellationToken::cancel);

        let token = CancellationToken::new();
        self.0.push((server, token.clone()));

        async move {
            let outcome = token.run_until_cancelled(probe).await;
            token.cancel();
            outcome
        }
    }

    /// Cancels the probes of a server that has responded on the control channel.
    pub(super) fn cancel(&self, server: usize) {
        self.of_server(server).for_each(CancellationToken::cancel);
    }

    fn of_server(&self, server: usize) -> impl Iterator<Item = &CancellationToken> {
        self.0.iter().filter(move |(number, _)| *number == server).map(|(_, token)| token)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_oldest_and_the_newest_probe_of_a_server_stay_pending() {
        let mut probes = Probes::default();
        assert_eq!(probes.start(0, ready(())).now_or_never(), Some(Some(())));

        let mut started = [0, 1, 0, 0, 0].map(|server| probes.start(server, pending::<()>()).boxed().fuse());
        let mut newly_cancelled = || started.each_mut().map(|probe| probe.now_or_never().is_some());
        assert_eq!(newly_cancelled(), [false, false, true, true, false]);

        probes.cancel(0);
        assert_eq!(newly_cancelled(), [true, false, false, false, true]);
    }
}
