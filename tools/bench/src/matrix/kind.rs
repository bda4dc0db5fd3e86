//! The kinds of network access in the matrix, and the path that each pair of them allows.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use meetpoint_lab::{NatKind, SERVER_ADDRS, SERVER_ADDRS_V6};

use super::HTTP_PORT;

pub(super) const NAT64_PREFIX: Ipv6Addr = Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0);

/// How a node is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// By IPv4, with this in between.
    Nat(NatKind),
    /// By IPv6 behind a firewall, and by IPv4 behind a port-restricted NAT.
    DualStack,
    /// By IPv6 behind a firewall.
    Ipv6Only,
    /// Only through tinyproxy.
    ProxyOnly,
    /// Only to the server's control port.
    OnePort,
    /// Only to port 443, at which nginx stands before the server.
    ReverseProxy,
    /// By IPv6 through tayga.
    Nat64,
    /// In one of two subnets of an office.
    RoutedVlans,
    /// By a public address, beside a private network.
    Cloud,
    /// By an uplink that drops long datagrams.
    SmallMtu,
}

impl Kind {
    pub fn all() -> Vec<Self> {
        let others = [
            Self::DualStack,
            Self::Ipv6Only,
            Self::ProxyOnly,
            Self::OnePort,
            Self::ReverseProxy,
            Self::Nat64,
            Self::RoutedVlans,
            Self::Cloud,
            Self::SmallMtu,
        ];
        NatKind::ALL.map(Self::Nat).into_iter().chain(others).collect()
    }

    /// The server, as such a node reaches it. Kinds that can reach any IPv4 address use `entry`.
    pub(super) fn url(self, entry: Ipv4Addr) -> String {
        match self {
            Self::Nat(_) => format!("https://{entry}:{HTTP_PORT}"),
            Self::Ipv6Only => format!("https://[{}]:{HTTP_PORT}", SERVER_ADDRS_V6[0]),
            Self::ReverseProxy => format!("https://{}", SERVER_ADDRS[0]),
            _ => format!("https://{}:{HTTP_PORT}", SERVER_ADDRS[0]),
        }
    }

    /// The server's address for `ping`.
    pub(super) fn server(self) -> IpAddr {
        match self {
            Self::Ipv6Only => SERVER_ADDRS_V6[0].into(),
            Self::Nat64 => {
                IpAddr::V6((NAT64_PREFIX.to_bits() | u128::from(SERVER_ADDRS[0].to_bits())).into())
            }
            _ => SERVER_ADDRS[0].into(),
        }
    }

    /// The NAT that this access amounts to for data by IPv4.
    fn nat(self) -> Option<NatKind> {
        match self {
            Self::Nat(kind) => Some(kind),
            Self::Ipv6Only => None,
            Self::Cloud => Some(NatKind::Open),
            Self::DualStack | Self::Nat64 | Self::RoutedVlans => Some(NatKind::PortRestricted),
            Self::ProxyOnly | Self::OnePort | Self::ReverseProxy | Self::SmallMtu => {
                Some(NatKind::UdpBlocked)
            }
        }
    }

    pub(super) fn needs_ipv6_server(self) -> bool {
        matches!(self, Self::DualStack | Self::Ipv6Only)
    }

    pub(super) fn passes_udp(self) -> bool {
        self.nat() != Some(NatKind::UdpBlocked)
    }
}

impl fmt::Display for Kind {
    /// The name in the source, as a word: `port-restricted`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Nat(kind) => format!("{kind:?}"),
            other => format!("{other:?}"),
        };
        for (at, letter) in name.chars().enumerate() {
            if letter.is_uppercase() && at > 0 {
                f.write_str("-")?;
            }
            write!(f, "{}", letter.to_ascii_lowercase())?;
        }
        Ok(())
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = Self::all();
        let names = || all.iter().map(Self::to_string).collect::<Vec<_>>().join(", ");
        let found = all.iter().find(|kind| kind.to_string() == name);
        found.copied().ok_or_else(|| format!("no such kind; there are: {}", names()))
    }
}

/// The best path that two kinds of access allow, whatever the nodes are capable of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Prospect {
    /// A direct path, always: one side's address can be told to the other, or foretold.
    Direct,
    /// A direct path, most likely: enough guesses meet.
    Likely,
    /// Perhaps a direct path, but nobody would wait for it.
    Unlikely,
    /// None: no UDP passes, or they have no family of addresses in common.
    Relay,
}

/// The oracle: it knows the two kinds of access, and nothing of Meetpoint.
pub fn prospect(one: Kind, other: Kind) -> Prospect {
    match (one, other) {
        (Kind::DualStack | Kind::Ipv6Only, Kind::DualStack | Kind::Ipv6Only) => Prospect::Direct,
        _ => one.nat().zip(other.nat()).map_or(Prospect::Relay, |(one, other)| of_nats(one, other)),
    }
}

fn of_nats(one: NatKind, other: NatKind) -> Prospect {
    use NatKind::{
        AddressDependent, AddressRestricted, FullCone, Open, SymmetricBlock, SymmetricRandom,
        SymmetricSequential, UdpBlocked,
    };
    let is_symmetric =
        |kind| matches!(kind, AddressDependent | SymmetricBlock | SymmetricRandom | SymmetricSequential);
    // Lets in any port of an address that was sent to.
    let lets_ports_in = |kind| matches!(kind, Open | FullCone | AddressRestricted);
    match (one, other) {
        (UdpBlocked, _) | (_, UdpBlocked) => Prospect::Relay,
        (one, other) if !is_symmetric(one) && !is_symmetric(other) => Prospect::Direct,
        (one, other) if lets_ports_in(one) || lets_ports_in(other) => Prospect::Direct,
        (SymmetricSequential, SymmetricSequential) => Prospect::Direct,
        (SymmetricSequential, other) | (other, SymmetricSequential) if !is_symmetric(other) => {
            Prospect::Direct
        }
        (one, other) if !is_symmetric(one) || !is_symmetric(other) => Prospect::Likely,
        _ => Prospect::Unlikely,
    }
}
