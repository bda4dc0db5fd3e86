//! Access to services on other machines without writing a program.
//!
//! `meetpoint up` offers ports and Unix sockets under names, and other commands connect to them
//! over the paths between the nodes. The modules form these groups, from the bottom up:
//!
//! * The protocol: `wire` contains the messages, `stream` frames the data, `credit` limits how much
//!   of it is unread, and `splice` copies it.
//! * The offering side: `offer_table` contains the offers and their access rules, and `answer`
//!   serves other nodes. `files`, `udp`, `internet` and `publish` add further kinds of offers.
//! * The connecting side: `connections` opens streams, `serve_port` forwards a local port, and
//!   `proxy_server` implements SOCKS5 and HTTP proxying.
//! * Sharing one node: `local` is the client of the `control_socket` that `meetpoint up` opens, and
//!   `manager` handles the `questions` that it receives there.
//! * The commands: `up`, `manage`, `pipe`, `forward`, `proxy`, `send`, `list` and `ssh_config`.

mod access;
mod answer;
mod chunks;
mod connections;
mod control_socket;
mod credit;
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
pub(crate) use service::variables::saved_trace_variables;
pub(crate) use ssh_config::ssh_config;
pub(crate) use up::up;

/// Delay after the system could not accept a connection, for example because too many files are open.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout for a path to a node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of a session with a machine that is asleep or without a network, as an idle TCP connection does by default on Linux.
const SESSION_TIMEOUT: Duration = Duration::from_secs(2 * 60 * 60);
