//! Sends and receives datagrams that another node forwards between this node and a peer
//! ([`crate::socket::forward`]).

use std::io;

use meetpoint_agent::Socket;
use meetpoint_proto::NodeId;
use meetpoint_proto::stun::is_stun;
use quinn::udp::Transmit;
use web_time::Instant;

use super::{Mux, count};
use crate::socket::demux::StunDatagram;
use crate::socket::forward::{self, ForwardHeader, HEADER_LEN};
use crate::socket::paths::{Route, Sources, SyntheticAddr};
use crate::socket::relay::wrap;

impl Mux {
    /// Sets whether this node forwards datagrams of its peers, and takes its own that others forward.
    pub(crate) fn set_forwarding(&self, is_on: bool) {
        self.forwarding.set(is_on);
    }

    /// Sends a datagram of the driver's through a carrier. It is lost if there is no direct path to the carrier.
    pub(crate) fn send_by(&self, carrier: &NodeId, to: SyntheticAddr, bytes: &[u8]) -> io::Result<()> {
        match self.paths.route_to(carrier) {
            Some(Route::Direct(remote)) => {
                self.send_to(remote, &[&ForwardHeader::To(to).header()[..], bytes].concat(), None)
            }
            Some(Route::Relayed(_) | Route::Forwarded { .. } | Route::DataChannel(_)) | None => {
                Err(io::ErrorKind::NotConnected.into())
            }
        }
    }

    /// Sends a batch of QUIC's datagrams through a carrier.
    pub(super) fn send_forwarded(
        &self,
        carrier: &NodeId,
        to: SyntheticAddr,
        transmit: &Transmit<'_>,
    ) -> io::Result<()> {
        let Some(Route::Direct(remote)) = self.paths.route_to(carrier) else {
            count(&self.counters.no_path, 1);
            return Ok(());
        };
        let segment = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        let contents = wrap(transmit.contents, segment, |_| ForwardHeader::To(to).header());
        let segment_size = transmit.segment_size.map(|size| size + HEADER_LEN);
        self.send_direct(remote, &Transmit { contents: &contents, segment_size, ..transmit.clone() })
    }

    /// Takes a forwarded datagram from a verified peer: one to a third peer, or one of a third peer to this node.
    pub(super) fn take_forwarded(
        &self,
        sources: &Sources<'_>,
        sender: SyntheticAddr,
        datagram: &[u8],
        received: Instant,
    ) {
        let carried = forward::read(datagram).filter(|_| self.forwarding.is_on());
        let (Some((third, bytes)), Some((carrier, _))) = (carried, sources.direct_addr(sender)) else {
            return count(&self.counters.stray, 1);
        };
        match third {
            ForwardHeader::To(peer) => {
                let remote = sources.direct_addr(peer).filter(|_| self.forwarding.take(received));
                let Some((_, remote)) = remote else { return count(&self.counters.no_path, 1) };
                let frame = [&ForwardHeader::From(sender).header()[..], bytes].concat();
                // A datagram that can't be sent is lost, as in any network.
                if self.send_to(remote, &frame, None).is_ok() {
                    count(&self.counters.carried, 1);
                }
            }
            ForwardHeader::From(peer) if is_stun(bytes) => {
                let (socket, source) = (Socket::Carrier(carrier), peer.socket_addr());
                self.pass_stun(StunDatagram { socket, source, bytes: bytes.into(), received });
            }
            ForwardHeader::From(peer) => match sources.peer_via_carrier(carrier, peer) {
                Some(peer) => {
                    count(&self.counters.quic, 1);
                    self.relayed.push(peer, bytes);
                }
                None => count(&self.counters.unverified, 1),
            },
        }
    }
}
