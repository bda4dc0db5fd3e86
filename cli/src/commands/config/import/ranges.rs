//! Arithmetic on IP address ranges, and their conversion to CIDR blocks.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// A non-empty, inclusive range of addresses of one family.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IpRange {
    /// The length of an address: 32 or 128.
    bits: u32,
    first: u128,
    last: u128,
}

impl IpRange {
    pub(super) fn contains(self, ip: IpAddr) -> bool {
        self.overlaps(ip.into())
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.bits == other.bits && self.first <= other.last && other.first <= self.last
    }

    /// Returns the network address and prefix length of each block in the smallest exact cover.
    pub(super) fn blocks(self) -> Vec<(IpAddr, u32)> {
        let mut blocks = Vec::new();
        let mut first = self.first;
        loop {
            let mut host_bits = first.trailing_zeros().min(self.bits);
            while first | mask(host_bits) > self.last {
                host_bits -= 1;
            }
            blocks.push((self.address(first), self.bits - host_bits));

            let last = first | mask(host_bits);
            if last == self.last {
                return blocks;
            }
            first = last + 1;
        }
    }

    fn address(self, number: u128) -> IpAddr {
        match u32::try_from(number) {
            Ok(number) if self.bits == Ipv4Addr::BITS => Ipv4Addr::from(number).into(),
            _ => Ipv6Addr::from(number).into(),
        }
    }

    fn without(self, hole: Self) -> [Option<Self>; 2] {
        if !self.overlaps(hole) {
            return [Some(self), None];
        }
        [
            (self.first < hole.first).then(|| Self { last: hole.first - 1, ..self }),
            (hole.last < self.last).then(|| Self { first: hole.last + 1, ..self }),
        ]
    }
}

impl From<IpAddr> for IpRange {
    fn from(ip: IpAddr) -> Self {
        let (bits, number) = match ip {
            IpAddr::V4(ip) => (Ipv4Addr::BITS, ip.to_bits().into()),
            IpAddr::V6(ip) => (Ipv6Addr::BITS, ip.to_bits()),
        };
        Self { bits, first: number, last: number }
    }
}

impl FromStr for IpRange {
    type Err = ();

    /// Parses `ADDRESS`, `FIRST-LAST` or `ADDRESS/BITS`.
    fn from_str(text: &str) -> Result<Self, ()> {
        let single = |text: &str| text.trim().parse::<IpAddr>().map(Self::from).map_err(|_| ());

        if let Some((ip, prefix)) = text.split_once('/') {
            let ip = single(ip)?;
            let host_bits = prefix.parse().ok().and_then(|prefix| ip.bits.checked_sub(prefix)).ok_or(())?;
            return Ok(Self { first: ip.first & !mask(host_bits), last: ip.last | mask(host_bits), ..ip });
        }

        let (start, end) = text.split_once('-').unwrap_or((text, text));
        let start = single(start)?;
        let end = single(end)?;
        if start.bits == end.bits && start <= end { Ok(Self { last: end.last, ..start }) } else { Err(()) }
    }
}

/// Removes all addresses in `holes` from `ranges`.
pub(super) fn subtract(ranges: Vec<IpRange>, holes: &[IpRange]) -> Vec<IpRange> {
    holes.iter().fold(ranges, |ranges, hole| {
        ranges.into_iter().flat_map(|range| range.without(*hole)).flatten().collect()
    })
}

fn mask(host_bits: u32) -> u128 {
    u128::MAX.checked_shr(u128::BITS - host_bits).unwrap_or(0)
}
