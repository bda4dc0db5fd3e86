//! Passes TURN messages and connectivity checks to and from the right allocation.

use std::net::SocketAddr;

use meetpoint_proto::addr;
use web_time::Instant;

use super::{RelayEvent, Relays};
use crate::api::{AllocationId, Base, CandidatePair, Socket};
use crate::env::Env;
use crate::stun::{Datagram, Method};

impl Relays {
    /// Returns the allocations that talk to the server at `source` over `socket`.
    pub(super) fn find(&self, socket: Socket, source: SocketAddr) -> Vec<AllocationId> {
        self.clients
            .values()
            .filter(|client| client.access().socket == socket && client.access().server == source)
            .map(|client| client.id)
            .collect()
    }

    /// Decodes a ChannelData message into its candidate pair and payload. Returns `None` unless the
    /// message came from this relay on a known channel.
    pub(crate) fn read_channel<'a>(
        &self,
        socket: Socket,
        source: SocketAddr,
        frame: &'a [u8],
    ) -> Option<(CandidatePair, &'a [u8])> {
        self.find(socket, source).into_iter().find_map(|id| {
            // Skip released allocations, because their successors reuse the channel numbers.
            let client = self.clients.get(&id).filter(|client| !client.is_ending())?;
            let (remote, data) = client.read_channel(frame)?;
            Some((CandidatePair { base: Base::Relay(id), remote }, data))
        })
    }

    /// Handles a TURN response or Data indication, ignoring messages from other senders.
    ///
    /// For a Data indication, returns the candidate pair and the peer's payload.
    pub(crate) fn handle<'a>(
        &mut self,
        now: Instant,
        env: &mut Env,
        (socket, source): (Socket, SocketAddr),
        datagram: &Datagram<'a>,
    ) -> Option<(CandidatePair, &'a [u8])> {
        for id in self.find(socket, source) {
            let Some(client) = self.clients.get(&id) else { continue };
            if datagram.method() == Some(Method::Turn) {
                if self.move_stalled_allocation(now, env, id, datagram)
                    || self.clients.get_mut(&id).is_some_and(|client| client.handle(env, now, datagram))
                {
                    self.process_client_events(now, env);
                    return None;
                }
            } else if let Some((remote, data)) = datagram.data()
                && client.can_reach(remote)
            {
                return Some((CandidatePair { base: Base::Relay(id), remote: addr::unmap(remote) }, data));
            } else if let Some((remote, limit)) = datagram.rate_limit()
                && client.can_reach(remote)
            {
                let pair = CandidatePair { base: Base::Relay(id), remote: addr::unmap(remote) };
                self.events.push_back(RelayEvent::RateLimited { pair, limit });
                return None;
            }
        }

        env.counters.unsolicited += 1;
        None
    }

    /// Sends a connectivity check, or a response to one, through an allocation.
    ///
    /// If the allocation no longer exists, the payload is dropped and the pair eventually times
    /// out.
    pub(crate) fn send(
        &mut self,
        now: Instant,
        env: &mut Env,
        id: AllocationId,
        to: SocketAddr,
        payload: &[u8],
    ) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.send(env, now, to, payload);
        }
    }

    /// Creates permissions for a peer's addresses.
    pub(crate) fn permit(&mut self, now: Instant, env: &mut Env, id: AllocationId, remotes: &[SocketAddr]) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.permit(env, now, remotes);
        }
    }
}
