//! The server's event stream, implemented as a ring buffer of recent events with any number of
//! readers.
//!
//! Each event is serialized once when it is published, and every stream sends the same bytes. The
//! buffer has a fixed size and each reader only stores its position, so a slow reader does not
//! block anyone else or use additional memory. If events are overwritten before a reader has seen
//! them, the reader receives a `system:gap` event in their place.
//!
//! This module does not deal with sockets or HTTP. The streaming endpoints are in
//! `http/api/events.rs`. It does not persist events either, since durable records belong in the
//! registry and the audit log.

mod event;
mod hub;

pub(crate) use event::{Event, GapReason, Kind, Sender};
pub(crate) use hub::{Cursor, Filter, Frame, Hub, Subscription};
