//! Manages a shard's relay sockets, one for each relayed address.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;

use meetpoint_turn::RelayId;
use tracing::debug;

use super::socket_types::SocketKind;
use super::system::{self, Receiver};

/// After this many reads without a burst, a socket is read one datagram at a time, which is cheaper.
const SPARSE_AFTER_READS: u32 = 32;
/// One in this many reads of such a socket still asks for a batch, to detect bursts.
const BATCH_EVERY_READS: u32 = 8;

/// A relay socket.
pub(super) struct RelaySocket {
    id: RelayId,
    pub(super) socket: Arc<UdpSocket>,
    is_ipv6: bool,
    reads_since_burst: u32,
    /// The socket's current setting. Linux has this option for a socket, not for a datagram.
    dont_fragment: bool,
}

impl RelaySocket {
    /// Calls `take` for some of the waiting datagrams. The poller reports the socket again if any are left.
    pub(super) fn receive(
        &mut self,
        receiver: &mut Receiver,
        take: impl FnMut(Option<IpAddr>, SocketAddr, &[u8]),
    ) -> io::Result<()> {
        let reads = self.reads_since_burst;
        let count = if reads < SPARSE_AFTER_READS || reads.is_multiple_of(BATCH_EVERY_READS) {
            receiver.receive(&self.socket, SocketKind { is_ipv6: self.is_ipv6, has_local: false }, take)?
        } else {
            receiver.receive_one(&self.socket, take)?
        };
        self.reads_since_burst = if count > 1 { 0 } else { reads.wrapping_add(1) };
        Ok(())
    }

    /// Sets whether datagrams may be fragmented (RFC 8656, sections 12 and 15).
    fn set_dont_fragment(&mut self, dont_fragment: bool) {
        if self.dont_fragment == dont_fragment {
            return;
        }
        match system::set_dont_fragment(&self.socket, self.is_ipv6, dont_fragment) {
            Ok(()) => self.dont_fragment = dont_fragment,
            Err(error) => debug!(%error, "failed to set DONT-FRAGMENT on a relay socket"),
        }
    }
}

/// All open relay sockets of a shard, each at its id's index.
pub(super) struct RelaySockets {
    slots: Vec<Option<RelaySocket>>,
    /// The sockets are those of shared ports, and allocations have none of their own.
    pub(super) are_shared: bool,
}

impl RelaySockets {
    pub(super) const fn new(are_shared: bool) -> Self {
        Self { slots: Vec::new(), are_shared }
    }

    /// Keeps a socket under this id.
    pub(super) fn insert(&mut self, id: RelayId, socket: Arc<UdpSocket>) {
        let is_ipv6 = socket.local_addr().is_ok_and(|addr| addr.is_ipv6());
        // Linux begins with path MTU discovery, which sets DF on small datagrams only.
        let mut relay = RelaySocket { id, socket, is_ipv6, reads_since_burst: 0, dont_fragment: true };
        relay.set_dont_fragment(false);
        // On a shared socket, the errors caused by one client would disturb all others.
        if !self.are_shared
            && let Err(error) = system::ask_for_errors(&relay.socket, is_ipv6)
        {
            debug!(%error, "failed to enable ICMP error reporting on relay socket");
        }
        let index = id.index();
        if self.slots.len() <= index {
            self.slots.resize_with(index + 1, || None);
        }
        self.slots[index] = Some(relay);
    }

    pub(super) fn take(&mut self, id: RelayId) -> Option<Arc<UdpSocket>> {
        let place = self.slots.get_mut(id.index())?;
        let relay = place.take_if(|relay| relay.id == id)?;
        Some(relay.socket)
    }

    pub(super) fn at(&mut self, index: usize) -> Option<(RelayId, &mut RelaySocket)> {
        let relay = self.slots.get_mut(index)?.as_mut()?;
        Some((relay.id, relay))
    }

    /// The socket, set to send with or without fragmentation.
    pub(super) fn ready_to_send(&mut self, index: u32, dont_fragment: bool) -> Option<&UdpSocket> {
        let relay = self.slots.get_mut(index as usize)?.as_mut()?;
        relay.set_dont_fragment(dont_fragment);
        Some(&relay.socket)
    }
}
