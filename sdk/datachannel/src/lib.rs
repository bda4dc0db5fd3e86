//! The native end of the WebRTC data channel between a Meetpoint node and a web page.
//!
//! A page cannot open a UDP socket, so its direct path to a node is a data channel that carries one
//! QUIC packet per message. A [`Channel`] implements the three protocols below such a channel. ICE
//! finds an address of the page, DTLS encrypts the traffic, and SCTP frames the messages.
//!
//! **This is not a general WebRTC library.** A channel has no congestion control of its own and
//! disables that of the browser, so only use it for a protocol that reacts to loss, such as QUIC.
//!
//! # The page's end
//!
//! The page makes the offer, with the browser's default ECDSA certificate and this channel:
//!
//! ```js
//! peer.createDataChannel("", { negotiated: true, id: 0, ordered: false, maxRetransmits: 0 });
//! ```
//!
//! It builds the answer from the node's [`Parameters`] and addresses, together with
//! `a=setup:active`, `a=sctp-port:5000` and `a=max-message-size:16384`. These roles let each
//! handshake start in the last flight of the previous one.
//!
//! # Driving a channel
//!
//! The crate performs no I/O. Give a channel the current time and the datagrams that arrive, and
//! drain [`Channel::poll_output`] after every call. Keys come from the system's random source, so
//! two runs do not produce the same bytes.

mod channel;
mod dtls;
mod error;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
mod ice;
mod identity;
mod sctp;

pub use channel::{Channel, Output};
pub use dtls::is_dtls;
pub use error::{CloseReason, SetupError};
pub use ice::{MAX_CANDIDATES, is_ice, requested_ufrag};
pub use identity::{Identity, Parameters};
pub use sctp::MAX_MESSAGE_LEN;
