//! The framing of file contents in a transfer.
//!
//! Each segment has a length in four bytes, then that many bytes. Length 0 ends a file, [`GIVEN_UP`] ends one that can't be read to its
//! end. So a file that fails on either side does not stop the following ones. The first releases send the contents without framing.

use std::io::{self, Read, Write};

use super::TransferMode;

/// The marker, in place of a length, for a file that the sender could not read.
const GIVEN_UP: u32 = u32::MAX;

/// The writer of one file's content to the receiver.
pub(in crate::addons::reach) struct ContentWriter<'a, W> {
    to: &'a mut W,
    transfer_mode: TransferMode,
    /// Whether the connection has failed, as opposed to the file.
    pub(in crate::addons::reach) is_broken: bool,
}

impl<'a, W: Write> ContentWriter<'a, W> {
    pub(in crate::addons::reach) fn new(to: &'a mut W, transfer_mode: TransferMode) -> Self {
        Self { to, transfer_mode, is_broken: false }
    }

    /// Ends the file, which may be incomplete.
    pub(in crate::addons::reach) fn end(self, is_whole: bool) -> io::Result<()> {
        match self.transfer_mode {
            TransferMode::Together => Ok(()),
            TransferMode::Each => self.to.write_all(&if is_whole { 0 } else { GIVEN_UP }.to_be_bytes()),
        }
    }

    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.transfer_mode == TransferMode::Each {
            let len = u32::try_from(bytes.len()).map_err(io::Error::other)?;
            self.to.write_all(&len.to_be_bytes())?;
        }
        self.to.write_all(bytes)
    }
}

impl<W: Write> Write for ContentWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = if bytes.is_empty() { Ok(()) } else { self.send(bytes) };
        self.is_broken |= sent.is_err();
        sent.map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// The reader of one file's content from segments.
pub(in crate::addons::reach) struct Segments<'a, R> {
    from: &'a mut R,
    /// Bytes of the segment that are still to come.
    left: u32,
    /// Whether the file was sent to its end, once that is known.
    is_whole: Option<bool>,
}

impl<'a, R: Read> Segments<'a, R> {
    pub(in crate::addons::reach) fn new(from: &'a mut R) -> Self {
        Self { from, left: 0, is_whole: None }
    }

    /// Skips the unread rest. Returns whether the file was sent to its end.
    pub(in crate::addons::reach) fn finish(mut self) -> io::Result<bool> {
        loop {
            self.next_segment()?;
            match self.is_whole {
                Some(is_whole) => return Ok(is_whole),
                None => {
                    let rest = u64::from(self.left);
                    io::copy(&mut self.by_ref().take(rest), &mut io::sink())?;
                }
            }
        }
    }

    fn next_segment(&mut self) -> io::Result<()> {
        if self.left == 0 && self.is_whole.is_none() {
            let mut len = [0; 4];
            self.from.read_exact(&mut len)?;
            match u32::from_be_bytes(len) {
                0 => self.is_whole = Some(true),
                GIVEN_UP => self.is_whole = Some(false),
                len => self.left = len,
            }
        }
        Ok(())
    }
}

impl<R: Read> Read for Segments<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.next_segment()?;
        if self.is_whole.is_some() || into.is_empty() {
            return Ok(0);
        }
        let room = into.len().min(usize::try_from(self.left).unwrap_or(usize::MAX));
        match self.from.read(&mut into[..room])? {
            // The connection has ended within a file.
            0 => Err(io::ErrorKind::ConnectionReset.into()),
            count => {
                self.left -= u32::try_from(count).map_err(io::Error::other)?;
                Ok(count)
            }
        }
    }
}
