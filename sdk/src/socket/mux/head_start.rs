//! Sends the first packets of a QUIC handshake on a route that is not verified yet.
//!
//! An authenticated check from the peer usually arrives half a round trip before the response to
//! this node's own check. Starting the handshake at that point is a *head start*. A node that uses
//! a stream to the relay starts even earlier, together with its first check, and its peer responds
//! as soon as that check has arrived.
//!
//! The source of a check may be spoofed, so only a few Initial packets are sent there, and these
//! never contain application data. They are sent again once the peer has a verified path. This way,
//! nothing is delayed if the first copy was lost, or was dropped by a peer that does not
//! [buffer](super::early) it.

use std::collections::HashMap;

use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use quinn::udp::Transmit;
use web_time::{Duration, Instant};

use super::Mux;
use super::early::is_initial;
use crate::clock;
use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::paths::{Route, SyntheticAddr};

/// The maximum number of peers that have a head start at the same time.
const MAX_PEERS: usize = 64;
/// The maximum number of packets in a head start. With a hybrid key share, the connecting side
/// needs two. The accepting side needs two more, for an acknowledgement and for its first data.
const MAX_PACKETS: usize = 4;
/// How long a head start lasts. This is the lifetime of a ticket.
const MAX_AGE: Duration = Duration::from_secs(10);

/// The reason to expect that a route leads to the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// The server has listed the address as one of the peer's candidates.
    Candidate,
    /// An authenticated check from the peer has arrived on the route.
    Check,
}

#[derive(Debug)]
struct HeadStart {
    route: Route,
    evidence: Evidence,
    since: Instant,
    /// Includes packets that are not Initials, because QUIC would take their loss for congestion.
    packets: Vec<Box<[u8]>>,
}

/// The peers that currently have a head start.
#[derive(Debug, Default)]
pub(super) struct HeadStarts(Mutex<HashMap<SyntheticAddr, HeadStart>>);

impl Mux {
    /// Allows the first Initial packets for `peer` to be sent on `route`. Returns `false` if the
    /// peer already has a head start, or if too many peers do.
    pub(crate) fn begin_head_start(
        &self,
        now: Instant,
        peer: &NodeId,
        route: Route,
        evidence: Evidence,
    ) -> bool {
        let mut all = self.head_starts.0.lock();
        all.retain(|_, start| now < start.since + MAX_AGE);

        let addr = SyntheticAddr::of(peer);
        if all.len() >= MAX_PEERS || all.contains_key(&addr) {
            return false;
        }

        all.insert(addr, HeadStart { route, evidence, since: now, packets: Vec::new() });
        true
    }

    /// Repeats a head start that only had a candidate, on the route of the peer's first check.
    pub(crate) fn confirm_head_start(&self, peer: &NodeId, route: Route) {
        let packets = match self.head_starts.0.lock().get_mut(&SyntheticAddr::of(peer)) {
            Some(start) if start.evidence == Evidence::Candidate && clock::since(start.since) < MAX_AGE => {
                start.route = route;
                start.evidence = Evidence::Check;
                start.packets.clone()
            }
            _ => return,
        };

        for packet in packets.iter().filter(|packet| is_initial(packet)) {
            self.send_packet(route, packet);
        }
    }

    /// Ends the head start of a peer that now has a path, and repeats its packets on that path.
    pub(crate) fn end_head_start(&self, peer: &NodeId) {
        let Some(start) = self.head_starts.0.lock().remove(&SyntheticAddr::of(peer)) else { return };
        let Some(route) = self.paths.route_to(peer) else { return };

        for packet in &start.packets {
            self.send_packet(route, packet);
        }
    }

    /// Handles a packet for a peer that had no path. Returns `false` if it was dropped.
    pub(super) fn send_ahead(&self, addr: SyntheticAddr, packet: &[u8]) -> bool {
        let mut all = self.head_starts.0.lock();
        let route = match all.get_mut(&addr) {
            Some(start) if start.has_room_for(packet) => {
                start.packets.push(packet.into());
                if !is_initial(packet) {
                    return true;
                }
                Some(start.route)
            }
            // The head start may have ended since the caller looked for a path.
            None if is_initial(packet) => {
                self.paths.peer_at(addr.socket_addr()).and_then(|peer| self.paths.route_to(&peer))
            }
            _ => None,
        };
        drop(all);

        let Some(route) = route else { return false };
        self.send_packet(route, packet);
        true
    }

    fn send_packet(&self, route: Route, contents: &[u8]) {
        // The route determines the destination.
        let destination = self.local.socket_addr();
        let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip: None };

        // QUIC treats a failure like any other lost packet.
        let _ = self.send_by_route(route, &transmit);
    }
}

impl HeadStart {
    /// A head start begins with an Initial, so that the peer's older connections cannot fill it.
    fn has_room_for(&self, packet: &[u8]) -> bool {
        let is_handshake = is_initial(packet) || !self.packets.is_empty();
        let fits = self.packets.len() < MAX_PACKETS && packet.len() <= BASE_PACKET_LEN.into();

        is_handshake && fits && clock::since(self.since) < MAX_AGE
    }
}
