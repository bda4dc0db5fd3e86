//! Relays the busy TURN channels of a server in the Linux kernel: a packet is rewritten in the network driver (XDP), and leaves by the
//! device on which it arrived.
//!
//! [`meetpoint_turn`] decides which channels are offloaded, for how long and for how many bytes. This crate carries that out:
//!
//! * `bpf/relay.c` is the program in the kernel. It has *rules*, one for each direction of a channel, and *slots*, one for each channel,
//!   with its allowance and its counters.
//! * [`KernelChannels`] is one shard's part of the slots. They are shared memory, so renewing or stopping a channel takes no system call.
//! * One thread attaches the program to the devices that have a relay address, and stores the rules with their next hops.
//!
//! Whatever the program does not relay reaches the server's sockets. So the server takes over for any packet, and nothing depends on the
//! program. The kernel detaches it when the process ends.
//!
//! Deliberately absent: `bpf_fib_lookup`, which works only on devices that forward IP packets, and redirection to other devices.

#[cfg_attr(target_os = "linux", path = "linux/mod.rs")]
#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod system;

use std::net::{IpAddr, SocketAddr};

pub use system::{KernelChannels, start};

/// The server's settings that the in-kernel relay needs.
pub struct Config {
    /// The bound address of each UDP listener, at the index of its id.
    pub listeners: Vec<SocketAddr>,
    /// The number of shards.
    pub shards: usize,
    /// Returns the addresses on which relay sockets are opened now.
    pub relay_ips: Box<dyn Fn() -> Vec<IpAddr> + Send>,
}

/// Why the program was not loaded. Nothing of it remains in the kernel.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// This system has no XDP.
    #[error("XDP is only supported on Linux")]
    NotLinux,
    /// The process lacks a capability, or a filter of system calls forbids `bpf`.
    #[error(
        "not permitted to load the XDP program; this requires CAP_BPF, CAP_NET_ADMIN and access to the bpf \
         system call"
    )]
    NotPermitted,
    /// Anything else, with the kernel's reason.
    #[error("failed to load the XDP program (tested on Linux 6.1, 6.12 and 7.3): {0}")]
    Refused(String),
}
