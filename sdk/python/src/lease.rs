//! Python bindings for leases, which are named locks held by at most one node in a cluster at a
//! time.

use meetpoint::LeaseError;
use pyo3::prelude::*;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::futures::{Exception, future};

impl From<LeaseError> for Exception {
    fn from(error: LeaseError) -> Self {
        let is_transient = Some(error.is_transient());
        let exception = match error {
            LeaseError::Name(_) | LeaseError::Ttl => Self::new("ArgumentError", error),
            LeaseError::NodeEnded => Self::new("NodeEnded", error),
            LeaseError::Refused(ref refusal) => {
                Self { code: Some(refusal.code), ..Self::new("LeaseError", &error) }
            }
            _ => Self::new("LeaseError", error),
        };
        Self { is_transient, ..exception }
    }
}

/// A lease that this node holds, until Python drops this.
#[pyclass(frozen)]
pub(crate) struct Lease {
    #[pyo3(get)]
    token: u64,
    release: CancellationToken,
    ended: CancellationToken,
    _released_when_dropped: DropGuard,
}

impl Lease {
    /// Has to be called in the runtime.
    pub(crate) fn new(lease: meetpoint::Lease) -> Self {
        let (token, release, ended) = (lease.token(), CancellationToken::new(), CancellationToken::new());
        tokio::spawn(hold(lease, release.clone(), ended.clone().drop_guard()));
        Self { token, _released_when_dropped: release.clone().drop_guard(), release, ended }
    }
}

async fn hold(lease: meetpoint::Lease, release: CancellationToken, _ended: DropGuard) {
    tokio::select! {
        () = lease.lost() => {}
        () = release.cancelled() => lease.release().await,
    }
}

#[pymethods]
impl Lease {
    /// Waits until the lease is lost or released.
    fn ended<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let ended = self.ended.clone();
        future(py, async move {
            ended.cancelled().await;
            Ok(())
        })
    }

    fn release(&self) {
        self.release.cancel();
    }
}
