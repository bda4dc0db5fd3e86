//! The exit: connects other nodes to the hosts that they name.
//!
//! A name is resolved once, and the connection goes to an address that was judged. So a name server can't change its answer in between.
//! Destinations reach no log.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use if_addrs::IfAddr;
use meetpoint::Node;
use meetpoint_io::dial;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::host_port::HostPort;
use super::zone::{Prefix, Zone, zone};
use crate::addons::reach::local_service::{Local, splice_local};
use crate::addons::reach::offer_table::{OfferTable, UseGuard};
use crate::addons::reach::offer_user::OfferUser;
use crate::addons::reach::stream::Stream;
use crate::addons::reach::wire::{self, Cause, ExitError, OpenResponse};
use crate::args::Network;

/// Timeout for resolving a name and connecting to it.
pub(in crate::addons::reach) const DIAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Most addresses of a name that are tried.
const MAX_ATTEMPTS: usize = 8;
/// Idle time before TCP probes a host. Without probes, a host that has vanished would keep its connection for ever.
const KEEPALIVE_TIME: Duration = Duration::from_secs(120);
/// Most concurrent look-ups. Each blocks a thread, and can't be cancelled.
const MAX_LOOKUPS: usize = 64;

static LOOKUPS: Semaphore = Semaphore::const_new(MAX_LOOKUPS);

/// Answers a request for a destination. An empty one asks only whether the user may use this exit.
pub(in crate::addons::reach) async fn serve(
    table: &Arc<OfferTable>,
    node: &Node,
    user: &OfferUser,
    asked: &str,
    mut stream: Stream,
) -> io::Result<()> {
    let opened = match asked {
        "" => table.may_exit(user).map(|_| None),
        _ => open(table, node, user, asked).await.map(Some),
    };
    let answer =
        opened.as_ref().map_or_else(|error| OpenResponse::Failed(error.clone()), |_| OpenResponse::Opened);
    wire::write(&mut stream.send, &answer).await?;
    if let Ok(Some((in_use, tcp))) = opened {
        return splice_local(Local::Left(tcp), stream, user.denied(&in_use.offers)).await;
    }
    wire::finish(&mut stream.send).await;
    Ok(())
}

/// Connects to HOST:PORT for a user.
pub(in crate::addons::reach) async fn open(
    table: &Arc<OfferTable>,
    node: &Node,
    user: &OfferUser,
    asked: &str,
) -> Result<(UseGuard, TcpStream), ExitError> {
    let (in_use, widest) = table.take_exit(user)?;
    let to: HostPort = asked.parse().map_err(|reason| Cause::Other.because(reason))?;
    let (name, host) = (table.name(), &to.host);
    let dial = async {
        let found = resolve(to.clone(), node.observed_addrs().await).await.map_err(|error| {
            Cause::HostUnreachable.because(format!("{name} failed to resolve {host}: {error}"))
        })?;
        let addresses = allowed(&found, widest);
        if addresses.is_empty() {
            return Err(Cause::NotAllowed.because(refusal(&name, user, host, &found)));
        }
        connect(addresses)
            .await
            .map_err(|error| Cause::of(&error).because(format!("{name} failed to connect to {to}: {error}")))
    };
    let late = |_| Cause::TimedOut.because(format!("{name} timed out connecting to {to}"));
    Ok((in_use, timeout(DIAL_TIMEOUT, dial).await.map_err(late)??))
}

/// The addresses of a destination, with their zones. The interfaces are read each time, because a machine's networks change.
async fn resolve(to: HostPort, observed: Vec<SocketAddr>) -> io::Result<Vec<(SocketAddr, Zone)>> {
    let permit = LOOKUPS.acquire().await.map_err(io::Error::other)?;
    let lookup = spawn_blocking(move || {
        let _permit = permit;
        let found = (to.host.as_str(), to.port).to_socket_addrs()?;
        let links = if_addrs::get_if_addrs()?.into_iter().map(|interface| match interface.addr {
            IfAddr::V4(v4) => Prefix::of_interface(v4.ip.into(), v4.prefixlen),
            IfAddr::V6(v6) => Prefix::of_interface(v6.ip.into(), v6.prefixlen),
        });
        let own: Vec<Prefix> =
            links.chain(observed.iter().map(|addr| Prefix::of_observed(addr.ip()))).collect();
        Ok(found.map(meetpoint_proto::addr::unmap).map(|addr| (addr, zone(addr.ip(), &own))).collect())
    });
    lookup.await?
}

/// The addresses to try, in order: the families alternate, from that of the resolver's first choice (RFC 8305, section 4).
fn allowed(found: &[(SocketAddr, Zone)], widest: Network) -> Vec<SocketAddr> {
    let is_allowed = |zone| zone == Zone::Internet || (zone, widest) == (Zone::Lan, Network::Lan);
    let addresses = found.iter().filter(|(_, zone)| is_allowed(*zone)).map(|(addr, _)| *addr);
    dial::interleave(addresses).into_iter().take(MAX_ATTEMPTS).collect()
}

/// Why no address of a host is allowed. The text names none of them: they are not for this user.
fn refusal(name: &str, user: &OfferUser, host: &str, found: &[(SocketAddr, Zone)]) -> String {
    if found.iter().any(|(_, zone)| *zone == Zone::Lan) {
        let user_name = &user.name;
        format!(
            "cannot connect to {host}: the address is on a private network, and {name} does not \
             offer `lan` to {user_name}"
        )
    } else {
        format!("{name} does not forward to {host}, which is a loopback, link-local or reserved address")
    }
}

/// The first connection that is made. An address is tried when an attempt fails, or the previous one has had its head start.
async fn connect(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let tcp = dial::first(&addresses, TcpStream::connect).await?;
    tcp.set_nodelay(true)?;
    SockRef::from(&tcp).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_TIME))?;
    Ok(tcp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allowed_addresses_are_tried_and_families_alternate() {
        let found = [
            ("[::1]:1", Zone::Forbidden),
            ("[2a0f::1]:1", Zone::Internet),
            ("[2a0f::2]:1", Zone::Internet),
            ("10.0.0.1:1", Zone::Lan),
            ("20.0.0.1:1", Zone::Internet),
        ]
        .map(|(addr, zone)| (addr.parse().expect("an address"), zone));
        for (widest, expect) in [
            (Network::Internet, "[[2a0f::1]:1, 20.0.0.1:1, [2a0f::2]:1]"),
            (Network::Lan, "[[2a0f::1]:1, 10.0.0.1:1, [2a0f::2]:1, 20.0.0.1:1]"),
        ] {
            assert_eq!(format!("{:?}", allowed(&found, widest)), expect);
        }
    }
}
