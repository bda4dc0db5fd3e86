//! Tests of the `meetpoint` binary, run as a separate process.

mod config;
mod config_import;
mod config_quotes;
mod documents;
mod help;
mod local_server;
mod output;
mod running;
mod scratch;
mod secrets;
mod shells;
mod typed;
mod unit;
