//! Groups client addresses into sources (an IPv4 address or an IPv6 /64) for per-source limits.

use std::net::IpAddr;

use meetpoint_proto::addr;

/// The addresses of one subscriber: an IPv4 address or an IPv6 /64.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Source(u64);

impl Source {
    /// The source that this address belongs to.
    #[must_use]
    pub fn of(ip: IpAddr) -> Self {
        match addr::canonical(ip) {
            IpAddr::V4(v4) => Self(u64::from(u32::from(v4))),
            // The /64 prefix. Its top bit is set, so that it never equals an IPv4 address, which has 32 leading zeros here.
            IpAddr::V6(v6) => Self((u128::from(v6) >> 64) as u64 | 1 << 63),
        }
    }

    /// The /48 prefix of an IPv6 source. One customer often has a whole /56 or /48.
    pub(crate) fn site(self) -> Option<u64> {
        (self.0 >> 63 == 1).then_some(self.0 >> 16)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_subscriber_are_one_source() {
        let check = |a: &str, b: &str, same: bool| {
            let of = |text: &str| Source::of(text.parse().unwrap());
            assert_eq!(of(a) == of(b), same, "{a} {b}");
        };
        check("20.0.0.1", "20.0.0.1", true);
        check("20.0.0.1", "20.0.0.2", false);
        check("20.0.0.1", "::ffff:20.0.0.1", true);
        check("2a00::1", "2a00::ffff:1:2:3", true);
        check("2a00:0:0:1::1", "2a00:0:0:2::1", false);
        check("20.0.0.1", "2a00::1400:1", false);
    }
}
