//! Access to services on other machines, without writing a program: `meetpoint up` offers TCP ports and Unix sockets under names; `pipe`
//! and `forward` use them, over the nodes' own paths.
//!
//! * `wire`: the messages between nodes. `stream`: the framing of data. `splice`: copies between a stream and a local socket.
//! * `in_order`: serves many connections in one task.
//! * `up`: the offering side. `offer_table`: offers and access rules. `answer`: serves other nodes, `own`: serves its own machine.
//! * `publish`: public addresses for offers. `service`: `up` as a service. `manage`: requests of local commands to `up`. `ssh_config`: entries for OpenSSH.
//! * `pipe`, `forward`, `proxy`, `list`: the commands that use offers. `socks`, `requests`: the protocols of the proxy.
//! * `files`: file transfer to an inbox. `udp`: UDP ports. `listen`: ports for local programs.
//! * `internet`: connections to any host, by way of a machine that offers that.
//! * `access`, `connections`: how commands reach other nodes, through a temporary node or that of `up` (`local`).

mod access;
mod answer;
mod chunks;
mod connections;
mod control_socket;
mod files;
mod forward;
mod in_order;
mod internet;
mod key;
mod list;
mod listen;
mod local;
mod local_service;
mod manage;
mod manager;
mod offer_table;
mod offer_user;
mod own;
mod pipe;
mod port;
mod proxy;
mod proxy_server;
mod publish;
mod questions;
mod send;
mod serve_port;
mod service;
mod splice;
mod ssh_config;
mod stream;
mod udp;
mod up;
mod wire;

use std::time::Duration;

pub(crate) use forward::forward;
pub(crate) use list::offers;
pub(crate) use manage::{link, offer, restart};
pub(crate) use pipe::pipe;
pub(crate) use proxy::proxy;
pub(crate) use send::send;
pub(crate) use ssh_config::ssh_config;
pub(crate) use up::up;

/// Delay after the system could not accept a connection, for example because too many files are open.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout for a path to a node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of a session with a machine that is asleep or without a network, as an idle TCP connection does by default on Linux.
const SESSION_TIMEOUT: Duration = Duration::from_secs(2 * 60 * 60);
