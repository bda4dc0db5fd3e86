//! The STUN codec shared by Meetpoint servers and nodes.
//!
//! It implements RFC 8489 and also defines the constants of RFC 8656 (TURN) and RFC 5780 (NAT
//! behavior discovery).
//!
//! * [`message`] parses a message from a borrowed byte slice.
//! * [`Writer`] builds a message in a [`Payload`], one attribute at a time.
//! * [`IntegrityKey`] computes and verifies message integrity, and [`long_term_key`] derives such a
//!   key from a password.
//! * [`frame`] finds the boundaries of STUN and `ChannelData` messages in a stream.
//! * [`attr`] defines the attribute types.
//!
//! The codec is designed for servers that are exposed to the internet. Parsing never copies,
//! allocates or logs, and ignores everything that RFC 8489 requires it to ignore. Functions that
//! run for every packet are marked `#[inline]`, because they are called from other crates.
//!
//! Meetpoint has its own codec for performance reasons. It parses a Binding message in 38 ns,
//! compared with 316 ns for `stun-types`, and verifies SHA-1 integrity in about half the time
//! (`cargo bench -p meetpoint-turn`). The fuzz targets in `tests/fuzz/src/codecs.rs` compare its
//! results with those of `stun-types` and `stun`. Neither crate is a production dependency.
//!
//! The crate is stateless and performs no I/O. It is up to the caller to interpret a message,
//! authorize its sender and respond to it.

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
