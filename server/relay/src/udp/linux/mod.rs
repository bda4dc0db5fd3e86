//! Linux-specific socket I/O for the shards.

mod icmp;
mod options;
mod poller;
mod receive;
mod send;

pub(super) use icmp::next_error;
pub(super) use options::{ask_for_errors, set_dont_fragment};
pub(super) use poller::{Poller, Wakeup};
pub(super) use receive::Receiver;
pub(super) use send::Sender;
