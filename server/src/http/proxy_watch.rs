//! Detects that the reverse proxy on this machine has stopped accepting connections.
//!
//! Without the proxy no node reaches the server, although the server itself is healthy.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_relay::machine_ips;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::seeds::seed_identity::SeedIdentity;
use crate::warning::Warning;

/// The time between two checks, and the timeout of each.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The state of the reverse proxy in front of this server.
#[derive(Default)]
pub(crate) struct ProxyWatch {
    warning: Mutex<Option<Warning>>,
}

impl ProxyWatch {
    /// The address at which a proxy on this machine accepts the server's clients, if there is one.
    /// A proxy on another machine is not checked, because a firewall may keep the server from it.
    pub(crate) fn address(identity: &SeedIdentity) -> Option<SocketAddr> {
        let ips = machine_ips();
        let is_proxy = |at: &SocketAddr| at.port() != identity.http.port() && ips.contains(&at.ip());
        identity.own_addrs.iter().copied().find(is_proxy)
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        self.warning.lock().clone()
    }

    /// Checks the proxy periodically. Never returns.
    pub(crate) async fn run(&self, proxy: SocketAddr) {
        // A port that a firewall rule redirects rejects local connections, although it works for
        // clients. So only a port that has accepted a connection can be down.
        let mut has_accepted = false;
        loop {
            match timeout(CHECK_INTERVAL, TcpStream::connect(proxy)).await {
                Ok(Ok(_)) => {
                    has_accepted = true;
                    self.set_up(proxy);
                }
                Ok(Err(error)) if has_accepted && error.kind() == ErrorKind::ConnectionRefused => {
                    self.set_down(proxy);
                }
                _ => {}
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn set_up(&self, proxy: SocketAddr) {
        if self.warning.lock().take().is_some() {
            info!(%proxy, "the reverse proxy accepts connections again");
        }
    }

    fn set_down(&self, proxy: SocketAddr) {
        let warning = Warning::ProxyDown(proxy);
        if self.warning.lock().replace(warning.clone()).is_none() {
            warn!(code = warning.code(), "{warning}");
        }
    }
}
