//! A handle for asking a running server to reload its configuration files.

use std::sync::Arc;

use tokio::sync::watch;

/// Requests a reload of the certificate, the tokens of the REST interface and the configuration file. The result is
/// in the log.
#[derive(Debug, Clone, Default)]
pub struct ReloadHandle(Arc<watch::Sender<u64>>);

impl ReloadHandle {
    /// Requests a reload. Several requests before the next reload cause one.
    pub fn request(&self) {
        self.0.send_modify(|requests| *requests += 1);
    }

    /// Follows the requests, including one that was made before this call.
    pub(crate) fn requests(&self) -> Requests {
        let mut requests = self.0.subscribe();
        if *requests.borrow_and_update() > 0 {
            requests.mark_changed();
        }
        Requests(requests)
    }
}

/// A receiver of reload requests.
pub(crate) struct Requests(watch::Receiver<u64>);

impl Requests {
    /// Waits for the next request; forever, if all senders are gone.
    pub(crate) async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
