//! Merges flags, environment variables and the configuration file, and tracks where each value came
//! from.
//!
//! Flags take precedence, followed by environment variables, the configuration file and defaults.
//! Values from the environment and the file are converted to command-line arguments, so all three
//! sources go through the same parsers.
//!
//! Compose files and shells often produce stray whitespace and empty strings, so values are trimmed
//! and empty values are treated as unset. Surrounding quotes are also stripped from environment
//! variables, because `docker run --env-file` passes them through literally. Arguments that take
//! [free text](free_text) are neither trimmed nor unquoted.
//!
//! Only the configuration file can change while the server is running. An [`Invocation`] captures
//! the flags and environment once, and [`Invocation::read`] rereads the file on every call.

mod argv;
mod error;
mod free_text;
mod mistakes;
mod paths;
mod unknown;

use std::collections::BTreeMap;
use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use meetpoint_proto::shown::{HIDDEN, may_be_secret, without_passwords};
use meetpoint_proto::text::{is_service_link, trim, truth, unquote};
use toml::Value;

use super::{file, hide};
use crate::util::nearest::nearest;

pub use error::LayerError;

/// The flags and variables that pass an empty value on to their parser, which rejects it. Treating
/// it as unset would silently turn off the verification of peers.
const STRICT_FLAGS: [(&str, &str); 2] =
    [("trust-issuer", "MEETPOINT_TRUST_ISSUER"), ("trust-peer", "MEETPOINT_TRUST_PEER")];
/// The flag that names the file, by its id and its long name.
const CONFIG_FLAG: &str = "config";
/// Flags that print a page and set nothing.
const HELP_FLAGS: [&str; 2] = ["help", "version"];

/// The variable that earlier releases read for every `--secret-file`.
pub const FORMER_SECRET_FILE: &str = "MEETPOINT_SECRET_FILE";
/// Flags with the former names of their variables, which apply if the current variable is not set.
const FORMER_VARIABLES: [(&str, &str); 3] = [
    ("binaries", "MEETPOINT_PROGRAMS"),
    ("public-cert-key", "MEETPOINT_PUBLIC_KEY"),
    ("secret-file", FORMER_SECRET_FILE),
];

/// The command line and the environment of this process.
#[derive(Debug, Clone)]
pub struct Invocation {
    /// The command for the help, which names the variables. It is never built as a whole, because
    /// that is much slower than letting clap build only the called subcommand.
    command: Command,
    argv: Vec<OsString>,
    /// The variables of all flags that are set and not empty.
    variables: BTreeMap<OsString, OsString>,
}

/// The values of flags, environment and file together.
#[derive(Debug)]
pub struct Layered {
    /// The parsed arguments, from which the command's own types are made.
    pub matches: ArgMatches,
    /// The settings of the called subcommand, in the order of its help.
    pub settings: Vec<Setting>,
}

/// A setting with its value and origin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The flag without its dashes, which is the key in the file.
    pub name: String,
    /// The heading of the help that lists it.
    pub heading: Option<String>,
    /// The environment variable that has set it, or else the one that could.
    pub env: Option<String>,
    /// The values as given. Empty if the setting has neither a value nor a default, and for secrets.
    pub values: Vec<String>,
    /// The values must not be shown.
    pub is_secret: bool,
    /// Where the value was set.
    pub origin: Origin,
}

/// Where a value was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// The command line.
    Flag,
    /// The environment variable of [`Setting::env`].
    Environment,
    /// The file of `--config`.
    File(PathBuf),
    /// Another flag, which is a preset of several settings.
    Preset(&'static str),
    /// Nowhere: the default is in use.
    Default,
}

/// A value of a variable or of the file, as arguments that are added to the command line.
struct Addition {
    key: String,
    origin: Origin,
    /// The variable, if it comes from one.
    name: String,
    /// The value as messages show it.
    shown: String,
    args: Vec<OsString>,
}

impl Invocation {
    /// `argv` are the process's arguments, its name first.
    #[must_use]
    pub fn new(command: Command, argv: impl IntoIterator<Item = OsString>) -> Self {
        Self::with_environment(command, argv, |name| std::env::var_os(name))
    }

    fn with_environment(
        command: Command,
        argv: impl IntoIterator<Item = OsString>,
        variable: impl Fn(&OsStr) -> Option<OsString>,
    ) -> Self {
        let set = known_variables(&command).into_iter().filter_map(|name| {
            let value = variable(name)?;
            let clean = if free_text::is_variable(&command, name) { free_text::clean } else { unquoted };
            Some((name.to_owned(), clean(value)))
        });
        let is_setting = |value: &OsString| !value.is_empty() && !value.to_str().is_some_and(is_service_link);
        let is_strict = |name: &OsString| STRICT_FLAGS.iter().any(|(_, variable)| name == variable);
        let variables = set.filter(|(name, value)| is_setting(value) || is_strict(name)).collect();
        let argv = argv::normalize(&command, argv);
        Self { command, argv, variables }
    }

    /// A warning for each variable of this process that begins with `MEETPOINT_` and that no command knows.
    #[must_use]
    pub fn unknown_variables(&self) -> Vec<String> {
        let known = known_variables(&self.command);
        std::env::vars_os()
            .filter_map(|(name, value)| unknown::warning(name.to_str()?, &value.to_string_lossy(), &known))
            .collect()
    }

    /// Reads the present file, and combines it with flags and environment.
    ///
    /// # Errors
    /// [`LayerError`] names the flag, the variable or the file and its key, the value and what is allowed.
    pub fn read(&self) -> Result<Layered, LayerError> {
        let mut parser = parser_of(self.command.clone());

        // Errors are ignored at first: a flag may require another that only a variable or the file sets.
        let first = parser.try_get_matches_from_mut(&self.argv).or_else(|_| {
            parser_of(self.command.clone()).ignore_errors(true).try_get_matches_from(&self.argv)
        });
        let additions = match &first {
            Ok(given) => self.additions(given)?,
            Err(_) => Vec::new(),
        };

        let matches = self
            .parse(parser, &additions)
            .map_err(|error| attribute_error(hide::secrets(error, &self.command, &self.argv), &additions))?;
        let (flags, given) = self.called(&matches);
        let settings = flags.iter().map(|(arg, long)| setting(arg, long, given, &additions)).collect();
        Ok(Layered { settings, matches })
    }

    fn parse(&self, parser: Command, additions: &[Addition]) -> Result<ArgMatches, clap::Error> {
        // Arguments after `--` are not flags, so the additions go before it.
        let end = self.argv.iter().position(|word| word == "--").unwrap_or(self.argv.len());
        let (before, behind) = self.argv.split_at(end);
        let added = additions.iter().flat_map(|addition| &addition.args);
        let argv = before.iter().chain(added).chain(behind);
        parser.try_get_matches_from(argv).map_err(|error| match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                self.command.clone().try_get_matches_from(&self.argv).err().unwrap_or(error)
            }
            _ => error,
        })
    }

    /// Returns the flags and the matches of the called subcommand. Its own flags come first,
    /// followed by the global flags that it inherits.
    fn called<'a>(&'a self, mut matches: &'a ArgMatches) -> (Vec<(&'a Arg, &'a str)>, &'a ArgMatches) {
        let mut command = &self.command;
        let mut flags: Vec<_> = flags_of(command).collect();

        while let Some((name, inner)) = matches.subcommand() {
            let Some(found) = command.find_subcommand(name) else { break };
            let is_replaced = |arg: &Arg| found.get_arguments().any(|own| own.get_id() == arg.get_id());
            flags.retain(|(arg, _)| arg.is_global_set() && !is_replaced(arg));
            flags.splice(..0, flags_of(found));
            command = found;
            matches = inner;
        }

        (flags, matches)
    }

    /// The values of variables and of the file that no flag sets.
    fn additions(&self, matches: &ArgMatches) -> Result<Vec<Addition>, LayerError> {
        let (flags, given) = self.called(matches);
        let is_given =
            |arg: &Arg| given.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine);
        let mut additions = Vec::new();
        let mut config = given.try_get_one::<PathBuf>(CONFIG_FLAG).ok().flatten().cloned();
        for (arg, long) in flags.iter().copied().filter(|(arg, _)| !is_given(arg)) {
            let former = FORMER_VARIABLES.iter().filter(|(flag, _)| *flag == long);
            let mut names = arg.get_env().into_iter().chain(former.map(|(_, name)| OsStr::new(name)));
            let Some((name, value)) = names.find_map(|name| self.variables.get_key_value(name)) else {
                continue;
            };
            additions.push(variable_addition(arg, long, &name.to_string_lossy(), value)?);
            if long == CONFIG_FLAG {
                config = paths::expand(value.into()).ok();
            }
        }
        let Some(path) = config else { return Ok(additions) };
        for (key, value) in file::read(&path)? {
            // A configuration file can't name another one.
            let flags = || flags.iter().copied().filter(|(_, long)| *long != CONFIG_FLAG);
            let is_alias = |arg: &Arg| arg.get_all_aliases().is_some_and(|all| all.contains(&key.as_str()));
            let Some((arg, long)) = flags().find(|(arg, long)| *long == key || is_alias(arg)) else {
                let nearest = nearest(&key, flags().map(|(_, long)| long)).map(str::to_owned);
                // The file may have nothing but a secret.
                let key = if may_be_secret(&key) { HIDDEN.to_owned() } else { key };
                return Err(LayerError::UnknownKey { path, key, nearest });
            };
            if value.as_str().is_some_and(|text| trim(text).is_empty()) {
                continue;
            }
            let addition = file_addition(arg, &path, long.to_owned(), &value)?;
            if !is_given(arg) && additions.iter().all(|known| known.key != addition.key) {
                if let Some(Err(reason)) = value.as_str().map(|text| check_path(arg, trim(text))) {
                    let value = shown_path(&addition.shown);
                    return Err(LayerError::Value { path, key: addition.key, value, reason });
                }
                additions.push(addition);
            }
        }
        Ok(additions)
    }
}

fn unquoted(value: OsString) -> OsString {
    let text = value.to_str().map(|text| unquote(text).into());
    text.unwrap_or(value)
}

/// Makes a command expand `~` and ignore the environment.
fn parser_of(command: Command) -> Command {
    command.mut_args(|arg| paths::expanding(arg.env(Resettable::Reset))).mut_subcommands(parser_of)
}

fn known_variables(command: &Command) -> Vec<&OsStr> {
    let mut names = FORMER_VARIABLES.map(|(_, name)| OsStr::new(name)).to_vec();
    variables_of(command, &mut names);
    names
}

fn variables_of<'a>(command: &'a Command, names: &mut Vec<&'a OsStr>) {
    names.extend(command.get_arguments().filter_map(Arg::get_env));
    command.get_subcommands().for_each(|command| variables_of(command, names));
}

/// The flags that set something, with their long names.
fn flags_of(command: &Command) -> impl Iterator<Item = (&Arg, &str)> {
    let named = command.get_arguments().filter_map(|arg| Some((arg, arg.get_long()?)));
    named.filter(|(_, long)| !HELP_FLAGS.contains(long))
}

fn shown(arg: &Arg, value: impl std::fmt::Display) -> String {
    if arg.is_hide_env_values_set() {
        HIDDEN.to_owned()
    } else {
        without_passwords(&value.to_string()).into_owned()
    }
}

/// Checks the value of a flag that takes a path. A key in place of its file's name gets a better message when the file is opened.
fn check_path(arg: &Arg, text: &str) -> Result<(), String> {
    if paths::is_path(arg) && !text.contains("-----BEGIN ") { paths::check(text) } else { Ok(()) }
}

fn shown_path(text: &str) -> String {
    if may_be_secret(unquote(text)) { HIDDEN } else { text }.to_owned()
}

fn is_strict_flag(long: &str) -> bool {
    STRICT_FLAGS.iter().any(|(flag, _)| *flag == long)
}

fn variable_addition(arg: &Arg, long: &str, name: &str, value: &OsStr) -> Result<Addition, LayerError> {
    let (key, name, shown) = (long.to_owned(), name.to_owned(), shown(arg, value.display()));
    if let Some(Err(reason)) = value.to_str().map(|text| check_path(arg, text)) {
        return Err(LayerError::Variable {
            name,
            flag: format!("--{long}"),
            value: shown_path(&shown),
            reason,
        });
    }
    let args = if !matches!(arg.get_action(), ArgAction::SetTrue) {
        match value.to_str().map(|text| file::normalize(arg, text)) {
            // The list is empty, for example from `${FIRST},${SECOND}` with both variables empty.
            Some(text) if text.is_empty() && !is_strict_flag(long) => Vec::new(),
            Some(text) => vec![format!("--{long}={text}").into()],
            None => {
                let mut flag = OsString::from(format!("--{long}="));
                flag.push(value);
                vec![flag]
            }
        }
    } else {
        match value.to_str().and_then(truth) {
            Some(true) => vec![format!("--{long}").into()],
            Some(false) => Vec::new(),
            None => {
                let reason = "expected true or false".to_owned();
                return Err(LayerError::Variable { name, flag: format!("--{long}"), value: shown, reason });
            }
        }
    };
    Ok(Addition { key, origin: Origin::Environment, name, shown, args })
}

fn file_addition(arg: &Arg, path: &Path, key: String, value: &Value) -> Result<Addition, LayerError> {
    let shown = shown(arg, value);
    match file::arguments(arg, &key, value) {
        Ok(args) => {
            Ok(Addition { key, origin: Origin::File(path.to_path_buf()), name: String::new(), shown, args })
        }
        Err(reason) => {
            let (path, reason) = (path.to_path_buf(), reason.to_owned());
            Err(LayerError::Value { path, key, value: shown, reason })
        }
    }
}

fn setting(arg: &Arg, long: &str, matches: &ArgMatches, additions: &[Addition]) -> Setting {
    let id = arg.get_id().as_str();
    let added = additions.iter().find(|addition| addition.key == long);
    let origin = match (added, matches.value_source(id)) {
        (Some(addition), _) => addition.origin.clone(),
        (None, Some(ValueSource::CommandLine)) => Origin::Flag,
        _ => Origin::Default,
    };
    let variable = match added {
        Some(addition) if origin == Origin::Environment => Some(addition.name.clone()),
        _ => arg.get_env().map(|name| name.to_string_lossy().into_owned()),
    };
    let is_secret = arg.is_hide_env_values_set();
    let values = matches.get_raw(id).into_iter().flatten().filter(|_| !is_secret);
    Setting {
        name: long.to_owned(),
        heading: arg.get_help_heading().map(str::to_owned),
        env: variable,
        values: values.map(|value| value.to_string_lossy().into_owned()).collect(),
        is_secret,
        origin,
    }
}

/// Turns a parser's error about a value of a variable or of the file into one that names the variable or the key.
fn attribute_error(mut error: clap::Error, additions: &[Addition]) -> LayerError {
    let flag = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
    let about = flag.trim_start_matches("--").split([' ', '=', '[']).next().unwrap_or_default();
    let is_about_value = matches!(error.kind(), ErrorKind::InvalidValue | ErrorKind::ValueValidation);
    let mistake = mistakes::of(&error).filter(|_| is_about_value);
    let Some(addition) = additions.iter().find(|addition| is_about_value && addition.key == about) else {
        if let Some(mistake) = mistake {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![mistake.into()]));
        }
        return LayerError::Usage(error);
    };
    let allowed = error.get(ContextKind::ValidValue).map(|values| format!("expected one of: {values}"));
    let reason = error.source().map(ToString::to_string).or(allowed);
    let reason = reason.unwrap_or_else(|| error.kind().to_string());
    let reason = mistake.map(|mistake| mistake + "; ").unwrap_or_default() + &reason;
    let (key, value) = (addition.key.clone(), addition.shown.clone());
    match &addition.origin {
        Origin::File(path) => LayerError::Value { path: path.clone(), key, value, reason },
        _ => LayerError::Variable { name: addition.name.clone(), flag, value, reason },
    }
}

#[cfg(test)]
mod tests;
