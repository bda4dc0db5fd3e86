//! Makes the loops over a member's messages fail if the member shuts down unexpectedly.

use std::sync::Arc;

use futures_util::FutureExt as _;
use meetpoint_bindings::{Ending, Failure};
use meetpoint_cluster::{Cluster, Event, Watch};
use parking_lot::Mutex;
use tokio::task::coop::unconstrained;

use crate::arrivals::{Arrivals, Next};

/// Reports why a member has shut down, which can happen while its node keeps running.
pub(super) struct MemberEnding {
    events: Watch,
    node: Ending,
    failure: Option<Failure>,
}

impl MemberEnding {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { events: cluster.watch(), node: Ending::new(cluster.node()), failure: None }
    }

    /// Like [`Arrivals::new`], but the sequence only ends quietly if the program stops the member.
    pub(super) fn arrivals<S, F>(self, source: S, next: impl Fn(S) -> F + Send + Sync + 'static) -> Arrivals
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output = Next> + Send + 'static,
    {
        Arrivals::new((source, Arc::new(Mutex::new(self))), move |(source, ending)| {
            let arrived = next(source);
            async move {
                let item = arrived.await?;
                if item.is_none() {
                    ending.lock().check()?;
                }
                Ok(item)
            }
        })
    }

    fn check(&mut self) -> Result<(), Failure> {
        self.node.check()?;

        while self.failure.is_none()
            && let Some(Some(event)) = unconstrained(self.events.next()).now_or_never()
        {
            self.failure = final_failure(&event);
        }
        self.failure.clone().map_or(Ok(()), Err)
    }
}

/// Returns the error for an event that shuts the member down.
fn final_failure(event: &Event) -> Option<Failure> {
    let (reason, refusal) = match event {
        Event::Rejected(refusal) => (format!("{}: {}", refusal.code, refusal.hint), Some(refusal)),
        Event::NameTaken { by, .. } => (format!("the member {by} has taken its name"), None),
        Event::TaskFailed(failure) => (failure.to_string(), None),
        _ => return None,
    };
    Some(Failure::unexpected_end(format_args!("this member has shut down: {reason}"), refusal))
}
