//! Arguments for `meetpoint relay`.
//!
//! The subcommand that manages TURN allocations is named `sessions` to match the REST path.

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
    /// Manage static TURN users.
    ///
    /// A static user's credentials remain valid until the user is removed.
    #[command(subcommand)]
    Users(UsersCommand),
    /// Manage the secrets used to derive time-limited credentials.
    #[command(subcommand)]
    Secrets(SecretsCommand),
    /// List or close TURN allocations.
    #[command(args_conflicts_with_subcommands = true)]
    Sessions {
        #[command(flatten)]
        server: ServerArgs,
        #[command(subcommand)]
        command: Option<SessionsCommand>,
    },
    /// Show the URLs to give to TURN clients, and each relay's certificate.
    Urls {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show what the relay has rejected, and why.
    ///
    /// Lists the most recent refusals with their user, peer and the setting that caused them,
    /// followed by the total for each reason.
    Refusals {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show relay traffic per day and user.
    ///
    /// Nodes are listed as the user `CLUSTER/OWNER`. Nodes without an owner are not included.
    Usage {
        #[command(flatten)]
        server: ServerArgs,
        /// Show only this month or day (UTC), such as 2026-11 or 2026-11-22.
        #[arg(long)]
        period: Option<String>,
        /// Show only this user.
        #[arg(long)]
        user: Option<String>,
    },
    /// Manage daily traffic quotas for relay users.
    #[command(subcommand)]
    Quotas(QuotasCommand),
    /// Revoke a user's time-limited credentials.
    ///
    /// The user's allocations are also closed.
    Revoke {
        #[command(flatten)]
        server: ServerArgs,
        /// Relay username.
        ///
        /// For a user who authenticated with a pass (JWT), this is `CLUSTER/OWNER`.
        user: String,
    },
    /// Close an allocation (same as `relay sessions remove`).
    #[command(hide = true)]
    Kill {
        #[command(flatten)]
        server: ServerArgs,
        /// Allocation ID, as shown by `meetpoint relay sessions`.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UsersCommand {
    /// List static users.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Add a static user or change a user's password.
    Set {
        #[command(flatten)]
        server: ServerArgs,
        /// File containing the password.
        ///
        /// The password must be 8 to 128 printable ASCII characters. By default, the server
        /// generates a password, which is shown only once.
        #[arg(long, env = "MEETPOINT_PASSWORD_FILE", value_name = "FILE")]
        password_file: Option<PathBuf>,
        /// Username.
        ///
        /// Must be 1 to 63 characters long, and may contain letters, digits, `.`, `_`, `-`, `+` and
        /// `@`.
        name: String,
    },
    /// Remove a static user.
    ///
    /// The user's allocations can no longer be refreshed, and eventually expire.
    Remove {
        #[command(flatten)]
        server: ServerArgs,
        /// Username.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SecretsCommand {
    /// List the IDs of the secrets that are currently accepted.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Add and print a new secret for signing credentials.
    ///
    /// New credentials are derived from this secret. Older secrets are still accepted until all
    /// credentials derived from them have expired. To give an application a secret that does not
    /// expire, use `meetpoint serve --relay-secret-file` instead.
    Add {
        #[command(flatten)]
        server: ServerArgs,
        /// File containing the new secret.
        ///
        /// The secret must be 16 to 128 visible ASCII characters. By default, the server generates
        /// one.
        #[arg(long, env = "MEETPOINT_NEW_RELAY_SECRET_FILE", value_name = "FILE")]
        secret_file: Option<PathBuf>,
        /// Minimum number of seconds for which the previous secret remains valid.
        ///
        /// This gives you time to update applications that generate credentials themselves.
        /// Defaults to 43200 (12 hours).
        #[arg(long, value_name = "SECONDS")]
        overlap: Option<u64>,
    },
    /// Revoke a secret immediately.
    ///
    /// All credentials derived from it become invalid.
    #[command(alias = "drop")]
    Remove {
        #[command(flatten)]
        server: ServerArgs,
        /// Secret ID, as shown by `meetpoint relay secrets list`.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SessionsCommand {
    /// List active allocations on all servers and seeds.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Close an allocation.
    ///
    /// The client can create a new allocation as long as its credentials are valid.
    #[command(alias = "end")]
    Remove {
        #[command(flatten)]
        server: ServerArgs,
        /// Allocation ID, as shown by `meetpoint relay sessions`.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum QuotasCommand {
    /// List daily quotas.
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Set a user's daily quota.
    ///
    /// A user who reaches the quota cannot use the relay again until midnight UTC.
    Set {
        #[command(flatten)]
        server: ServerArgs,
        /// Relay username, or `*` to set the default quota.
        ///
        /// For a user who authenticated with a pass (JWT), this is `CLUSTER/OWNER`.
        user: String,
        /// Bytes per day in both directions combined, such as 500M or 20G.
        #[arg(value_parser = meetpoint_io::size::parse_size)]
        bytes: u64,
    },
    /// Remove a daily quota.
    Remove {
        #[command(flatten)]
        server: ServerArgs,
        /// Relay username, as shown by `meetpoint relay quotas list`.
        user: String,
    },
}
