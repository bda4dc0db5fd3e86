//! Derives a NAT's behavior from the test results of one socket.

use std::net::SocketAddr;

use meetpoint_proto::{Allocator, Filtering, Mapping, NatBehavior, addr};

use super::{Discovery, Outcome, Test};
use crate::network::Network;

impl Discovery {
    /// Returns the behavior that the first socket suggests, and the number of fresh sockets that
    /// must confirm it.
    pub(super) fn evaluate(&self, network: &Network) -> (NatBehavior, usize) {
        let mapping = self.mapping(network);
        let mut found = NatBehavior { mapping, filtering: self.filtering(), ..NatBehavior::default() };
        let Some(baseline) = self.mapped(Test::Baseline) else { return (found, 0) };

        if mapping == Some(Mapping::None) {
            // This records that another port got through, although `filtering` cannot express it.
            if found.filtering.is_none() {
                found.early_inbound = self.early_inbound();
            }
            return (found, 0);
        }
        if addr::is_public(self.server.primary.ip()) && !addr::is_public(baseline.ip()) {
            // The tests have measured a port forwarder in front of the server.
            return (NatBehavior::default(), 0);
        }

        let has_one_address = self.mapped(Test::ToOtherIp).is_none();
        let is_early = self.early_inbound() == Some(true);
        let is_ambiguous = has_one_address && is_early;
        let is_stable = match mapping {
            Some(mapping) => !mapping.is_symmetric(),
            None => self.is_moved(Test::ToOtherPort) == Some(false),
        };
        if is_ambiguous {
            found.mapping = self.observed;
        } else if !is_stable {
            return (found, 0);
        }

        let preserves_port = Some(baseline.port()) == self.local_port;
        found.allocator = preserves_port.then_some(Allocator::Preserving);
        found.hairpin =
            self.outcomes.get(&Test::Hairpin).map(|outcome| matches!(outcome, Outcome::Mapped(_)));
        found.early_inbound = self.early_inbound();

        // A single pair of equal ports may be a coincidence, which is not rare in a small block.
        let may_be_coincidence = !preserves_port && (has_one_address || is_early);
        (found, usize::from(is_ambiguous) + usize::from(may_be_coincidence))
    }

    /// Returns the server's alternate port if early packets probably move this NAT's mappings.
    pub(crate) fn alternate_port_if_early(&self) -> Option<SocketAddr> {
        let is_likely =
            self.found.early_inbound == Some(true) && self.found.allocator == Some(Allocator::Preserving);
        if is_likely { self.target(Test::ToOtherPort) } else { None }
    }

    pub(super) fn filtering(&self) -> Option<Filtering> {
        match (self.outcomes.get(&Test::FromOtherIp), self.outcomes.get(&Test::FromOtherPort)) {
            (Some(Outcome::Mapped(_)), _) => Some(Filtering::EndpointIndependent),
            (Some(Outcome::Silent), Some(Outcome::Mapped(_))) => Some(Filtering::AddressDependent),
            // Not even another port of an address that was sent to gets in.
            (_, Some(Outcome::Silent)) => Some(Filtering::AddressAndPortDependent),
            _ => None,
        }
    }

    pub(super) fn mapping(&self, network: &Network) -> Option<Mapping> {
        let primary = self.mapped(Test::Baseline)?;
        if network.has_ip(primary.ip()) {
            return Some(Mapping::None);
        }
        let other_ip = self.mapped(Test::ToOtherIp);
        let other_both = self.mapped(Test::ToOtherBoth);
        let other_port = self.mapped(Test::ToOtherPort);
        match (other_ip, other_both, other_port) {
            (Some(ip), _, _) if ip == primary && self.early_inbound() == Some(true) => {
                Some(Mapping::EndpointIndependent)
            }
            (_, _, Some(port)) if port != primary => Some(Mapping::AddressAndPortDependent),
            (Some(ip), Some(both), _) if ip != both => Some(Mapping::AddressAndPortDependent),
            (Some(ip), _, _) if ip == primary => Some(Mapping::EndpointIndependent),
            (Some(_), Some(_), _) | (Some(_), None, Some(_)) => Some(Mapping::AddressDependent),
            (None, _, Some(_)) => self.observed,
            (Some(_), None, None) | (None, ..) => None,
        }
    }

    /// Returns whether the mappings differ for exactly those addresses that sent a response which
    /// the NAT dropped during the filtering tests.
    fn early_inbound(&self) -> Option<bool> {
        let has_one_address = self.mapped(Test::ToOtherIp).is_none();

        match self.filtering() {
            None => self.accepts_other_port().then_some(false),
            Some(Filtering::EndpointIndependent) => Some(false),
            Some(Filtering::AddressDependent) => self.is_moved(Test::ToOtherBoth),
            Some(Filtering::AddressAndPortDependent) if has_one_address => self.is_moved(Test::ToOtherPort),
            Some(Filtering::AddressAndPortDependent) => Some(
                self.is_moved(Test::ToOtherBoth)?
                    && self.is_moved(Test::ToOtherPort)?
                    && !self.is_moved(Test::ToOtherIp)?,
            ),
        }
    }

    /// Returns whether a response from the server's other port has arrived via the internet. A
    /// response from the node's own site bypasses the filter that peers encounter.
    fn accepts_other_port(&self) -> bool {
        self.mapped(Test::FromOtherPort)
            .is_some_and(|mapped| addr::is_public(mapped.ip()) && mapped.ip() != self.server.primary.ip())
    }

    /// Returns whether a test found another mapping than the one toward the primary address.
    pub(super) fn is_moved(&self, test: Test) -> Option<bool> {
        Some(self.mapped(test)? != self.mapped(Test::Baseline)?)
    }
}
