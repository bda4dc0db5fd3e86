//! Splits a streaming HTTP body into delimited records, such as newline-delimited JSON or
//! server-sent events.

use meetpoint_io::http::StreamedResponse;
use tokio::io::AsyncRead;

/// The records of a body, as they arrive.
pub(crate) struct Records<S> {
    response: StreamedResponse<S>,
    max_record_bytes: usize,
    splitter: Splitter,
}

impl<S: AsyncRead + Unpin> Records<S> {
    pub(crate) fn new(
        response: StreamedResponse<S>,
        delimiter: &'static [u8],
        max_record_bytes: usize,
    ) -> Self {
        Self { response, max_record_bytes, splitter: Splitter::new(delimiter) }
    }

    /// Waits for the next record, which includes its delimiter; `None` at the end of the body. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<u8>>, String> {
        loop {
            if let Some(record) = self.splitter.take() {
                return Ok(Some(record));
            }
            if self.splitter.buffer.len() > self.max_record_bytes {
                return Err(format!("record is too large (limit {} bytes)", self.max_record_bytes));
            }
            match self.response.chunk().await.map_err(|error| error.to_string())? {
                Some(piece) => self.splitter.buffer.extend_from_slice(&piece),
                None => return Ok(None),
            }
        }
    }
}

/// Takes complete records out of the bytes received so far.
struct Splitter {
    delimiter: &'static [u8],
    buffer: Vec<u8>,
    /// No delimiter begins before this index.
    scanned: usize,
}

impl Splitter {
    fn new(delimiter: &'static [u8]) -> Self {
        Self { delimiter, buffer: Vec::new(), scanned: 0 }
    }

    fn take(&mut self) -> Option<Vec<u8>> {
        let rest = &self.buffer[self.scanned..];
        let Some(at) = rest.windows(self.delimiter.len()).position(|bytes| bytes == self.delimiter) else {
            self.scanned = (self.buffer.len() + 1).saturating_sub(self.delimiter.len());
            return None;
        };
        let len = std::mem::take(&mut self.scanned) + at + self.delimiter.len();
        Some(self.buffer.drain(..len).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::Splitter;

    #[test]
    fn records_are_assembled_from_pieces() {
        let whole = b"first\n\nsecond\nline\n\nrest";
        for cut in 0..whole.len() {
            let (mut split, mut found) = (Splitter::new(b"\n\n"), Vec::new());
            for piece in [&whole[..cut], &whole[cut..]] {
                split.buffer.extend_from_slice(piece);
                found.extend(std::iter::from_fn(|| split.take()));
            }
            assert_eq!(found, [&b"first\n\n"[..], b"second\nline\n\n"], "{cut}");
            assert_eq!(split.buffer, b"rest", "{cut}");
        }
    }
}
