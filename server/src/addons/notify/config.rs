//! The flags for notifications.
//!
//! Users, passwords and tokens have flags of their own, so that nobody has to percent-encode them. Every URL counts as a secret: for
//! Slack and ntfy it is one.

mod channels;

use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use meetpoint_io::text_file::read_text;
use meetpoint_proto::{NamePattern, text};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::config::{ConfigError, Secret};
pub(crate) use channels::{Channel, ChannelKind, Email, HttpFormat, SmtpSecurity};

/// Flags that configure notifications for the operator.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Notifications")]
pub struct NotifyArgs {
    /// Webhook URL that receives notifications as JSON POST requests.
    #[arg(long, env = "MEETPOINT_NOTIFY_WEBHOOK", value_name = "URL", hide_env_values = true)]
    notify_webhook: Option<Secret>,
    /// Secret used to sign --notify-webhook requests.
    ///
    /// Requests are signed according to the Standard Webhooks specification. The secret consists of
    /// the prefix `whsec_` followed by 24 to 64 base64-encoded bytes.
    #[arg(long, env = "MEETPOINT_NOTIFY_WEBHOOK_SECRET", value_name = "SECRET", hide_env_values = true)]
    #[arg(requires = "notify_webhook")]
    notify_webhook_secret: Option<Secret>,
    /// URL of an ntfy topic, such as `https://ntfy.example.org/TOPIC`.
    #[arg(long, env = "MEETPOINT_NOTIFY_NTFY", value_name = "URL", hide_env_values = true)]
    notify_ntfy: Option<Secret>,
    /// Access token for --notify-ntfy.
    #[arg(long, env = "MEETPOINT_NOTIFY_NTFY_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    #[arg(requires = "notify_ntfy")]
    notify_ntfy_token: Option<Secret>,
    /// Incoming webhook URL for Slack, Discord or a Slack-compatible service.
    #[arg(long, env = "MEETPOINT_NOTIFY_SLACK", value_name = "URL", hide_env_values = true)]
    notify_slack: Option<Secret>,
    /// URL of a Matrix homeserver, such as `https://matrix.example.org`.
    #[arg(long, env = "MEETPOINT_NOTIFY_MATRIX", value_name = "URL", hide_env_values = true)]
    #[arg(requires_all = ["notify_matrix_room", "notify_matrix_token"])]
    notify_matrix: Option<Secret>,
    /// ID of the Matrix room to send notifications to.
    ///
    /// Room IDs start with an exclamation mark. The room must be unencrypted, and the user that
    /// --notify-matrix-token belongs to must already have joined it.
    #[arg(long, env = "MEETPOINT_NOTIFY_MATRIX_ROOM", value_name = "ID", requires = "notify_matrix")]
    notify_matrix_room: Option<String>,
    /// Access token of the Matrix user that sends the notifications.
    #[arg(long, env = "MEETPOINT_NOTIFY_MATRIX_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    #[arg(requires = "notify_matrix")]
    notify_matrix_token: Option<Secret>,
    /// Email addresses to send notifications to.
    #[arg(long, env = "MEETPOINT_NOTIFY_EMAIL", value_name = "ADDRESS", value_delimiter = ',')]
    #[arg(requires = "notify_smtp")]
    notify_email: Vec<String>,
    /// Sender address for notification emails.
    ///
    /// Defaults to --notify-smtp-user if that is an email address, and to the first recipient
    /// otherwise.
    #[arg(long, env = "MEETPOINT_NOTIFY_EMAIL_FROM", value_name = "ADDRESS", requires = "notify_email")]
    notify_email_from: Option<String>,
    /// URL of the SMTP server used to send email.
    ///
    /// Use `smtp://HOST` for STARTTLS on port 587, `smtps://HOST` for implicit TLS on port 465, or
    /// `smtp+insecure://HOST` for an unencrypted connection on port 25. Append `:PORT` to use a
    /// different port.
    #[arg(long, env = "MEETPOINT_NOTIFY_SMTP", value_name = "URL", hide_env_values = true)]
    #[arg(requires = "notify_email")]
    notify_smtp: Option<Secret>,
    /// Username for SMTP authentication.
    #[arg(long, env = "MEETPOINT_NOTIFY_SMTP_USER", value_name = "USER")]
    #[arg(requires_all = ["notify_smtp", "notify_smtp_password"])]
    notify_smtp_user: Option<String>,
    /// Password for SMTP authentication.
    #[arg(long, env = "MEETPOINT_NOTIFY_SMTP_PASSWORD", value_name = "PASSWORD", hide_env_values = true)]
    #[arg(requires = "notify_smtp_user")]
    notify_smtp_password: Option<Secret>,
    /// Executable to run for each notification.
    ///
    /// It is run without a shell or arguments, and receives the notification as JSON on standard
    /// input. It is killed if it runs for more than 15 seconds.
    #[arg(long, env = "MEETPOINT_NOTIFY_COMMAND", value_name = "FILE")]
    notify_command: Option<PathBuf>,
    /// PEM file with additional certificates to trust when sending notifications.
    ///
    /// These certificates are trusted in addition to the system's root certificates. Use this flag
    /// for a private CA or for a receiver with a self-signed certificate.
    #[arg(long, env = "MEETPOINT_NOTIFY_CA", value_name = "FILE")]
    notify_ca: Option<PathBuf>,
    /// Kinds of notifications to send (default: all).
    #[arg(
        long,
        env = "MEETPOINT_NOTIFY_KINDS",
        value_name = "KIND",
        value_delimiter = ',',
        ignore_case = true
    )]
    notify_kinds: Vec<NotifyKind>,
    /// How long a node must be disconnected before it is reported as offline.
    #[arg(long, env = "MEETPOINT_NOTIFY_OFFLINE_AFTER", value_name = "TIME", default_value = "10m", value_parser = crate::types::limits::time)]
    notify_offline_after: Duration,
    /// Nodes that are never reported as offline, such as laptops.
    ///
    /// Specify nodes by name. The wildcard `*` matches any sequence of characters.
    #[arg(long, env = "MEETPOINT_NOTIFY_IGNORE", value_name = "NAME", value_delimiter = ',')]
    notify_ignore: Vec<NamePattern>,
    /// Notify when free disk space drops below this size.
    ///
    /// This applies to the disk that contains the data directory (--data). The size is in bytes and
    /// accepts the suffixes k, M and G.
    #[arg(long, env = "MEETPOINT_NOTIFY_DISK_BELOW", value_name = "BYTES", default_value = "500M", value_parser = size)]
    notify_disk_below: NonZeroU64,
}

/// A kind of notification that the operator can choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NotifyKind {
    Offline,
    Online,
    Joined,
    Pending,
    Refused,
    Certificate,
    Disk,
}

/// The valid settings of notifications.
#[derive(Debug, Clone)]
pub struct NotifySettings {
    /// At most one of each kind. Without any, nothing is watched.
    pub(crate) channels: Vec<Channel>,
    /// The certificates of `--notify-ca`.
    pub(crate) roots: Vec<CertificateDer<'static>>,
    pub(crate) rules: NotifyRules,
}

/// The settings that decide which notifications are sent.
#[derive(Debug, Clone)]
pub(crate) struct NotifyRules {
    pub(crate) kinds: Vec<NotifyKind>,
    pub(crate) offline_after: Duration,
    pub(crate) ignored: Vec<NamePattern>,
    pub(crate) disk_below_bytes: u64,
}

impl NotifyArgs {
    pub(crate) fn validate(self) -> Result<NotifySettings, ConfigError> {
        let channels = channels::of(&self)?;
        let roots = self.notify_ca.as_deref().map_or_else(|| Ok(Vec::new()), roots)?;
        let is_chosen = !self.notify_kinds.is_empty();
        let rules = NotifyRules {
            kinds: if is_chosen { self.notify_kinds } else { NotifyKind::value_variants().to_vec() },
            offline_after: self.notify_offline_after,
            ignored: self.notify_ignore,
            disk_below_bytes: self.notify_disk_below.get(),
        };
        Ok(NotifySettings { channels, roots, rules })
    }
}

fn roots(path: &Path) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let flag = "--notify-ca";
    let file = read_text(path).map_err(|source| ConfigError::File { flag, path: path.into(), source })?;
    let roots: Vec<_> = CertificateDer::pem_slice_iter(text::pem(&file).as_bytes()).flatten().collect();
    if roots.is_empty() {
        return Err(ConfigError::Notify {
            flag,
            value: path.display().to_string(),
            reason: "no PEM certificates found in the file",
        });
    }
    Ok(roots)
}

fn size(text: &str) -> Result<NonZeroU64, &'static str> {
    meetpoint_io::size::parse_rate(text).map_err(|_| "expected a number of bytes, for example 500M or 2G")
}
