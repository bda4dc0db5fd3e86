//! IPv6 on the lab's public network: hosts have their own addresses without translation, behind a stateful firewall like a home
//! router's (RFC 6092).

use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use super::wiring::{self, Plug};
use super::{Host, Lab, LabError, PUBLIC_DEVICE, SITE_BASE};

/// The server's IPv6 addresses, which look global like the IPv4 ones. The second one is only
/// assigned by [`Lab::add_second_ipv6_address`].
pub const SERVER_ADDRS_V6: [Ipv6Addr; 2] = [public_addr(1), public_addr(2)];

/// The device that connects a host to the public network for IPv6 if its IPv4 uplink is elsewhere.
const SECOND_DEVICE: &str = "six";

/// All of the public network is one link.
const PREFIX_LEN: u8 = 64;

/// How long a new link may take to pass packets.
const LINK_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// Admits replies, and the ICMPv6 messages that IPv6 needs (RFC 4890, section 4.4).
const FIREWALL: &str = "table ip6 home {
    chain unasked {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        meta l4proto ipv6-icmp accept
        iif lo accept
    }
}
";

const fn public_addr(number: u16) -> Ipv6Addr {
    Ipv6Addr::new(0x2a0f, 0, 0, 0, 0, 0, 0, number)
}

impl Lab {
    /// Gives the server host one IPv6 address. Call it before a server starts there.
    ///
    /// # Errors
    ///
    /// See [`LabError`]; the lab stays usable.
    pub fn enable_ipv6(&self) -> Result<(), LabError> {
        self.add_addr_v6(self.server.namespace(), PUBLIC_DEVICE, SERVER_ADDRS_V6[0])
    }

    /// Like [`Lab::add_second_address`], for IPv6.
    ///
    /// # Errors
    ///
    /// See [`LabError`]; the lab stays usable.
    pub fn add_second_ipv6_address(&self) -> Result<(), LabError> {
        self.add_addr_v6(self.server.namespace(), PUBLIC_DEVICE, SERVER_ADDRS_V6[1])
    }

    /// A new host that has only IPv6.
    ///
    /// # Errors
    ///
    /// See [`LabError`]; the lab stays usable. Call [`Lab::enable_ipv6`] first: the test of the link needs an
    /// IPv6 peer.
    pub fn ipv6_host(&mut self) -> Result<Host, LabError> {
        let site = self.next_site()?;
        let name = self.add_namespace(&format!("six{site}"))?;
        let host = Host::new(&self.tools, &name, Ipv4Addr::UNSPECIFIED, Ipv4Addr::UNSPECIFIED);
        self.plug_in_v6(&host, PUBLIC_DEVICE, site)?;
        Ok(host)
    }

    /// Adds an IPv6 address to a host that has IPv4.
    ///
    /// # Errors
    ///
    /// As [`Lab::ipv6_host`].
    pub fn add_ipv6(&mut self, host: &Host) -> Result<(), LabError> {
        let site = self.next_site()?;
        self.plug_in_v6(host, SECOND_DEVICE, site)
    }

    fn plug_in_v6(&mut self, host: &Host, device: &'static str, site: u8) -> Result<(), LabError> {
        wiring::connect(
            &self.tools,
            &Plug { namespace: &self.switch, device: &format!("six{site}") },
            &Plug { namespace: host.namespace(), device },
            Some(wiring::SWITCH_BRIDGE),
        )?;
        self.tools.nft(host.namespace(), FIREWALL)?;
        self.add_addr_v6(host.namespace(), device, public_addr(u16::from(SITE_BASE) + u16::from(site)))?;
        self.public.push((host.clone(), device));
        self.await_server_v6(host)
    }

    /// Adds an address without duplicate address detection, which would keep it unusable for a second. A link-local address comes with
    /// it: without one the kernel can't probe a neighbour, and forgets it eight seconds after its first use.
    fn add_addr_v6(&self, namespace: &str, device: &str, addr: Ipv6Addr) -> Result<(), LabError> {
        let link_local = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, addr.segments()[7]);
        let batch =
            [addr, link_local].map(|addr| format!("addr add {addr}/{PREFIX_LEN} dev {device} nodad\n"));
        self.tools.ip(Some(namespace), &batch.concat())
    }

    fn await_server_v6(&self, host: &Host) -> Result<(), LabError> {
        let (server, seconds) = (SERVER_ADDRS_V6[0].to_string(), LINK_UP_TIMEOUT.as_secs().to_string());
        // Ends with the first answer.
        let mut ping = host.command("ping");
        ping.args(["-6", "-n", "-q", "-c", "1", "-i", "0.2", "-w", &seconds, &server]);
        match ping.output() {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => {
                let said = String::from_utf8_lossy(&output.stdout).into_owned();
                Err(LabError::namespace(host.namespace(), "failed to reach the server over IPv6", &said))
            }
            Err(error) => Err(LabError::namespace(host.namespace(), "failed to run ping", &error)),
        }
    }
}
