//! Flags of `meetpoint relay`. Its subcommand for allocations is called `sessions`, like the REST path.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::operator::ServerArgs;

/// `meetpoint relay`.
#[derive(Debug, Args)]
pub(crate) struct RelayArgs {
    #[command(subcommand)]
    pub(crate) command: RelayCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RelayCommand {
    /// Manage static users, whose credentials are valid until they are removed.
    #[command(subcommand)]
    Users(UsersCommand),
    /// Manage the secrets from which time-limited credentials are derived.
    #[command(subcommand)]
    Secrets(SecretsCommand),
    /// List or end the relay's allocations.
    #[command(args_conflicts_with_subcommands = true)]
    Sessions {
        #[command(flatten)]
        server: ServerArgs,
        #[command(subcommand)]
        command: Option<SessionsCommand>,
    },
    /// List the relayed bytes by day and user. The traffic of nodes is not included.
    Usage {
        #[command(flatten)]
        server: ServerArgs,
        /// Only this month or day in UTC: 2026-11 or 2026-11-22.
        #[arg(long)]
        period: Option<String>,
        /// Only this user.
        #[arg(long)]
        user: Option<String>,
    },
    /// Manage the bytes that users may relay each day.
    #[command(subcommand)]
    Quotas(QuotasCommand),
    /// Revoke a user's time-limited credentials, and end their allocations.
    Revoke {
        #[command(flatten)]
        server: ServerArgs,
        /// The user. That of a pass is CLUSTER/OWNER.
        user: String,
    },
    /// End an allocation. The same as `relay sessions end`.
    Kill {
        #[command(flatten)]
        server: ServerArgs,
        /// Id of the allocation, from the list.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UsersCommand {
    /// List the static users.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Add a static user, or change its password.
    Set {
        #[command(flatten)]
        server: ServerArgs,
        /// File that holds the password, 8 to 128 printable ASCII characters. Default: the server generates one,
        /// which is shown once.
        #[arg(long, env = "MEETPOINT_PASSWORD_FILE", value_name = "FILE")]
        password_file: Option<PathBuf>,
        /// User name: 1 to 63 letters, digits and `.`, `_`, `-`, `+`, `@`.
        name: String,
    },
    /// Remove a static user. Its allocations can't be refreshed any more, and expire.
    Remove {
        #[command(flatten)]
        server: ServerArgs,
        /// User name.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SecretsCommand {
    /// List the ids of the accepted secrets.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Use a new secret for new credentials, and print it. Older secrets are accepted until the credentials made with
    /// them have expired.
    Add {
        #[command(flatten)]
        server: ServerArgs,
        /// File that holds the new secret, 16 to 128 visible ASCII characters. Default: the server generates one.
        #[arg(long, env = "MEETPOINT_NEW_RELAY_SECRET_FILE", value_name = "FILE")]
        secret_file: Option<PathBuf>,
        /// Shortest time for which the previous secret is still accepted, for programs that create credentials
        /// themselves. Default: 43200 (12 hours).
        #[arg(long, value_name = "SECONDS")]
        overlap: Option<u64>,
    },
    /// Stop accepting a secret at once. All credentials made with it become invalid.
    Drop {
        #[command(flatten)]
        server: ServerArgs,
        /// Id of the secret, from the list.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SessionsCommand {
    /// List the current allocations of all servers and seeds.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// End an allocation. Its client can create another one while its credentials are valid.
    End {
        #[command(flatten)]
        server: ServerArgs,
        /// Id of the allocation, from the list.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum QuotasCommand {
    /// List the daily quotas.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Set a daily quota. A user who reaches it has no relay until midnight in UTC.
    Set {
        #[command(flatten)]
        server: ServerArgs,
        /// The user, or `*` for the default. That of a pass is CLUSTER/OWNER.
        user: String,
        /// Bytes of both directions, such as 500M or 20G.
        #[arg(value_parser = meetpoint_io::size::parse_size)]
        bytes: u64,
    },
    /// Remove a daily quota.
    Remove {
        #[command(flatten)]
        server: ServerArgs,
        /// The user, from the list.
        user: String,
    },
}
