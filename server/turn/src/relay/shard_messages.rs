//! Messages that the shards of a relay send to each other.
//!
//! A client can reserve a port with one Allocate request and claim it with a second (RFC 8656,
//! section 7.2). The second request comes from a different source port, so it often arrives at a
//! different shard. The receiving shard identifies the port's owner from the first byte of the
//! reservation token and sends that shard a *claim*. If both requests came from the same user, the
//! owner hands over the socket, and the receiving shard responds to the client.
//!
//! While the claim is pending, the allocation exists without a port and counts toward the client's
//! quotas. If the claim is rejected, or times out because a message was lost, the client gets
//! error 508.
//!
//! An allocation that moves to another shard with its client is handed over in the same way
//! ([`crate::relay::mobility`]).
//!
//! A message owns the port that it carries, so the port is freed if the message is dropped.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_stun::Payload;

use crate::five_tuple::FiveTuple;
use crate::holder::Holder;
use crate::io::Output;
use crate::relay::allocation::Allocation;
use crate::relay::mobility::{Follow, Moved};
use crate::relay::opening::Opening;
use crate::relay::port_pool::PortLease;
use crate::relay::ports::Port;
use crate::relay::quota::Denial;
use crate::relay::slab::Key;
use crate::relay::table::AllocationTable;
use crate::relay::{Relay, RelayId};
use crate::response::TurnError;
use crate::server::StunServer;
use crate::shared::ShardId;

/// A message from one shard to another. The shell carries it, in a queue of bounded length. If the queue is full, the message
/// may be dropped.
#[derive(Debug, PartialEq, Eq)]
pub struct ShardMessage(pub(crate) Message);

/// The content of a [`ShardMessage`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// A client of another shard claims the port that was reserved under a token.
    Claim { by: ShardId, claim: Key, token: [u8; 8], user: Box<str> },
    /// The port, for the shard that claimed it.
    Granted { claim: Key, lease: PortLease },
    /// There is no such reservation, or it is another user's.
    Refused { claim: Key },
    /// A client of another shard has a mobility ticket of this shard.
    Follow(Box<Follow>),
    /// The allocation stays here, for this reason.
    Stayed { follow: Box<Follow>, denial: Denial },
    /// The allocation, for the shard that its client has reached, with its first socket.
    Moved(Box<Moved>),
    /// The second socket of the allocation that is at this 5-tuple now.
    MovedToo { tuple: FiveTuple, lease: PortLease },
    /// Another shard needs the place of an idle allocation.
    Evict { victim: Key, by: ShardId, waiting: Option<Key> },
    /// The allocation that waited for an eviction can try again.
    Evicted { waiting: Key },
    /// A packet for a client of another shard, if the shell uses only outputs.
    Datagram(Box<Datagram>),
}

/// An owned copy of a [`Relay::ToShard`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Datagram {
    from: SocketAddr,
    holder: Holder,
    to: SocketAddr,
    payload: Payload,
}

impl ShardMessage {
    pub(crate) fn datagram(from: SocketAddr, holder: Holder, to: SocketAddr, payload: Payload) -> Self {
        Self(Message::Datagram(Box::new(Datagram { from, holder, to, payload })))
    }
}

impl StunServer {
    /// Takes a packet from a relayed address of another shard to one of this shard, as [`Relay::ToShard`] described it
    /// there. The sender's side was checked by the other shard.
    #[must_use = "the caller must send the returned packet"]
    pub fn from_shard<'a>(
        &mut self,
        now: Instant,
        from: SocketAddr,
        holder: Holder,
        to: SocketAddr,
        payload: &'a [u8],
    ) -> Option<Relay<'a>> {
        self.relay.as_mut()?.relay_between_clients(now, (from, holder), to, payload, &mut self.counters.relay)
    }

    /// Takes the socket that came with the message of an [`Output::HandOver`]. Returns the id for it, or `None` if it has to be
    /// closed because nobody waits for it any more.
    #[must_use = "the caller must register or close the socket"]
    pub fn adopt(&mut self, now: Instant, message: ShardMessage) -> Option<RelayId> {
        match message.0 {
            Message::Granted { claim, lease } => {
                let id = self.relay.as_mut()?.adopt(now, claim, lease)?;
                self.respond_to_allocate(claim);
                Some(id)
            }
            Message::Moved(moved) => self.take_in(now, *moved),
            Message::MovedToo { tuple, lease } => self.relay.as_mut()?.take_in_second(tuple, lease),
            Message::Claim { .. }
            | Message::Refused { .. }
            | Message::Follow(_)
            | Message::Stayed { .. }
            | Message::Evict { .. }
            | Message::Evicted { .. }
            | Message::Datagram(_) => None,
        }
    }

    /// Handles a message of another shard that came without a socket.
    pub(crate) fn shard_message(&mut self, now: Instant, message: ShardMessage) {
        match message.0 {
            Message::Claim { by, claim, token, user } => {
                let Some(relay) = &mut self.relay else { return };
                if !relay.hand_over_reserved(token, &user, by, claim) {
                    let message = ShardMessage(Message::Refused { claim });
                    self.push(Output::ToShard { shard: by, message });
                }
            }
            Message::Refused { claim } => {
                let refused = self.relay.as_mut().and_then(|relay| relay.give_up(claim));
                if let Some(allocation) = refused {
                    self.reject_allocate(&allocation, TurnError::InsufficientCapacity);
                }
            }
            Message::Datagram(datagram) => {
                let Datagram { from, holder, to, payload } = *datagram;
                if let Some(relay) = self.from_shard(now, from, holder, to, &payload) {
                    self.push_relay(&relay);
                }
            }
            Message::Evict { victim, by, waiting } => {
                let Some(relay) = &mut self.relay else { return };
                relay.evict(now, victim, by, waiting);
            }
            Message::Evicted { waiting } => {
                let Some(relay) = &mut self.relay else { return };
                relay.resume_opening(now, waiting);
            }
            Message::Follow(follow) => self.follow_from_shard(now, follow),
            Message::Stayed { follow, denial } => self.stayed(now, &follow, denial),
            // The socket is missing, so the message is dropped and the port is free again.
            Message::Granted { .. } | Message::Moved(_) | Message::MovedToo { .. } => {}
        }
    }
}

impl AllocationTable {
    /// Gives a reserved port to the shard that its user has reached. False if this user has reserved none under the token.
    fn hand_over_reserved(&mut self, token: [u8; 8], user: &str, to: ShardId, claim: Key) -> bool {
        let Some(id) = self.reserved(token, user) else { return false };
        self.remove_reservation(token);
        let Some(lease) = self.ports.remove(id) else { return false };
        lease.hand_to(to);
        self.hand_over(id, to, ShardMessage(Message::Granted { claim, lease }));
        true
    }

    /// Gives an allocation the port that it claimed.
    fn adopt(&mut self, now: Instant, claim: Key, lease: PortLease) -> Option<RelayId> {
        let allocation = self.slab.get_mut(claim)?;
        let Some(Opening::Claim) = allocation.opening else { return None };
        let family = lease.family();
        let id = self.ports.insert(Port { lease, owner: Some(claim), is_open: true });
        allocation.sockets[family.index()] = Some(id);
        self.activate(now, claim);
        Some(id)
    }

    /// Ends an allocation whose claim was refused.
    fn give_up(&mut self, claim: Key) -> Option<Allocation> {
        let is_waiting = matches!(self.slab.get(claim)?.opening, Some(Opening::Claim));
        if is_waiting { self.remove(claim) } else { None }
    }
}
