//! Detects which port mapping protocols the router supports, without creating a mapping.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::messages::{self, HELLO, Protocol, UNSUPPORTED_VERSION};
use super::pmp::{Client, PmpError};
use super::upnp;
use crate::network::egress::Egress;
use crate::network::interfaces;

/// How long a router may take to answer by UPnP. It may delay its answer to a search by up to a second, and is then asked for two
/// documents.
const UPNP_TIMEOUT: Duration = Duration::from_secs(4);

/// The port mapping protocols that a router supports, as detected by [`port_mapping`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PortMapping {
    /// The address of this machine's default IPv4 gateway.
    ///
    /// If the system reports no gateway, this is `None` and only UPnP was probed.
    pub router: Option<IpAddr>,
    /// Whether the router supports the Port Control Protocol (PCP, RFC 6887).
    pub pcp: bool,
    /// Whether the router supports the NAT Port Mapping Protocol (NAT-PMP, RFC 6886).
    pub nat_pmp: bool,
    /// Whether the router is a UPnP Internet Gateway Device.
    pub upnp: bool,
    /// The router's external IP address, if it reported one using NAT-PMP or UPnP.
    pub external: Option<IpAddr>,
}

/// Detects which port mapping protocols this machine's router supports.
///
/// No mapping is created. The call can take a few seconds, because an unsupported protocol may only
/// be detected by a timeout.
///
/// Requires the `portmap` feature.
///
/// # Errors
///
/// Returns an error if a UDP socket cannot be opened. A router that does not respond is not an
/// error, and is reported as supporting none of the protocols.
pub async fn port_mapping() -> io::Result<PortMapping> {
    let egress = Arc::new(Egress::default());
    let router = interfaces::default_gateway().map(|gateway| IpAddr::V4(gateway.ip));
    let pmp = async {
        match router {
            Some(router) => ask(&egress, router).await,
            None => Ok(PortMapping::default()),
        }
    };
    let upnp = timeout(UPNP_TIMEOUT, upnp::Router::find(&egress, router));
    let (pmp, upnp) = tokio::join!(pmp, upnp);
    let mut found = PortMapping { router, ..pmp? };
    match upnp {
        Ok(Ok(device)) => {
            found.upnp = true;
            found.external = found.external.or(Some(device.external()));
        }
        Ok(Err(error)) => tracing::debug!(%error, "UPnP probe failed"),
        Err(_) => tracing::debug!("UPnP probe timed out"),
    }
    Ok(found)
}

/// By PCP and NAT-PMP.
async fn ask(egress: &Arc<Egress>, router: IpAddr) -> io::Result<PortMapping> {
    let client = match Client::new(egress, router.into()).await {
        Ok(client) => client,
        Err(PmpError::Io(error)) => return Err(error),
        Err(_) => return Ok(PortMapping::default()),
    };
    let questions = [Protocol::Pcp, Protocol::NatPmp].map(|protocol| client.hello_of(protocol));
    let mut found = PortMapping::default();
    let read = |_, answer: &[u8]| {
        note(&mut found, answer);
        (found.pcp && found.nat_pmp).then_some(())
    };
    client.ask(&questions, read).await;
    Ok(found)
}

/// Notes the protocol that an answer shows. A refusal is an answer too: a router that refuses knows the protocol.
pub(crate) fn note(found: &mut PortMapping, answer: &[u8]) {
    let Some(header) = messages::header(answer).filter(|header| header.opcode == HELLO) else { return };
    match header.protocol {
        Protocol::Pcp => found.pcp |= header.result != UNSUPPORTED_VERSION,
        // Also in answer to PCP: the router knows NAT-PMP and nothing newer (RFC 6887, section 9).
        Protocol::NatPmp => {
            found.nat_pmp = true;
            if header.result == 0 {
                found.external = messages::external(answer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocols_are_recognised_from_answers() {
        let pcp = |opcode: u8, result: u8, len: usize| {
            let mut bytes = vec![0; len];
            (bytes[0], bytes[1], bytes[3]) = (2, opcode, result);
            bytes
        };
        let external = Some(IpAddr::from([20, 0, 9, 1]));
        for (answer, expect) in [
            (pcp(0x80, 0, 24), (true, false, None)),
            (pcp(0x80, 0, 1_100), (true, false, None)),
            // Not authorised; no such question: both are PCP.
            (pcp(0x80, 2, 24), (true, false, None)),
            (pcp(0x80, 4, 24), (true, false, None)),
            (pcp(0x80, 1, 24), (false, false, None)),
            // Somebody's question, another one's answer, cut short, too long, not in words of four bytes.
            (pcp(0x00, 0, 24), (false, false, None)),
            (pcp(0x81, 0, 24), (false, false, None)),
            (pcp(0x80, 0, 20), (false, false, None)),
            (pcp(0x80, 0, 1_104), (false, false, None)),
            (pcp(0x80, 0, 25), (false, false, None)),
            (vec![0, 0x80, 0, 0, 0, 0, 0, 9, 20, 0, 9, 1], (false, true, external)),
            // The router has no address now, or does not say it; it knows only the other version.
            (vec![0, 0x80, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0], (false, true, None)),
            (vec![0, 0x80, 0, 3, 0, 0, 0, 9, 20, 0, 9, 1], (false, true, None)),
            (vec![0, 0x80, 0, 1, 0, 0, 0, 9], (false, true, None)),
            (vec![0, 0x80, 0, 0], (false, false, None)),
            (vec![0, 0], (false, false, None)),
            (vec![], (false, false, None)),
        ] {
            let mut found = PortMapping::default();
            note(&mut found, &answer);
            assert_eq!((found.pcp, found.nat_pmp, found.external), expect, "{answer:?}");
        }
    }
}
