//! Arguments for `meetpoint log`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use meetpoint_io::size::parse_size;

use super::duration;
use super::operator::ClusterArgs;

/// `meetpoint log`.
#[derive(Debug, Args)]
pub(crate) struct LogArgs {
    #[command(subcommand)]
    pub(crate) command: LogCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Append an entry to a log.
    ///
    /// Prints the entry's sequence number once a majority of the servers have written it to disk.
    /// The log is created if it does not exist.
    Append(AppendArgs),
    /// Print the entries of a log.
    ///
    /// Prints each payload followed by a newline, unless the payload already ends with one.
    Read(ReadArgs),
    /// List logs with their length and maximum consumer lag.
    List(ClusterArgs),
    /// Show a log's length, settings and consumer groups.
    Show(OneLogArgs),
    /// Create a log or change its settings.
    ///
    /// Settings that you do not specify are left unchanged.
    Configure(ConfigureArgs),
    /// Delete the oldest entries of a log.
    ///
    /// Entries are deleted even if a consumer group has not processed them yet.
    Trim {
        #[command(flatten)]
        of: OneLogArgs,
        /// Sequence number of the first entry to keep.
        #[arg(long, value_name = "NUMBER")]
        before: u64,
    },
    /// Delete a log, including its entries and consumer groups.
    #[command(alias = "delete")]
    Remove(OneLogArgs),
    /// Delete a consumer group.
    ///
    /// The group is recreated when the next consumer joins it.
    #[command(alias = "delete-group")]
    RemoveGroup(GroupArgs),
    /// List a consumer group's dead letters.
    ///
    /// A dead letter is an entry that the group has failed to process too many times. The most
    /// recent failure reason is shown for each entry.
    #[command(alias = "aside")]
    DeadLetters(GroupArgs),
    /// Redeliver dead letters to the consumer group.
    Retry(DeadLetterArgs),
    /// Mark dead letters as processed without retrying them.
    Dismiss(DeadLetterArgs),
    /// List or delete the messages stored for members.
    ///
    /// Without a subcommand, shows how many messages are waiting for each member.
    Mailboxes(MailboxesArgs),
}

/// The log that a command is about.
#[derive(Debug, Args)]
pub(crate) struct OneLogArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// Name of the log.
    pub(crate) log: String,
}

/// `meetpoint log append`.
#[derive(Debug, Args)]
pub(crate) struct AppendArgs {
    #[command(flatten)]
    pub(crate) to: OneLogArgs,
    /// Payload of up to 1 MiB, or `-` to read it unchanged from stdin.
    #[arg(required_unless_present = "lines", allow_negative_numbers = true)]
    pub(crate) payload: Option<String>,
    /// Append each line of stdin as a separate entry.
    ///
    /// Lines are appended in order and exactly once, even if the server restarts in the meantime.
    #[arg(long)]
    pub(crate) lines: bool,
    /// Key of the entry.
    ///
    /// In a compacted log, the entry replaces any earlier entry with the same key.
    #[arg(long)]
    pub(crate) key: Option<String>,
    /// Idempotency key that makes the command safe to retry.
    ///
    /// A later append with the same ID is ignored. With --lines, line N is given the ID `ID:N`.
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// Fail unless the entry is assigned this sequence number.
    ///
    /// With --lines, the entries must be assigned consecutive numbers starting at this one.
    #[arg(long, value_name = "NUMBER")]
    pub(crate) expect: Option<u64>,
}

/// `meetpoint log read`.
#[derive(Debug, Args)]
pub(crate) struct ReadArgs {
    #[command(flatten)]
    pub(crate) of: OneLogArgs,
    /// Sequence number to start from.
    ///
    /// Defaults to the oldest entry.
    #[arg(long, value_name = "NUMBER")]
    pub(crate) from: Option<u64>,
    /// Keep printing new entries until you press Ctrl-C.
    ///
    /// Resumes automatically if the server restarts.
    #[arg(long, short)]
    pub(crate) follow: bool,
    /// Skip existing entries (requires --follow).
    #[arg(long, requires = "follow", conflicts_with = "from")]
    pub(crate) new: bool,
    /// Exit after printing this many entries.
    #[arg(long, value_name = "N")]
    pub(crate) count: Option<u64>,
    /// Do not add newlines (useful for binary payloads).
    #[arg(long)]
    pub(crate) raw: bool,
}

/// `meetpoint log configure`.
#[derive(Debug, Args)]
pub(crate) struct ConfigureArgs {
    #[command(flatten)]
    pub(crate) of: OneLogArgs,
    /// Maximum age of entries.
    ///
    /// Older entries are deleted even if a consumer group has not processed them yet.
    #[arg(long, value_name = "DURATION|off", value_parser = age)]
    pub(crate) max_age: Option<Retention>,
    /// Maximum size of the log, with an optional k, M or G suffix.
    ///
    /// When the log exceeds this size, the oldest entries are deleted even if a consumer group has
    /// not processed them yet.
    #[arg(long, value_name = "BYTES|off", value_parser = size)]
    pub(crate) max_bytes: Option<Retention>,
    /// Reject appends when --max-bytes is reached, instead of deleting old entries.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) refuse_when_full: Option<bool>,
    /// Delete each entry once all consumer groups have processed it.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) until_read: Option<bool>,
    /// Keep only the latest entry for each key.
    ///
    /// This can only be set when the log is created.
    #[arg(long)]
    pub(crate) compacted: bool,
    /// How long to remember entry IDs for deduplication.
    ///
    /// Defaults to 1d for a new log.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) id_window: Option<Duration>,
}

/// A limit in milliseconds or in bytes, or none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Retention(pub(crate) Option<u64>);

fn age(text: &str) -> Result<Retention, String> {
    retention(text, |text| duration::parse(text).map(meetpoint::clock::millis))
}

fn size(text: &str) -> Result<Retention, String> {
    retention(text, parse_size)
}

fn retention(text: &str, parse: impl Fn(&str) -> Result<u64, String>) -> Result<Retention, String> {
    let limit = (!text.eq_ignore_ascii_case("off")).then(|| parse(text));
    limit.transpose().map(Retention).map_err(|error| format!("{error}; use `off` for no limit"))
}

/// The group that a command is about.
#[derive(Debug, Args)]
pub(crate) struct GroupArgs {
    #[command(flatten)]
    pub(crate) of: OneLogArgs,
    /// Name of the consumer group.
    pub(crate) group: String,
}

/// `meetpoint log retry` and `dismiss`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("entries").required(true).args(["number", "all"])))]
pub(crate) struct DeadLetterArgs {
    #[command(flatten)]
    pub(crate) by: GroupArgs,
    /// Sequence number of the entry.
    pub(crate) number: Option<u64>,
    /// Apply to all dead letters.
    #[arg(long)]
    pub(crate) all: bool,
}

/// `meetpoint log mailboxes`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct MailboxesArgs {
    #[command(subcommand)]
    pub(crate) command: Option<MailboxesCommand>,
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MailboxesCommand {
    /// List the mailboxes. This is the default.
    List(ClusterArgs),
    /// Delete all messages stored for a member.
    ///
    /// The senders are not notified.
    #[command(alias = "delete")]
    Remove {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the member.
        member: String,
    },
}
