//! Message framing for log sessions.
//!
//! Each value is encoded with postcard and prefixed with its length. The resulting byte stream is
//! split into short messages, so that each side keeps receiving traffic while a large value is
//! transferred over a slow network.
//!
//! An empty message is a ping. The server replies to each ping with an empty message. It
//! acknowledges each chunk of an incomplete request in the same way.

use bytes::{Buf as _, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// The longest message, in bytes.
pub const MAX_MESSAGE_LEN: usize = 32 << 10;
/// The longest value, in bytes: a full page, whose last entry has the longest payload.
const MAX_VALUE_LEN: usize = 4 << 20;
/// The bytes of a value's length, which is little-endian.
const PREFIX_LEN: usize = 4;

/// The other side does not follow the protocol. The session has to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("failed to decode message; the other side may be running a newer Meetpoint version")]
pub struct Malformed;

/// Collects values, and cuts them into messages.
#[derive(Debug, Default)]
pub struct Encoder(Vec<u8>);

impl Encoder {
    /// Adds a value.
    pub fn push<T: Serialize>(&mut self, value: &T) {
        let start = self.0.len();
        self.0.extend_from_slice(&[0; PREFIX_LEN]);
        #[allow(clippy::expect_used, reason = "postcard supports all of the wire types")]
        postcard::to_extend(value, &mut self.0).expect("wire types always serialize");

        let len = (self.0.len() - start - PREFIX_LEN) as u32;
        self.0[start..start + PREFIX_LEN].copy_from_slice(&len.to_le_bytes());
    }

    /// Takes all that was added, as messages.
    pub fn messages(&mut self) -> impl Iterator<Item = Bytes> + use<> {
        let mut rest = Bytes::from(std::mem::take(&mut self.0));
        std::iter::from_fn(move || (!rest.is_empty()).then(|| rest.split_to(rest.len().min(MAX_MESSAGE_LEN))))
    }
}

/// Puts values together from messages.
#[derive(Debug, Default)]
pub struct Decoder(BytesMut);

impl Decoder {
    /// Adds a message, and returns the values that it completes.
    ///
    /// # Errors
    /// [`Malformed`]
    pub fn push<T: DeserializeOwned>(&mut self, message: &[u8]) -> Result<Vec<T>, Malformed> {
        self.0.extend_from_slice(message);
        let mut values = Vec::new();
        while let Some((prefix, rest)) = self.0.split_first_chunk::<PREFIX_LEN>() {
            let len = u32::from_le_bytes(*prefix) as usize;
            if len > MAX_VALUE_LEN {
                return Err(Malformed);
            }
            let Some(value) = rest.get(..len) else { return Ok(values) };
            values.push(postcard::from_bytes(value).map_err(|_| Malformed)?);
            self.0.advance(PREFIX_LEN + len);
        }
        if self.0.is_empty() {
            // An idle session keeps no buffer.
            self.0 = BytesMut::new();
        }
        Ok(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_survive_any_cut() {
        let values = [vec![], vec![7_u8; 3 * MAX_MESSAGE_LEN], vec![1, 2, 3]];
        let mut encoder = Encoder::default();
        values.iter().for_each(|value| encoder.push(value));
        let messages: Vec<Bytes> = encoder.messages().collect();
        assert!(messages.iter().all(|message| (1..=MAX_MESSAGE_LEN).contains(&message.len())));
        for cut in [1, 3, MAX_MESSAGE_LEN] {
            let (mut decoder, stream) = (Decoder::default(), messages.concat());
            let decoded = stream.chunks(cut).flat_map(|part| decoder.push::<Vec<u8>>(part).expect("values"));
            assert_eq!(decoded.collect::<Vec<_>>(), values, "cut after {cut}");
        }
    }

    #[test]
    fn length_beyond_the_limit_is_refused_before_its_value_arrives() {
        assert_eq!(Decoder::default().push::<u8>(&u32::MAX.to_le_bytes()), Err(Malformed));
    }
}
