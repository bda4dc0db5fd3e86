//! IP address ranges in CIDR notation.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;
use meetpoint_proto::addr;
use thiserror::Error;

/// A block of addresses: `10.0.0.0/8`, `2001:db8::/32`, or one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidr(IpNet);

/// Why a text is not a block of addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseCidrError {
    /// Not an address, or an address followed by something else than `/` and a number.
    #[error("expected ADDRESS/BITS, for example 10.0.0.0/8")]
    Form,
    /// More bits than the address has.
    #[error("prefix length is too large: the maximum is 32 for IPv4 and 128 for IPv6")]
    TooLong,
    /// The address has bits behind the prefix. This is a typing error, and ignoring it would allow or deny another block.
    #[error("host bits are set; use the network address, for example 10.0.0.0/8 instead of 10.0.0.5/8")]
    HostBits,
    /// An IPv4 address in IPv6 notation. Peers are compared in canonical notation, so it would match none.
    #[error("IPv4 range is written in IPv6 notation; use IPv4 notation instead")]
    Embedded,
}

impl Cidr {
    /// The block's first and last address.
    #[must_use]
    pub fn range(&self) -> std::ops::RangeInclusive<IpAddr> {
        self.0.network()..=self.0.broadcast()
    }

    /// True if the address is in the block. An address of the other family never is.
    #[must_use]
    pub fn contains(&self, ip: IpAddr) -> bool {
        self.0.contains(&ip)
    }
}

impl FromStr for Cidr {
    type Err = ParseCidrError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (ip, len) = match text.split_once('/') {
            Some((ip, len)) => (ip, Some(len)),
            None => (text, None),
        };
        let network: IpAddr = ip.parse().map_err(|_| ParseCidrError::Form)?;
        let block = match len {
            Some(len) => {
                let len = len.parse().map_err(|_| ParseCidrError::Form)?;
                IpNet::new(network, len).map_err(|_| ParseCidrError::TooLong)?
            }
            None => IpNet::from(network),
        };

        if block.network() != network {
            return Err(ParseCidrError::HostBits);
        }
        // A short prefix such as ::/0 is fine; inside ::ffff:0:0/96 a long one stands for IPv4 addresses.
        if block.prefix_len() >= 96 && addr::canonical(network) != network {
            return Err(ParseCidrError::Embedded);
        }
        Ok(Self(block))
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_contains_exactly_its_addresses() {
        let check = |cidr: &str, ip: &str, is_in: bool| {
            let cidr: Cidr = cidr.parse().unwrap();
            assert_eq!(cidr.contains(ip.parse().unwrap()), is_in, "{cidr} {ip}");
        };
        check("10.0.0.0/8", "10.255.0.1", true);
        check("10.0.0.0/8", "11.0.0.0", false);
        check("0.0.0.0/0", "255.1.2.3", true);
        check("0.0.0.0/0", "::1", false);
        check("192.0.2.7", "192.0.2.7", true);
        check("192.0.2.7/32", "192.0.2.6", false);
        check("::/0", "2001:db8::1", true);
        check("2001:db8::/32", "2001:db8:ffff::", true);
        check("2001:db8::/32", "2001:db9::", false);
        check("::1", "::1", true);
        check("::1", "::2", false);
    }

    #[test]
    fn range_spans_the_whole_block() {
        for (cidr, first, last) in [
            ("10.0.0.0/8", "10.0.0.0", "10.255.255.255"),
            ("192.0.2.7", "192.0.2.7", "192.0.2.7"),
            ("2001:db8::/112", "2001:db8::", "2001:db8::ffff"),
        ] {
            let expected = first.parse().unwrap()..=last.parse().unwrap();
            assert_eq!(cidr.parse::<Cidr>().unwrap().range(), expected);
        }
    }

    #[test]
    fn invalid_blocks_are_refused() {
        let check =
            |text: &str, error: ParseCidrError| assert_eq!(text.parse::<Cidr>(), Err(error), "{text}");
        check("", ParseCidrError::Form);
        check("10.0.0.0/", ParseCidrError::Form);
        check("10.0.0/8", ParseCidrError::Form);
        check("10.0.0.0/8/8", ParseCidrError::Form);
        check("10.0.0.0/-1", ParseCidrError::Form);
        check("10.0.0.0/33", ParseCidrError::TooLong);
        check("::/129", ParseCidrError::TooLong);
        check("10.0.0.1/8", ParseCidrError::HostBits);
        check("2001:db8::1/64", ParseCidrError::HostBits);
        check("::ffff:10.0.0.0/104", ParseCidrError::Embedded);
        assert_eq!("10.0.0.0/8".parse::<Cidr>().unwrap().to_string(), "10.0.0.0/8");
    }
}
