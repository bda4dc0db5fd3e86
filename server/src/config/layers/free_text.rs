//! Identifies the arguments that take free text, which must not be trimmed.
//!
//! For example, `"Team "` and `"Team"` are different rooms.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command};
use meetpoint_proto::text::trim;

use super::HELP_FLAGS;

/// The IDs of these arguments, in addition to those that end with `_claim`.
const IDS: [&str; 7] = ["owner", "owner_prefix", "reason", "room", "rooms", "tags", "user"];

/// Returns `true` if `arg` takes free text. Lists of identifiers, such as `up --tag`, do not.
pub(super) fn is_taken_by(arg: &Arg) -> bool {
    let id = arg.get_id().as_str();
    (IDS.contains(&id) || id.ends_with("_claim")) && arg.get_value_delimiter().is_none()
}

/// Returns `true` if the environment variable `name` sets an argument that takes free text.
pub(super) fn is_variable(command: &Command, name: &OsStr) -> bool {
    command.get_arguments().any(|arg| arg.get_env() == Some(name) && is_taken_by(arg))
        || command.get_subcommands().any(|command| is_variable(command, name))
}

/// Removes only the line ending that `$(cat FILE)` leaves behind if the file comes from Windows.
pub(super) fn clean(word: OsString) -> OsString {
    let text = word.to_str().map(|text| text.trim_end_matches(['\r', '\n']).into());
    text.unwrap_or(word)
}

/// Matches the words of a command line to their arguments before clap has parsed them.
pub(super) struct Scanner<'a> {
    command: &'a Command,
    /// The arguments of `command` and its parents, innermost last.
    known: Vec<&'a Arg>,
    /// The flag that expects the next word as its value.
    pending: Option<&'a Arg>,
    positionals_seen: usize,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(command: &'a Command) -> Self {
        Self { command, known: command.get_arguments().collect(), pending: None, positionals_seen: 0 }
    }

    /// Consumes the next word. If it contains a value, returns the argument that receives it.
    pub(super) fn advance(&mut self, word: &str) -> Option<&'a Arg> {
        if let Some(flag) = self.pending.take() {
            return Some(flag);
        }

        let word = trim(word);
        if let Some(flag) = word.split_once('=').and_then(|(name, _)| self.flag(name)) {
            return Some(flag);
        }
        if let Some(flag) = self.flag(word) {
            if flag.get_action().takes_values() && !flag.is_require_equals_set() {
                self.pending = Some(flag);
            }
            return None;
        }
        if let Some(command) = self.command.find_subcommand(word) {
            self.command = command;
            self.known.extend(command.get_arguments());
            self.positionals_seen = 0;
            return None;
        }

        let positional = self.command.get_positionals().nth(self.positionals_seen);
        self.positionals_seen += 1;
        positional
    }

    /// Returns the standard spelling of the next word if it is a long flag in any style, such as
    /// `-nodeAddr=VALUE` or `--node_addr`.
    pub(super) fn respell(&self, word: &str) -> Option<String> {
        // A message, a room or a secret may look like a flag.
        let receiver = self.pending.or_else(|| self.command.get_positionals().nth(self.positionals_seen));
        if receiver.is_some_and(Arg::is_allow_hyphen_values_set) {
            return None;
        }

        let (name, value) = word.split_at(word.find('=').unwrap_or(word.len()));
        let name = trim(name);
        if !name.starts_with('-') || self.flag(name).is_some() {
            return None;
        }

        let letters = |name: &str| name.replace(['-', '_'], "").to_ascii_lowercase();
        let wanted = letters(name);
        let longs = self
            .known
            .iter()
            .rev()
            .flat_map(|arg| arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default()));
        let long = longs.chain(HELP_FLAGS).find(|long| letters(long) == wanted)?;
        Some(format!("--{long}{value}"))
    }

    fn flag(&self, word: &str) -> Option<&'a Arg> {
        let name = word.strip_prefix('-')?;

        self.known.iter().copied().rfind(|arg| match name.strip_prefix('-') {
            Some(long) => {
                arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|all| all.contains(&long))
            }
            None => arg.get_short().is_some_and(|short| name.chars().eq([short])),
        })
    }
}
