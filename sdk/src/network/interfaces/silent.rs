//! The substitute for netlink on systems other than Linux: no changes of addresses are reported, so they are polled.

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
