//! The networks that the nodes under test are in.

use meetpoint_lab::{Lab, Process};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::networks::{PROXY_PORT, Site};
use parking_lot::Mutex;

use super::deployments::DEFAULT_PORT;

pub(crate) const NAT64_PREFIX: &str = "64:ff9b::";

pub(crate) struct Network {
    pub(crate) name: &'static str,
    /// The HTTP port that an operator chooses for users in this network.
    pub(crate) port: u16,
    pub(crate) has_udp: bool,
    /// If false, the lab drops all datagrams between this network and the peer, so that the outcome
    /// does not depend on guessed ports.
    pub(crate) allows_direct: bool,
    /// Creates the nodes' machine behind an ordinary NAT.
    pub(crate) site: fn(&mut Lab) -> Site,
    /// Turns that site into this network.
    pub(crate) build: fn(&Site) -> Access,
}

impl Network {
    pub(crate) fn has_proxy(&self) -> bool {
        self.name == "proxy"
    }
}

/// How programs get out of a network.
#[derive(Default)]
pub(crate) struct Access {
    pub(crate) env: Vec<(&'static str, String)>,
    /// The prefix that `curl` and browsers need before an IPv4 address.
    pub(crate) nat64_prefix: Option<&'static str>,
    /// The proxy or the translator on the router.
    service: Option<Mutex<Process>>,
}

impl Access {
    /// The URL at which `curl` or a browser reaches an IPv4 address and port.
    pub(crate) fn url(&self, address: &str) -> String {
        let (ip, port) = address.split_once(':').expect("an address and a port");
        let host = self.nat64_prefix.map_or_else(|| ip.to_owned(), |prefix| format!("[{prefix}{ip}]"));
        format!("https://{host}:{port}")
    }

    pub(crate) fn kill_proxy(&self) {
        self.service.as_ref().expect("a proxy").lock().kill().expect("SIGKILL");
    }

    pub(crate) fn restart_proxy(&self, site: &Site) {
        *self.service.as_ref().expect("a proxy").lock() = start_proxy(site);
    }
}

const NAT: Network = Network {
    name: "nat",
    port: DEFAULT_PORT,
    has_udp: true,
    allows_direct: true,
    site: Site::new,
    build: |_| Access::default(),
};

const NO_UDP: Network =
    Network { name: "no-udp", has_udp: false, allows_direct: false, build: no_udp, ..NAT };

pub(crate) static NETWORKS: [Network; 7] = [
    NAT,
    Network { name: "symmetric", allows_direct: false, build: symmetric, ..NAT },
    NO_UDP,
    Network { name: "port-443", port: 443, build: port_443, ..NO_UDP },
    Network { name: "proxy", port: 443, build: proxy, ..NO_UDP },
    Network { name: "nat64", build: nat64, ..NAT },
    Network { name: "container", site: Site::with_container, ..NAT },
];

fn symmetric(site: &Site) -> Access {
    shell(
        &site.router,
        "nft insert rule ip nat_lab to_world oifname wan meta l4proto udp masquerade fully-random",
    );
    Access::default()
}

fn no_udp(site: &Site) -> Access {
    site.filter("meta l4proto udp drop");
    Access::default()
}

fn port_443(site: &Site) -> Access {
    site.pass_only(443);
    Access::default()
}

fn proxy(site: &Site) -> Access {
    site.filter("drop");
    Access {
        env: vec![("HTTPS_PROXY", format!("http://{}:{PROXY_PORT}", site.router.addr()))],
        service: Some(Mutex::new(start_proxy(site))),
        ..Access::default()
    }
}

fn start_proxy(site: &Site) -> Process {
    site.tinyproxy("ConnectPort 443\nLogLevel Error")
}

fn nat64(site: &Site) -> Access {
    Access {
        nat64_prefix: Some(NAT64_PREFIX),
        service: Some(Mutex::new(site.nat64(NAT64_PREFIX))),
        ..Access::default()
    }
}
