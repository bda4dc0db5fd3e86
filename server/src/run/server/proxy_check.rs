//! Detects when the reverse proxy on this machine stops accepting connections.
//!
//! If the proxy is down, nodes cannot reach the server even though the server itself is healthy.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_relay::machine_ips;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::net::addresses::AddressWatch;
use crate::seeds::seed_identity::SeedIdentity;
use crate::types::warning::Warning;

/// The time between two checks, and the timeout of each.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the address at which a proxy on this machine accepts the server's clients, if any.
///
/// A proxy on another machine is not checked, because a firewall may block the connection.
pub(super) fn address(identity: &SeedIdentity) -> Option<SocketAddr> {
    let ips = machine_ips();
    let is_proxy = |at: &SocketAddr| at.port() != identity.http.port() && ips.contains(&at.ip());
    identity.own_addrs.iter().copied().find(is_proxy)
}

/// Checks the proxy periodically, and sets or clears the warning. Never returns.
pub(super) async fn run(proxy: SocketAddr, addresses: AddressWatch) {
    let warning = Warning::ProxyDown(proxy);

    // If a firewall rule redirects the port, it works for clients but rejects local connections.
    // The proxy therefore only counts as down if it has accepted a connection before.
    let mut has_accepted = false;
    loop {
        match timeout(CHECK_INTERVAL, TcpStream::connect(proxy)).await {
            Ok(Ok(_)) => {
                has_accepted = true;
                addresses.set_fault(warning.code(), None);
            }
            Ok(Err(error)) if has_accepted && error.kind() == ErrorKind::ConnectionRefused => {
                addresses.set_fault(warning.code(), Some(warning.clone()));
            }
            _ => {}
        }
        sleep(CHECK_INTERVAL).await;
    }
}
