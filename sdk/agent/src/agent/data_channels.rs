//! Decides which peers get a data channel, and which addresses its ICE checks may be sent to.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::NodeId;
use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::Introduction;

use super::Agent;
use crate::data_channel::{DataChannelEnd, DataChannelSetup, MAX_CANDIDATES};
use crate::path::{ChannelParams, Targets};

/// The number of STUN servers that a page queries in each address family. The second one covers for
/// a seed that is down.
const STUN_SERVERS_PER_FAMILY: usize = 2;

impl Agent {
    /// Lets the agent use data channels as direct paths to and from pages.
    pub fn enable_data_channels(&mut self, end: DataChannelEnd) {
        self.data_channel_end = Some(end);
    }

    /// Returns the parameters for a channel to an introduced peer, if the path should have one.
    pub(super) fn channel_params(&self, peer: NodeId, introduction: &Introduction) -> Option<ChannelParams> {
        let is_page = self.data_channel_end? == DataChannelEnd::Page;
        let observed = self.membership.as_ref()?.observed;
        let reach = self.network.reach()?;

        // A page does not know its local address, so the server's view of it decides.
        let is_allowed = |ip: &IpAddr| match addr::classify(*ip) {
            AddressClass::Loopback => observed.is_loopback(),
            AddressClass::Private => true,
            AddressClass::Public => !reach.private_only && !reach.alternates.contains(ip),
            AddressClass::Special => false,
        };

        let targets = match &introduction.page {
            Some(seen) => Targets::Page {
                seen: seen.iter().map(IpAddr::to_canonical).filter(is_allowed).take(MAX_CANDIDATES).collect(),
                is_nearby: is_page
                    && seen
                        .iter()
                        .any(|ip| *ip == observed || !(addr::is_public(*ip) || addr::is_public(observed))),
            },
            None if is_page => {
                let addrs = introduction.candidates.iter().map(|candidate| addr::unmap(candidate.addr));
                Targets::Native(addrs.filter(|addr| is_allowed(&addr.ip())).take(MAX_CANDIDATES).collect())
            }
            None => return None,
        };

        let setup = DataChannelSetup {
            is_offerer: is_page && (introduction.page.is_none() || self.id < peer),
            is_private_only: reach.private_only,
            stun_servers: if reach.private_only { Vec::new() } else { self.ice_stun_servers() },
        };
        Some(ChannelParams { setup, targets })
    }

    fn ice_stun_servers(&self) -> Vec<SocketAddr> {
        let of_family = |ipv6: bool| {
            let servers = self.sites.endpoints.iter().map(|endpoint| endpoint.server.primary);
            servers.filter(move |server| server.is_ipv6() == ipv6).take(STUN_SERVERS_PER_FAMILY)
        };

        of_family(false).chain(of_family(true)).collect()
    }
}
