//! Arguments for `meetpoint serve`.
//!
//! Most options are defined by the server library. This module adds `--dev` and the options for
//! LAN announcements.

use std::time::Duration;

use clap::{Args, ValueEnum};
use meetpoint::sources::MulticastGroup;
use meetpoint_server::ServeArgs;

use super::duration;

/// `meetpoint serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeCommand {
    /// Run a temporary server for development on this machine.
    ///
    /// The server listens only on loopback (127.0.0.1:8080 by default), and deletes its data when
    /// it exits. Local programs and pages from localhost can join and enter any room without
    /// credentials. Settings for a deployment, such as --public, --seed and --data, are rejected.
    #[arg(long, env = "MEETPOINT_DEV")]
    pub(crate) dev: bool,
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
    #[command(flatten)]
    pub(crate) announce: AnnounceArgs,
}

/// Announcements on the LAN.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "LAN announcements")]
pub(crate) struct AnnounceArgs {
    /// Announce this server on its private networks.
    ///
    /// Nodes started with --discover can then find it. If no method is specified, both `mdns` and
    /// `multicast` are used. If --http is bound to a specific address, the server is announced only
    /// on that address's network.
    #[arg(
        long,
        env = "MEETPOINT_ANNOUNCE",
        value_name = "METHOD",
        value_delimiter = ',',
        num_args = 0..,
        default_missing_values = ["mdns", "multicast"]
    )]
    pub(crate) announce: Vec<AnnounceBy>,
    /// Server name to include in announcements.
    #[arg(long, env = "MEETPOINT_ANNOUNCE_NAME", value_name = "NAME", default_value = "server")]
    pub(crate) announce_name: meetpoint_proto::name::SeedName,
    /// Multicast group to send announcements to.
    #[arg(long, env = "MEETPOINT_ANNOUNCE_GROUP", value_name = "GROUP:PORT", default_value_t)]
    pub(crate) announce_group: MulticastGroup,
    /// Interval between multicast announcements.
    #[arg(long, env = "MEETPOINT_ANNOUNCE_INTERVAL", value_name = "DURATION", default_value = "5s", value_parser = duration::parse)]
    pub(crate) announce_interval: Duration,
}

/// A way of announcing the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum AnnounceBy {
    /// Multicast DNS.
    Mdns,
    /// UDP datagrams sent to a multicast group.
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
