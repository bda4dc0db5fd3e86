//! Replaces an operating system socket that has stopped working.
//!
//! The socket is first *retired*, which closes it and notifies the driver. The driver then opens
//! its successor. QUIC only knows synthetic addresses, so it sees nothing but some packet loss.

use std::io;
use std::net::SocketAddr;

use futures_util::task::AtomicWaker;
use thiserror::Error;
use tokio::sync::Notify;

use super::{BindError, Family, Mux};

/// Why a socket is replaced.
#[derive(Debug, Error)]
pub(super) enum Fault {
    /// The system has invalidated the socket, as iOS does while an app is suspended. The successor
    /// uses the same port if possible, so that all NAT mappings and paths stay valid.
    #[error("reads keep failing: {0}")]
    Unreadable(io::Error),
    /// The successor uses a new port, unless the user has chosen one.
    #[error("the STUN server {0} only responds to other ports, which suggests a stale NAT entry")]
    Stale(SocketAddr),
}

/// The tasks that a replacement has to wake.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    pub(super) reader: AtomicWaker,
    /// A blocked writer holds the old socket, which keeps its port in use.
    pub(super) writers: Notify,
    driver: Notify,
}

impl Mux {
    /// Retires the socket that sends to `server`, because its datagrams no longer arrive there.
    pub(crate) fn retire_stale(&self, server: SocketAddr) {
        let Some(family) = self.family_of(self.egress.nat64.outgoing(server)) else { return };

        // A socket on loopback cannot reach other hosts from any port.
        if family.local_addr().is_some_and(|local| !local.ip().is_loopback()) {
            self.retire(family, Fault::Stale(server));
        }
    }

    /// Waits until a socket has been retired. This method is cancel safe.
    pub(crate) async fn retired(&self) {
        self.waiters.driver.notified().await;
    }

    /// Opens a successor for each retired socket. `is_port_lost` gives up on the previous port,
    /// unless the user has chosen it.
    pub(crate) fn reopen(&self, is_port_lost: bool) -> Result<(), BindError> {
        let v4 = self.v4.reopen(is_port_lost);
        let v6 = self.v6.as_ref().map_or(Ok(()), |v6| v6.reopen(is_port_lost));

        self.waiters.reader.wake();
        v4.and(v6)
    }

    pub(super) fn retire(&self, family: &Family, fault: Fault) {
        family.retire(fault);
        self.waiters.writers.notify_waiters();
        self.waiters.driver.notify_one();
    }

    /// Swaps the last socket for one whose reads fail with `ENOTCONN`, as they do on iOS.
    #[cfg(test)]
    #[cfg(target_os = "linux")]
    pub(crate) fn invalidate(&self) {
        self.families().last().unwrap().invalidate();
        self.waiters.reader.wake();
    }
}
