//! The internet by way of another machine, the exit: it runs `meetpoint up --offer internet`, and `meetpoint proxy --via` uses it.
//!
//! * `proxy_server::via`: asks an exit for a connection. `exit`: resolves the name, judges its addresses, and connects.
//! * `host_port`: a destination, as a program names it. `zone`: which addresses are the internet, and which are the exit's own networks.
//!
//! The asking side never resolves a name and never connects by itself, so nothing can fall back to its own network.

pub(super) mod exit;
pub(super) mod host_port;
mod zone;
