//! Flags of `meetpoint log`.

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
    /// Append an entry, and print its number when a majority of the servers has it on disk. Creates the log if it is new.
    Append(AppendArgs),
    /// Print the payloads of a log's entries, each followed by a line break unless it ends with one.
    Read(ReadArgs),
    /// List the logs with their length, and how far their slowest group is behind.
    List(ClusterArgs),
    /// Show a log's length, settings and groups.
    Show(OneLogArgs),
    /// Create a log, or change the given settings of one. The others stay as they are.
    Configure(ConfigureArgs),
    /// Remove the oldest entries, also if a group has not finished with them.
    Trim {
        #[command(flatten)]
        of: OneLogArgs,
        /// Lowest number that stays.
        #[arg(long, value_name = "NUMBER")]
        before: u64,
    },
    /// Delete a log with its entries and groups.
    Delete(OneLogArgs),
    /// Delete a group. The next reader that joins creates it anew.
    DeleteGroup(GroupArgs),
    /// List the entries on which a group has failed too often, with the last reason of each.
    #[command(alias = "aside")]
    DeadLetters(GroupArgs),
    /// Give dead letters to the group's readers again.
    Retry(DeadLetterArgs),
    /// Count dead letters as done.
    Dismiss(DeadLetterArgs),
    /// List how many messages are kept for which member, or delete them.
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
    /// Payload of up to 1 MiB; - reads standard input unchanged.
    #[arg(required_unless_present = "lines", allow_negative_numbers = true)]
    pub(crate) payload: Option<String>,
    /// Append each line of standard input as an entry, in order and once, also if the server restarts meanwhile.
    #[arg(long)]
    pub(crate) lines: bool,
    /// What the entry is about. In a compacted log it replaces the earlier entry of this key.
    #[arg(long)]
    pub(crate) key: Option<String>,
    /// Id that makes the command safe to repeat: a further append with it stores nothing. With --lines, line N has the id ID:N.
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// Fail unless the entry gets this number. With --lines, the lines must get consecutive numbers from it on.
    #[arg(long, value_name = "NUMBER")]
    pub(crate) expect: Option<u64>,
}

/// `meetpoint log read`.
#[derive(Debug, Args)]
pub(crate) struct ReadArgs {
    #[command(flatten)]
    pub(crate) of: OneLogArgs,
    /// Number of the first entry. Default: the oldest one.
    #[arg(long, value_name = "NUMBER")]
    pub(crate) from: Option<u64>,
    /// Go on with new entries until Ctrl-C, also after a restart of the server.
    #[arg(long, short)]
    pub(crate) follow: bool,
    /// With --follow: leave out the entries that the log has already.
    #[arg(long, requires = "follow", conflicts_with = "from")]
    pub(crate) new: bool,
    /// Exit after this number of entries.
    #[arg(long, value_name = "N")]
    pub(crate) count: Option<u64>,
    /// Add no line breaks, for binary payloads.
    #[arg(long)]
    pub(crate) raw: bool,
}

/// `meetpoint log configure`.
#[derive(Debug, Args)]
pub(crate) struct ConfigureArgs {
    #[command(flatten)]
    pub(crate) of: OneLogArgs,
    /// Remove entries of this age, also if a group has not finished with them.
    #[arg(long, value_name = "DURATION|off", value_parser = age)]
    pub(crate) max_age: Option<Retention>,
    /// Remove the oldest entries beyond this size, with the suffix k, M or G, also if a group has not finished with them.
    #[arg(long, value_name = "BYTES|off", value_parser = size)]
    pub(crate) max_bytes: Option<Retention>,
    /// At --max-bytes, refuse appends and remove nothing.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) refuse_when_full: Option<bool>,
    /// Remove an entry when all groups have finished with it.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) until_read: Option<bool>,
    /// Keep only the newest entry of each key. Only for a new log.
    #[arg(long)]
    pub(crate) compacted: bool,
    /// How long the id of an entry is remembered. Default for a new log: 1d.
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
    limit.transpose().map(Retention).map_err(|error| format!("{error}; or off"))
}

/// The group that a command is about.
#[derive(Debug, Args)]
pub(crate) struct GroupArgs {
    #[command(flatten)]
    pub(crate) of: OneLogArgs,
    /// Name of the group.
    pub(crate) group: String,
}

/// `meetpoint log retry` and `dismiss`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("entries").required(true).args(["number", "all"])))]
pub(crate) struct DeadLetterArgs {
    #[command(flatten)]
    pub(crate) by: GroupArgs,
    /// Number of the entry.
    pub(crate) number: Option<u64>,
    /// All dead letters.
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
    /// Delete all messages that are kept for a member. Their senders are not told.
    Delete {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the member.
        member: String,
    },
}
