//! A company's own network, by which sites reach the server host without address translation.

use std::net::Ipv4Addr;

use super::{Gateway, Lab, LabError, SERVER_ADDRS, lan_addr};

/// The server host's address for the sites of [`Lab::link_privately`].
pub const SERVER_PRIVATE_ADDR: Ipv4Addr = Ipv4Addr::new(10, 200, 0, 1);

impl Lab {
    /// Lets a gateway's hosts reach [`SERVER_PRIVATE_ADDR`] from their own addresses, as through a VPN. All their other traffic still passes
    /// the NAT. The gateway must not be behind a second NAT.
    ///
    /// # Errors
    ///
    /// See [`LabError`]; the lab stays usable.
    pub fn link_privately(&self, gateway: &Gateway) -> Result<(), LabError> {
        let lan = lan_addr(gateway.site, 0);
        let to_site = format!(
            "addr replace {SERVER_PRIVATE_ADDR}/32 dev lo\nroute add {lan}/24 via {}\n",
            gateway.addr()
        );
        self.tools.ip(Some(self.server.namespace()), &to_site)?;
        let to_server = format!("route add {SERVER_PRIVATE_ADDR}/32 via {}\n", SERVER_ADDRS[0]);
        self.tools.ip(Some(&gateway.namespace), &to_server)?;
        let untranslated = format!("insert rule ip nat_lab to_world ip daddr {SERVER_PRIVATE_ADDR} accept\n");
        self.tools.nft(&gateway.namespace, &untranslated)
    }
}
