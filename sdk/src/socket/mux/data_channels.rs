//! Carries QUIC packets and connectivity checks in WebRTC data channels.
//!
//! [`DataChannels`] has three implementations with the same functions. A page uses the browser's
//! `RTCPeerConnection`, a native node with the `browsers` feature uses its main socket, and any
//! other node has no channels. The agent decides when a channel is opened, used and closed.
#![cfg_attr(
    not(any(target_family = "wasm", feature = "browsers")),
    allow(dead_code, reason = "no channel is ever opened")
)]

use meetpoint_agent::Socket;
use meetpoint_agent::data_channel::{DataChannelEvent, DataChannelId};
use meetpoint_proto::NodeId;
use meetpoint_proto::stun::is_stun;
use tokio::sync::mpsc;

use super::{Mux, count};
use crate::clock;
use crate::socket::demux::StunDatagram;
use crate::socket::jumbo::BASE_PACKET_LEN;
use crate::socket::paths::{Sources, SyntheticAddr};

#[cfg(any(target_family = "wasm", test))]
mod bundles;
#[cfg(all(not(target_family = "wasm"), feature = "browsers"))]
mod native;
#[cfg(not(any(target_family = "wasm", feature = "browsers")))]
mod none;
#[cfg(target_family = "wasm")]
mod web;

#[cfg(all(not(target_family = "wasm"), feature = "browsers"))]
pub(crate) use native::DataChannels;
#[cfg(not(any(target_family = "wasm", feature = "browsers")))]
pub(crate) use none::DataChannels;
#[cfg(target_family = "wasm")]
pub(crate) use web::DataChannels;

/// The longest message other than a bundle. A sender splits longer packets into pieces.
const MAX_MESSAGE_LEN: usize = BASE_PACKET_LEN as usize;

/// An event of the data channel to a peer.
pub(crate) type Report = (NodeId, DataChannelId, DataChannelEvent);

/// Connects one data channel to the driver and to QUIC.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    pub(crate) id: DataChannelId,
    pub(crate) peer: NodeId,
    pub(crate) reports: mpsc::Sender<Report>,
}

impl Link {
    /// Reports an event to the driver, unless it has shut down.
    pub(crate) async fn report(&self, event: DataChannelEvent) {
        let _ = self.reports.send((self.peer, self.id, event)).await;
    }

    /// Queues a received message for the driver if it is a check, and otherwise for QUIC.
    fn deliver(&self, mux: &Mux, sources: &Sources<'_>, message: &[u8]) {
        let sender = SyntheticAddr::of(&self.peer);

        if message.is_empty() || message.len() > MAX_MESSAGE_LEN {
            count(&mux.counters.stray, 1);
        } else if is_stun(message) {
            count(&mux.counters.stun, 1);
            mux.pass_stun(StunDatagram {
                socket: Socket::DataChannel(self.id),
                source: sender.socket_addr(),
                bytes: message.into(),
                received: clock::now(),
            });
        } else if sources.is_data_channel_verified(self.id, sender) {
            count(&mux.counters.quic, 1);
            mux.relayed.push(sender, message);
        } else {
            count(&mux.counters.unverified, 1);
        }
    }
}

impl Mux {
    /// Returns the node's data channels.
    pub(crate) fn data_channels(&self) -> &DataChannels {
        &self.data_channels
    }
}
