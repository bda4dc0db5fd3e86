//! `meetpoint forward`: forwards local ports to the offers of other nodes.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};

use super::listen::listen;
use super::port::{Destination, Listener, unavailable};
use crate::args::ForwardArgs;
use crate::exit::Failure;
use crate::output;

/// Listens until it is stopped.
pub(crate) async fn forward(args: ForwardArgs) -> Result<(), Failure> {
    let (mut leads, mut told) = (Vec::new(), Vec::new());
    for route in args.routes().map_err(Failure::usage)? {
        let bound = Listener::bind(route.listen, route.is_udp).await;
        let listener = bound.map_err(|error| unavailable(route.listen, &error))?;
        told.push(format!("{} leads to {}", listener.label().map_err(Failure::failed)?, route.target));
        if route.is_localhost {
            let second =
                bind_ipv6_loopback(listener.addr().map_err(Failure::failed)?.port(), route.is_udp).await;
            leads.extend(second.map(|second| (Destination::Offer(route.target.clone()), second)));
        }
        leads.push((Destination::Offer(route.target), listener));
    }
    listen(&args.temporary, "forward", &told.join("\n"), leads).await
}

/// Opens a port at the second address of `localhost`, which a machine without IPv6 lacks.
async fn bind_ipv6_loopback(port: u16, is_udp: bool) -> Option<Listener> {
    let addr = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
    let bound = Listener::bind(addr, is_udp).await;
    if bound.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
        output::warn(format_args!(
            "another process is listening on {addr}, so `localhost` may connect to that process \
             instead; use 127.0.0.1:{port} or choose another port"
        ));
    }
    bound.ok()
}
