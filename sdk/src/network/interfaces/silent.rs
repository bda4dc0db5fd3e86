//! A netlink stub for systems other than Linux.
//!
//! It never reports a change, so address changes are only detected by polling.

use std::io;

/// A source of the kernel's reports, of which there is none.
pub(super) enum Changes {}

impl Changes {
    pub(super) fn open() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) async fn wait(&self) {
        match *self {}
    }

    pub(super) fn drain(&self) {
        match *self {}
    }
}
