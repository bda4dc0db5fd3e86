//! One node for all commands of a user: commands that reach other machines use the node of `meetpoint up`, if it runs, and its existing
//! paths.
//!
//! `up` listens on a socket that is private to its user (`control_socket`). A command (`client`) hands it the socket to connect to
//! another node (`handover`): one end of a connection, or a listener. The bytes of a connection to that listener never pass through the
//! command.

mod client;
#[cfg_attr(unix, path = "local/handover/unix.rs")]
#[cfg_attr(windows, path = "local/handover/windows.rs")]
pub(super) mod handover;

use std::path::PathBuf;

use data_encoding::HEXLOWER;
use meetpoint_proto::name::folded_name;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::port::Destination;
use super::questions::Question;
use crate::join::stored_login::Login;
use crate::os::config_dir;

pub(super) use client::{Client, StreamOutcome};
pub(super) use handover::LentListener;

/// The node's first message to each command.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Greeting {
    /// The name by which the cluster knows the node.
    pub(super) name: String,
    /// The node's `--name`, which differs if the operator has renamed it.
    #[serde(default)]
    pub(super) started_as: Option<String>,
    pub(super) id: String,
}

/// A command's request. A socket comes with it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Connect the socket to a stream to this node.
    Stream(String),
    /// Serve the listener's connections until the command has exited.
    Listen(Destination),
    /// Write the answer to this question to the socket.
    Ask(Question),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    /// The stream is open, or the listener is served.
    Begun,
    /// A warning for the user, while a listener is served.
    Warning(String),
    /// The stream has ended regularly.
    Ended,
    Failed(String),
}

/// The path of the control socket for this login; `None` if the user has no home. Each cluster has a socket of its own.
pub(super) fn socket(login: &Login) -> Option<PathBuf> {
    let mut hasher = Sha256::new();
    let cluster = login.cluster.as_deref().map(folded_name);
    for word in login.rendezvous.iter().chain(&cluster) {
        hasher.update(word);
        hasher.update([0]);
    }
    let cluster = HEXLOWER.encode(&hasher.finalize()[..4]);
    Some(config_dir::folder()?.join(format!("up-{cluster}.sock")))
}
