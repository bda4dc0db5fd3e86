//! Runs the background tasks of hyper's HTTP/2 connections.

use meetpoint_io::tasks::Tasks;

/// Spawns hyper's futures as tasks of the ingress, so that a shutdown includes them.
#[derive(Debug, Clone)]
pub(crate) struct Executor(pub(crate) Tasks);

impl<F: Future + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        self.0.spawn("HTTP/2", async move {
            task.await;
        });
    }
}
