//! Parser for the `--offer` syntax used by `meetpoint up` and `meetpoint invite`.
//!
//! Each value names a local service to share with the cluster. For example, `ssh=22` shares port 22
//! as `ssh`.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use meetpoint_proto::name::is_same_name;

use crate::os::config_dir::home;

/// A service that a machine offers under a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Offer {
    pub(crate) name: String,
    pub(crate) address: Address,
}

/// The address at which this machine reaches an offered service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    /// A TCP port, as HOST:PORT.
    Tcp(String),
    /// A UDP port, as HOST:PORT.
    Udp(String),
    Unix(PathBuf),
    /// Any host of a network, which the user of the offer names.
    Network(Network),
}

/// A network that a machine offers as an exit. The offer has the network's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Network {
    Internet,
    /// The machine's private networks, for nodes that may use its internet too.
    Lan,
}

impl Network {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Internet => "internet",
            Self::Lan => "lan",
        }
    }
}

impl FromStr for Offer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_meant = |network: &Network| is_same_name(network.name(), text.trim());
        if let Some(network) = [Network::Internet, Network::Lan].into_iter().find(is_meant) {
            return Ok(Self { name: network.name().to_owned(), address: Address::Network(network) });
        }
        let (name, address) = text
            .split_once('=')
            .ok_or("expected NAME=ADDRESS, for example ssh=22, or the keyword `internet` or `lan`")?;
        let name =
            super::node::name(name.trim()).map_err(|error| format!("invalid service name: {error}"))?;
        let address = address.trim();
        let found = match address.split_once(':') {
            Some(("unix", _)) if cfg!(windows) => {
                return Err("Unix sockets cannot be offered on Windows; use a port instead".to_owned());
            }
            Some(("unix", path)) => whole_path(path).map(Address::Unix),
            Some(("udp", address)) => host_and_port(address).map(Address::Udp),
            _ => host_and_port(address).map(Address::Tcp),
        };
        let unknown =
            || format!("invalid address {address:?}: expected PORT, HOST:PORT, udp:PORT or unix:PATH");
        Ok(Self { name, address: found.ok_or_else(unknown)? })
    }
}

/// Parses HOST:PORT, or a port of this machine. A URL copied from a browser is accepted too: `http://localhost:8080/`.
fn host_and_port(text: &str) -> Option<String> {
    let page = ["http://", "https://"].into_iter().find_map(|scheme| text.strip_prefix(scheme));
    let text = page.map_or(text, |page| page.strip_suffix('/').unwrap_or(page));
    let (host, port) = text.rsplit_once(':').unwrap_or(("localhost", text));
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    let is_host = !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || "-._:[]%".contains(c));
    (is_port && is_host).then(|| format!("{host}:{port}"))
}

/// Makes a path absolute, because a service has another working directory. Expands `~`, which the shell leaves unchanged here.
fn whole_path(path: &str) -> Option<PathBuf> {
    match path.strip_prefix("~/") {
        Some(path) => Some(home()?.join(path)),
        None => std::path::absolute(path).ok(),
    }
}

impl fmt::Display for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Address::Tcp(address) => write!(f, "{}={address}", self.name),
            Address::Udp(address) => write!(f, "{}=udp:{address}", self.name),
            Address::Unix(path) => write!(f, "{}=unix:{}", self.name, path.display()),
            Address::Network(network) => f.write_str(network.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offers_are_ports_addresses_or_sockets() {
        let tcp = |address: &str| Some(Address::Tcp(address.to_owned()));
        for (text, address) in [
            ("ssh=22", tcp("localhost:22")),
            ("web = nas.local:8080", tcp("nas.local:8080")),
            ("web=[::1]:8080", tcp("[::1]:8080")),
            ("web=http://localhost:8080/", tcp("localhost:8080")),
            ("web=*:8080", None),
            ("web=http://localhost/a:80", None),
            ("db=unix:/run/db.sock", Some(Address::Unix("/run/db.sock".into()))),
            ("dns=udp:53", Some(Address::Udp("localhost:53".to_owned()))),
            ("dns=udp:[::1]:53", Some(Address::Udp("[::1]:53".to_owned()))),
            ("dns=udp:", None),
            (" Internet", Some(Address::Network(Network::Internet))),
            ("lan", Some(Address::Network(Network::Lan))),
            ("internet=3128", tcp("localhost:3128")),
            ("ssh", None),
            ("ssh=", None),
            ("ssh=0", None),
            ("ssh=70000", None),
            ("ssh=host", None),
            ("=22", None),
            ("db=unix:", None),
        ] {
            assert_eq!(text.parse::<Offer>().ok().map(|offer| offer.address), address, "{text}");
        }
    }
}
