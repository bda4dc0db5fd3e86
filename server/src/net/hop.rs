//! Determines whether a connection closed because the node exited or because an intermediate hop (a
//! seed or reverse proxy) failed.
//!
//! Either way, all the server sees is that the forwarded connection has closed. However, when a
//! seed or reverse proxy fails, all of its connections close together. The server therefore waits
//! briefly and then checks whether any other connection through the same hop is still open.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

/// The time within which all connections of a failed hop close.
const FAILURE_WINDOW: Duration = Duration::from_millis(500);

/// A seed or proxy that forwards connections. Each open connection through it holds a clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hop(Arc<()>);

impl Hop {
    /// Releases a connection that has just closed, and returns whether the hop is still working.
    ///
    /// This returns `false` for the last connection of a proxy, because nothing is known then.
    pub(crate) async fn outlives_connection(self) -> bool {
        let others = Arc::downgrade(&self.0);
        drop(self);

        sleep(FAILURE_WINDOW).await;
        others.strong_count() > 0
    }
}

/// The hops that have open connections, by address.
#[derive(Debug, Default)]
pub(crate) struct Hops(Mutex<BTreeMap<IpAddr, Weak<()>>>);

impl Hops {
    /// Returns the hop for a new connection from `ip`.
    pub(crate) fn get(&self, ip: IpAddr) -> Hop {
        let mut hops = self.0.lock();
        if let Some(open) = hops.get(&ip).and_then(Weak::upgrade) {
            return Hop(open);
        }

        hops.retain(|_, hop| hop.strong_count() > 0);
        let hop = Hop::default();
        hops.insert(ip, Arc::downgrade(&hop.0));
        hop
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_hop_has_failed_if_all_its_connections_close_together() {
        let hops = Hops::default();
        let [first, second, third] = [(); 3].map(|()| hops.get([10, 0, 0, 1].into()));
        let _elsewhere = hops.get([10, 0, 0, 2].into());

        assert!(first.outlives_connection().await);
        assert_eq!(tokio::join!(second.outlives_connection(), third.outlives_connection()), (false, false));
    }
}
