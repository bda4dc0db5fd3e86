//! Flags of `meetpoint serve`: those of the server library, and those for announcements on the LAN.

use std::time::Duration;

use clap::{Args, ValueEnum};
use meetpoint::sources::MulticastGroup;
use meetpoint_server::ServeArgs;

use super::duration;

/// `meetpoint serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeCommand {
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
    #[command(flatten)]
    pub(crate) announce: AnnounceArgs,
}

/// Announcements on the LAN.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Announcing")]
pub(crate) struct AnnounceArgs {
    /// Announce this server on its private networks, for nodes with --discover: by `mdns`, `multicast`, or
    /// both if no value is given. If --http has a specific address, only on the network of that address.
    #[arg(
        long,
        env = "MEETPOINT_ANNOUNCE",
        value_name = "BY",
        value_delimiter = ',',
        num_args = 0..,
        default_missing_values = ["mdns", "multicast"]
    )]
    pub(crate) announce: Vec<AnnounceBy>,
    /// Name in the announcements.
    #[arg(long, env = "MEETPOINT_ANNOUNCE_NAME", value_name = "NAME", default_value = "server")]
    pub(crate) announce_name: meetpoint_proto::name::SeedName,
    /// Multicast group for the announcements.
    #[arg(long, env = "MEETPOINT_ANNOUNCE_GROUP", value_name = "GROUP:PORT", default_value_t)]
    pub(crate) announce_group: MulticastGroup,
    /// Interval between two announcements to the multicast group.
    #[arg(long, env = "MEETPOINT_ANNOUNCE_INTERVAL", value_name = "DURATION", default_value = "5s", value_parser = duration::parse)]
    pub(crate) announce_interval: Duration,
}

/// A way of announcing the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum AnnounceBy {
    /// mDNS.
    Mdns,
    /// Datagrams to a multicast group.
    Multicast,
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Flags {
        #[command(flatten)]
        announce: AnnounceArgs,
    }

    #[test]
    fn a_server_is_announced_in_both_ways_unless_one_is_named() {
        use AnnounceBy::{Mdns, Multicast};
        for (line, expect) in [
            ("", &[][..]),
            ("--announce", &[Mdns, Multicast]),
            ("--announce --announce-name main", &[Mdns, Multicast]),
            ("--announce mdns", &[Mdns]),
            ("--announce=multicast --announce-name main", &[Multicast]),
            ("--announce mdns,multicast", &[Mdns, Multicast]),
        ] {
            let flags = Flags::try_parse_from(["serve"].into_iter().chain(line.split_whitespace()));
            assert_eq!(flags.expect(line).announce.announce, expect, "{line}");
        }
    }
}
