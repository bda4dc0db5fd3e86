//! Selects the ports for a new allocation and tracks the allocation until the I/O layer has opened
//! its sockets.
//!
//! The Allocate response is deferred until all sockets are open. If another process is using a
//! port, the next one is tried, and so on until there are no candidates left. The number of
//! attempts per call is limited so that other clients' packets are not delayed.

use std::time::{Duration, Instant};

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng;

use crate::holder::Holder;
use crate::relay::allocation::Allocation;
use crate::relay::port_pool::Parity;
use crate::relay::quota::Quota;
use crate::relay::slab::Key;
use crate::relay::table::{AllocationTable, Reservation};
use crate::relay::{Family, RelayId};
use crate::response::TurnError;

/// How long the shell may take to open the sockets. It takes microseconds for each, and after this time the client has
/// given up.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Ports that are tried for an allocation before the packets of others are handled.
const MAX_ATTEMPTS_PER_CALL: u32 = 8;
/// The most evictions for one allocation. One may not be enough: another client can take the port, or its parity is wrong.
const MAX_EVICTIONS: u8 = 4;
/// How long a reserved port waits for its client (RFC 8656, section 7.2: at least 30 seconds).
const RESERVATION_LIFETIME: Duration = Duration::from_secs(30);

/// The step that an allocation waits for before its Allocate gets a response.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Opening {
    /// The shell opens its sockets.
    Sockets(OpeningSockets),
    /// Another shard hands over the port that the client reserved.
    Claim,
}

/// The state of an allocation that waits for the shell to open its sockets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpeningSockets {
    /// Sockets that are not open yet. If 0, the next attempt waits for the allocation's timer.
    waiting: u8,
    /// Attempts that failed.
    failed: u32,
    evictions: u8,
    wanted: WantedPorts,
    /// The port behind an even one, which is reserved once both are open.
    pub(super) spare: Option<RelayId>,
}

/// The ports that an allocation needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WantedPorts {
    /// By [`Family::index`].
    pub(crate) families: [bool; 2],
    pub(crate) parity: Parity,
}

impl AllocationTable {
    /// When an allocation ends whose sockets are not open.
    pub(super) fn opening_ends(now: Instant) -> Instant {
        now + OPEN_TIMEOUT
    }

    /// Takes free ports for a new allocation and has the shell open them.
    pub(super) fn open(
        &mut self,
        now: Instant,
        key: Key,
        wanted: WantedPorts,
        random: &mut ChaCha20Rng,
    ) -> Result<(), Quota> {
        let opening = OpeningSockets { waiting: 0, failed: 0, evictions: 0, wanted, spare: None };
        self.try_ports(now, key, opening, random)
    }

    fn try_ports(
        &mut self,
        now: Instant,
        key: Key,
        opening: OpeningSockets,
        random: &mut ChaCha20Rng,
    ) -> Result<(), Quota> {
        let wanted = opening.wanted;
        let now_ns = self.shared.nanos(now);
        let mut sockets = [None; 2];
        let mut spare = None;
        let mut address_error = None;
        let families = Family::BOTH.into_iter().filter(|family| wanted.families[family.index()]);
        for family in families {
            let ip = self.rules.relay_ip(family);
            let shared_port = self.select_shared_port(key, family, wanted.parity)?;
            match ip.and_then(|ip| self.ports.take(ip, wanted.parity, key, random, now_ns)) {
                Some((socket, next)) => {
                    if let Some(port) = shared_port {
                        self.share_ports([Some(socket), next], port);
                    }
                    sockets[family.index()] = Some(socket);
                    spare = spare.or(next);
                }
                None if ip.is_some() && self.wait_for_eviction(now, key, opening, Some(family)) => {
                    for id in sockets.into_iter().chain([spare]).flatten() {
                        self.ports.remove(id);
                    }
                    return Ok(());
                }
                None => address_error = Some((family, TurnError::InsufficientCapacity)),
            }
        }
        let mut waiting = 0;
        for id in sockets.into_iter().chain([spare]).flatten() {
            self.order_open(id);
            waiting += 1;
        }
        let allocation = self.slab.get_mut(key).ok_or(Quota::Ports)?;
        allocation.sockets = sockets;
        allocation.address_error = allocation.address_error.or(address_error);
        allocation.opening = Some(Opening::Sockets(OpeningSockets { waiting, spare, ..opening }));
        if waiting == 0 { Err(Quota::Ports) } else { Ok(()) }
    }

    /// Selects the shared port of a new allocation, if it needs one.
    fn select_shared_port(&self, key: Key, family: Family, parity: Parity) -> Result<Option<u16>, Quota> {
        match (&self.router, self.slab.get(key)) {
            (Some(router), Some(Allocation { holder: Holder::Other, .. })) => {
                router.select_port(family, parity, self.shard).map(Some).ok_or(Quota::SharedPorts)
            }
            _ => Ok(None),
        }
    }

    /// Assigns consecutive shared ports to an allocation's port and to the one that it reserves.
    fn share_ports(&mut self, ids: [Option<RelayId>; 2], first: u16) {
        for (id, shared_port) in ids.into_iter().flatten().zip(first..=u16::MAX) {
            if let (Some(router), Some(port)) = (&self.router, self.ports.get_mut(id)) {
                port.lease.tenancy = Some(router.add_tenant(port.lease.seen(), shared_port));
            }
        }
    }

    /// Pauses an allocation without sockets until an idle one has been evicted. False if none can be.
    fn wait_for_eviction(
        &mut self,
        now: Instant,
        key: Key,
        opening: OpeningSockets,
        family: Option<Family>,
    ) -> bool {
        let Some(allocation) = self.slab.get_mut(key) else { return false };
        let evictions = opening.evictions + 1;
        allocation.opening = Some(Opening::Sockets(OpeningSockets { evictions, ..opening }));
        evictions <= MAX_EVICTIONS && self.evict_oldest(now, family, Some(key))
    }

    /// No file descriptor was left for a socket. Returns its allocation if no other can be evicted.
    pub(super) fn out_of_descriptors(&mut self, now: Instant, id: RelayId) -> Option<Allocation> {
        let key = self.ports.get(id)?.owner?;
        let opening = self.abandon_attempt(key)?;
        if self.wait_for_eviction(now, key, opening, None) { None } else { self.remove(key) }
    }

    /// Closes the sockets of a failed attempt, and returns the state for the next one.
    fn abandon_attempt(&mut self, key: Key) -> Option<OpeningSockets> {
        let allocation = self.slab.get_mut(key)?;
        let Some(Opening::Sockets(opening)) = allocation.opening else { return None };
        let paused = OpeningSockets { waiting: 0, failed: opening.failed + 1, spare: None, ..opening };
        allocation.opening = Some(Opening::Sockets(paused));
        for id in std::mem::take(&mut allocation.sockets).into_iter().chain([opening.spare]).flatten() {
            self.close(id);
        }
        Some(paused)
    }

    /// Goes on with an allocation whose next attempt waited for its timer. Returns it if no port is left.
    pub(crate) fn try_again(
        &mut self,
        now: Instant,
        key: Key,
        random: &mut ChaCha20Rng,
    ) -> Option<Allocation> {
        let Some(Opening::Sockets(opening)) = self.slab.get(key)?.opening else { return None };
        let is_tried = self.try_ports(now, key, opening, random).is_ok();
        if is_tried { None } else { self.remove(key) }
    }

    /// True if the allocation's next attempt to open sockets waits for its timer.
    pub(super) fn waits_for_attempt(allocation: &Allocation) -> bool {
        matches!(allocation.opening, Some(Opening::Sockets(OpeningSockets { waiting: 0, .. })))
    }

    /// A socket is open. Returns its allocation if that was the last one it waited for.
    pub(crate) fn opened(&mut self, now: Instant, id: RelayId, random: &mut ChaCha20Rng) -> Option<Key> {
        let port = self.ports.get_mut(id).filter(|port| !port.is_open)?;
        port.is_open = true;
        let key = port.owner?;
        let Some(Opening::Sockets(opening)) = &mut self.slab.get_mut(key)?.opening else { return None };
        opening.waiting -= 1;
        if opening.waiting > 0 {
            return None;
        }
        let spare = opening.spare;
        self.activate(now, key);
        if let Some(spare) = spare {
            self.reserve(now, key, spare, random);
        }
        Some(key)
    }

    /// A socket could not be opened. If another program has its port, other ports are tried, for the allocation's other sockets
    /// too. Returns the allocation if retrying can't help.
    pub(crate) fn failed(
        &mut self,
        now: Instant,
        id: RelayId,
        is_port_taken: bool,
        random: &mut ChaCha20Rng,
    ) -> Option<Allocation> {
        let key = self.ports.get(id)?.owner?;
        let Some(Opening::Sockets(_)) = self.slab.get(key)?.opening else { return None };
        if !is_port_taken {
            return self.remove(key);
        }
        self.ports.get_mut(id)?.lease.set_aside();
        if self.abandon_attempt(key)?.failed.is_multiple_of(MAX_ATTEMPTS_PER_CALL) {
            self.set_due(key, now);
            return None;
        }
        self.try_again(now, key, random)
    }

    /// An allocation has its sockets: its lifetime begins.
    pub(super) fn activate(&mut self, now: Instant, key: Key) {
        let Some(allocation) = self.slab.get_mut(key) else { return };
        allocation.opening = None;
        allocation.expires = now + Duration::from_secs(allocation.lifetime_s.into());
        self.reschedule(key);
    }

    /// Reserves a port for the user of an allocation (RFC 8656, section 18.10). The token begins with the shard's number,
    /// since the client that redeems it may reach another shard.
    fn reserve(&mut self, now: Instant, key: Key, spare: RelayId, random: &mut ChaCha20Rng) {
        let Some(allocation) = self.slab.get_mut(key) else { return };
        let user: Box<str> = allocation.credential.user().into();
        let mut token = [0; 8];
        random.fill_bytes(&mut token);
        token[0] = self.shard.0;
        allocation.reservation_token = Some(token);
        if let Some(port) = self.ports.get_mut(spare) {
            port.owner = None;
        }
        let expires = now + RESERVATION_LIFETIME;
        self.add_reservation(token, Reservation { socket: spare, user, expires });
    }

    /// The port that was reserved under a token, if it was reserved for this user.
    pub(super) fn reserved(&self, token: [u8; 8], user: &str) -> Option<RelayId> {
        let reservation = self.reservations.get(&token)?;
        (*reservation.user == *user).then_some(reservation.socket)
    }

    /// Gives a reserved port to an allocation.
    pub(super) fn redeem(&mut self, token: [u8; 8], socket: RelayId, key: Key) {
        self.remove_reservation(token);
        let Some(port) = self.ports.get_mut(socket) else { return };
        port.owner = Some(key);
        let family = port.lease.family();
        if let Some(allocation) = self.slab.get_mut(key) {
            allocation.sockets[family.index()] = Some(socket);
        }
    }
}
