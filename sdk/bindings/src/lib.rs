//! The code that the SDK's bindings for other languages share:
//!
//! * [`Endpoint`]: a node or one of its protocols, which connects and accepts.
//! * [`Failure`]: every error of the SDK as a [`Kind`], a stable code and a text.
//! * [`builder`]: the settings of a node by their names.
//! * [`Sender`] and [`Receiver`]: streams that several threads or tasks may use, and whose operations can be cancelled
//!   without loss.
//! * [`Room`]: a room that several threads or tasks may use.
//! * [`leave_all`]: the end of the nodes when the process exits.
//! * [`runtime`]: the threads that run the nodes.
//!
//! Deliberately absent: anything of one language.

mod endpoint;
mod exit;
mod failure;
mod room;
mod runtime;
mod settings;
mod streams;

pub use endpoint::Endpoint;
pub use exit::leave_all;
pub use failure::{Failure, Kind};
pub use room::Room;
pub use runtime::runtime;
pub use settings::{builder, new_key};
pub use streams::{Receiver, Sender};
