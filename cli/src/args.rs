//! Command-line definitions.
//!
//! The doc comments in this module become the `--help` text and are also used to generate
//! `docs/reference/configuration.md`.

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
mod heading;
mod identity;
mod invite;
mod issuers;
mod join;
mod leases;
mod local;
mod logs;
mod node;
mod notifications;
mod offer;
mod operator;
mod origins;
mod pass_source;
mod passes;
#[cfg(feature = "reach")]
mod publish;
#[cfg(feature = "reach")]
mod reach;
mod relay;
mod rooms;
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
pub(crate) use access::{LockoutsArgs, LockoutsCommand, RulesArgs, RulesCommand};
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
pub(crate) use issuers::{AddIssuerArgs, IssuersArgs, IssuersCommand};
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
    AuditArgs, AuditCommand, ClusterArgs, ExplainArgs, MachineCommand, NodesArgs, NodesCommand, ServerArgs,
    StatusArgs,
};
pub(crate) use origins::{OriginsArgs, OriginsCommand};
pub(crate) use pass_source::{NODE_ID_VARIABLE, NodeIdArgs, PassSourceArgs, SignArgs};
pub(crate) use passes::{CheckPassArgs, PassesArgs, PassesCommand};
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
pub(crate) use rooms::{RoomsArgs, RoomsCommand};
pub(crate) use scoped_tokens::{ScopedTokensArgs, ScopedTokensCommand};
pub(crate) use seeds::{InvitedSeed, PlacementArgs, SeedChangeArgs, SeedCommand, SeedsArgs, SeedsCommand};
pub(crate) use serve::{AnnounceArgs, AnnounceBy, ServeCommand};
pub(crate) use servers::{ServersArgs, ServersCommand};
pub(crate) use upgrade::UpgradeArgs;
pub(crate) use watch::{EventsArgs, HealthcheckArgs, PingArgs};

/// Connect nodes across NATs: rendezvous server, client and admin tools.
#[derive(Debug, Parser)]
#[command(name = "meetpoint", version, propagate_version = true, max_term_width = 110)]
#[command(after_help = "Exit codes: 0 success, 1 failure, 2 invalid usage or configuration,\n\
3 rejected by the cluster, 4 no server reachable.\n\n\
Logs are written to stderr. Operator commands connect to the server specified\n\
by --server or MEETPOINT_SERVER.")]
pub(crate) struct Cli {
    /// Log output format.
    #[arg(
        long,
        global = true,
        env = "MEETPOINT_LOG_FORMAT",
        default_value = "text",
        value_name = "FORMAT",
        help_heading = heading::LOGGING
    )]
    pub(crate) log_format: LogFormat,
    /// Log level: off, error, warn, info, debug or trace.
    ///
    /// Also accepts per-module directives, such as `warn,meetpoint_server::http=debug`.
    #[arg(
        long,
        global = true,
        env = "MEETPOINT_LOG",
        default_value = "info",
        value_name = "LEVEL",
        value_parser = crate::log::level,
        help_heading = heading::LOGGING
    )]
    pub(crate) log_level: String,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the rendezvous server.
    Serve(Box<ServeCommand>),
    /// Run a public seed for a server hosted elsewhere.
    ///
    /// A seed provides the cluster with STUN, a relay and a public entry point. Run
    /// `meetpoint seeds invite` to get the full command line for a new seed.
    Seed(Box<SeedCommand>),
    /// Invite another machine to the cluster.
    ///
    /// Prints a command that installs Meetpoint on the other machine and logs it in, so that you
    /// don't have to copy a join token.
    Invite(InviteArgs),
    /// Log in to a cluster and save the credentials.
    ///
    /// After you log in, `up`, `pipe`, `forward`, `offers` and `ping` join the cluster without
    /// additional flags.
    Login(LoginArgs),
    /// Offer local services, such as SSH, to other nodes.
    Up(Box<UpArgs>),
    /// Upgrade Meetpoint to the version provided by the server.
    ///
    /// Also restarts the service installed by `meetpoint up --install`.
    Upgrade(UpgradeArgs),
    /// Add, publish or remove offers while `up` is running.
    ///
    /// Existing connections are not interrupted.
    Offer(OfferArgs),
    /// Create an expiring link to a published offer.
    ///
    /// The offer must be published by this machine.
    Link(LinkArgs),
    /// Connect stdin and stdout to a service on another node.
    ///
    /// For example, use it with SSH: `ssh -o ProxyCommand='meetpoint pipe %h:ssh' NODE`.
    Pipe(PipeArgs),
    /// Forward local ports to services on other nodes.
    Forward(ForwardArgs),
    /// Run a SOCKS5 and HTTP proxy.
    ///
    /// Applications can connect to nodes as `NODE.meet:PORT`. In a browser, use
    /// `NODE.meet.internal:PORT`. With --via, internet traffic is routed through another machine.
    Proxy(ProxyArgs),
    /// Send files and directories to a node's inbox.
    ///
    /// If the transfer is interrupted, run the same command again to resume it.
    Send(SendFilesArgs),
    /// List reachable machines and the services they offer.
    ///
    /// If you specify a machine, lists its offers and who is using them.
    Offers(OffersArgs),
    /// Configure OpenSSH so that `ssh NODE` works.
    ///
    /// Adds an entry to your OpenSSH configuration for each machine that offers `ssh`.
    SshConfig(SshConfigArgs),
    /// Run a node that connects to peers or echoes their streams.
    Node(Box<NodeArgs>),
    /// Start, inspect and control cluster members.
    Cluster(MemberArgs),
    /// Run a local demo with a server and nodes behind NATs.
    Demo(DemoArgs),
    /// Manage join tokens and rotate the admin and viewer tokens.
    Tokens(TokensArgs),
    /// Create, list and revoke scoped API tokens.
    ApiTokens(ScopedTokensArgs),
    /// Manage the issuers trusted to sign passes (JWTs).
    Issuers(IssuersArgs),
    /// Manage the websites whose pages may join.
    Origins(OriginsArgs),
    /// Check passes (JWTs), or sign one for development.
    Passes(PassesArgs),
    /// Manage a cluster's access rules.
    Rules(RulesArgs),
    /// List rooms, remove their members and close them.
    Rooms(RoomsArgs),
    /// Lock and unlock users.
    Users(LockoutsArgs),
    /// Create, list and remove cluster secrets.
    ///
    /// Nodes can join with a cluster secret instead of a join token.
    Secrets(ClusterSecretsArgs),
    /// Manage a cluster's seeds.
    Seeds(SeedsArgs),
    /// Manage replicated servers.
    ///
    /// Without a subcommand, lists the servers, including the current leader and the replication
    /// lag.
    Servers(ServersArgs),
    /// List, approve and modify nodes.
    Nodes(NodesArgs),
    /// Revoke nodes, and list or lift revocations.
    Revocations(RevocationsArgs),
    /// List public addresses and control who may publish.
    Publish(PublishingArgs),
    /// List leases and their holders, or break a lease.
    Leases(LeasesArgs),
    /// Read, append to and manage a cluster's logs.
    ///
    /// Also manages consumer groups and the mailboxes that store messages for members.
    Log(LogArgs),
    /// Manage relay users, secrets, allocations and quotas.
    Relay(RelayArgs),
    /// Verify the server's audit log.
    Audit(AuditArgs),
    /// Show server events, such as nodes joining and leaving.
    ///
    /// Events also report changes to reachability classes, paths and seeds.
    Events(EventsArgs),
    /// Show notification delivery status, or send a test.
    Notifications(NotificationsArgs),
    /// Back up a running server to a single file.
    ///
    /// The backup contains the server's registry, logs, keys and tokens.
    Backup(BackupArgs),
    /// Restore a server's data directory from a backup.
    Restore(RestoreArgs),
    /// Issue server certificates from a private CA.
    Ca(CaArgs),
    /// Collect diagnostics for a bug report, with secrets removed.
    Bundle(BundleArgs),
    /// Measure the round-trip time to a node.
    ///
    /// Joins the cluster temporarily and connects to the node. Exits with code 1 if the node does
    /// not respond.
    Ping(PingArgs),
    /// Diagnose this machine's network connectivity.
    ///
    /// Reports the NAT type, whether the servers are reachable, and which nodes this machine could
    /// connect to directly.
    Netcheck(NetcheckArgs),
    /// Explain why the path between two nodes is direct or relayed.
    ///
    /// Also lists the access rules that allow each node to reach the other.
    Explain(ExplainArgs),
    /// Show the status of a server.
    Status(StatusArgs),
    /// Check whether a server is ready.
    ///
    /// Exits with code 0 if the server is ready, and with code 1 otherwise.
    Healthcheck(HealthcheckArgs),
    /// Show the effective configuration, or import coturn's.
    Config(ConfigArgs),
    /// Generate a shell completion script.
    Completions(CompletionsArgs),
    /// Generate man pages.
    Man(ManArgs),
}
