//! Resolves and classifies the addresses of seeds (the endpoints that nodes use to reach the
//! server). Also defines the result of verifying a seed's key.

mod srv;

use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::seed::Host;
use meetpoint_proto::{AddressClass, Code, NetworkType, PublicKey, SeedAddr, addr};

/// How long a name may take to resolve. The server starts even if the resolver is down.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many addresses of one host are considered. The owner of a DNS zone can list any number.
const MAX_ADDRS: usize = 16;

/// A seed, and whether it counts as public.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Judged {
    pub(crate) seed: SeedAddr,
    pub(crate) is_public: bool,
    /// The network type that the operator declared for it.
    pub(crate) declared: Option<NetworkType>,
}

/// The result of asking a seed for a proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Checked {
    /// The seed proved that it holds this key.
    Proven {
        key: PublicKey,
        /// The addresses behind the host.
        ips: Vec<IpAddr>,
    },
    /// A node from the internet has reached this server at the seed's address.
    Arrived,
    /// There was no proof.
    Failed {
        code: Code,
        /// The attempts before failed too, so the seed counts as down.
        is_down: bool,
    },
    /// The answer contradicts what is registered.
    Refused(Code),
    /// The seed may not be asked, for this reason.
    NotAsked(Code),
}

/// The addresses of a seed's host: by its A and AAAA records, or if it has none, those of the targets of its SRV records
/// with the seed's port. Empty if the name does not resolve.
pub(crate) async fn lookup(seed: &SeedAddr) -> Vec<IpAddr> {
    let name = match &seed.host {
        Host::Ip(ip) => return vec![*ip],
        Host::Dns(name) => name.as_str(),
    };
    let addresses = async {
        match tokio::net::lookup_host((name, seed.port)).await {
            Ok(found) => found.map(|addr| addr.ip()).take(MAX_ADDRS).collect(),
            Err(_) => srv::addresses(name, seed.port).await.unwrap_or_default(),
        }
    };
    tokio::time::timeout(RESOLVE_TIMEOUT, addresses).await.unwrap_or_default()
}

/// A host with a public address is public; one with loopback addresses only is loopback; all others are private.
pub(crate) fn class(ips: &[IpAddr]) -> AddressClass {
    let has = |class| ips.iter().any(|ip| addr::classify(*ip) == class);
    if has(AddressClass::Public) {
        AddressClass::Public
    } else if ips.is_empty() || has(AddressClass::Private) || has(AddressClass::Special) {
        AddressClass::Private
    } else {
        AddressClass::Loopback
    }
}

pub(crate) fn describe(ips: &[IpAddr]) -> String {
    match ips {
        [] => "the host name does not resolve to an address".to_owned(),
        [ip] => format!("{ip} is a {} address", class_word(addr::classify(*ip))),
        ips => format!("the host name resolves to {} addresses", class_word(class(ips))),
    }
}

const fn class_word(class: AddressClass) -> &'static str {
    match class {
        AddressClass::Loopback => "loopback",
        AddressClass::Private => "private",
        AddressClass::Public => "public",
        AddressClass::Special => "special-purpose",
    }
}
