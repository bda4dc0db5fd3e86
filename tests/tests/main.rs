//! The tests that span several crates, as one program: it is linked once, and tests that wait run beside tests that compute.
//!
//! Tests start in the order of their names, so the slow ones, with a browser or in the lab, are first.

#[cfg(target_os = "linux")]
mod clients;
#[cfg(target_os = "linux")]
mod combinations;
#[cfg(target_os = "linux")]
mod lab;
#[cfg(target_os = "linux")]
mod loopback;
#[cfg(target_os = "linux")]
mod member_process;
#[cfg(target_os = "linux")]
mod publishing;
mod release_folder;
#[cfg(target_os = "linux")]
mod released;
mod sim;
mod structure;
#[cfg(target_os = "linux")]
mod systems;
