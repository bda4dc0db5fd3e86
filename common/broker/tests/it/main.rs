//! Black-box tests of the broker: messages of nodes and times in, outputs out.

mod access;
mod announcements;
mod broker;
mod claims;
mod contention;
mod early_join;
mod introducer;
mod introductions;
mod judge;
mod mapped;
mod membership;
mod names;
mod observations;
mod origins;
mod pages;
mod reachability;
mod refused;
mod reports;
mod resumption;
mod returns;
mod rig;
mod rooms;
mod scale;
mod sites;
mod versions;
mod windows;
