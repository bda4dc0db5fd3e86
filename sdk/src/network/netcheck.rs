//! Discovers the behavior of this machine's NAT without joining a cluster.

use std::io;

use meetpoint_agent::{BackoffConfig, Config, NatCheck, NatCheckStep};
use meetpoint_proto::NatBehavior;
use meetpoint_proto::wire::{Profile, StunServer};
use tokio::time::sleep_until;

use super::egress::{Egress, fresh_socket};
use super::interfaces;
use super::route;
use crate::clock;
use crate::key::NodeKey;

/// Larger than any STUN answer, which a network without fragments bounds.
const MAX_DATAGRAM_LEN: usize = 2048;

/// Discovers the behavior of the NAT between this machine and a STUN server.
///
/// This runs the tests of RFC 5780 from newly bound ports, and takes a few seconds. It also traces
/// the first few routers on the way to the server, to estimate the number of NATs. It does not
/// require a running node.
///
/// Returns `Ok(None)` if the server does not respond.
///
/// # Errors
///
/// Returns an error if a UDP socket cannot be opened, the network interfaces cannot be listed, or
/// the operating system's random number generator fails.
pub async fn nat_behavior(server: StunServer) -> io::Result<Option<NatBehavior>> {
    let (ipv6, egress) = (server.primary.is_ipv6(), Egress::default());
    let mut socket = fresh_socket(ipv6)?;
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(io::Error::other)?;
    let mut check = NatCheck::new(nobody()?, clock::now(), server, interfaces::list()?, seed);
    let mut buffer = vec![0; MAX_DATAGRAM_LEN];
    loop {
        while let Some(step) = check.poll_step() {
            match step {
                NatCheckStep::Reopen => {
                    socket = fresh_socket(ipv6)?;
                    check.opened(clock::now(), Some(socket.local_addr()?.port()));
                }
                NatCheckStep::Trace { to, payload, most } => {
                    check.route_told(&route::trace(&egress, to, &payload, most).await);
                }
                NatCheckStep::Send { to, payload } => {
                    if let Err(error) = egress.send_to(&socket2::SockRef::from(&socket), to, &payload) {
                        tracing::debug!(%to, %error, "failed to send probe; will retry");
                    }
                }
            }
        }
        let Some(due) = check.poll_timeout() else { return Ok(check.behavior()) };
        tokio::select! {
            () = sleep_until(due.into()) => check.handle_timeout(clock::now()),
            received = socket.recv_from(&mut buffer) => {
                // An error is a late ICMP report about something sent; the next one goes on.
                if let Ok((len, source)) = received {
                    check.handle(clock::now(), source, &buffer[..len]);
                }
            }
        }
    }
}

/// The agent needs a configuration, though it does not join. None of this is sent.
fn nobody() -> io::Result<Config> {
    Ok(Config {
        key: NodeKey::ephemeral().map_err(io::Error::other)?.signing_key().clone(),
        cluster: "default".parse().map_err(io::Error::other)?,
        name: "nobody".parse().map_err(io::Error::other)?,
        token: None,
        secrets: Vec::new(),
        membership: None,
        profile: Profile::default(),
        declared: None,
        node_addr: None,
        expect: None,
        ephemeral: true,
        renamable: false,
        version: String::new(),
        backoff: BackoffConfig::default(),
    })
}
