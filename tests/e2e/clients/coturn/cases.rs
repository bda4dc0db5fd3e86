//! The cases for coturn's tools of version 4.6.1, each with its expected outcome.

use std::fmt;

use meetpoint_lab::NatKind;

/// A program of coturn's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tool {
    Stunclient,
    Natdiscovery,
    Uclient,
}

impl Tool {
    pub(super) fn program(self) -> String {
        format!("turnutils_{}", self.short_name())
    }

    pub(super) const fn short_name(self) -> &'static str {
        match self {
            Self::Stunclient => "stunclient",
            Self::Natdiscovery => "natdiscovery",
            Self::Uclient => "uclient",
        }
    }
}

/// The host on which the tool runs, and its route to the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Public,
    PublicOverIpv6,
    Behind(NatKind),
}

impl fmt::Display for Origin {
    /// A suffix for the description of a case; empty for public hosts.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public | Self::PublicOverIpv6 => Ok(()),
            Self::Behind(kind @ NatKind::AddressRestricted) => write!(f, " from behind an {kind}"),
            Self::Behind(kind) => write!(f, " from behind a {kind}"),
        }
    }
}

/// The expected outcome of a case.
#[derive(Debug, Clone, Copy)]
pub(super) enum Expected {
    /// All messages come back.
    Relayed,
    /// No message comes back.
    NothingRelayed,
    /// The client gives up because of this error.
    Refused(u16),
    /// The client gives up because it is asked for a credential again and again.
    Stranger,
    /// The tool's output contains all of these texts.
    Says(&'static [&'static str]),
    /// The server goes on serving other clients, during the run and afterwards. The outcome for this client does not matter.
    Unharmed,
}

/// The way in which a case is run.
#[derive(Debug, Clone, Copy)]
pub(super) enum Run {
    Measured(Expected),
    /// The tool must find what the lab's NAT of this kind does.
    Discovery(NatKind),
    /// There is nothing to measure, with the reason.
    NotOffered(&'static str),
}

/// One row of the document.
pub(super) struct Case {
    pub(super) tool: Tool,
    /// The options that select the behaviour; credential, peer and server are added.
    pub(super) options: &'static str,
    pub(super) from: Origin,
    pub(super) shows: &'static str,
    pub(super) run: Run,
}

impl Case {
    /// Whether this option is given.
    pub(super) fn has(&self, option: char) -> bool {
        self.options
            .split_whitespace()
            .any(|word| word.strip_prefix('-').is_some_and(|rest| rest.starts_with(option)))
    }
}

const fn case(tool: Tool, options: &'static str, from: Origin, shows: &'static str, run: Run) -> Case {
    Case { tool, options, from, shows, run }
}

const fn discovery(kind: NatKind) -> Case {
    let from = if matches!(kind, NatKind::Open) { Public } else { Behind(kind) };
    let shows = "NAT mapping and filtering are detected correctly";
    case(Natdiscovery, "-m -f", from, shows, Run::Discovery(kind))
}

/// The client of coturn, from a public host.
pub(super) const fn turn(options: &'static str, shows: &'static str, expected: Expected) -> Case {
    case(Uclient, options, Public, shows, Run::Measured(expected))
}

const fn turn_from(options: &'static str, from: Origin, shows: &'static str, expected: Expected) -> Case {
    case(Uclient, options, from, shows, Run::Measured(expected))
}

const fn without(options: &'static str, shows: &'static str, reason: &'static str) -> Case {
    case(Uclient, options, Public, shows, Run::NotOffered(reason))
}

use Expected::{NothingRelayed, Refused, Relayed, Says, Stranger, Unharmed};
use Origin::{Behind, Public, PublicOverIpv6};
use Tool::{Natdiscovery, Stunclient, Uclient};

pub(super) const CASES: &[Case] = &[
    // The third answer comes to a second socket and from the alternate address, each only with its attribute.
    case(
        Stunclient,
        "-f",
        Public,
        "Binding with OTHER-ADDRESS, RESPONSE-PORT, CHANGE-REQUEST and PADDING",
        Run::Measured(Says(&["RFC 5780 response 3", "Response origin: : 20.0.0.2:3479"])),
    ),
    case(
        Stunclient,
        "",
        PublicOverIpv6,
        "Binding over IPv6",
        Run::Measured(Says(&["UDP reflexive addr: 2a00:20::"])),
    ),
    discovery(NatKind::Open),
    discovery(NatKind::FullCone),
    discovery(NatKind::AddressRestricted),
    discovery(NatKind::PortRestricted),
    discovery(NatKind::SymmetricRandom),
    case(
        Natdiscovery,
        "-m -f -P",
        Public,
        "NAT behavior discovery with 1,500-byte datagrams (PADDING)",
        Run::Discovery(NatKind::Open),
    ),
    case(
        Natdiscovery,
        "-t -T 1",
        Public,
        "The response is sent to the port of an earlier request (RESPONSE-PORT)",
        Run::Measured(Says(&["RFC 5780 response 2"])),
    ),
    turn("", "Allocation pairs (EVEN-PORT and RESERVATION-TOKEN), ChannelBind and ChannelData", Relayed),
    turn("-s", "CreatePermission, Send and Data indications", Relayed),
    turn("-y", "Channels between two relayed addresses", Relayed),
    turn("-y -s", "Indications between two relayed addresses", Relayed),
    turn("-c", "Single allocations instead of pairs", Relayed),
    turn("-D", "Padded ChannelData over UDP", Relayed),
    turn("-l 1400", "Channels with 1,400-byte messages", Relayed),
    turn("-s -l 1400", "Indications with 1,400-byte messages", Relayed),
    turn_from("", Behind(NatKind::PortRestricted), "Channels", Relayed),
    turn_from("-s", Behind(NatKind::SymmetricRandom), "Indications", Relayed),
    turn("-X", "REQUESTED-ADDRESS-FAMILY set to IPv4", Relayed),
    turn("-x", "Channels with an IPv4 client and an IPv6 relayed address", Relayed),
    turn("-x -s", "Indications with an IPv4 client and an IPv6 relayed address", Relayed),
    turn("-x -y", "Channels between two IPv6 relayed addresses", Relayed),
    turn("-x -y -s", "Indications between two IPv6 relayed addresses", Relayed),
    turn_from("", PublicOverIpv6, "An IPv6 client with an IPv4 relayed address", Relayed),
    turn_from("-x", PublicOverIpv6, "An IPv6 client with an IPv6 relayed address", Relayed),
    turn("-g", "DONT-FRAGMENT in Allocate", Relayed),
    turn("-g -s", "DONT-FRAGMENT in Allocate and Send", Relayed),
    turn("-G", "Channels, with extra permissions and bindings", Relayed),
    turn("-G -s", "Indications, with extra permissions and bindings", Relayed),
    turn("-G -y", "Extra permissions and bindings between two relayed addresses", Relayed),
    turn("-W", "Credentials that the client derives from the shared secret", Relayed),
    turn("-M", "An allocation follows its client to a new port (MOBILITY-TICKET)", Relayed),
    turn("-J", "An OAuth client falls back to its password", Relayed),
    turn("-a 100000", "BANDWIDTH is ignored", Relayed),
    turn("-o https://example.com", "ORIGIN is ignored", Relayed),
    turn("-I -s", "Nothing is relayed without a permission", NothingRelayed),
    turn("-I -y -s", "Nothing is relayed between two relayed addresses without a permission", NothingRelayed),
    turn("-N", "Binding a second channel to the same peer is rejected (400)", Refused(400)),
    turn("-N -y", "Channel numbers from 0x4000 to 0x7FFF are accepted", Relayed),
    turn("-m 100", "Allocations beyond the per-user limit are rejected (486)", Refused(486)),
    turn("-u 1:nobody -w guess", "Invalid credentials are rejected", Stranger),
    turn("-R -m 4", "Channels, with 10% of messages malformed", Unharmed),
    turn("-R -s -m 4", "Indications, with 10% of messages malformed", Unharmed),
    turn("-O", "Clients that abandon an Allocate request", Unharmed),
    turn("-B", "Clients that close their sockets abruptly", Unharmed),
    turn("-t", "Channels over TCP", Relayed),
    turn("-t -s", "Indications over TCP", Relayed),
    turn("-t -y", "Channels between two relayed addresses over TCP", Relayed),
    turn("-t -y -s", "Indications between two relayed addresses over TCP", Relayed),
    turn("-t -c", "Single allocations over TCP", Relayed),
    turn("-t -l 1400", "1,400-byte messages over TCP", Relayed),
    turn("-t -l 101", "Padded ChannelData over TCP", Relayed),
    turn("-t -x -y", "IPv6 relayed addresses over TCP", Relayed),
    turn("-t -g -s", "DONT-FRAGMENT over TCP", Relayed),
    turn("-t -G", "Extra permissions and bindings over TCP", Relayed),
    turn_from("-t", PublicOverIpv6, "Channels over TCP with an IPv6 client", Relayed),
    turn_from("-t", Behind(NatKind::UdpBlocked), "Channels over TCP", Relayed),
    turn("-t -I -s", "Nothing is relayed over TCP without a permission", NothingRelayed),
    turn("-t -N -y", "The full range of channel numbers over TCP", Relayed),
    turn("-t -R -m 4", "TCP, with 10% of messages malformed", Unharmed),
    turn("-t -O", "Clients that abandon their TCP connections", Unharmed),
    turn("-t -S", "Channels over TLS", Relayed),
    turn("-t -S -E", "Channels over TLS, with the server certificate verified", Relayed),
    turn("-t -S -s", "Indications over TLS", Relayed),
    turn("-t -S -y", "Channels between two relayed addresses over TLS", Relayed),
    turn("-t -S -y -s", "Indications between two relayed addresses over TLS", Relayed),
    turn("-t -S -l 1400", "1,400-byte messages over TLS", Relayed),
    turn("-t -S -x -y", "IPv6 relayed addresses over TLS", Relayed),
    turn_from("-t -S", Behind(NatKind::UdpBlocked), "Channels over TLS", Relayed),
    turn("-t -S -R -m 4", "TLS, with 10% of messages malformed", Unharmed),
    without("-S", "DTLS", "not supported"),
    without("-b", "SCTP", "not supported"),
    without("-t -U", "TLS without encryption", "not supported"),
    without("-T", "TCP allocations (RFC 6062)", "not supported"),
    without("-P", "TCP allocations (RFC 6062) in passive mode", "not supported"),
    without("-Z", "IPv4 and IPv6 in one allocation", "nonstandard client"),
];
