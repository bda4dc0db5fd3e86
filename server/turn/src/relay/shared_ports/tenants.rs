//! The allocations that use shared ports, indexed by port and by ICE session.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::ice::Session;
use crate::relay::Family;
use crate::relay::slab::{Key, Slab};

/// The number of ICE sessions that are remembered for a tenant. A client has several after an ICE
/// restart, or if it uses one allocation for several calls.
const MAX_SESSIONS: usize = 16;

const FIRST_KEY: Key = Key { index: 0, generation: 0 };
const LAST_KEY: Key = Key { index: u32::MAX, generation: u32::MAX };

/// An allocation on a shared port, in one address family.
pub(super) struct Tenant {
    pub(super) internal: SocketAddr,
    /// The port of the relayed address.
    pub(super) port: u16,
    /// The sessions of the checks that the client has sent, oldest first.
    pub(super) sessions: Vec<Session>,
    /// The shared ports that the client uses as peers.
    pub(super) links: BTreeMap<u16, Link>,
    /// The number of flows that the tenant owns.
    pub(super) flows: usize,
}

/// What a shared port stands for when a tenant uses it as a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    /// The client has requested this peer, but has no partner there yet.
    Requested,
    /// A packet was dropped because it could have been meant for several tenants.
    Ambiguous,
    Partner(Key),
}

/// How heavily a port is used.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PortLoad {
    pub(super) tenants: usize,
    /// The sequence number of the port's newest tenant.
    pub(super) last_added: u64,
}

/// A family's index and a port.
type PortId = (usize, u16);

#[derive(Default)]
pub(super) struct Tenants {
    slab: Slab<Tenant>,
    /// The tenants of each port by session. Those that have no session are listed under `None`.
    index: BTreeSet<(PortId, Option<Session>, Key)>,
    loads: BTreeMap<PortId, PortLoad>,
    added: u64,
}

impl Tenant {
    pub(super) fn family(&self) -> Family {
        Family::of(self.internal.ip())
    }

    fn port_id(&self) -> PortId {
        (self.family().index(), self.port)
    }
}

impl Tenants {
    pub(super) fn insert(&mut self, internal: SocketAddr, port: u16) -> Key {
        let tenant = Tenant { internal, port, sessions: Vec::new(), links: BTreeMap::new(), flows: 0 };
        let port = tenant.port_id();
        let key = self.slab.insert(tenant);
        self.index.insert((port, None, key));

        self.added += 1;
        let load = self.loads.entry(port).or_default();
        load.tenants += 1;
        load.last_added = self.added;
        key
    }

    pub(super) fn remove(&mut self, key: Key) {
        let Some(tenant) = self.slab.remove(key) else { return };
        let port = tenant.port_id();

        for session in tenant.sessions.into_iter().map(Some).chain([None]) {
            self.index.remove(&(port, session, key));
        }
        self.loads.entry(port).and_modify(|load| load.tenants -= 1);
    }

    pub(super) fn get(&self, key: Key) -> Option<&Tenant> {
        self.slab.get(key)
    }

    pub(super) fn get_mut(&mut self, key: Key) -> Option<&mut Tenant> {
        self.slab.get_mut(key)
    }

    pub(super) fn load(&self, family: Family, port: u16) -> PortLoad {
        self.loads.get(&(family.index(), port)).copied().unwrap_or_default()
    }

    /// Records the session of a check that a tenant has sent.
    pub(super) fn add_session(&mut self, key: Key, session: Session) {
        let Some(tenant) = self.slab.get_mut(key) else { return };
        let port = tenant.port_id();
        if !self.index.insert((port, Some(session), key)) {
            return;
        }

        self.index.remove(&(port, None, key));
        if tenant.sessions.len() == MAX_SESSIONS {
            self.index.remove(&(port, Some(tenant.sessions.remove(0)), key));
        }
        tenant.sessions.push(session);
    }

    pub(super) fn uses_ice(&self, key: Key) -> bool {
        self.get(key).is_some_and(|tenant| !tenant.sessions.is_empty())
    }

    pub(super) fn has_session(&self, key: Key, session: Session) -> bool {
        self.get(key).is_some_and(|tenant| tenant.sessions.contains(&session))
    }

    /// Returns the tenants of a port that have this session, or for `None`, that have no session.
    pub(super) fn find(
        &self,
        family: Family,
        port: u16,
        session: Option<Session>,
    ) -> impl Iterator<Item = Key> {
        let port = (family.index(), port);
        self.index.range((port, session, FIRST_KEY)..=(port, session, LAST_KEY)).map(|(.., key)| *key)
    }
}
