//! Reads secrets from files specified on the command line.
//!
//! These flags take a path rather than the secret itself, because command lines are visible to
//! other users on the machine.

use std::io;
use std::path::Path;

use meetpoint_io::text_file::read_secret;
use meetpoint_proto::shown;

use crate::exit::Failure;

/// Reads the secret from the file of a flag.
pub(crate) fn read(flag: &str, file: &Path) -> Result<String, Failure> {
    read_secret(file).map_err(|error| unreadable(flag, file, &error))
}

/// Reads the secret from the file of a flag, if the flag is given.
pub(crate) fn read_given(flag: &str, file: Option<&Path>) -> Result<Option<String>, Failure> {
    file.map(|file| read(flag, file)).transpose()
}

/// The error for a file that can't be read.
pub(crate) fn unreadable(flag: &str, file: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("failed to read {flag} {}: {error}", shown::secret_file(file)))
}
