//! A member's addresses, the results of testing them, and the behavior of its NAT.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::{MAX_HOST_CANDIDATES, MAX_MAPPED_CANDIDATES};
use meetpoint_proto::{Allocator, Filtering, Mapping, NatBehavior, SeedName};

use crate::state::Rewrite;

/// The addresses at which a member may be reachable, apart from relayed ones.
///
/// A public address that the node reports only counts if the server has observed the node at that
/// IP address. A test result belongs to one address, and is discarded together with it.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    /// At most one address per family. Public addresses come first, and then the newest.
    observed: Vec<TestedAddr>,
    /// How the observed addresses were found, for IPv4 and for IPv6.
    observations: [Observation; 2],
    /// The unconfirmed address that is used for introductions until the first observation.
    claimed: Option<Box<SocketAddr>>,
    /// The addresses that a router has mapped, as the node reports them.
    mapped: Vec<TestedAddr>,
    hosts: Box<[SocketAddr]>,
    /// The public IP addresses that the node has reported as its own, including unobserved ones.
    own_public: Box<[IpAddr]>,
    /// Whether the node has reported a NAT between itself and the server's private network.
    has_local_nat: bool,
    behavior: Option<NatBehavior>,
    observing_seed: Option<Box<SeedName>>,
    rewrite: Option<Box<Rewrite>>,
}

/// How an observed address was found, from the least to the most reliable.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Observation {
    /// The address is not public.
    #[default]
    Private,
    /// The node is behind the server's own NAT, which is presumed to preserve its port.
    Presumed,
    /// A linked seed has seen a public address.
    BySeed,
    /// This server has seen a public address.
    ByServer,
}

/// The result of the last dial-back to an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TestResult {
    /// No dial-back has completed yet.
    Untested,
    /// No conclusive dial-back could be sent.
    Inconclusive,
    /// The dial-back did not arrive.
    Failed,
    /// The dial-back arrived, which proves that anyone can reach the address.
    Passed,
}

/// Describes an observation that has changed a member's address.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AddressChange {
    /// Whether this is the first observation in its family, or the first of a more reliable kind.
    pub(crate) is_first: bool,
    /// Whether the address replaces another one.
    pub(crate) is_replacement: bool,
    /// Whether the member had already claimed the address.
    pub(crate) was_claimed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TestedAddr {
    addr: SocketAddr,
    result: TestResult,
}

impl Addresses {
    pub(crate) fn observed(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.observed.iter().map(|known| known.addr)
    }

    /// Returns the observed addresses, or the claimed address if there are none yet.
    pub(crate) fn observed_or_claimed(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.observed().chain(self.claimed.as_deref().copied())
    }

    pub(crate) fn is_observed(&self) -> bool {
        !self.observed.is_empty()
    }

    pub(crate) fn has_observed(&self, ip: IpAddr) -> bool {
        self.observed().any(|addr| addr.ip() == ip)
    }

    /// Records an observation. Returns `None` if the address is already known, or if there is a
    /// more reliable observation in its family.
    pub(crate) fn observe(&mut self, source: SocketAddr, strength: Observation) -> Option<AddressChange> {
        let family = usize::from(source.is_ipv6());
        let previous_addr = self.observed().find(|known| known.is_ipv4() == source.is_ipv4());
        let previous_strength = previous_addr.map(|_| self.observations[family]);

        // A seed may update the port even if the existing observation is more reliable. The node
        // may have lost UDP connectivity to this server, in which case only a seed can detect that
        // the NAT has assigned a new port.
        let is_port_update =
            strength == Observation::BySeed && previous_addr.is_some_and(|known| known.ip() == source.ip());
        if Some(strength) < previous_strength && !is_port_update {
            return None;
        }

        self.observations[family] = previous_strength.map_or(strength, |previous| previous.max(strength));
        if previous_addr == Some(source) {
            return None;
        }

        self.observed.retain(|known| known.addr.is_ipv4() != source.is_ipv4());
        self.observed.reserve_exact(1);
        self.observed.insert(0, TestedAddr { addr: source, result: TestResult::Untested });
        self.observed.sort_by_key(|known| !addr::is_public(known.addr.ip()));

        // Another node may take over an IP address at which this one is no longer observed.
        for mapped in &mut self.mapped {
            if !self.observed.iter().any(|known| known.addr.ip() == mapped.addr.ip()) {
                mapped.result = TestResult::Untested;
            }
        }

        Some(AddressChange {
            // Seeds and this server count as equally reliable here.
            is_first: previous_strength < Some(strength.min(Observation::BySeed)),
            is_replacement: previous_addr.is_some(),
            was_claimed: self.claimed.take().is_some_and(|claimed| *claimed == source),
        })
    }

    pub(crate) fn clear_observed(&mut self) {
        self.observed.clear();
    }

    /// Accepts a claimed address and returns `true`, unless the member already has an address.
    pub(crate) fn claim(&mut self, source: SocketAddr) -> bool {
        if self.observed_or_claimed().next().is_some() {
            return false;
        }

        self.claimed = Some(Box::new(source));
        true
    }

    pub(crate) fn drop_claim(&mut self) {
        self.claimed = None;
    }

    /// Returns the node's own addresses.
    pub(crate) fn hosts(&self) -> &[SocketAddr] {
        &self.hosts
    }

    pub(crate) fn has_local_nat(&self) -> bool {
        self.has_local_nat
    }

    /// Records that a NAT on the private network, and not a proxy, changes the node's address.
    pub(crate) fn note_local_nat(&mut self) {
        self.has_local_nat = true;
        self.rewrite.take_if(|rewrite| rewrite.seed.is_none() && !addr::is_public(rewrite.proxy));
    }

    /// Returns whether the node has reported any address of its own.
    pub(crate) fn has_own(&self) -> bool {
        !self.hosts.is_empty() || !self.own_public.is_empty()
    }

    /// Returns whether the node has reported a public IPv6 address, even if it was not observed.
    pub(crate) fn has_ipv6(&self) -> bool {
        self.own_public.iter().any(IpAddr::is_ipv6)
    }

    /// Replaces the node's own addresses. A public one is dropped unless its IP was observed.
    pub(crate) fn set_hosts(&mut self, hosts: Vec<SocketAddr>) {
        let public = hosts.iter().map(|host| host.ip().to_canonical()).filter(|ip| addr::is_public(*ip));
        self.own_public = public.take(MAX_HOST_CANDIDATES).collect();

        let is_valid = |addr: &SocketAddr| {
            addr.port() != 0
                && match addr::classify(addr.ip()) {
                    AddressClass::Loopback | AddressClass::Private => true,
                    AddressClass::Public => self.has_observed(addr.ip()),
                    AddressClass::Special => false,
                }
        };
        self.hosts = hosts.into_iter().map(addr::unmap).filter(is_valid).take(MAX_HOST_CANDIDATES).collect();
    }

    /// Returns the port-mapped addresses whose IP address was observed.
    pub(crate) fn mapped(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.mapped.iter().map(|known| known.addr).filter(|addr| self.has_observed(addr.ip()))
    }

    /// Replaces the port-mapped addresses, and keeps the test results of those that remain. Returns
    /// whether they have changed.
    pub(crate) fn set_mapped(&mut self, reported: Vec<SocketAddr>) -> bool {
        let with_result = |addr: SocketAddr| {
            let known = self.mapped.iter().find(|known| known.addr == addr).copied();
            known.unwrap_or(TestedAddr { addr, result: TestResult::Untested })
        };
        let valid = reported.into_iter().map(addr::unmap).filter(|addr| addr.port() != 0);
        let mapped: Vec<TestedAddr> = valid.take(MAX_MAPPED_CANDIDATES).map(with_result).collect();

        let has_changed = mapped != self.mapped;
        self.mapped = mapped;
        has_changed
    }

    /// Returns the first address with this test result. Observed addresses precede mapped ones.
    pub(crate) fn first_with(&self, result: TestResult) -> Option<SocketAddr> {
        let mapped = self.mapped.iter().filter(|known| self.has_observed(known.addr.ip()));
        self.observed.iter().chain(mapped).find(|known| known.result == result).map(|known| known.addr)
    }

    /// Returns whether one of the current addresses is proven to be reachable.
    pub(crate) fn has_proof(&self) -> bool {
        self.first_with(TestResult::Passed).is_some()
    }

    /// Returns a proven address, or else one that only a firewall can make unreachable: a mapped
    /// address, or a public address of the node itself.
    pub(crate) fn likely_reachable(&self) -> Option<SocketAddr> {
        let is_own = |addr: &SocketAddr| addr::is_public(addr.ip()) && self.own_public.contains(&addr.ip());

        self.first_with(TestResult::Passed)
            .or_else(|| self.mapped().next())
            .or_else(|| self.observed().find(is_own))
    }

    /// Returns whether `addr` is a current address that is not yet proven to be reachable.
    pub(crate) fn is_unproven(&self, addr: SocketAddr) -> bool {
        let mut all = self.observed.iter().chain(&self.mapped);
        self.has_observed(addr.ip())
            && all.any(|known| known.addr == addr && known.result != TestResult::Passed)
    }

    /// Records the result of a dial-back, provided that the member still has the address.
    pub(crate) fn record_test(&mut self, addr: SocketAddr, result: TestResult) {
        for known in self.observed.iter_mut().chain(&mut self.mapped) {
            if known.addr == addr {
                known.result = result;
            }
        }
    }

    pub(crate) fn reset_tests(&mut self) {
        for known in self.observed.iter_mut().chain(&mut self.mapped) {
            known.result = TestResult::Untested;
        }
    }

    /// Returns the NAT behavior that the node has reported.
    pub(crate) fn reported_behavior(&self) -> Option<NatBehavior> {
        self.behavior
    }

    /// Returns the NAT behavior that introductions rely on.
    ///
    /// A node cannot measure a NAT that it shares with the server. That NAT is assumed to be the
    /// most demanding kind that still preserves ports, which is what a Docker host is.
    pub(crate) fn behavior(&self) -> Option<NatBehavior> {
        let is_presumed =
            self.observations[0] == Observation::Presumed && self.observed().any(|addr| addr.is_ipv4());
        let is_conclusive =
            |nat: NatBehavior| nat.udp_blocked || nat.mapping.is_some_and(Mapping::is_symmetric);
        if !is_presumed || self.behavior.is_some_and(is_conclusive) {
            return self.behavior;
        }

        Some(NatBehavior {
            filtering: Some(Filtering::AddressAndPortDependent),
            allocator: Some(Allocator::Preserving),
            early_inbound: Some(true),
            ..NatBehavior::default()
        })
    }

    /// Returns whether the node has reported that it gets no STUN responses.
    pub(crate) fn is_udp_blocked(&self) -> bool {
        self.behavior.is_some_and(|behavior| behavior.udp_blocked)
    }

    /// Stores the reported NAT behavior and returns the previous report.
    pub(crate) fn replace_behavior(&mut self, behavior: NatBehavior) -> Option<NatBehavior> {
        self.behavior.replace(behavior)
    }

    /// Returns the reported NAT behavior, unless the member has measured a proxy instead of its
    /// NAT.
    pub(crate) fn credible_behavior(&self) -> Option<NatBehavior> {
        let is_hidden = |rewrite: &Rewrite| !self.is_observed() || self.has_observed(rewrite.proxy);
        if self.rewrite().is_some_and(is_hidden) { None } else { self.behavior }
    }

    /// Returns whether this member may be given a peer's claimed address.
    ///
    /// If early inbound packets disturb this member's NAT, the peer only sends to it after its own
    /// address has been observed.
    pub(crate) fn accepts_claims(&self) -> bool {
        self.behavior().is_none_or(|behavior| behavior.early_inbound != Some(true))
    }

    /// Returns the seed that last observed a public IPv4 address, or `None` if the server did.
    pub(crate) fn observing_seed(&self) -> Option<&SeedName> {
        self.observing_seed.as_deref()
    }

    /// Returns the last STUN request that appears to have passed through a proxy.
    pub(crate) fn rewrite(&self) -> Option<&Rewrite> {
        self.rewrite.as_deref()
    }

    /// Records a STUN request that appears to have passed through a proxy. Returns whether it is
    /// the first.
    pub(crate) fn note_rewritten_request(&mut self, rewrite: Rewrite) -> bool {
        self.rewrite.replace(Box::new(rewrite)).is_none()
    }

    /// Records a STUN request that arrived with a public source address. If it `disproves_proxy`,
    /// the last rewritten request is forgotten.
    pub(crate) fn note_intact_request(
        &mut self,
        seed: Option<SeedName>,
        source: IpAddr,
        disproves_proxy: bool,
    ) {
        if disproves_proxy {
            self.rewrite = None;
        }
        if source.is_ipv4() {
            self.observing_seed = seed.map(Box::new);
        }
    }
}
