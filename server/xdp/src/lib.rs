//! Relays busy TURN channels inside the Linux kernel using XDP.
//!
//! Each packet is rewritten in the network driver and sent back out of the device that it arrived
//! on. [`meetpoint_turn`] decides which channels are offloaded, for how long and for how many
//! bytes. This crate carries out those decisions:
//!
//! * `bpf/relay.c` is the XDP program. It uses one *rule* for each direction of a channel and one
//!   *slot* per channel. The slot holds the channel's counters and its allowance (how many bytes it
//!   may relay, and until when).
//! * [`KernelChannels`] manages one shard's share of the slots. The slots are in shared memory, so
//!   renewing or stopping a channel requires no system call.
//! * A dedicated thread attaches the program to the devices that have a relay address and installs
//!   the rules along with their next hops.
//!
//! Any packet that the program does not relay is delivered to the server's sockets as usual, so
//! relaying keeps working without XDP. The kernel detaches the program when the process exits.
//!
//! The program never redirects packets to other devices. It also avoids `bpf_fib_lookup`, which
//! requires IP forwarding to be enabled on the device.
//!
//! The following traffic is always relayed in user space:
//!
//! * Traffic from TCP and TLS clients
//! * Send and Data indications
//! * Allocations that carry fewer than nine packets per second or have reached a rate limit
//! * Packets to a receiver that has not yet sent anything on the channel
//! * Packets to ports that this machine translates with DNAT
//! * Packets that arrive on one interface and leave on another
//! * Packets that leave through a bridge, VLAN or tunnel
//! * IP fragments, and packets with IP options or extension headers
//! * Packets larger than 1,500 bytes or the path MTU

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
        "not permitted to load the XDP program; the server needs CAP_BPF, CAP_NET_ADMIN and access to the \
         bpf system call"
    )]
    NotPermitted,
    /// Anything else, with the kernel's reason.
    #[error("failed to load the XDP program (tested on Linux 6.1, 6.12 and 6.18): {0}")]
    Refused(String),
}
