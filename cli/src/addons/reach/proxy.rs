//! `meetpoint proxy`: runs the SOCKS5 and HTTP proxy on a local port.

use tokio::net::TcpListener;

use super::listen::listen;
use super::port::{Destination, Listener, unavailable};
use super::proxy_server::{BROWSER_HOST_SUFFIX, HOST_SUFFIX};
use crate::args::ProxyArgs;
use crate::exit::Failure;
use crate::os::limits::allow_many_connections;
use crate::output;

/// Serves until it is stopped.
pub(crate) async fn proxy(args: ProxyArgs) -> Result<(), Failure> {
    let bound = TcpListener::bind(args.listen).await;
    let listener = bound.map_err(|error| unavailable(format_args!("--listen {}", args.listen), &error))?;
    let addr = listener.local_addr().map_err(Failure::failed)?;
    let mut told = format!(
        "socks5h://{addr} and http://{addr} now forward connections to NODE{HOST_SUFFIX}:PORT \
         (in browsers, use NODE{BROWSER_HOST_SUFFIX}:PORT)"
    );
    if let Some(exit) = &args.via {
        told = format!("{told}; internet traffic goes through {exit}");
        if !addr.ip().to_canonical().is_loopback() {
            output::warn(format_args!(
                "the proxy has no authentication, so anyone who can reach {addr} can access the \
                 internet through {exit}"
            ));
        }
    }
    allow_many_connections();
    let destination = args.via.map_or(Destination::Proxy, Destination::ProxyVia);
    listen(&args.temporary, "proxy", &told, vec![(destination, Listener::Tcp(listener))]).await
}
