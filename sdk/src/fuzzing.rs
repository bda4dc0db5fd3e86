//! Entry points for fuzzing the parsers that handle untrusted network input.
//!
//! This module is not part of the public API and changes along with the code it exposes.

use std::net::IpAddr;
#[cfg(feature = "portmap")]
use std::net::SocketAddr;

use bytes::Bytes;
use meetpoint_io::http::{Method, read_response};

#[cfg(feature = "portmap")]
use crate::portmap::{self, PortMapping};
use crate::quic::datagrams::mark::{self, APPLICATION};
use crate::sources::{self, FoundSeed};

/// Parses a multicast announcement that was received from `source`.
#[must_use]
pub fn announcement(datagram: &[u8], source: IpAddr) -> Option<FoundSeed> {
    sources::announced(datagram, source)
}

/// Converts a resolved mDNS service into seeds. `named` is the service's `name` property.
#[cfg(feature = "mdns")]
#[must_use]
pub fn service(full_name: &str, named: Option<&str>, ips: &[IpAddr], port: u16) -> Vec<FoundSeed> {
    sources::resolved(full_name, named, ips, port)
}

/// Parses a server list, as read from a file or fetched over HTTP.
#[must_use]
pub fn seed_list(text: &str) -> Option<Vec<FoundSeed>> {
    sources::listed(text)
}

/// Parses an HTTP response into its status and body.
#[must_use]
pub fn http_answer(answer: &[u8]) -> Option<(u16, String)> {
    let response = read_response(answer, &Method::GET, answer.len()).ok()?;
    Some((response.status.as_u16(), response.text().into_owned()))
}

/// Extracts the location of the router's description from a UPnP search response.
#[cfg(feature = "portmap")]
#[must_use]
pub fn upnp_location(answer: &str) -> Option<(SocketAddr, String)> {
    portmap::upnp_location(answer)
}

/// Extracts the name and control endpoint of the port mapping service from a UPnP description that
/// was fetched from `from`.
#[cfg(feature = "portmap")]
#[must_use]
pub fn upnp_service(description: &str, from: SocketAddr) -> Option<(String, SocketAddr, String)> {
    portmap::upnp_service(description, from)
}

/// Extracts the address from a `GetExternalIPAddress` response.
#[cfg(feature = "portmap")]
#[must_use]
pub fn upnp_external(answer: &str) -> Option<IpAddr> {
    portmap::upnp_external(answer)
}

/// Updates `found` from a router's PCP or NAT-PMP response.
#[cfg(feature = "portmap")]
pub fn router_answer(found: &mut PortMapping, answer: &[u8]) {
    portmap::note(found, answer);
}

/// Encodes an application datagram for sending.
#[must_use]
pub fn plain(message: Bytes) -> Bytes {
    mark::plain(message)
}

/// Splits a received datagram into its flow number, if it has one, and its payload.
#[must_use]
pub fn datagram(bytes: Bytes) -> (Option<u8>, Bytes) {
    let (owner, rest) = mark::read(bytes);
    (Some(owner).filter(|number| *number != APPLICATION), rest)
}

/// Reassembles the packets of a flow from their fragments.
#[cfg(feature = "webrtc")]
#[derive(Debug, Default)]
pub struct Packets(crate::quic::datagrams::packets::Assembler);

#[cfg(feature = "webrtc")]
impl Packets {
    /// Splits a packet into datagrams of at most `room` bytes.
    #[must_use]
    pub fn parts(flow: u8, number: u32, packet: &[u8], room: usize) -> Option<Vec<Bytes>> {
        crate::quic::datagrams::packets::parts(flow, number, packet, room)
    }

    /// Adds a fragment, and returns the packet if it is now complete.
    pub fn take(&mut self, part: Bytes) -> Option<Bytes> {
        self.0.take(part)
    }
}
