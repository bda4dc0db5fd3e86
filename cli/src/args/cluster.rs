//! Arguments for `meetpoint cluster`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use meetpoint_proto::SeedAddr;

use super::{duration, heading};

/// `meetpoint cluster`.
#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    #[command(subcommand)]
    pub(crate) command: MemberCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// Start a cluster member.
    ///
    /// Without --seed, the member creates a new cluster and acts as its seed, unless a seed is
    /// already running on this machine on the default port.
    Start(Box<StartArgs>),
    /// List the members known to a running member.
    Members(AtMemberArgs),
    /// Show a member's state and how many members it can reach.
    ///
    /// Exits with code 1 if the member is not ready to serve requests.
    Status(AtMemberArgs),
    /// Watch members join and leave.
    ///
    /// Runs until you press Ctrl-C.
    Watch(AtMemberArgs),
    /// Check a running member and its cluster for problems.
    ///
    /// Exits with code 1 if any problems are found.
    Check(AtMemberArgs),
    /// Explain how a running member is connected to another member.
    ///
    /// Also shows how much time is saved by a detour (a faster path through a third node), and the
    /// other member's load-balancing weight for service calls.
    Explain {
        /// Name or ID of the other member.
        name: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Show or change the quorum rule.
    ///
    /// The quorum rule decides which side of a network partition may continue to operate.
    Quorum(QuorumArgs),
    /// Perform a rolling restart of all members.
    ///
    /// Each member shuts down gracefully in turn, and must be started again by its process
    /// supervisor.
    Restart(RestartArgs),
    /// Remove another member from the cluster permanently.
    ///
    /// The member hands over its work, leaves the cluster and exits.
    Remove {
        /// Name or ID of the member.
        name: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Shut down a running member gracefully.
    ///
    /// The member finishes its current work, leaves the cluster and exits.
    Leave(AtMemberArgs),
    /// Send a message to a member.
    ///
    /// Waits until the member's application has received the message. With --keep, waits only until
    /// the servers have stored it.
    Send(SendArgs),
    /// Send a message to all live members.
    ///
    /// Prints the names of the members that received it. Exits with code 1 if delivery to any
    /// member fails.
    Broadcast(BroadcastArgs),
    /// Send a request to a member and print the response.
    Request(RequestArgs),
    /// Receive messages and requests with a given name.
    ///
    /// Each message is printed, or passed to a command if you specify one.
    Receive(ReceiveArgs),
    /// Publish a message to a topic.
    Publish(PublishArgs),
    /// Subscribe to a topic and print its messages.
    Subscribe(SubscribeArgs),
    /// Read and write the state shared by all members.
    State(StateArgs),
}

/// `meetpoint cluster quorum`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct QuorumArgs {
    #[command(subcommand)]
    pub(crate) command: Option<QuorumCommand>,
    #[command(flatten)]
    pub(crate) at: AtMemberArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum QuorumCommand {
    /// Show the quorum rule and whether it is met (default).
    Show,
    /// Set the quorum rule for all members.
    ///
    /// Waits until all members have confirmed the change. The rule also applies to members that
    /// start later.
    Set {
        /// Quorum rule: `majority`, `members NUMBER`, `with MEMBER` or `always`.
        ///
        /// During a partition, `majority` gives the quorum to the side with more than half of the
        /// members, `members NUMBER` to any side with at least NUMBER members, `with MEMBER` to the
        /// side that includes MEMBER, and `always` to every side.
        #[arg(required = true)]
        rule: Vec<String>,
    },
}

/// `meetpoint cluster restart`.
#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// Maximum number of members that may be down at the same time.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) max_unavailable: usize,
    /// Time to wait after restarting each member.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) delay: Option<Duration>,
    /// Restart only the members with matching metadata.
    ///
    /// Use KEY=VALUE, such as `role=worker`, or just KEY to match any value.
    #[arg(long, value_name = "TAG")]
    pub(crate) only: Option<String>,
    /// Abort if a member does not come back within this time.
    #[arg(long, alias = "patience", value_name = "DURATION", default_value = "2m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) at: AtMemberArgs,
}

/// `meetpoint cluster send`.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Name or ID of the member.
    #[arg(value_name = "MEMBER")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) message: MessageArgs,
    #[command(flatten)]
    pub(crate) keep: KeepArgs,
}

/// `meetpoint cluster broadcast`.
#[derive(Debug, Args)]
pub(crate) struct BroadcastArgs {
    #[command(flatten)]
    pub(crate) message: MessageArgs,
    #[command(flatten)]
    pub(crate) keep: KeepArgs,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

/// The flags that have the servers keep a message.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    /// Store the message on the servers for up to this long.
    ///
    /// The message is stored until the member receives it, so the member does not have to be
    /// online.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) keep: Option<Duration>,
    /// Idempotency key that makes the command safe to retry.
    ///
    /// A later message with the same recipient, name and ID is not stored again.
    #[arg(long, requires = "keep")]
    pub(crate) id: Option<String>,
}

/// A message, and the member that sends it.
#[derive(Debug, Args)]
pub(crate) struct MessageArgs {
    /// Name of the message, which the receiving application listens for.
    pub(crate) name: String,
    /// Message payload, or `-` to read it from stdin.
    ///
    /// Leading and trailing whitespace is trimmed from the argument. Data from stdin is sent
    /// unchanged.
    #[arg(allow_hyphen_values = true)]
    pub(crate) payload: String,
    /// Priority of the message.
    #[arg(long, default_value = "normal")]
    pub(crate) priority: MemberPriority,
    #[command(flatten)]
    pub(crate) member: SocketArgs,
}

/// Priorities of messages.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum MemberPriority {
    Low,
    Normal,
    High,
    Critical,
}

/// `meetpoint cluster request`.
#[derive(Debug, Args)]
pub(crate) struct RequestArgs {
    /// Name or ID of the member.
    #[arg(value_name = "MEMBER")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) message: MessageArgs,
    /// How long to wait for the response.
    #[arg(long, alias = "timeout", default_value = "10s", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) within: Duration,
}

/// Flags of the commands that run until Ctrl-C.
#[derive(Debug, Args)]
pub(crate) struct ListenArgs {
    /// Exit after receiving this many messages.
    #[arg(long, value_name = "N")]
    pub(crate) count: Option<u64>,
    #[command(flatten)]
    pub(crate) at: AtMemberArgs,
}

/// `meetpoint cluster receive`.
#[derive(Debug, Args)]
pub(crate) struct ReceiveArgs {
    /// Message name to listen for.
    pub(crate) name: String,
    /// Command to run for each message.
    ///
    /// Messages are handled one at a time. The command receives the payload on stdin and the
    /// sender's name in `MEETPOINT_FROM`. For a request, the command's output is sent as the
    /// response, and the request fails if the command fails. If no command is specified, all
    /// requests fail.
    #[arg(last = true)]
    pub(crate) command: Vec<String>,
    #[command(flatten)]
    pub(crate) listen: ListenArgs,
}

/// `meetpoint cluster publish`.
#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// Name of the topic.
    pub(crate) topic: String,
    /// Message payload, or `-` to read it from stdin.
    ///
    /// Leading and trailing whitespace is trimmed from the argument. Data from stdin is sent
    /// unchanged.
    #[arg(allow_hyphen_values = true)]
    pub(crate) payload: String,
    #[command(flatten)]
    pub(crate) member: SocketArgs,
}

/// `meetpoint cluster subscribe`.
#[derive(Debug, Args)]
pub(crate) struct SubscribeArgs {
    /// Name of the topic.
    pub(crate) topic: String,
    /// Start with the most recent message that the member has seen.
    #[arg(long)]
    pub(crate) last: bool,
    #[command(flatten)]
    pub(crate) listen: ListenArgs,
}

/// `meetpoint cluster state`.
#[derive(Debug, Args)]
pub(crate) struct StateArgs {
    #[command(subcommand)]
    pub(crate) command: StateCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum StateCommand {
    /// List all keys and their values.
    List(AtMemberArgs),
    /// Print the value of a key.
    Get {
        /// Name of the key.
        key: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Set the value of a key.
    Set {
        /// Name of the key.
        key: String,
        /// New value, or `-` to read it from stdin.
        ///
        /// Leading and trailing whitespace is trimmed from the argument. Data from stdin is stored
        /// unchanged.
        #[arg(allow_hyphen_values = true)]
        value: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Delete a key.
    #[command(alias = "delete")]
    Remove {
        /// Name of the key.
        key: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Watch the shared state for changes.
    ///
    /// Runs until you press Ctrl-C.
    Watch(ListenArgs),
}

/// A member's reaction to a founder that has lost its data folder.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum OnNewFounder {
    Join,
    Leave,
}

/// `meetpoint cluster start`.
#[derive(Debug, Args)]
pub(crate) struct StartArgs {
    /// Name of this member (required).
    ///
    /// The name must be unique among live members. It can also be set with the `NODE_NAME`
    /// environment variable.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
    /// Port to listen on.
    ///
    /// A seed listens on this port for both TCP and UDP, and defaults to 4369. Other members use
    /// only UDP, and default to any free port.
    #[arg(long, env = "MEETPOINT_CLUSTER_PORT", help_heading = heading::NETWORK)]
    pub(crate) port: Option<u16>,
    /// Local IP address to bind to.
    ///
    /// Defaults to all interfaces.
    #[arg(long, env = "MEETPOINT_BIND_IP", value_name = "IP", help_heading = heading::NETWORK)]
    pub(crate) host: Option<IpAddr>,
    #[command(flatten)]
    pub(crate) network: super::node::NetworkArgs,
    /// Seed to join the cluster through.
    ///
    /// Can be repeated, in which case the member uses any seed that responds.
    #[arg(
        long = "seed",
        env = "MEETPOINT_SEEDS",
        value_name = "NAME@HOST:PORT",
        value_delimiter = ',',
        help_heading = heading::JOIN
    )]
    pub(crate) seeds: Vec<SeedAddr>,
    /// Domain in which to look up the cluster's servers using DNS SRV records.
    ///
    /// The member queries `_meetpoint._tcp.DOMAIN`. Can be repeated.
    #[arg(
        long,
        env = "MEETPOINT_SEEDS_OF",
        value_name = "DOMAIN",
        value_delimiter = ',',
        value_parser = super::node::domain,
        help_heading = heading::JOIN
    )]
    pub(crate) seeds_of: Vec<String>,
    /// Source for discovering the cluster's servers, as for `meetpoint node`.
    ///
    /// For example, `mdns` finds servers on the LAN that were started with --announce. Can be
    /// repeated.
    #[arg(
        long,
        env = "MEETPOINT_DISCOVER",
        value_name = "SOURCE",
        value_delimiter = ',',
        help_heading = heading::JOIN
    )]
    pub(crate) discover: Vec<super::Discover>,
    /// File containing the cluster secret shared by all members.
    ///
    /// While you rotate the secret, list both secrets, one per line, with the new one first.
    #[arg(
        long,
        env = "MEETPOINT_CLUSTER_SECRET_FILE",
        value_name = "FILE",
        help_heading = heading::JOIN
    )]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// Data directory for a seed's registry and keys.
    ///
    /// Defaults to `meetpoint-NAME` in the current directory.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// File containing this member's private key.
    ///
    /// The member's ID is derived from this key, and its name is reserved for it. If the file does
    /// not exist, it is created with mode 0600. Without this option, the member gets a new key and
    /// ID on every start.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Interval between heartbeats.
    ///
    /// A crashed member is declared dead after about --heartbeat-misses intervals. All members
    /// should use the same interval. Defaults to 1s.
    #[arg(long, env = "MEETPOINT_HEARTBEAT_INTERVAL", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) heartbeat_interval: Option<Duration>,
    /// Number of missed heartbeats before a member is declared dead.
    ///
    /// Defaults to 7.
    #[arg(long, env = "MEETPOINT_HEARTBEAT_MISSES", value_name = "N")]
    pub(crate) heartbeat_misses: Option<u32>,
    /// What to do if the founder loses its data and recreates the cluster.
    ///
    /// The founder is the member that created the cluster. With `join` (the default), this member
    /// joins the new cluster. With `leave`, it leaves and exits with code 3.
    #[arg(long, env = "MEETPOINT_NEW_FOUNDER", value_name = "ACTION")]
    pub(crate) new_founder: Option<OnNewFounder>,
    /// Disable port mapping (PCP, NAT-PMP and UPnP).
    ///
    /// More connections may have to use the relay as a result.
    #[arg(long, env = "MEETPOINT_NO_PORT_MAPPING", help_heading = heading::NETWORK)]
    pub(crate) no_port_mapping: bool,
    /// Data center name to advertise to other members.
    #[arg(long, env = "MEETPOINT_DATACENTER", value_name = "NAME")]
    pub(crate) datacenter: Option<String>,
    /// Rack name to advertise to other members.
    #[arg(long, env = "MEETPOINT_RACK", value_name = "NAME")]
    pub(crate) rack: Option<String>,
    /// Additional metadata for this member, such as `role=worker`.
    ///
    /// Can be repeated.
    #[arg(long = "tag", env = "MEETPOINT_TAGS", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = tag)]
    pub(crate) tags: Vec<(String, String)>,
    /// Address on which to serve `/health` and `/metrics`.
    ///
    /// `/health` is intended for load balancers. It returns 200 while the member is ready to serve
    /// requests, and 503 otherwise. `/metrics` serves Prometheus metrics.
    #[arg(long, env = "MEETPOINT_HEALTH", value_name = "IP:PORT")]
    pub(crate) health: Option<SocketAddr>,
    /// Path of the control socket to create.
    ///
    /// The other `cluster` subcommands use this socket to communicate with the member. Defaults to
    /// `meetpoint-NAME.sock` in the current directory.
    #[arg(long, env = "MEETPOINT_SOCKET", value_name = "FILE")]
    pub(crate) socket: Option<PathBuf>,
    /// Print events as JSON, one object per line.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

fn tag(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, for example role=worker")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// The flag that selects a running member.
#[derive(Debug, Args)]
pub(crate) struct SocketArgs {
    /// Path of the member's control socket.
    ///
    /// Defaults to the `meetpoint-NAME.sock` file in the current directory, if there is exactly
    /// one.
    #[arg(long, env = "MEETPOINT_SOCKET", value_name = "FILE", help_heading = heading::CONNECTION)]
    pub(crate) socket: Option<PathBuf>,
}

/// Flags of a command that prints information about a running member.
#[derive(Debug, Args)]
pub(crate) struct AtMemberArgs {
    #[command(flatten)]
    pub(crate) member: SocketArgs,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}
