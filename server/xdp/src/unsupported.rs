//! A stub with the same API for platforms without XDP, on which `start` always fails.

use std::time::Instant;

use meetpoint_turn::{Allowance, Offload, OffloadId, OffloadTraffic};

use crate::{Config, StartError};

/// Loads the program.
///
/// # Errors
/// Always [`StartError::NotLinux`].
pub fn start(_: Config) -> Result<Vec<KernelChannels>, StartError> {
    Err(StartError::NotLinux)
}

/// One shard's channels in the kernel. This system has none.
pub enum KernelChannels {}

#[expect(missing_docs, reason = "these types cannot be constructed on this platform")]
impl KernelChannels {
    pub const fn capacity(&self) -> usize {
        match *self {}
    }

    pub const fn start(&mut self, _: Instant, _: OffloadId, _: &Offload) {
        match *self {}
    }

    pub const fn stop(&mut self, _: OffloadId) -> OffloadTraffic {
        match *self {}
    }

    pub const fn poll_timeout(&self) -> Option<Instant> {
        match *self {}
    }

    pub fn renew(&mut self, _: Instant, _: impl FnMut(OffloadId, OffloadTraffic) -> Option<Allowance>) {
        match *self {}
    }
}
