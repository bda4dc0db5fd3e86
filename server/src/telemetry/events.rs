//! The server's event stream: a ring of the latest events, and its readers.
//!
//! An event is serialised once, when it is published; each stream sends the same bytes. The ring has a fixed size and a reader has
//! only a position in it, so a slow reader delays nobody and needs no memory. If events are overwritten before it has read them, it
//! gets a gap event.
//!
//! Deliberately absent: sockets and HTTP (`http/api/events.rs` has the streams), and any durable record: that is the registry's and the
//! audit log's.

mod event;
mod hub;

pub(crate) use event::{Event, GapReason, Kind, Sender};
pub(crate) use hub::{Cursor, Filter, Frame, Hub, Subscription};
