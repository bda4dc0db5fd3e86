//! Errors that occur while merging flags, environment variables and the configuration file.

use std::path::PathBuf;

use meetpoint_io::text_file::is_wrong_path;
use thiserror::Error;

use crate::config::data_dir::details_of;

/// Flags, environment and file together are refused. Nothing was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LayerError {
    /// A flag or a variable is refused, or the help was asked for.
    #[error(transparent)]
    Usage(#[from] clap::Error),
    /// The file can't be read.
    #[error("--config {}: {source}{}", path.display(), details_of(path, source))]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file is not TOML.
    #[error("--config {}: line {line}: {reason}", path.display())]
    Syntax {
        /// The file.
        path: PathBuf,
        /// The line number, counted from 1.
        line: usize,
        /// The syntax error.
        reason: String,
    },
    /// There is no such flag.
    #[error("--config {}: unknown key `{key}`{}", path.display(), did_you_mean(nearest))]
    UnknownKey {
        /// The file.
        path: PathBuf,
        /// The unknown key.
        key: String,
        /// The most similar flag, if one is similar enough.
        nearest: Option<String>,
    },
    /// A variable with a value that its flag does not accept.
    #[error("{name}={value}: {reason} ({flag})")]
    Variable {
        /// The variable.
        name: String,
        /// The flag and the form of its value, as in the help.
        flag: String,
        /// The value of the variable.
        value: String,
        /// The values that the flag accepts.
        reason: String,
    },
    /// A value in the file that its flag does not accept.
    #[error("--config {}: {key} = {value}: {reason}", path.display())]
    Value {
        /// The file.
        path: PathBuf,
        /// The flag without its dashes.
        key: String,
        /// The value as the file has it.
        value: String,
        /// The values that the flag accepts.
        reason: String,
    },
}

impl LayerError {
    /// True if the same configuration can never work. A file that can't be read may be there later.
    #[must_use]
    pub fn is_final(&self) -> bool {
        !matches!(self, Self::Read { source, .. } if !is_wrong_path(source))
    }
}

fn did_you_mean(nearest: &Option<String>) -> String {
    match nearest {
        Some(name) => format!("; did you mean `{name}`?"),
        None => "; valid keys are the flag names listed by --help, without the leading dashes".to_owned(),
    }
}
