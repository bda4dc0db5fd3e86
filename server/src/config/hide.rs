//! Redacts secrets from command-line parsing errors, which often end up in logs when the server
//! runs as a service.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, Error};
use meetpoint_proto::shown::{HIDDEN, may_be_secret, without_passwords};

/// Removes from an error the value of a secret flag, any part of such a value that followed white space, and passwords in URLs.
pub(super) fn secrets(mut error: Error, command: &Command, argv: &[OsString]) -> Error {
    let text = |kind: ContextKind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        _ => None,
    };
    let (flag, value) = (text(ContextKind::InvalidArg), text(ContextKind::InvalidValue));
    let shown = |value: &str, is_secret: bool| {
        let shown = if is_secret { HIDDEN.into() } else { without_passwords(value) };
        ContextValue::String(shown.into_owned())
    };
    if let Some(value) = value {
        // An empty value stays as it is, so that the error reports it as missing.
        let is_secret = !value.is_empty() && flag.as_deref().is_some_and(|flag| is_secret(command, flag));
        error.insert(ContextKind::InvalidValue, shown(&value, is_secret));
    } else if let Some(word) = flag
        && let Some(position) = argv.iter().position(|given| is_shown_as(given, &word))
    {
        let mut before = argv[..position].iter().filter_map(|given| given.to_str());
        let last_flag = before.rfind(|given| given.starts_with("--")).unwrap_or_default();
        let is_secret = !is_flag(&word) && (may_be_secret(&word) || is_secret(command, last_flag));
        error.insert(ContextKind::InvalidArg, shown(&word, is_secret));
        if is_secret {
            // The suggestion would repeat the word.
            error.remove(ContextKind::Suggested);
        }
    }
    error
}

/// Returns whether clap shows an argument as `word`. If the argument starts with two hyphens, as a
/// key in PEM does, clap omits everything from the first `=`.
fn is_shown_as(argument: &OsString, word: &str) -> bool {
    let rest = argument.to_str().and_then(|argument| argument.strip_prefix(word));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('='))
}

fn is_flag(word: &str) -> bool {
    let name = word.strip_prefix("--").and_then(|word| word.split('=').next()).unwrap_or_default();
    !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '-')
}

/// Whether a flag's value is secret. `flag` has the form of error messages: `--admin-token <TOKEN>`.
fn is_secret(command: &Command, flag: &str) -> bool {
    let name = flag.trim_start_matches("--").split([' ', '=', '[']).next().unwrap_or_default();
    let mut args = command.get_arguments();
    args.any(|arg| arg.get_long() == Some(name) && arg.is_hide_env_values_set())
        || command.get_subcommands().any(|command| is_secret(command, flag))
}
