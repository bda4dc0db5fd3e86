//! The command line. Its help texts are the reference, from which `docs/reference/configuration.md` is generated.

use clap::{Parser, Subcommand};

#[cfg(not(feature = "reach"))]
mod absent;
mod access;
mod attributes;
mod backup;
mod ca;
mod cluster;
mod config;
mod duration;
mod identity;
mod invite;
mod join;
mod leases;
mod local;
mod logs;
mod node;
mod notifications;
mod offer;
mod operator;
#[cfg(feature = "reach")]
mod publish;
#[cfg(feature = "reach")]
mod reach;
mod relay;
mod scoped_tokens;
mod seeds;
mod serve;
mod servers;
pub(crate) mod typed_invitation;
mod upgrade;
mod watch;

use crate::log::LogFormat;
#[cfg(not(feature = "reach"))]
pub(crate) use absent::*;
pub(crate) use access::{
    IssuersArgs, IssuersCommand, LockoutsArgs, LockoutsCommand, RulesArgs, RulesCommand,
};
pub(crate) use attributes::AttributeArgs;
pub(crate) use backup::{BackupArgs, BundleArgs, RestoreArgs};
pub(crate) use ca::{CaArgs, CaCommand};
#[cfg(feature = "cluster")]
pub(crate) use cluster::{
    AtMemberArgs, BroadcastArgs, KeepArgs, ListenArgs, MemberPriority, MessageArgs, OnNewFounder,
    PublishArgs, QuorumArgs, QuorumCommand, ReceiveArgs, RequestArgs, RestartArgs, SendArgs, SocketArgs,
    StartArgs, StateArgs, StateCommand, SubscribeArgs,
};
pub(crate) use cluster::{MemberArgs, MemberCommand};
pub(crate) use config::{CompletionsArgs, ConfigArgs, ConfigCommand, ExplainedCommand, ManArgs};
pub(crate) use identity::{
    ApiRole, ClusterSecretsArgs, ClusterSecretsCommand, OverlapArgs, RevocationsArgs, RevocationsCommand,
    TokensArgs, TokensCommand,
};
pub(crate) use invite::InviteArgs;
pub(crate) use join::{CredentialArgs, JoinArgs, LoginArgs};
pub(crate) use leases::{LeasesArgs, LeasesCommand};
pub(crate) use local::{DemoArgs, NetcheckArgs};
pub(crate) use logs::{
    AppendArgs, ConfigureArgs, DeadLetterArgs, GroupArgs, LogArgs, LogCommand, MailboxesArgs,
    MailboxesCommand, OneLogArgs, ReadArgs,
};
pub(crate) use node::{Discover, NodeArgs, SeedOrUrl};
pub(crate) use notifications::{NotificationsArgs, NotificationsCommand};
pub(crate) use offer::{Address, Network, Offer};
pub(crate) use operator::{
    AuditArgs, AuditCommand, ClusterArgs, ExplainArgs, NodesArgs, NodesCommand, ServerArgs, StatusArgs,
};
#[cfg(feature = "reach")]
pub(crate) use publish::{
    LinkArgs, PublishOption, Published, PublishedWith, PublishingArgs, PublishingCommand,
};
#[cfg(feature = "reach")]
pub(crate) use reach::{
    Allowed, ForwardArgs, OfferArgs, OffersArgs, PipeArgs, ProxyArgs, SendFilesArgs, SshConfigArgs, TAG,
    Target, TemporaryNodeArgs, UpArgs,
};
pub(crate) use relay::{
    QuotasCommand, RelayArgs, RelayCommand, SecretsCommand, SessionsCommand, UsersCommand,
};
pub(crate) use scoped_tokens::{ScopedTokensArgs, ScopedTokensCommand};
pub(crate) use seeds::{InvitedSeed, PlacementArgs, SeedChangeArgs, SeedCommand, SeedsArgs, SeedsCommand};
pub(crate) use serve::{AnnounceArgs, AnnounceBy, ServeCommand};
pub(crate) use servers::{ServersArgs, ServersCommand};
pub(crate) use upgrade::UpgradeArgs;
pub(crate) use watch::{EventsArgs, HealthcheckArgs, PingArgs};

/// Connects nodes that can't reach each other directly: rendezvous server, node, and tools for the operator.
#[derive(Debug, Parser)]
#[command(name = "meetpoint", version, propagate_version = true, max_term_width = 110)]
#[command(
    after_help = "Exit codes: 0 done, 1 failed, 2 bad usage or configuration, 3 rejected by the cluster, \
4 no server answered.\nLogs go to stderr. Operator commands use the server of --server or MEETPOINT_SERVER."
)]
pub(crate) struct Cli {
    /// Format of the log.
    #[arg(long, global = true, env = "MEETPOINT_LOG_FORMAT", default_value = "text", value_name = "FORMAT")]
    pub(crate) log_format: LogFormat,
    /// Log level: off, error, warn, info, debug or trace; or directives per module, such as
    /// warn,meetpoint_server::http=debug.
    #[arg(long, global = true, env = "MEETPOINT_LOG", default_value = "info", value_name = "LEVEL", value_parser = crate::log::level)]
    pub(crate) log_level: String,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the rendezvous server.
    Serve(Box<ServeCommand>),
    /// Run a public seed for a server elsewhere.
    ///
    /// A seed gives the cluster STUN, a relay and a way in. `meetpoint seeds invite` prints this command.
    Seed(Box<SeedCommand>),
    /// Invite another machine.
    ///
    /// Prints a command that installs the program there and logs it in, without copying a join token.
    Invite(InviteArgs),
    /// Remember a cluster on this machine.
    ///
    /// `up`, `pipe`, `forward`, `offers` and `ping` then need no flags to join it.
    Login(LoginArgs),
    /// Offer local services, such as an SSH server, to other nodes.
    Up(Box<UpArgs>),
    /// Replace this program by the newer one of the server.
    ///
    /// Also restarts the service of `up --install`.
    Upgrade(UpgradeArgs),
    /// Add, publish or withdraw an offer while `up` runs here.
    ///
    /// Open connections continue.
    Offer(OfferArgs),
    /// Print an expiring link to a published offer of this machine.
    Link(LinkArgs),
    /// Connect standard input and output to a node's offer.
    ///
    /// For example: ssh -o ProxyCommand='meetpoint pipe %h:ssh'.
    Pipe(PipeArgs),
    /// Forward local ports to the offers of other nodes.
    Forward(ForwardArgs),
    /// Run a SOCKS5 and HTTP proxy.
    ///
    /// Programs reach nodes at NODE.meet:PORT, browsers at NODE.meet.internal:PORT, and with --via the internet by way of another machine.
    Proxy(ProxyArgs),
    /// Send files and folders to the inbox of a node.
    ///
    /// After an interruption, the same command resumes the transfer.
    Send(SendFilesArgs),
    /// List the reachable machines with their offers.
    ///
    /// For one machine, lists its offers and their users.
    Offers(OffersArgs),
    /// Let plain `ssh NODE` reach the machines that offer `ssh`.
    ///
    /// Adds entries to the configuration of OpenSSH.
    SshConfig(SshConfigArgs),
    /// Join as a node; connect to peers, or echo their streams.
    Node(Box<NodeArgs>),
    /// Start, inspect or control a member of the cluster layer.
    Cluster(MemberArgs),
    /// Show a server and nodes behind NATs, all on this machine.
    Demo(DemoArgs),
    /// Create, list and revoke join tokens; replace the API tokens.
    Tokens(TokensArgs),
    /// Create, list and revoke API tokens with scopes.
    ApiTokens(ScopedTokensArgs),
    /// Add, list and remove the backends whose passes admit nodes.
    Issuers(IssuersArgs),
    /// Show, check, set or remove the access rules of a cluster.
    Rules(RulesArgs),
    /// Lock users out, list them, or let them in again.
    Users(LockoutsArgs),
    /// Create, list and remove cluster secrets.
    ///
    /// Nodes can join with one instead of a token.
    Secrets(ClusterSecretsArgs),
    /// List, add, approve and delete the seeds of a cluster.
    Seeds(SeedsArgs),
    /// Manage replicated servers.
    ///
    /// List them with leader and lag, restart them, remove one, or recover from the last one left.
    Servers(ServersArgs),
    /// List the nodes of a cluster, approve new ones, or change one.
    Nodes(NodesArgs),
    /// Remove nodes permanently, list them, or let them join again.
    Revocations(RevocationsArgs),
    /// List public addresses, and decide which machines may publish.
    Publish(PublishingArgs),
    /// List the leases of a cluster with their holders, or break one.
    Leases(LeasesArgs),
    /// Append to the logs of a cluster, and read them.
    ///
    /// Also manages their groups, and the messages that are kept for members.
    Log(LogArgs),
    /// Manage the relay's users, secrets, allocations and quotas.
    Relay(RelayArgs),
    /// Verify the server's audit log.
    Audit(AuditArgs),
    /// Show a server's events: joins, leaves, classes, paths, seeds.
    Events(EventsArgs),
    /// List sent notifications and their failures, or send a test.
    Notifications(NotificationsArgs),
    /// Back up a running server to one file.
    ///
    /// The file has its registry, logs, keys and tokens.
    Backup(BackupArgs),
    /// Restore a server's data directory from a backup.
    Restore(RestoreArgs),
    /// Issue certificates for servers from a private authority.
    Ca(CaArgs),
    /// Collect diagnostics for a bug report, without secrets.
    Bundle(BundleArgs),
    /// Measure the round trip to a node.
    ///
    /// Joins the cluster temporarily and connects to the node. Exit code 1 if it does not answer.
    Ping(PingArgs),
    /// Examine this machine's network.
    ///
    /// Shows its NAT, the reachability of servers, and which nodes it could connect to directly.
    Netcheck(NetcheckArgs),
    /// Explain why two nodes have a direct path, or are relayed.
    ///
    /// Also names the access rules that let each one reach the other.
    Explain(ExplainArgs),
    /// Show the status of a server.
    Status(StatusArgs),
    /// Check whether a server is ready: exit code 0 if it is, else 1.
    Healthcheck(HealthcheckArgs),
    /// Show the configuration that a command would start with.
    Config(ConfigArgs),
    /// Print a shell completion script.
    Completions(CompletionsArgs),
    /// Write manual pages.
    Man(ManArgs),
}
