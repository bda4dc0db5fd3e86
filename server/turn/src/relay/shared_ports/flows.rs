//! Routes packets between tenants and peers outside the server.
//!
//! A *flow* is a peer's address together with a shared port. It belongs to one tenant, because the
//! peer could not distinguish two. If the flow on a tenant's own port is taken, an ICE agent sends
//! from another port, which the peer discovers as a peer-reflexive candidate (RFC 8445, section
//! 7.3.1.3). Any other client gets an error.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use super::RouteError;
use super::ice::{PacketKind, Session};
use super::tenants::Tenants;
use crate::relay::slab::Key;
use crate::relay::{Family, PERMISSION_LIFETIME, Quota};

/// An ICE agent that sends nothing for this long has lost the peer's consent (RFC 7675).
const ICE_LIFETIME: Duration = Duration::from_secs(30);
/// How long a flow must be silent before another tenant gets it. Otherwise, that tenant could
/// receive packets that are meant for the previous one.
const QUARANTINE: Duration = Duration::from_secs(5);
/// An ICE agent is expected to send its first check this soon after it requests a permission.
const FIRST_CHECK_DELAY: Duration = Duration::from_millis(700);
/// How long the peer has to respond before another allocation of the same call may try.
const FIRST_RESPONSE_DELAY: Duration = Duration::from_secs(3);
/// How long an allocation may be silent before another one of the same call replaces it. Agents
/// check the pair that they use at least every 6 seconds (RFC 7675, section 5.1).
const FAILOVER_DELAY: Duration = Duration::from_secs(7);
/// Expired flows are removed when a flow is added, but no more often than this.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// One permission covers 65,535 ports, so the flows of a tenant need their own limit.
const MAX_FLOWS_PER_TENANT: usize = 128;
/// This is 16 flows for each allocation of a relay with the default quotas.
const MAX_FLOWS: usize = 1 << 17;

const EXHAUSTED: RouteError = RouteError::Limit(Quota::SharedPorts);

struct Flow {
    owner: Key,
    /// The call that the flow belongs to, if the owner uses ICE.
    session: Option<Session>,
    /// The peer has shown that it takes part in that call.
    is_verified: bool,
    created: Instant,
    /// When the owner last requested the flow or sent a packet.
    refreshed: Instant,
    /// The time of the last packet in either direction. Until there is one, the flow is only a
    /// reservation.
    last_packet: Option<Instant>,
}

pub(super) struct Flows {
    ports: RangeInclusive<u16>,
    by_peer: BTreeMap<(SocketAddr, u16), Flow>,
    last_sweep: Option<Instant>,
}

impl Flow {
    const fn new(now: Instant, owner: Key, session: Option<Session>) -> Self {
        Self { owner, session, is_verified: false, created: now, refreshed: now, last_packet: None }
    }

    fn record_sent(&mut self, now: Instant, kind: PacketKind) {
        self.refreshed = now;
        self.last_packet = Some(now);
        match kind {
            PacketKind::Check(session) => self.session = Some(session),
            PacketKind::Response => self.is_verified = true,
            PacketKind::Data => {}
        }
    }

    /// Returns `true` if the flow must not be given to another tenant.
    fn is_held(&self, now: Instant, tenants: &Tenants) -> bool {
        let is_busy = self.last_packet.is_some_and(|last| now < last + QUARANTINE);
        if tenants.get(self.owner).is_none() {
            return is_busy && now < self.refreshed + PERMISSION_LIFETIME;
        }

        let lifetime = if self.session.is_some() { ICE_LIFETIME } else { PERMISSION_LIFETIME };
        is_busy || now < self.refreshed + lifetime
    }

    /// Returns `true` if the flow carries this call, or is about to.
    fn serves(&self, now: Instant, tenants: &Tenants, session: Session) -> bool {
        self.session == Some(session)
            && tenants.get(self.owner).is_some()
            && now < self.refreshed + FAILOVER_DELAY
            && (self.is_verified || now < self.created + FIRST_RESPONSE_DELAY)
    }
}

impl Flows {
    pub(super) const fn new(ports: RangeInclusive<u16>) -> Self {
        Self { ports, by_peer: BTreeMap::new(), last_sweep: None }
    }

    /// Handles a tenant's request for a permission or a channel.
    pub(super) fn request(
        &mut self,
        now: Instant,
        tenants: &mut Tenants,
        key: Key,
        peer: SocketAddr,
    ) -> Result<(), RouteError> {
        let port = tenants.get(key).ok_or(RouteError::NoRoute)?.port;
        if let Some((_, flow)) = self.owned_by(key, peer) {
            if flow.session.is_none() {
                flow.refreshed = now;
            }
            return Ok(());
        }

        // An ICE agent gets its port when it sends the first check.
        let is_ice_call = |flow: &Flow| {
            (flow.session.is_some() || tenants.uses_ice(flow.owner)) && flow.is_held(now, tenants)
        };
        if tenants.uses_ice(key) || self.of_peer(peer).any(is_ice_call) {
            self.port_for_ice(now, tenants, peer, port)?;
            return Ok(());
        }

        match self.held(now, tenants, peer, port) {
            None => self.insert(tenants, peer, port, Flow::new(now, key, None)),
            Some(flow) if flow.last_packet.is_none() && now < flow.created + FIRST_CHECK_DELAY => {
                Err(RouteError::Contested(flow.created + FIRST_CHECK_DELAY))
            }
            Some(_) => Err(EXHAUSTED),
        }
    }

    /// Returns the port from which a tenant's packet must be sent.
    pub(super) fn send(
        &mut self,
        now: Instant,
        tenants: &mut Tenants,
        key: Key,
        peer: SocketAddr,
        kind: PacketKind,
    ) -> Result<u16, RouteError> {
        let tenant = tenants.get(key).ok_or(RouteError::NoRoute)?;
        if let Some((port, flow)) = self.owned_by(key, peer)
            && flow.last_packet.is_some()
        {
            flow.record_sent(now, kind);
            return Ok(port);
        }

        let session = match kind {
            PacketKind::Check(session) => Some(session),
            PacketKind::Response | PacketKind::Data => tenant.sessions.last().copied(),
        };
        let port = match session {
            // A browser has an allocation for each TURN URL. If each of them got a flow, a single
            // call could take all ports to a media server.
            Some(session) if self.of_peer(peer).any(|flow| flow.serves(now, tenants, session)) => {
                return Err(RouteError::NoRoute);
            }
            Some(_) => self.port_for_ice(now, tenants, peer, tenant.port)?,
            None if self.held(now, tenants, peer, tenant.port).is_some_and(|flow| flow.owner != key) => {
                return Err(EXHAUSTED);
            }
            None => tenant.port,
        };

        let mut flow = Flow::new(now, key, session);
        flow.record_sent(now, kind);
        self.insert(tenants, peer, port, flow)?;
        Ok(port)
    }

    /// Returns the tenant that a peer's packet is meant for.
    pub(super) fn receive(
        &mut self,
        now: Instant,
        tenants: &Tenants,
        peer: SocketAddr,
        port: u16,
        kind: PacketKind,
    ) -> Option<Key> {
        let flow = self.by_peer.get_mut(&(peer, port));
        if let PacketKind::Check(session) = kind {
            let session = session.opposite();
            return match flow.filter(|flow| flow.last_packet.is_some()) {
                Some(flow) if tenants.has_session(flow.owner, session) => {
                    flow.is_verified = true;
                    Some(flow.owner)
                }
                Some(flow) if flow.is_held(now, tenants) => None,
                // A peer behind a symmetric NAT sends from a port that the client does not know.
                _ => tenants.find(Family::of(peer.ip()), port, Some(session)).next(),
            };
        }

        let flow = flow?;
        flow.is_verified |= kind == PacketKind::Response;
        if flow.session.is_some() && !flow.is_verified {
            return None;
        }

        flow.last_packet = Some(now);
        if flow.session.is_none() && tenants.get(flow.owner).is_some() {
            flow.refreshed = now;
        }
        Some(flow.owner)
    }

    /// Selects a port for an ICE agent, preferably its own. Reservations are ignored, because the
    /// other clients of an ICE peer are ICE agents too.
    fn port_for_ice(
        &self,
        now: Instant,
        tenants: &Tenants,
        peer: SocketAddr,
        own: u16,
    ) -> Result<u16, RouteError> {
        let is_free =
            |port: &u16| self.held(now, tenants, peer, *port).is_none_or(|flow| flow.last_packet.is_none());
        [own].into_iter().chain(self.ports.clone()).find(is_free).ok_or(EXHAUSTED)
    }

    fn held(&self, now: Instant, tenants: &Tenants, peer: SocketAddr, port: u16) -> Option<&Flow> {
        self.by_peer.get(&(peer, port)).filter(|flow| flow.is_held(now, tenants))
    }

    fn of_peer(&self, peer: SocketAddr) -> impl Iterator<Item = &Flow> {
        self.by_peer.range((peer, 0)..=(peer, u16::MAX)).map(|(_, flow)| flow)
    }

    fn owned_by(&mut self, key: Key, peer: SocketAddr) -> Option<(u16, &mut Flow)> {
        let mut flows = self.by_peer.range_mut((peer, 0)..).take_while(|((other, _), _)| *other == peer);
        flows.find(|(_, flow)| flow.owner == key).map(|((_, port), flow)| (*port, flow))
    }

    /// Adds a flow, replacing any other at the same address and port.
    fn insert(
        &mut self,
        tenants: &mut Tenants,
        peer: SocketAddr,
        port: u16,
        flow: Flow,
    ) -> Result<(), RouteError> {
        self.sweep(flow.created, tenants);
        if let Some(replaced) = self.by_peer.remove(&(peer, port)) {
            release(tenants, &replaced);
        }

        let owner = tenants.get_mut(flow.owner).ok_or(RouteError::NoRoute)?;
        if owner.flows >= MAX_FLOWS_PER_TENANT || self.by_peer.len() >= MAX_FLOWS {
            return Err(RouteError::Limit(Quota::Flows));
        }

        owner.flows += 1;
        self.by_peer.insert((peer, port), flow);
        Ok(())
    }

    fn sweep(&mut self, now: Instant, tenants: &mut Tenants) {
        if self.last_sweep.is_some_and(|last| now < last + SWEEP_INTERVAL) {
            return;
        }
        self.last_sweep = Some(now);

        self.by_peer.retain(|_, flow| {
            let is_held = flow.is_held(now, tenants);
            if !is_held {
                release(tenants, flow);
            }
            is_held
        });
    }
}

fn release(tenants: &mut Tenants, flow: &Flow) {
    if let Some(owner) = tenants.get_mut(flow.owner) {
        owner.flows -= 1;
    }
}
