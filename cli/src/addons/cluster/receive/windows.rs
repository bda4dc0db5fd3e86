//! The output pipes of a handler program on Windows.

use std::io;
use std::process::{ChildStdin, ChildStdout};
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
pub(super) use tokio::process::ChildStdout as Reader;
use tokio::time::timeout;

/// A pipe that has not ended this long after its program is held by a child. These pipes can't be asked whether they are empty.
const REST_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn writer(input: ChildStdin) -> io::Result<tokio::process::ChildStdin> {
    tokio::process::ChildStdin::from_std(input)
}

pub(super) fn reader(output: ChildStdout) -> io::Result<Reader> {
    Reader::from_std(output)
}

/// Reads what an ended program has left in the pipe. Returns the pipe if it is still open.
pub(super) async fn read_rest(mut pipe: Reader, text: &mut Vec<u8>) -> io::Result<Option<Reader>> {
    match timeout(REST_TIMEOUT, pipe.read_to_end(text)).await {
        Ok(read) => read.map(|_| None),
        Err(_) => Ok(Some(pipe)),
    }
}
