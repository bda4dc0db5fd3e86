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

/// Notifications to the operator.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Notifications")]
pub struct NotifyArgs {
    /// URL to which notifications are posted as JSON.
    #[arg(long, env = "MEETPOINT_NOTIFY_WEBHOOK", value_name = "URL", hide_env_values = true)]
    notify_webhook: Option<Secret>,
    /// Key that signs each request of --notify-webhook, as Standard Webhooks specifies: whsec_ and 24 to 64 bytes in base64.
    #[arg(long, env = "MEETPOINT_NOTIFY_WEBHOOK_SECRET", value_name = "SECRET", hide_env_values = true)]
    #[arg(requires = "notify_webhook")]
    notify_webhook_secret: Option<Secret>,
    /// URL of a topic of ntfy, as in `https://ntfy.example.org/TOPIC`.
    #[arg(long, env = "MEETPOINT_NOTIFY_NTFY", value_name = "URL", hide_env_values = true)]
    notify_ntfy: Option<Secret>,
    /// Access token for --notify-ntfy.
    #[arg(long, env = "MEETPOINT_NOTIFY_NTFY_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    #[arg(requires = "notify_ntfy")]
    notify_ntfy_token: Option<Secret>,
    /// URL of an incoming webhook of Slack or Discord, or of a service that takes Slack's format.
    #[arg(long, env = "MEETPOINT_NOTIFY_SLACK", value_name = "URL", hide_env_values = true)]
    notify_slack: Option<Secret>,
    /// URL of a Matrix homeserver, as in `https://matrix.example.org`.
    #[arg(long, env = "MEETPOINT_NOTIFY_MATRIX", value_name = "URL", hide_env_values = true)]
    #[arg(requires_all = ["notify_matrix_room", "notify_matrix_token"])]
    notify_matrix: Option<Secret>,
    /// Id of a room without encryption that the user of --notify-matrix-token has joined. It begins with an exclamation mark.
    #[arg(long, env = "MEETPOINT_NOTIFY_MATRIX_ROOM", value_name = "ID", requires = "notify_matrix")]
    notify_matrix_room: Option<String>,
    /// Access token of the Matrix user that sends.
    #[arg(long, env = "MEETPOINT_NOTIFY_MATRIX_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    #[arg(requires = "notify_matrix")]
    notify_matrix_token: Option<Secret>,
    /// Recipients of notifications by e-mail.
    #[arg(long, env = "MEETPOINT_NOTIFY_EMAIL", value_name = "ADDRESS", value_delimiter = ',')]
    #[arg(requires = "notify_smtp")]
    notify_email: Vec<String>,
    /// Sender of the e-mails. Default: --notify-smtp-user if that is an address, else the first recipient.
    #[arg(long, env = "MEETPOINT_NOTIFY_EMAIL_FROM", value_name = "ADDRESS", requires = "notify_email")]
    notify_email_from: Option<String>,
    /// Mail server: `smtp://HOST` for STARTTLS at port 587, `smtps://HOST` for TLS at port 465, or `smtp+insecure://HOST` for neither
    /// at port 25. Another port may follow the host.
    #[arg(long, env = "MEETPOINT_NOTIFY_SMTP", value_name = "URL", hide_env_values = true)]
    #[arg(requires = "notify_email")]
    notify_smtp: Option<Secret>,
    /// User that logs in at the mail server.
    #[arg(long, env = "MEETPOINT_NOTIFY_SMTP_USER", value_name = "USER")]
    #[arg(requires_all = ["notify_smtp", "notify_smtp_password"])]
    notify_smtp_user: Option<String>,
    /// Password of --notify-smtp-user.
    #[arg(long, env = "MEETPOINT_NOTIFY_SMTP_PASSWORD", value_name = "PASSWORD", hide_env_values = true)]
    #[arg(requires = "notify_smtp_user")]
    notify_smtp_password: Option<Secret>,
    /// Program that is run for each notification, without a shell and without arguments, for at most 15 seconds. Its standard input is
    /// the notification as JSON.
    #[arg(long, env = "MEETPOINT_NOTIFY_COMMAND", value_name = "FILE")]
    notify_command: Option<PathBuf>,
    /// Certificates in PEM that are trusted besides this machine's authorities: of an authority of your own, or of a receiver itself.
    #[arg(long, env = "MEETPOINT_NOTIFY_CA", value_name = "FILE")]
    notify_ca: Option<PathBuf>,
    /// Kinds of notifications to send. Default: all.
    #[arg(
        long,
        env = "MEETPOINT_NOTIFY_KINDS",
        value_name = "KIND",
        value_delimiter = ',',
        ignore_case = true
    )]
    notify_kinds: Vec<NotifyKind>,
    /// Time after which a node that is not connected counts as offline.
    #[arg(long, env = "MEETPOINT_NOTIFY_OFFLINE_AFTER", value_name = "TIME", default_value = "10m", value_parser = crate::types::limits::time)]
    notify_offline_after: Duration,
    /// Names of nodes that may be offline without a notification, such as laptops. A star stands for any characters.
    #[arg(long, env = "MEETPOINT_NOTIFY_IGNORE", value_name = "NAME", value_delimiter = ',')]
    notify_ignore: Vec<NamePattern>,
    /// Free bytes on the disk of --data below which it counts as running out, with the suffix k, M or G.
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
            reason: "the file has no certificate in PEM",
        });
    }
    Ok(roots)
}

fn size(text: &str) -> Result<NonZeroU64, &'static str> {
    meetpoint_io::size::parse_rate(text).map_err(|_| "expected a number of bytes, for example 500M or 2G")
}
