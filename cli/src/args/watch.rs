//! Arguments for `meetpoint events`, `ping` and `healthcheck`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::duration;
use super::heading;
use super::operator::ServerArgs;
use super::{JoinArgs, PassSourceArgs};

/// `meetpoint events`.
#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Keep printing new events as they occur.
    ///
    /// In a terminal, the 10 most recent events are printed first. If the connection is lost, the
    /// command reconnects and resumes where it left off. Without this flag, the command prints the
    /// recent events stored on the server and exits.
    #[arg(long)]
    pub(crate) follow: bool,
    /// Show only these event types, such as `node:announce,node:leave`.
    #[arg(long, value_name = "TYPE", value_delimiter = ',')]
    pub(crate) types: Vec<String>,
    /// Show only events from this cluster.
    #[arg(long, env = "MEETPOINT_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// Start after the event with this `id` or `seq` (requires --follow).
    ///
    /// Use 0 to start from the oldest stored event.
    #[arg(long, value_name = "ID", requires = "follow")]
    pub(crate) after: Option<String>,
}

/// `meetpoint ping`.
#[derive(Debug, Args)]
pub(crate) struct PingArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    #[command(flatten)]
    pub(crate) pass: PassSourceArgs,
    /// File containing the private key to join with.
    ///
    /// Required with --pass-file. By default, a new key is generated each time.
    #[arg(long, value_name = "FILE", help_heading = heading::JOIN)]
    pub(crate) key: Option<PathBuf>,
    /// Room to enter first, if the access rules only allow members of a room to connect.
    #[arg(long, value_parser = super::pass_source::room)]
    pub(crate) room: Option<String>,
    /// Number of pings to send, at most 64.
    #[arg(long, short, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=64))]
    pub(crate) count: u32,
    /// Interval between pings.
    #[arg(long, short, value_name = "DURATION", default_value = "1s", value_parser = duration::parse)]
    pub(crate) interval: Duration,
    /// Timeout for joining, for connecting to the node, and for each reply.
    #[arg(long, short, value_name = "DURATION", default_value = "5s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
    /// Name or ID of the node to ping.
    #[arg(value_name = "NAME")]
    pub(crate) peer: String,
}

/// `meetpoint healthcheck`.
#[derive(Debug, Args)]
pub(crate) struct HealthcheckArgs {
    /// URL of the server (`http://HOST:PORT` or `https://HOST:PORT`).
    ///
    /// Defaults to the local server at the address specified by --http.
    #[arg(long, env = "MEETPOINT_SERVER", value_name = "URL", help_heading = heading::CONNECTION)]
    pub(crate) server: Option<String>,
    /// Address of the local server, as passed to `meetpoint serve --http`.
    ///
    /// Defaults to the address that the server has recorded in --data, or else to 127.0.0.1:8080.
    #[arg(
        long,
        env = "MEETPOINT_HTTP",
        value_name = "IP:PORT",
        help_heading = heading::CONNECTION
    )]
    pub(crate) http: Option<SocketAddr>,
    /// Data directory of the local server.
    ///
    /// For HTTPS, the certificate fingerprint is read from the join token in this directory.
    #[arg(
        long,
        env = "MEETPOINT_DATA",
        value_name = "DIR",
        default_value = "./meetpoint-data",
        help_heading = heading::CONNECTION
    )]
    pub(crate) data: PathBuf,
    /// Expected fingerprint of the server's certificate.
    #[arg(
        long,
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        help_heading = heading::CONNECTION
    )]
    pub(crate) fingerprint: Option<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP connections to a remote server.
    ///
    /// The request does not contain any secrets.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP", help_heading = heading::CONNECTION)]
    pub(crate) insecure_http: bool,
    /// How long to wait for a response.
    #[arg(long, value_name = "DURATION", default_value = "4s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}
