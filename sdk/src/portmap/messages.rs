//! Encodes and decodes PCP (RFC 6887) and NAT-PMP (RFC 6886) messages, and uses the responses to
//! detect router restarts.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::time::Instant;

/// Longest PCP message (RFC 6887, section 7).
pub(super) const MAX_LEN: usize = 1_100;
/// Versions, in the first byte of both (RFC 6887, section 19; RFC 6886, section 3.2).
const PCP: u8 = 2;
const NAT_PMP: u8 = 0;
/// The bit that marks an opcode as a response.
const ANSWER: u8 = 0x80;
/// PCP's ANNOUNCE (RFC 6887, section 14.1), and NAT-PMP's question for the public address.
pub(super) const HELLO: u8 = 0;
/// Both protocols' request to map a UDP port.
pub(super) const MAP: u8 = 1;
/// UDP's number (IANA's protocol numbers).
const UDP: u8 = 17;
/// The length of a PCP header, and that of a MAP message.
const PCP_LEN: usize = 24;
const PCP_MAP_LEN: usize = 60;
/// NAT-PMP's answer with an address.
const NAT_PMP_HELLO_LEN: usize = 12;
/// The result code for an unsupported version, in both protocols.
pub(super) const UNSUPPORTED_VERSION: u16 = 1;

/// Either protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Pcp,
    NatPmp,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pcp => "PCP",
            Self::NatPmp => "NAT-PMP",
        })
    }
}

/// Marks a mapping as this node's own (RFC 6887, section 11.2).
pub(super) type Nonce = [u8; 12];

/// The common beginning of both protocols' answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) protocol: Protocol,
    /// The operation that was asked for.
    pub(super) opcode: u8,
    /// 0: it was done.
    pub(super) result: u16,
    /// Seconds since the router has lost its mappings, or has started.
    pub(super) epoch_s: u32,
}

/// A port that the router has mapped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mapped {
    pub(super) port: u16,
    /// NAT-PMP does not say it here.
    pub(super) external: Option<IpAddr>,
    pub(super) lifetime_s: u32,
}

/// Asks whether the router is there.
pub(super) fn hello(protocol: Protocol, client: IpAddr) -> Vec<u8> {
    match protocol {
        Protocol::Pcp => pcp(HELLO, client, 0).to_vec(),
        Protocol::NatPmp => vec![NAT_PMP, HELLO],
    }
}

/// Encodes a MAP request for `port`. `suggested` is a hint; lifetime 0 deletes the mapping.
pub(super) fn map(
    protocol: Protocol,
    client: IpAddr,
    nonce: &Nonce,
    port: u16,
    suggested: SocketAddr,
    lifetime_s: u32,
) -> Vec<u8> {
    let port = port.to_be_bytes();
    let suggested_port = if lifetime_s == 0 { [0; 2] } else { suggested.port().to_be_bytes() };
    match protocol {
        Protocol::Pcp => {
            let suggested_ip =
                octets(if lifetime_s == 0 { Ipv4Addr::UNSPECIFIED.into() } else { suggested.ip() });
            let header = pcp(MAP, client, lifetime_s);
            [&header[..], nonce, &[UDP, 0, 0, 0], &port, &suggested_port, &suggested_ip].concat()
        }
        Protocol::NatPmp => {
            [&[NAT_PMP, MAP, 0, 0][..], &port, &suggested_port, &lifetime_s.to_be_bytes()].concat()
        }
    }
}

fn pcp(opcode: u8, client: IpAddr, lifetime_s: u32) -> [u8; PCP_LEN] {
    let mut bytes = [0; PCP_LEN];
    (bytes[0], bytes[1]) = (PCP, opcode);
    bytes[4..8].copy_from_slice(&lifetime_s.to_be_bytes());
    bytes[8..].copy_from_slice(&octets(client));
    bytes
}

/// An IPv4 address as the IPv6 address that stands for it (RFC 6887, section 5).
fn octets(ip: IpAddr) -> [u8; 16] {
    let ip = match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    ip.octets()
}

/// Parses the header of a response. `None` if the datagram is not a response.
pub(super) fn header(answer: &[u8]) -> Option<Header> {
    let number = |at: usize| answer.get(at..)?.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
    match *answer {
        // RFC 6887, section 8.3: lengths of a message.
        [PCP, opcode, _, result, ..] if is_pcp_len(answer.len()) => {
            let opcode = opcode.checked_sub(ANSWER)?;
            Some(Header { protocol: Protocol::Pcp, opcode, result: result.into(), epoch_s: number(8)? })
        }
        [NAT_PMP, opcode, high, low, ..] => {
            let (opcode, result) = (opcode.checked_sub(ANSWER)?, u16::from_be_bytes([high, low]));
            Some(Header { protocol: Protocol::NatPmp, opcode, result, epoch_s: number(4)? })
        }
        _ => None,
    }
}

fn is_pcp_len(len: usize) -> bool {
    (PCP_LEN..=MAX_LEN).contains(&len) && len.is_multiple_of(4)
}

/// The router's external address, from NAT-PMP's response to [`HELLO`].
pub(super) fn external(answer: &[u8]) -> Option<IpAddr> {
    let &[a, b, c, d] = answer.get(8..NAT_PMP_HELLO_LEN)? else { return None };
    let external = Ipv4Addr::new(a, b, c, d);
    (!external.is_unspecified()).then(|| external.into())
}

/// The mapping in an answer to [`MAP`], if it is that of this port.
pub(super) fn mapped(protocol: Protocol, answer: &[u8], nonce: &Nonce, port: u16) -> Option<Mapped> {
    let number = |at: usize| answer.get(at..)?.first_chunk().map(|bytes| u16::from_be_bytes(*bytes));
    let seconds = |at: usize| answer.get(at..)?.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
    match protocol {
        Protocol::Pcp => {
            let answer: &[u8; PCP_MAP_LEN] = answer.first_chunk()?;
            let is_it = answer[24..36] == *nonce && answer[36] == UDP && number(40)? == port;
            let external = Ipv6Addr::from(*answer.last_chunk::<16>()?).to_canonical();
            let mapped = Mapped { port: number(42)?, external: Some(external), lifetime_s: seconds(4)? };
            is_it.then_some(mapped)
        }
        Protocol::NatPmp => {
            let is_it = number(8)? == port;
            let mapped = Mapped { port: number(10)?, external: None, lifetime_s: seconds(12)? };
            is_it.then_some(mapped)
        }
    }
}

/// The router's clock at the last answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) epoch_s: u32,
    pub(super) at: Instant,
}

impl Epoch {
    /// True if the router has restarted or lost its mappings between this answer and a later one.
    pub(super) fn has_ended(self, protocol: Protocol, later: Self) -> bool {
        let (before, now) = (f64::from(self.epoch_s), f64::from(later.epoch_s));
        let elapsed = later.at.saturating_duration_since(self.at).as_secs_f64();
        match protocol {
            // RFC 6886, section 3.6: the epoch is over 2 s behind its previous value plus 7/8 of the elapsed time.
            Protocol::NatPmp => now + 2.0 < before + elapsed * 7.0 / 8.0,
            // RFC 6887, section 8.5: the epoch went back by over a second, or the two clocks differ by over a sixteenth and 2 s.
            Protocol::Pcp => {
                let passed = now - before;
                passed < -1.0 || elapsed + 2.0 < passed * 15.0 / 16.0 || passed + 2.0 < elapsed * 15.0 / 16.0
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The layouts of RFC 6887, sections 7.1 and 11.1, and of RFC 6886, section 3.3.
    #[test]
    fn requests_have_the_layouts_of_the_rfcs() {
        let (client, nonce) = (IpAddr::from([10, 0, 1, 2]), [7; 12]);
        let mapped_ip = |ip: [u8; 4]| [&[0; 10][..], &[0xFF; 2], &ip].concat();
        let header = |opcode, lifetime: u8| {
            [&[2, opcode, 0, 0, 0, 0, 0, lifetime][..], &mapped_ip([10, 0, 1, 2])].concat()
        };
        assert_eq!(hello(Protocol::Pcp, client), header(0, 0));
        assert_eq!(hello(Protocol::NatPmp, client), [0, 0]);
        let suggested = "20.0.0.1:258".parse().unwrap();
        let ask = |protocol, lifetime| map(protocol, client, &nonce, 4_000, suggested, lifetime);
        let pcp = |lifetime, port: [u8; 2], ip| {
            [&header(1, lifetime)[..], &nonce, &[17, 0, 0, 0, 0x0F, 0xA0], &port, &mapped_ip(ip)].concat()
        };
        assert_eq!(ask(Protocol::Pcp, 9), pcp(9, [1, 2], [20, 0, 0, 1]));
        assert_eq!(ask(Protocol::Pcp, 0), pcp(0, [0, 0], [0; 4]), "nothing is suggested for an end");
        assert_eq!(ask(Protocol::NatPmp, 9), [0, 1, 0, 0, 0x0F, 0xA0, 1, 2, 0, 0, 0, 9]);
        assert_eq!(ask(Protocol::NatPmp, 0), [0, 1, 0, 0, 0x0F, 0xA0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn answers_to_other_requests_are_ignored() {
        let nonce = [7; 12];
        let mut pcp =
            map(Protocol::Pcp, [10, 0, 1, 2].into(), &nonce, 4_000, "20.0.0.1:258".parse().unwrap(), 9);
        pcp[1] |= ANSWER;
        let mapped_to = |external, lifetime_s| Some(Mapped { port: 258, external, lifetime_s });
        assert_eq!(mapped(Protocol::Pcp, &pcp, &nonce, 4_000), mapped_to(Some([20, 0, 0, 1].into()), 9));
        assert_eq!(mapped(Protocol::Pcp, &pcp, &[8; 12], 4_000), None);
        assert_eq!(mapped(Protocol::Pcp, &pcp, &nonce, 4_001), None);
        assert_eq!(mapped(Protocol::Pcp, &pcp[..56], &nonce, 4_000), None);
        let nat_pmp = [0, 129, 0, 0, 0, 0, 0, 5, 0x0F, 0xA0, 1, 2, 0, 0, 0, 9];
        assert_eq!(mapped(Protocol::NatPmp, &nat_pmp, &nonce, 4_000), mapped_to(None, 9));
        assert_eq!(mapped(Protocol::NatPmp, &nat_pmp, &nonce, 4_001), None);
        assert_eq!(mapped(Protocol::NatPmp, &nat_pmp[..12], &nonce, 4_000), None);
    }

    /// Seconds on the router's clock before and after, seconds that have passed here, and whether NAT-PMP and PCP take
    /// that for a restart.
    #[test]
    fn router_restart_is_detected_from_the_epoch() {
        let start = Instant::now();
        for (before, after, elapsed, expect) in [
            (1_000, 1_060, 60, [false, false]),
            (1_000, 0, 60, [true, true]),
            (1_000, 1_000, 0, [false, false]),
            // Clocks that differ a little, over a long time.
            (0, 960, 1_000, [false, false]),
            (0, 1_040, 1_000, [false, false]),
            (0, 900, 1_000, [false, true]),
            (0, 800, 1_000, [true, true]),
            // Only PCP says what a clock that is too fast means: this machine was asleep, or the router's time was set.
            (0, 2_000, 1_000, [false, true]),
            // The edges.
            (1_000, 998, 0, [false, true]),
            (1_000, 999, 0, [false, false]),
            (1_000, 997, 0, [true, true]),
        ] {
            let epoch = |epoch_s, passed| Epoch { epoch_s, at: start + Duration::from_secs(passed) };
            let found = [Protocol::NatPmp, Protocol::Pcp]
                .map(|protocol| epoch(before, 0).has_ended(protocol, epoch(after, elapsed)));
            assert_eq!(found, expect, "{before} to {after} in {elapsed} s");
        }
    }
}
