//! The STUN codec that the server and the nodes share (RFC 8489; the numbers of RFC 8656 and RFC 5780 too).
//!
//! * [`message`] reads a message from borrowed bytes;
//! * [`Writer`] writes one into a [`Payload`], attribute by attribute;
//! * [`IntegrityKey`] checks and protects, [`long_term_key`] makes such a key of a password;
//! * [`frame`] tells where a message or ChannelData ends in a stream;
//! * [`attr`] has the attributes' numbers.
//!
//! The codec is made for a server on a public address: reading copies and allocates nothing, nothing is logged, and what RFC 8489
//! says to ignore is ignored. Functions that run for each packet are marked for inlining, since other crates call them.
//!
//! The codec is our own because it parses a Binding in 38 ns instead of 316 ns with `stun-types`, and checks SHA-1 integrity in
//! about half the time (`cargo bench -p meetpoint-turn`). The fuzz targets compare it with `stun-types` and `stun`
//! (`tests/fuzz/src/codecs.rs`), which are in no product.
//!
//! The crate is pure and has no state. Its users decide on a message's meaning, its permitted senders, and the answer.

pub mod attr;
mod channel;
pub mod crypto;
mod family;
pub mod frame;
mod long_term;
pub mod message;
mod payload;
mod write;

pub use channel::{CHANNEL_HEADER_LEN, channel_header, is_channel_data, read_channel_data};
pub use crypto::{IntegrityKey, IntegrityKind};
pub use family::{Family, read_address, read_xor_address};
pub use long_term::{PasswordAlgorithm, digest, long_term_key};
pub use message::{Message, TransactionId};
pub use payload::Payload;
pub use write::Writer;
