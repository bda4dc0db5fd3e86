//! The output pipes of a handler program on Unix.

use std::fs::File;
use std::io::{self, Read as _};
use std::process::{ChildStdin, ChildStdout};

pub(super) use tokio::net::unix::pipe::Receiver as Reader;
use tokio::net::unix::pipe::Sender;

pub(super) fn writer(input: ChildStdin) -> io::Result<Sender> {
    Sender::from_owned_fd(input.into())
}

pub(super) fn reader(output: ChildStdout) -> io::Result<Reader> {
    Reader::from_owned_fd(output.into())
}

/// Reads what an ended program has left in the pipe. Returns the pipe if it is still open.
pub(super) async fn read_rest(pipe: Reader, text: &mut Vec<u8>) -> io::Result<Option<Reader>> {
    let rest = File::from(pipe.into_nonblocking_fd()?);
    match (&rest).read_to_end(text) {
        Ok(_) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            Reader::from_owned_fd(rest.into()).map(Some)
        }
        Err(error) => Err(error),
    }
}
