//! Reads user-edited text files, such as token files passed on the command line.

use std::io::{self, ErrorKind};
use std::path::Path;

use meetpoint_proto::text;

use crate::file::read_small;

/// Reads a text file. Accepts UTF-16 and byte order marks.
///
/// # Errors
/// The file can't be read, is too large, or is not text.
pub fn read_text(path: &Path) -> io::Result<String> {
    let bytes = read_small(path)?;
    let text = text::decode(&bytes).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
    Ok(text.into_owned())
}

/// Reads a file that holds one token, secret or password. Surrounding white space does not belong to it.
///
/// # Errors
/// As [`read_text`], and if the file is empty.
pub fn read_secret(path: &Path) -> io::Result<String> {
    match text::trim(&read_text(path)?) {
        "" => Err(io::Error::new(ErrorKind::InvalidData, "the file is empty")),
        secret => Ok(secret.to_owned()),
    }
}

/// True if a path can never be read: it is not just missing or unreadable at present.
#[must_use]
pub fn is_wrong_path(error: &io::Error) -> bool {
    use ErrorKind::{FileTooLarge, InvalidFilename, InvalidInput, IsADirectory, NotADirectory};
    matches!(error.kind(), FileTooLarge | InvalidFilename | InvalidInput | IsADirectory | NotADirectory)
}
