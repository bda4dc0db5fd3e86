//! The benchmarks of Meetpoint, which measure it from outside.
//!
//! `meetpoint-bench run` measures any STUN and TURN server. `meetpoint-bench compare` starts several servers, each in a
//! fresh network namespace, measures them in turn, round by round, and prints the medians as Markdown.
//!
//! * [`workload`]: the kinds of work, one module each. [`engine`] drives most of them.
//! * [`exchange`]: requests whose answers are checked to the last byte. Wrong and lost ones are counted and shown.
//! * [`socket`]: UDP in batches, so that the clients cost less than the server they measure.
//! * [`turn`]: a client's requests.
//! * [`priority`]: which threads run first. [`servers`]: the servers and their namespaces. [`compare`]: the rounds. [`table`]:
//!   the output. [`program`]: which program is measured.
//!
//! Each of the other commands has a module of the same name. `meetpoint-bench --help` lists them.
//!
//! `run` and `compare` use IPv4 and UDP only. A server's processor time is that of its process. Work that the kernel
//! does on behalf of the sender is not in it, for any server.
#![allow(
    missing_docs,
    reason = "an item whose name says it all needs no sentence: nobody outside builds on this crate"
)]

pub mod args;
pub mod blocks;
pub mod compare;
pub mod connections;
pub mod detours;
pub mod engine;
pub mod exchange;
mod followers;
pub mod forgetful;
pub mod histogram;
pub mod hub;
pub mod ingress;
pub mod joins;
pub mod lines;
pub mod logs;
pub mod matrix;
pub mod members;
pub mod mesh;
pub mod messages;
pub mod overhead;
pub mod pages;
pub mod priority;
pub mod program;
pub mod reach;
pub mod room_messages;
pub mod run;
pub mod sdk;
pub mod servers;
pub mod services;
pub mod socket;
pub mod table;
pub mod turn;
pub mod upgrade;
pub mod workload;

use meetpoint_test_support::harness::{HarnessError, run_command};
