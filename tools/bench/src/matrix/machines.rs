//! Builds the two machines of each kind of access.

use std::path::Path;
use std::process::Command;

use meetpoint_lab::{Host, Lab, LabError, NatKind, Process};
use meetpoint_test_support::networks::{Site, WEBSOCKETS, link_privately, without_proxy};
use parking_lot::Mutex;

use super::HTTP_PORT;
use super::kind::{Kind, NAT64_PREFIX};

/// A machine, and what its network needs to keep running.
pub(super) struct Machine {
    pub(super) kind: Kind,
    pub(super) host: Host,
    variable: Option<(&'static str, String)>,
    /// In a mutex, because threads share the machine.
    _service: Option<Mutex<Process>>,
    _site: Option<Site>,
}

impl Machine {
    /// Two machines of a kind. Only those of an office or a cloud share a network.
    pub(super) fn two(lab: &mut Lab, kind: Kind) -> Result<[Self; 2], LabError> {
        let hosts = match kind {
            Kind::Nat(nat) => [lab.node(nat)?, lab.node(nat)?],
            Kind::Ipv6Only => [lab.ipv6_host()?, lab.ipv6_host()?],
            Kind::DualStack => {
                let hosts = [lab.node(NatKind::PortRestricted)?, lab.node(NatKind::PortRestricted)?];
                hosts.iter().try_for_each(|host| lab.add_ipv6(host))?;
                hosts
            }
            Kind::Cloud => {
                let hosts = [lab.node(NatKind::Open)?, lab.node(NatKind::Open)?];
                link_privately(hosts.each_ref(), [1, 2].map(|number| [172, 31, number, 5].into()));
                hosts
            }
            Kind::RoutedVlans => {
                let mut office = Site::new(lab);
                [office.second_vlan(lab), office.host]
            }
            Kind::ProxyOnly | Kind::OnePort | Kind::ReverseProxy | Kind::Nat64 | Kind::SmallMtu => {
                let first = Self::at_site(lab, kind, None);
                let second = Self::at_site(lab, kind, Some(&first));
                return Ok([first, second]);
            }
        };
        Ok(hosts.map(|host| Self { kind, host, variable: None, _service: None, _site: None }))
    }

    fn at_site(lab: &mut Lab, kind: Kind, first: Option<&Self>) -> Self {
        let site = Site::new(lab);
        let mut variable = None;
        let mut service = None;
        match (kind, first) {
            (Kind::ProxyOnly, _) => {
                site.filter("meta l4proto != icmp drop");
                service = Some(site.tinyproxy(&format!("ConnectPort {HTTP_PORT}")));
                variable = Some(("HTTPS_PROXY", site.proxy("http://")));
            }
            (Kind::ReverseProxy, None) => {
                let (nginx, authority) = site.behind_reverse_proxy(lab, WEBSOCKETS);
                service = Some(nginx);
                variable = Some(("SSL_CERT_FILE", authority));
            }
            (Kind::ReverseProxy, Some(first)) => {
                site.pass_only(443);
                variable.clone_from(&first.variable);
            }
            (Kind::Nat64, _) => service = Some(site.nat64(&NAT64_PREFIX.to_string())),
            (Kind::SmallMtu, _) => site.shrink_mtu(),
            _ => site.pass_only(HTTP_PORT),
        }
        Self { kind, host: site.host.clone(), variable, _service: service.map(Mutex::new), _site: Some(site) }
    }

    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = without_proxy(self.host.command(program));
        command.envs(self.variable.clone());
        command
    }
}
