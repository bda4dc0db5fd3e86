//! The parsers of what unknown senders may send to a node, for fuzz targets. Not part of the API: it changes with the code
//! below.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use meetpoint_io::http::{Method, read_response};

#[cfg(feature = "portmap")]
use crate::portmap::{self, PortMapping};
use crate::quic::datagrams::mark::{self, APPLICATION};
use crate::sources::{self, FoundSeed};

/// An announcement to a multicast group.
#[must_use]
pub fn announcement(datagram: &[u8], source: IpAddr) -> Option<FoundSeed> {
    sources::announced(datagram, source)
}

/// The seeds of an mDNS service, from its full name, the name that it gives itself, its addresses and its port.
#[cfg(feature = "mdns")]
#[must_use]
pub fn service(full_name: &str, named: Option<&str>, ips: &[IpAddr], port: u16) -> Vec<FoundSeed> {
    sources::resolved(full_name, named, ips, port)
}

/// A list of servers, of a file or a registry.
#[must_use]
pub fn seed_list(text: &str) -> Option<Vec<FoundSeed>> {
    sources::listed(text)
}

/// An answer by HTTP: status and body.
#[must_use]
pub fn http_answer(answer: &[u8]) -> Option<(u16, String)> {
    let response = read_response(answer, &Method::GET, answer.len()).ok()?;
    Some((response.status.as_u16(), response.text().into_owned()))
}

/// The location of the router's description, from an answer to UPnP's search.
#[cfg(feature = "portmap")]
#[must_use]
pub fn upnp_location(answer: &str) -> Option<(SocketAddr, String)> {
    portmap::upnp_location(answer)
}

/// The service that a description from this address names: what it is called, and where it is controlled.
#[cfg(feature = "portmap")]
#[must_use]
pub fn upnp_service(description: &str, from: SocketAddr) -> Option<(String, SocketAddr, String)> {
    portmap::upnp_service(description, from)
}

/// The address in an answer to GetExternalIPAddress.
#[cfg(feature = "portmap")]
#[must_use]
pub fn upnp_external(answer: &str) -> Option<IpAddr> {
    portmap::upnp_external(answer)
}

/// Notes what a router's datagram shows.
#[cfg(feature = "portmap")]
pub fn router_answer(found: &mut PortMapping, answer: &[u8]) {
    portmap::note(found, answer);
}

/// A message of the application as it is sent.
#[must_use]
pub fn plain(message: Bytes) -> Bytes {
    mark::plain(message)
}

/// A connection's datagram: the number of its flow, if it belongs to one, and its content.
#[must_use]
pub fn datagram(bytes: Bytes) -> (Option<u8>, Bytes) {
    let (owner, rest) = mark::read(bytes);
    (Some(owner).filter(|number| *number != APPLICATION), rest)
}

/// Puts a flow's packets together.
#[cfg(feature = "webrtc")]
#[derive(Debug, Default)]
pub struct Packets(crate::quic::datagrams::packets::Assembler);

#[cfg(feature = "webrtc")]
impl Packets {
    /// The datagrams of a packet.
    #[must_use]
    pub fn parts(flow: u8, number: u32, packet: &[u8], room: usize) -> Option<Vec<Bytes>> {
        crate::quic::datagrams::packets::parts(flow, number, packet, room)
    }

    /// Takes a part; gives the packet that it completes.
    pub fn take(&mut self, part: Bytes) -> Option<Bytes> {
        self.0.take(part)
    }
}
