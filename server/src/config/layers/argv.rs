//! Normalizes a command line before parsing by trimming whitespace around values and removing flags
//! with empty values. Spaces are preserved in [free text](super::free_text).
//!
//! Flags in other styles, such as Go's `-nodeAddr`, are converted to their standard spelling.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::{Arg, ArgAction, Command};
use meetpoint_proto::text::trim;

use super::free_text::{self, Scanner};

/// The cleaned command line. Arguments after `--` belong to another program and stay as they are.
pub(super) fn normalize(command: &Command, argv: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut is_ours = true;
    let mut scanner = Scanner::new(command);
    let trimmed = argv.into_iter().enumerate().map(|(at, word)| {
        is_ours &= word != "--";
        if !is_ours {
            return word;
        }
        if at == 0 {
            return trimmed(word);
        }

        let respelled = word.to_str().and_then(|text| scanner.respell(text));
        let word = respelled.map_or(word, OsString::from);
        if scanner.advance(&word.to_string_lossy()).is_some_and(free_text::is_taken_by) {
            free_text::clean(word)
        } else {
            trimmed(word)
        }
    });
    without_empty(command, trimmed.collect())
}

/// Removes white space around a word, and around the value of `--flag=value`.
fn trimmed(word: OsString) -> OsString {
    let Some(text) = word.to_str().map(trim) else { return word };
    match text.split_once('=') {
        Some((flag, value)) if flag.starts_with("--") => format!("{flag}={}", trim(value)).into(),
        _ => text.into(),
    }
}

/// Removes flags that have an empty value: compose files write `--external-ip=${EXTERNAL_IP}`.
fn without_empty(command: &Command, argv: Vec<OsString>) -> Vec<OsString> {
    let mut valued = BTreeSet::new();
    valued_flags(command, &mut valued);
    let end = argv.iter().position(|word| word == "--").unwrap_or(argv.len());
    let mut words = argv.into_iter().enumerate().peekable();
    let mut kept = Vec::new();
    while let Some((at, word)) = words.next() {
        let flag = word.to_str().and_then(|word| word.strip_prefix("--")).filter(|_| at < end);
        let (name, value) = match flag.map(|flag| flag.split_once('=').ok_or(flag)) {
            Some(Ok((name, value))) => (name, Some(value)),
            Some(Err(name)) => (name, None),
            None => ("", None),
        };
        let is_valued = valued.contains(name) && !super::is_strict_flag(name);
        if is_valued && value == Some("") {
            continue;
        }
        if is_valued && value.is_none() && words.next_if(|(_, next)| next.is_empty()).is_some() {
            continue;
        }
        kept.push(word);
    }
    kept
}

/// The long names of all flags that take a value.
fn valued_flags<'a>(command: &'a Command, names: &mut BTreeSet<&'a str>) {
    let is_valued = |arg: &&Arg| matches!(arg.get_action(), ArgAction::Set | ArgAction::Append);
    names.extend(command.get_arguments().filter(is_valued).filter_map(Arg::get_long));
    command.get_subcommands().for_each(|command| valued_flags(command, names));
}
