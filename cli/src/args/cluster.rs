//! Flags of `meetpoint cluster`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use meetpoint_proto::SeedAddr;

use super::duration;

/// `meetpoint cluster`.
#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    #[command(subcommand)]
    pub(crate) command: MemberCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// Start a member. Without --seed it founds the cluster and is its seed, unless this machine has a seed at the default port.
    Start(Box<StartArgs>),
    /// List the members that a running member knows.
    Members(AtMemberArgs),
    /// Show a member's state and how many members it reaches. Exit code 1 if it is not ready for requests.
    Status(AtMemberArgs),
    /// Print the members that join and leave, until Ctrl-C.
    Watch(AtMemberArgs),
    /// List the problems of a running member and its cluster. Exit code 1 if there are any.
    Check(AtMemberArgs),
    /// Explain how a running member is connected to another one, how much time a detour saves, and which weight that one has for its calls.
    Explain {
        /// Name or id of the other member.
        name: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Show or change the rule by which one side of a partition may go on.
    Quorum(QuorumArgs),
    /// Restart all members, one after the other. Each shuts down gracefully, and its supervisor has to start it again.
    Restart(RestartArgs),
    /// Make another member hand over its work, leave the cluster and exit permanently.
    Remove {
        /// Name or id of the member.
        name: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Make a running member finish its current work, leave the cluster and exit.
    Leave(AtMemberArgs),
    /// Send a message to a member, and wait until its program has received it, or with --keep until the servers have stored it.
    Send(SendArgs),
    /// Send a message to every living member, and print the names of those that have it. Exit code 1 if one has not.
    Broadcast(BroadcastArgs),
    /// Send a request to a member, and print the answer.
    Request(RequestArgs),
    /// Receive messages and requests of one name, and print them or pass them to a program.
    Receive(ReceiveArgs),
    /// Publish a message on a topic.
    Publish(PublishArgs),
    /// Print the messages of a topic.
    Subscribe(SubscribeArgs),
    /// Read and write the state that all members share.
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
    /// Show the rule, and whether this side meets it. This is the default.
    Show,
    /// Set the rule for all members, also for those that start later, and wait until all have confirmed it.
    Set {
        /// `majority`; `members NUMBER` for at least so many; `with MEMBER` for the side of that member; or `always` for every side.
        #[arg(required = true)]
        rule: Vec<String>,
    },
}

/// `meetpoint cluster restart`.
#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// Number of members that may be down at the same time.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) max_unavailable: usize,
    /// Pause after each restarted member.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) delay: Option<Duration>,
    /// Restart only members with this metadata, as in role=worker, or role for any value.
    #[arg(long, value_name = "TAG")]
    pub(crate) only: Option<String>,
    /// Stop if a member is not back after this time.
    #[arg(long, alias = "timeout", value_name = "DURATION", default_value = "2m", value_parser = duration::parse)]
    pub(crate) patience: Duration,
    #[command(flatten)]
    pub(crate) at: AtMemberArgs,
}

/// `meetpoint cluster send`.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Name or id of the member.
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
    /// Print JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}

/// The flags that have the servers keep a message.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    /// Have the servers keep the message for up to this time, until the member takes it. The member may be away.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) keep: Option<Duration>,
    /// Id that makes the command safe to repeat: a further message with the same member, name and id is not kept.
    #[arg(long, requires = "keep")]
    pub(crate) id: Option<String>,
}

/// A message, and the member that sends it.
#[derive(Debug, Args)]
pub(crate) struct MessageArgs {
    /// Message name under which the member's program receives it.
    pub(crate) name: String,
    /// Payload, trimmed of white space; - reads standard input unchanged.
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
    /// Name or id of the member.
    #[arg(value_name = "MEMBER")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) message: MessageArgs,
    /// Timeout for the answer.
    #[arg(long, alias = "timeout", default_value = "10s", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) within: Duration,
}

/// Flags of the commands that run until Ctrl-C.
#[derive(Debug, Args)]
pub(crate) struct ListenArgs {
    /// Exit after this number of messages.
    #[arg(long, value_name = "N")]
    pub(crate) count: Option<u64>,
    #[command(flatten)]
    pub(crate) at: AtMemberArgs,
}

/// `meetpoint cluster receive`.
#[derive(Debug, Args)]
pub(crate) struct ReceiveArgs {
    /// Name of the messages.
    pub(crate) name: String,
    /// Program that handles each message, one after the other. It reads the payload from its standard input, and MEETPOINT_FROM is the
    /// sender's name. Its output answers a request; if it fails, the request fails. Without a program requests fail.
    #[arg(last = true)]
    pub(crate) command: Vec<String>,
    #[command(flatten)]
    pub(crate) listen: ListenArgs,
}

/// `meetpoint cluster publish`.
#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// Topic.
    pub(crate) topic: String,
    /// Payload, trimmed of white space; - reads standard input unchanged.
    #[arg(allow_hyphen_values = true)]
    pub(crate) payload: String,
    #[command(flatten)]
    pub(crate) member: SocketArgs,
}

/// `meetpoint cluster subscribe`.
#[derive(Debug, Args)]
pub(crate) struct SubscribeArgs {
    /// Topic.
    pub(crate) topic: String,
    /// Begin with the newest message that the member has seen.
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
    /// List all keys with their values.
    List(AtMemberArgs),
    /// Print a value.
    Get {
        /// Key.
        key: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Write a value.
    Set {
        /// Key.
        key: String,
        /// Value, trimmed of white space; - reads standard input unchanged.
        #[arg(allow_hyphen_values = true)]
        value: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Delete a key.
    Delete {
        /// Key.
        key: String,
        #[command(flatten)]
        member: SocketArgs,
    },
    /// Print changes, until Ctrl-C.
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
    /// Name of the member, unique among the living members. Required, here or in the variable NODE_NAME.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
    /// For a seed, its TCP and UDP port: 4369 by default. For other members, the port of their UDP socket: any free one by default.
    #[arg(long, env = "MEETPOINT_CLUSTER_PORT")]
    pub(crate) port: Option<u16>,
    /// Address of the interface to use. Default: all.
    #[arg(long, env = "MEETPOINT_BIND_IP", value_name = "IP")]
    pub(crate) host: Option<IpAddr>,
    #[command(flatten)]
    pub(crate) network: super::node::NetworkArgs,
    /// Seed of the cluster. May be repeated: the member joins through any that answers.
    #[arg(long = "seed", env = "MEETPOINT_SEEDS", value_name = "NAME@HOST:PORT", value_delimiter = ',')]
    pub(crate) seeds: Vec<SeedAddr>,
    /// File with the secret that all members share. During a rotation it has two, one per line, the newer first.
    #[arg(long, env = "MEETPOINT_CLUSTER_SECRET_FILE", value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// Folder of a seed's registry and keys. Default: meetpoint-NAME in the current folder.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "FOLDER")]
    pub(crate) data: Option<PathBuf>,
    /// File with this member's private key, from which its id follows. Created with mode 0600 if it does not exist. The name is then
    /// reserved for this member. Without the file, key and id are new at each start.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Interval of the heartbeats. A crashed member is declared dead after about --heartbeat-misses intervals. All members should use the
    /// same interval. Default: 1s.
    #[arg(long, env = "MEETPOINT_HEARTBEAT_INTERVAL", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) heartbeat_interval: Option<Duration>,
    /// Number of missed heartbeats after which a member is declared dead. Default: 7.
    #[arg(long, env = "MEETPOINT_HEARTBEAT_MISSES", value_name = "N")]
    pub(crate) heartbeat_misses: Option<u32>,
    /// Reaction to a founder that has come back without its data folder and founded the cluster anew: join it, or leave and exit with code
    /// 3. Default: join.
    #[arg(long, env = "MEETPOINT_NEW_FOUNDER", value_name = "ACTION")]
    pub(crate) new_founder: Option<OnNewFounder>,
    /// Never ask the router to open a port (PCP, NAT-PMP, UPnP). More connections may then need the relay.
    #[arg(long, env = "MEETPOINT_NO_PORT_MAPPING")]
    pub(crate) no_port_mapping: bool,
    /// Data center, announced to all members.
    #[arg(long, env = "MEETPOINT_DATACENTER", value_name = "NAME")]
    pub(crate) datacenter: Option<String>,
    /// Rack, announced to all members.
    #[arg(long, env = "MEETPOINT_RACK", value_name = "NAME")]
    pub(crate) rack: Option<String>,
    /// Other metadata of this member, for example role=worker. May be repeated.
    #[arg(long = "tag", env = "MEETPOINT_TAGS", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = tag)]
    pub(crate) tags: Vec<(String, String)>,
    /// Address for load balancers and Prometheus: /health is 200 while the member is ready for requests, else 503; /metrics.
    #[arg(long, env = "MEETPOINT_HEALTH", value_name = "IP:PORT")]
    pub(crate) health: Option<SocketAddr>,
    /// Socket file by which the other commands reach this member. Default: meetpoint-NAME.sock in the current folder.
    #[arg(long, env = "MEETPOINT_SOCKET", value_name = "FILE")]
    pub(crate) socket: Option<PathBuf>,
    /// Print events as JSON, one object per line.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}

fn tag(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, as in role=worker")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// The flag that selects a running member.
#[derive(Debug, Args)]
pub(crate) struct SocketArgs {
    /// Socket file of the member. Default: the one meetpoint-NAME.sock in the current folder.
    #[arg(long, env = "MEETPOINT_SOCKET", value_name = "FILE")]
    pub(crate) socket: Option<PathBuf>,
}

/// Flags of a command that prints information about a running member.
#[derive(Debug, Args)]
pub(crate) struct AtMemberArgs {
    #[command(flatten)]
    pub(crate) member: SocketArgs,
    /// Print JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}
