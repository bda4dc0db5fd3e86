//! Sends the first packet of a QUIC handshake to an address that is not verified yet.
//!
//! An authenticated check from the peer usually arrives half a round trip before the response to
//! this node's own check. Starting the handshake at that point is a *head start*.
//!
//! The source of the check may be spoofed, so only a few Initial packets are sent there, and these
//! never contain application data. They are sent again once the peer has a verified path. This way,
//! nothing is delayed if the first copy was lost, or was dropped by a peer that does not
//! [buffer](super::early) it.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use meetpoint_agent::CandidatePair;
use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use quinn::udp::Transmit;

use super::Mux;
use super::early::is_initial;
use crate::socket::paths::{Route, SyntheticAddr};

/// The maximum number of peers that have a head start at the same time.
const MAX_PEERS: usize = 64;
/// The maximum number of packets in a head start. A handshake normally starts with one.
const MAX_PACKETS: usize = 2;
/// How long a head start lasts. This is the lifetime of a ticket.
const MAX_AGE: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct HeadStart {
    route: Route,
    since: Instant,
    packets: Vec<Box<[u8]>>,
}

/// The peers that currently have a head start.
#[derive(Debug, Default)]
pub(super) struct HeadStarts(Mutex<HashMap<SyntheticAddr, HeadStart>>);

impl Mux {
    /// Allows the first Initial packets for `peer` to be sent on `pair`. Returns `false` if the
    /// pair has no route, if the peer already has a head start, or if too many peers do.
    pub(crate) fn begin_head_start(&self, now: Instant, peer: &NodeId, pair: CandidatePair) -> bool {
        let Some(route) = self.paths.route_for(pair) else { return false };

        let mut all = self.head_starts.0.lock();
        all.retain(|_, start| now < start.since + MAX_AGE);

        let addr = SyntheticAddr::of(peer);
        if all.len() >= MAX_PEERS || all.contains_key(&addr) {
            return false;
        }

        all.insert(addr, HeadStart { route, since: now, packets: Vec::new() });
        true
    }

    /// Ends the head start of a peer that now has a path, and repeats its packets on that path.
    pub(crate) fn end_head_start(&self, peer: &NodeId) {
        let Some(start) = self.head_starts.0.lock().remove(&SyntheticAddr::of(peer)) else { return };
        let Some(route) = self.paths.route_to(peer) else { return };

        for packet in &start.packets {
            self.send_initial(route, packet);
        }
    }

    /// Handles a transmit for a peer that had no path. Returns `false` if it was not sent.
    pub(super) fn send_ahead(&self, transmit: &Transmit<'_>) -> bool {
        let packet = transmit.contents;
        let Some(addr) = SyntheticAddr::from_socket_addr(transmit.destination) else { return false };
        if !is_initial(packet) {
            return false;
        }

        let mut all = self.head_starts.0.lock();
        let route = match all.get_mut(&addr) {
            Some(start) if start.packets.len() < MAX_PACKETS && start.since.elapsed() < MAX_AGE => {
                start.packets.push(packet.into());
                Some(start.route)
            }
            Some(_) => None,
            // The head start may have ended since the caller looked for a path.
            None => self.paths.peer_at(transmit.destination).and_then(|peer| self.paths.route_to(&peer)),
        };
        drop(all);

        let Some(route) = route else { return false };
        self.send_initial(route, packet);
        true
    }

    fn send_initial(&self, route: Route, contents: &[u8]) {
        // The route determines the destination.
        let destination = self.local.socket_addr();
        let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip: None };

        // QUIC treats a failure like any other lost packet.
        let _ = self.send_by_route(route, &transmit);
    }
}
