//! Estimates the number of NATs between the node and the internet by tracing the route.
//!
//! A router that drops a datagram because its TTL has expired sends an ICMP error (RFC 792) from
//! the interface facing the sender. The error's source address reveals which network that interface
//! is on. Each router with a private address is a potential NAT. The first router with a public
//! address is assumed to be beyond the last NAT.
//!
//! The result is usually an upper bound, since a router with a private address might not be a NAT
//! at all. It can also be too low if an ISP assigns public addresses to routers behind its own NAT.
//! If a router responds from the node's external address, it is definitely the last NAT. Without
//! such a response, the count is reported as unknown if any router before the first public one
//! fails to respond.
//!
//! The probes are STUN Binding requests addressed to the node's current server. The route is traced
//! once per network, in the background, after the rest of NAT discovery has finished.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::NatDepth;
use meetpoint_proto::addr::{self, AddressClass};

use crate::api::Output;
use crate::stun::{self, TransactionId};

/// Routers that are asked: a home's own, its provider's, and some of a company or a carrier.
const MAX_HOPS: u8 = 5;

/// The trace of the route in the current network, and its result.
#[derive(Debug, Default)]
pub(crate) struct Route {
    /// The number of the newest trace. An answer to an earlier one is about another network.
    number: u32,
    is_asked: bool,
    /// The address under which the internet sees the node.
    external: Option<IpAddr>,
    depth: Option<NatDepth>,
}

impl Route {
    pub(crate) fn depth(&self) -> Option<NatDepth> {
        self.depth
    }

    /// The request for a trace, once in each network, if an IPv4 NAT is known to be there.
    pub(crate) fn ask(
        &mut self,
        id: TransactionId,
        to: SocketAddr,
        external: Option<IpAddr>,
    ) -> Option<Output> {
        if self.is_asked || to.is_ipv6() || external.is_none() {
            return None;
        }
        (self.is_asked, self.external) = (true, external);
        Some(Output::TraceRoute { number: self.number, to, payload: stun::binding(id), most: MAX_HOPS })
    }

    /// Forgets the result, after a change of the network.
    pub(crate) fn forget(&mut self) {
        *self = Self { number: self.number.wrapping_add(1), ..Self::default() };
    }

    /// True if this was the newest trace.
    pub(crate) fn is_asked_by(&self, number: u32) -> bool {
        self.number == number
    }

    /// Takes the routers that have answered.
    pub(crate) fn set_hops(&mut self, hops: &[Option<IpAddr>]) {
        self.depth = self.external.and_then(|external| depth(hops, external));
    }
}

/// Whether a trace ends at this hop. It ends at the first public address: the routers beyond are of no interest.
#[must_use]
pub fn ends_route(hop: IpAddr) -> bool {
    addr::classify(hop) == AddressClass::Public
}

/// Derives the number of NATs from the routers on the way (nearest first) and the node's external address.
fn depth(hops: &[Option<IpAddr>], external: IpAddr) -> Option<NatDepth> {
    let count = |routers: usize| u8::try_from(routers).ok().filter(|routers| *routers > 0);
    if let Some(at) = hops.iter().position(|hop| *hop == Some(external)) {
        return Some(NatDepth { at_most: count(at + 1)?, proven: true });
    }
    let end = hops.iter().position(|hop| hop.is_none_or(ends_route))?;
    // A silent router may be anything.
    hops[end]?;
    Some(NatDepth { at_most: count(end)?, proven: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXTERNAL: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(20, 0, 9, 1));

    /// Routers by their addresses, the nearest first; `*` is one that does not answer.
    #[test]
    fn depth_table() {
        let (likely, proven) = (|most| Some((most, false)), |most| Some((most, true)));
        let cases = [
            ("10.0.0.1 20.0.0.1", likely(1)),
            ("192.168.1.1 100.64.7.1 20.0.0.1", likely(2)),
            ("192.168.1.1 10.20.0.1 20.0.0.1", likely(2)),
            // Whether the second translates is not told: it may be a company's own router.
            ("10.0.0.1 10.0.9.1 172.16.0.1 20.0.0.1", likely(3)),
            ("10.0.0.1 10.0.9.1 172.16.0.1 100.64.0.1 20.0.0.1", likely(4)),
            // RFC 6333, section 5.7: the translator of Dual-Stack Lite; and a link of its own addresses.
            ("192.168.1.1 192.0.0.1 20.0.0.1", likely(2)),
            ("192.168.1.1 169.254.0.1 20.0.0.1", likely(2)),
            // None of the first ones is on the internet.
            ("10.0.0.1 10.0.9.1 172.16.0.1 100.64.0.1 100.64.0.5", None),
            ("10.0.0.1", None),
            ("", None),
            // Silence.
            ("* * * * *", None),
            ("* 20.0.0.1", None),
            ("10.0.0.1 * 20.0.0.1", None),
            ("10.0.0.1 100.64.0.1 *", None),
            // The router with the node's public address is the last one, even if others are silent.
            ("20.0.9.1", proven(1)),
            ("10.0.0.1 20.0.9.1", proven(2)),
            ("* 20.0.9.1", proven(2)),
            ("10.0.0.1 20.0.0.1 20.0.9.1", proven(3)),
            // A machine whose first router is on the internet has no room for a translator, and yet there is one.
            ("20.0.0.1", None),
        ];
        for (routers, expect) in cases {
            let parse = |word: &str| (word != "*").then(|| word.parse().unwrap());
            let hops: Vec<Option<IpAddr>> = routers.split_whitespace().map(parse).collect();
            let expect = expect.map(|(at_most, proven)| NatDepth { at_most, proven });
            assert_eq!(depth(&hops, EXTERNAL), expect, "{routers}");
        }
    }

    #[test]
    fn trace_ends_at_the_first_public_router() {
        let cases = [
            ("10.0.0.1", false),
            ("100.64.0.1", false),
            ("192.0.0.1", false),
            ("169.254.9.9", false),
            ("127.0.0.1", false),
            ("20.0.0.1", true),
            ("100.128.0.1", true),
        ];
        for (ip, expect) in cases {
            assert_eq!(ends_route(ip.parse().unwrap()), expect, "{ip}");
        }
    }

    /// One trace in each network, and only its own answer counts.
    #[test]
    fn route_is_traced_once_in_each_network() {
        let mut route = Route { is_asked: true, external: Some(EXTERNAL), ..Route::default() };
        let hops = [Some([10, 0, 0, 1].into()), Some([20, 0, 0, 1].into())];
        route.set_hops(&hops);
        assert_eq!(route.depth(), Some(NatDepth { at_most: 1, proven: false }));
        route.forget();
        assert_eq!((route.depth(), route.is_asked, route.number), (None, false, 1));
        route.set_hops(&hops);
        assert_eq!(route.depth(), None, "no NAT is known there yet");
    }
}
