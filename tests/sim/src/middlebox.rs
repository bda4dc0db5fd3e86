//! The middlebox between a site and the internet: a NAT, or a firewall in front of public addresses.
//!
//! The model is that of RFC 4787: a *mapping* gives an internal endpoint an external one, which may depend on the destination; a
//! *filter* admits packets from endpoints that were sent to, by address, by address and port, or from anybody. It adds behaviour
//! of carrier and Linux NATs: blocks of ports, a port that serves several destinations, and a mapping that an early packet moves.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use meetpoint_proto::{Filtering, Mapping};

use meetpoint_lab::rng::SeededRng;

/// RFC 4787, REQ-5: at least two minutes since the last packet from inside.
const MAPPING_LIFETIME: Duration = Duration::from_secs(120);
/// How long Linux remembers a packet that nothing answered.
const EARLY_LIFETIME: Duration = Duration::from_secs(30);
/// Ports of a carrier's block.
pub const BLOCK_SIZE: u16 = 1_024;
/// The bits that [`Ports::Rewritten`] flips in each port.
const REWRITE_MASK: u16 = 0x1515;
/// Lower ports are never allocated.
const FIRST_PORT: u16 = 1_024;

/// How external ports are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ports {
    /// The internal port if it is free, else the next one.
    Preserved,
    /// Another one that follows from the internal port.
    Rewritten,
    /// Consecutive ports, with this step.
    Sequential(u16),
    /// Any free one of [`BLOCK_SIZE`].
    Block {
        first: u16,
        /// One port serves several destinations at once.
        reused: bool,
    },
    /// Any free one.
    Random,
}

/// A kind of middlebox. A mapping of `None` is a firewall that translates nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MiddleboxKind {
    /// How the external endpoint is chosen.
    pub mapping: Mapping,
    /// The sources that are admitted.
    pub filtering: Filtering,
    /// How the external port is chosen.
    pub ports: Ports,
    /// A packet that comes in before its target has sent to its sender moves the target's next mapping
    /// towards that sender to another port.
    pub early_moves: bool,
    /// Hosts behind the middlebox reach each other by its external address.
    pub hairpin: bool,
}

impl MiddleboxKind {
    /// A kind with hairpinning, whose mappings early packets do not move.
    pub const fn new(mapping: Mapping, filtering: Filtering, ports: Ports) -> Self {
        Self { mapping, filtering, ports, early_moves: false, hairpin: true }
    }
}

/// The parts of a destination that a mapping depends on.
type DestinationKey = (Option<IpAddr>, Option<u16>);
const ANY: DestinationKey = (None, None);

/// An external endpoint, and the destination it serves if it serves one of several.
type Slot = (SocketAddr, DestinationKey);

/// An external endpoint in use.
#[derive(Debug)]
struct Binding {
    internal: SocketAddr,
    key: DestinationKey,
    /// When the endpoint last sent to each destination. Each entry expires separately.
    sent_to: BTreeMap<SocketAddr, Duration>,
    last_sent: Duration,
}

/// A model NAT or firewall with its mappings.
#[derive(Debug)]
pub struct Middlebox {
    kind: MiddleboxKind,
    /// The external address of a NAT; `None` for a firewall.
    public: Option<IpAddr>,
    mappings: BTreeMap<(SocketAddr, DestinationKey), SocketAddr>,
    bindings: BTreeMap<Slot, Binding>,
    /// Packets that came too early: when each source last sent to each external endpoint.
    early: BTreeMap<(SocketAddr, SocketAddr), Duration>,
    next_port: u16,
    /// The lifetime of a mapping without outgoing packets.
    lifetime: Duration,
    /// Added to ports that follow from the internal one.
    shift: u16,
}

impl Middlebox {
    pub fn new(kind: MiddleboxKind, public: IpAddr, next_port: u16) -> Self {
        let public = (kind.mapping != Mapping::None).then_some(public);
        let (mappings, bindings, early) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        Self { kind, public, mappings, bindings, early, next_port, lifetime: MAPPING_LIFETIME, shift: 0 }
    }

    /// Sets the lifetime of mappings from now on.
    pub fn remember_for(&mut self, lifetime: Duration) {
        self.lifetime = lifetime;
    }

    /// Forgets everything, and gives other ports from now on, however it chooses them.
    pub fn rebind(&mut self) {
        self.restart();
        self.shift += 1;
    }

    /// Forgets everything. Ports that are chosen in sequence or at random will be others.
    pub fn restart(&mut self) {
        self.mappings.clear();
        self.bindings.clear();
        self.early.clear();
    }

    /// The site gets another external address; a firewall has none.
    pub fn move_to(&mut self, public: IpAddr) {
        self.restart();
        self.public = self.public.map(|_| public);
    }

    /// The external address of a NAT.
    pub fn public(&self) -> Option<IpAddr> {
        self.public
    }

    /// Returns the number of entries that Linux would have for flows without a response.
    pub fn flow_count(&self, now: Duration) -> usize {
        let sent = self.bindings.values().flat_map(|binding| binding.sent_to.values());
        sent.chain(self.early.values()).filter(|at| now < **at + EARLY_LIFETIME).count()
    }

    /// Whether a packet from inside to its own external address comes back in.
    pub fn has_hairpin(&self) -> bool {
        self.kind.hairpin
    }

    /// Translates an outgoing packet, and returns the source that the internet sees. `None` if all ports are taken.
    pub fn outbound(
        &mut self,
        now: Duration,
        rng: &mut SeededRng,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<SocketAddr> {
        let usual = match self.kind.mapping {
            Mapping::None | Mapping::EndpointIndependent => ANY,
            Mapping::AddressDependent => (Some(to.ip()), None),
            Mapping::AddressAndPortDependent => (Some(to.ip()), Some(to.port())),
        };
        let own = (Some(to.ip()), Some(to.port()));
        // A mapping that an early packet has moved stays where it is.
        let key = if self.known(now, from, own).is_some() { own } else { usual };
        let known = self.known(now, from, key);
        let mut slot = match known {
            Some(slot) => slot,
            None => self.bind(now, rng, from, key, self.kind.ports)?,
        };
        if self.is_spoiled(now, slot, to) {
            slot = self.bind(now, rng, from, own, Ports::Random)?;
        }
        let binding = self.bindings.get_mut(&slot)?;
        binding.sent_to.insert(to, now);
        binding.last_sent = now;
        Some(slot.0)
    }

    /// A packet arrives at an external endpoint: the internal one, if it is let in.
    pub fn inbound(&mut self, now: Duration, from: SocketAddr, to: SocketAddr) -> Option<SocketAddr> {
        if self.public.is_none() && self.kind.filtering == Filtering::EndpointIndependent {
            return Some(to);
        }
        let of_port = self.bindings.range((to, ANY)..).take_while(|((external, _), _)| *external == to);
        let mut alive =
            of_port.map(|(_, binding)| binding).filter(|binding| binding.is_alive(now, self.lifetime));
        let passes = |binding: &&Binding| match self.kind.filtering {
            Filtering::EndpointIndependent => true,
            Filtering::AddressDependent => {
                binding.has_sent(now, self.lifetime, |sent| sent.ip() == from.ip())
            }
            Filtering::AddressAndPortDependent => binding.has_sent(now, self.lifetime, |sent| *sent == from),
        };
        let inside = alive.find(passes).map(|binding| binding.internal);
        if inside.is_none() && self.kind.early_moves {
            self.early.insert((to, from), now);
        }
        inside
    }

    /// The living mapping of an internal endpoint.
    fn known(&self, now: Duration, from: SocketAddr, key: DestinationKey) -> Option<Slot> {
        let external = *self.mappings.get(&(from, key))?;
        let slot = self.slot(external, key);
        self.bindings.get(&slot).is_some_and(|binding| binding.is_alive(now, self.lifetime)).then_some(slot)
    }

    fn slot(&self, external: SocketAddr, key: DestinationKey) -> Slot {
        let is_reused = matches!(self.kind.ports, Ports::Block { reused: true, .. });
        (external, if is_reused { key } else { ANY })
    }

    fn is_spoiled(&self, now: Duration, slot: Slot, to: SocketAddr) -> bool {
        let is_early = self.early.get(&(slot.0, to)).is_some_and(|at| now < *at + EARLY_LIFETIME);
        is_early
            && !self
                .bindings
                .get(&slot)
                .is_some_and(|binding| binding.has_sent(now, self.lifetime, |sent| *sent == to))
    }

    fn bind(
        &mut self,
        now: Duration,
        rng: &mut SeededRng,
        from: SocketAddr,
        key: DestinationKey,
        ports: Ports,
    ) -> Option<Slot> {
        let external = match self.public {
            None => from,
            Some(public) => self.free_port(now, rng, SocketAddr::new(public, from.port()), key, ports)?,
        };
        let slot = self.slot(external, key);
        if let Some(dead) = self.bindings.remove(&slot) {
            self.mappings.remove(&(dead.internal, dead.key));
        }
        self.mappings.insert((from, key), external);
        let binding = Binding { internal: from, key, sent_to: BTreeMap::new(), last_sent: now };
        self.bindings.insert(slot, binding);
        Some(slot)
    }

    fn free_port(
        &mut self,
        now: Duration,
        rng: &mut SeededRng,
        wanted: SocketAddr,
        key: DestinationKey,
        ports: Ports,
    ) -> Option<SocketAddr> {
        let next = |port: u16, step: u16| port.checked_add(step).unwrap_or(FIRST_PORT);
        let mut port = match ports {
            Ports::Preserved => wanted.port().wrapping_add(self.shift),
            Ports::Rewritten => (wanted.port() ^ REWRITE_MASK).wrapping_add(self.shift),
            Ports::Sequential(_) => self.next_port,
            Ports::Block { first, .. } => first + rng.below(BLOCK_SIZE.into()) as u16,
            Ports::Random => random_port(rng),
        };
        for _ in 0..=u16::MAX {
            let external = SocketAddr::new(wanted.ip(), port);
            let taken = self.bindings.get(&self.slot(external, key));
            if !taken.is_some_and(|binding| binding.is_alive(now, self.lifetime)) {
                if let Ports::Sequential(step) = ports {
                    self.next_port = next(port, step);
                }
                return Some(external);
            }
            port = match ports {
                Ports::Preserved | Ports::Rewritten => next(port, 1),
                Ports::Sequential(step) => next(port, step),
                Ports::Block { first, .. } if self.is_exhausted(now, first) => return None,
                Ports::Block { first, .. } => first + rng.below(BLOCK_SIZE.into()) as u16,
                Ports::Random => random_port(rng),
            };
        }
        None
    }

    /// Whether all ports are taken, in a block whose ports serve one destination each.
    fn is_exhausted(&self, now: Duration, first: u16) -> bool {
        let in_block = |port: u16| (first..first + BLOCK_SIZE).contains(&port);
        let alive = self
            .bindings
            .iter()
            .filter(|((at, _), binding)| in_block(at.port()) && binding.is_alive(now, self.lifetime));
        self.kind.ports == (Ports::Block { first, reused: false }) && alive.count() >= BLOCK_SIZE.into()
    }
}

impl Binding {
    fn is_alive(&self, now: Duration, lifetime: Duration) -> bool {
        now < self.last_sent + lifetime
    }

    fn has_sent(&self, now: Duration, lifetime: Duration, there: impl Fn(&SocketAddr) -> bool) -> bool {
        self.sent_to.iter().any(|(sent, at)| there(sent) && now < *at + lifetime)
    }
}

fn random_port(rng: &mut SeededRng) -> u16 {
    FIRST_PORT + rng.below(64_512) as u16
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    /// The model NATs must behave as their names say, or the other tests prove nothing.
    #[test]
    fn mapping_and_filtering_follow_rfc_4787() {
        use Filtering as F;
        use Mapping as M;
        let mappings = [M::None, M::EndpointIndependent, M::AddressDependent, M::AddressAndPortDependent];
        let filters = [F::EndpointIndependent, F::AddressDependent, F::AddressAndPortDependent];
        let (inside, first) = (addr("10.0.0.2:4000"), addr("20.0.0.1:1"));
        let (same_ip, other) = (addr("20.0.0.1:2"), addr("20.0.0.2:1"));
        for mapping in mappings {
            for filtering in filters {
                for ports in [Ports::Preserved, Ports::Sequential(1), Ports::Random] {
                    let kind = MiddleboxKind::new(mapping, filtering, ports);
                    let mut rng = SeededRng::new(7);
                    let mut middlebox = Middlebox::new(kind, "20.0.9.1".parse().unwrap(), 30_000);
                    let now = Duration::ZERO;
                    let external = middlebox.outbound(now, &mut rng, inside, first).unwrap();
                    let letting =
                        |middlebox: &mut Middlebox, from| middlebox.inbound(now, from, external).is_some();
                    assert!(letting(&mut middlebox, first), "{kind:?}");
                    assert_eq!(letting(&mut middlebox, same_ip), filtering != F::AddressAndPortDependent);
                    assert_eq!(letting(&mut middlebox, other), filtering == F::EndpointIndependent);
                    let to_same_ip = middlebox.outbound(now, &mut rng, inside, same_ip).unwrap();
                    let to_other = middlebox.outbound(now, &mut rng, inside, other).unwrap();
                    assert_eq!(to_same_ip == external, mapping != M::AddressAndPortDependent);
                    let keeps = matches!(mapping, M::None | M::EndpointIndependent);
                    assert_eq!(to_other == external, keeps);
                    assert_eq!(external == inside, mapping == M::None);
                }
            }
        }
    }

    #[test]
    fn a_mapping_ends_after_silence() {
        let kind =
            MiddleboxKind::new(Mapping::EndpointIndependent, Filtering::EndpointIndependent, Ports::Random);
        let mut rng = SeededRng::new(7);
        let mut middlebox = Middlebox::new(kind, "20.0.9.1".parse().unwrap(), 30_000);
        let (inside, to) = (addr("10.0.0.2:4000"), addr("20.0.0.1:1"));
        let external = middlebox.outbound(Duration::ZERO, &mut rng, inside, to).unwrap();
        assert!(middlebox.inbound(MAPPING_LIFETIME - Duration::from_millis(1), to, external).is_some());
        assert!(middlebox.inbound(MAPPING_LIFETIME, to, external).is_none());
        assert_ne!(middlebox.outbound(MAPPING_LIFETIME, &mut rng, inside, to), Some(external));
    }

    /// A plain Linux router: a packet that arrives too early moves the mapping towards its sender, and no other.
    #[test]
    fn an_early_packet_moves_the_mapping_towards_its_sender() {
        let strict = Filtering::AddressAndPortDependent;
        for early_moves in [false, true] {
            let kind = MiddleboxKind {
                early_moves,
                ..MiddleboxKind::new(Mapping::EndpointIndependent, strict, Ports::Preserved)
            };
            let (mut rng, now) = (SeededRng::new(7), Duration::ZERO);
            let mut middlebox = Middlebox::new(kind, "20.0.9.1".parse().unwrap(), 30_000);
            let inside = addr("10.0.0.2:4000");
            let (server, early, late) = (addr("20.0.0.1:1"), addr("20.0.0.2:1"), addr("20.0.0.3:1"));
            let mapped = middlebox.outbound(now, &mut rng, inside, server).unwrap();
            assert_eq!(middlebox.inbound(now, early, mapped), None);
            let moved = middlebox.outbound(now, &mut rng, inside, early).unwrap();
            assert_eq!(moved == mapped, !early_moves);
            assert_eq!(middlebox.outbound(now, &mut rng, inside, early), Some(moved), "it stays there");
            assert_eq!(middlebox.inbound(now, early, moved), Some(inside));
            assert_eq!(middlebox.outbound(now, &mut rng, inside, late), Some(mapped));
        }
    }

    /// Carriers' blocks: 1,024 ports, for all destinations together or for each.
    #[test]
    fn port_block_is_limited_to_its_size() {
        for reused in [false, true] {
            let ports = Ports::Block { first: 40_000, reused };
            let symmetric = Mapping::AddressAndPortDependent;
            let kind = MiddleboxKind::new(symmetric, Filtering::AddressAndPortDependent, ports);
            let (mut rng, now) = (SeededRng::new(7), Duration::ZERO);
            let mut middlebox = Middlebox::new(kind, "20.0.9.1".parse().unwrap(), 30_000);
            let mut seen = BTreeSet::new();
            let mut served = 0;
            for port in 1..=2_000 {
                let to = SocketAddr::from(([20, 0, 0, 1], port));
                let Some(external) = middlebox.outbound(now, &mut rng, addr("10.0.0.2:4000"), to) else {
                    break;
                };
                assert_eq!(middlebox.inbound(now, to, external), Some(addr("10.0.0.2:4000")));
                seen.insert(external.port());
                served += 1;
            }
            assert_eq!(served, if reused { 2_000 } else { usize::from(BLOCK_SIZE) });
            assert!(seen.iter().all(|port| (40_000..41_024).contains(port)));
        }
    }
}
