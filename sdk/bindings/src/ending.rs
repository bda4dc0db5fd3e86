//! Determines why a node has shut down.
//!
//! A loop that accepts streams, connections or messages may only stop quietly if the program has
//! closed its listener, room or node. Otherwise, it must fail with the reason that this module
//! provides.

use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};

use meetpoint::{Event, Events, Node, NodeState, ServerState};
use tokio::sync::watch;
use tokio::task::coop::unconstrained;

use crate::failure::{Failure, Kind};

/// Reports why a node has shut down, without keeping it alive. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Ending {
    state: watch::Receiver<NodeState>,
    progress: Arc<Mutex<Progress>>,
}

/// The events are only read on demand. Falling behind is harmless, because the final event is
/// always among the newest.
#[derive(Debug)]
struct Progress {
    events: Events,
    failure: Option<Failure>,
}

impl Ending {
    /// Starts observing a node.
    #[must_use]
    pub fn new(node: &Node) -> Self {
        let progress = Progress { events: node.events(), failure: None };
        Self { state: node.state(), progress: Arc::new(Mutex::new(progress)) }
    }

    /// Succeeds if the node is running, or if the program has shut it down.
    ///
    /// # Errors
    /// An [unexpected](Failure::is_unexpected) failure if the node was rejected, has given up, or
    /// has failed.
    pub fn check(&self) -> Result<(), Failure> {
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);

        while let Some(event) = next_if_ready(&mut progress.events) {
            let refusal = match &event {
                Event::Rejected(refusal) => Some(refusal),
                Event::GivenUp(_) | Event::TaskFailed(_) => None,
                _ => continue,
            };
            progress.failure = Some(Failure::unexpected_end(self.describe(), refusal));
        }

        progress.failure.clone().map_or(Ok(()), Err)
    }

    /// Returns the error for a call that cannot complete because the node has shut down.
    #[must_use]
    pub fn error(&self) -> Failure {
        self.explain(Failure::new(Kind::NodeEnded, self.describe()))
    }

    /// Adds the reason to a [`Kind::NodeEnded`] error, if the node has shut down unexpectedly.
    pub(crate) fn explain(&self, failure: Failure) -> Failure {
        if failure.kind == Kind::NodeEnded
            && let Err(cause) = self.check()
        {
            return Failure { io_kind: failure.io_kind, ..cause };
        }
        failure
    }

    fn describe(&self) -> String {
        match &self.state.borrow().server {
            ServerState::Ended { reason } => format!("this node has shut down: {reason}"),
            _ => "this node has shut down; start a new one".to_owned(),
        }
    }
}

fn next_if_ready(events: &mut Events) -> Option<Event> {
    // Tokio's cooperative scheduling would otherwise hide the remaining events of a long queue.
    match pin!(unconstrained(events.next())).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(event) => event,
        Poll::Pending => None,
    }
}
