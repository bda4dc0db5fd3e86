//! Flags of `meetpoint events`, `ping` and `healthcheck`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::JoinArgs;
use super::duration;
use super::operator::ServerArgs;

/// `meetpoint events`.
#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Print new events as they happen, until stopped; on a terminal, the last 10 stored ones come first. After a lost
    /// connection, the command reconnects and continues after the last event. Without this flag, it prints the recent
    /// events that the server has stored, and exits.
    #[arg(long)]
    pub(crate) follow: bool,
    /// Print only events of these types, for example node:announce,node:leave.
    #[arg(long, value_name = "TYPE", value_delimiter = ',')]
    pub(crate) types: Vec<String>,
    /// Print only events of this cluster.
    #[arg(long, env = "MEETPOINT_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// With --follow: start after the event with this `id` or `seq`; 0 starts with the oldest stored event.
    #[arg(long, value_name = "ID", requires = "follow")]
    pub(crate) after: Option<String>,
}

/// `meetpoint ping`.
#[derive(Debug, Args)]
pub(crate) struct PingArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Number of pings, at most 64.
    #[arg(long, short, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=64))]
    pub(crate) count: u32,
    /// Interval between two pings.
    #[arg(long, short, value_name = "DURATION", default_value = "1s", value_parser = duration::parse)]
    pub(crate) interval: Duration,
    /// Timeout for joining, for the path to the node, and for each answer.
    #[arg(long, short, value_name = "DURATION", default_value = "5s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
    /// Node to ping: its name or its id.
    #[arg(value_name = "NAME")]
    pub(crate) peer: String,
}

/// `meetpoint healthcheck`.
#[derive(Debug, Args)]
pub(crate) struct HealthcheckArgs {
    /// URL of the server: http://HOST:PORT or https://HOST:PORT. Default: the server on this machine at --http.
    #[arg(long, env = "MEETPOINT_SERVER", value_name = "URL")]
    pub(crate) server: Option<String>,
    /// Listening address of the server on this machine: the --http of `meetpoint serve`.
    #[arg(long, env = "MEETPOINT_HTTP", value_name = "IP:PORT", default_value = "127.0.0.1:8080")]
    pub(crate) http: SocketAddr,
    /// Data directory of the server on this machine. For https, the fingerprint is read from the join token in it.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
    pub(crate) data: PathBuf,
    /// Fingerprint of the server's certificate.
    #[arg(long, env = "MEETPOINT_FINGERPRINT", value_name = "FINGERPRINT")]
    pub(crate) fingerprint: Option<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP to a server on another machine. The request contains no secrets.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP")]
    pub(crate) insecure_http: bool,
    /// Timeout of the check.
    #[arg(long, value_name = "DURATION", default_value = "4s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}
