//! The runtimes of a page. There is only one, and it never shuts down, so tasks never move.

use std::future::pending;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

#[derive(Debug)]
pub(crate) struct Runtimes {
    pub(crate) application: Handle,
    pub(crate) background: Handle,
}

impl Runtimes {
    pub(crate) fn current() -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self { application: Handle::current(), background: Handle::current() }))
    }

    pub(crate) fn spawn_movable(&self, task: BoxFuture<'static, ()>) {
        self.application.spawn(task);
    }

    pub(crate) fn has_moved(&self) -> bool {
        false
    }

    pub(crate) async fn shutdown_started(&self) {
        pending::<()>().await;
    }

    pub(crate) fn delay_shutdown(&self) -> impl Send + use<> {}
}
