//! Tests of the `meetpoint` binary, run as a separate process.

mod config;
mod documents;
mod help;
mod output;
mod running;
mod scratch;
mod secrets;
mod shells;
mod typed;
mod unit;
