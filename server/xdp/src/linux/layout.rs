//! Data structures that are shared with `bpf/relay.c` and must match its memory layout exactly.
#![expect(unsafe_code, reason = "these structures are shared with the kernel as raw memory")]

use std::ffi::c_void;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroUsize;
use std::ops::Deref;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, AtomicU64};

use aya::Pod;
use aya::maps::Map;
use meetpoint_turn::Holder;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

use super::AnyError;

/// The addresses of a datagram. They serve as a rule's key, and as the result of its rewrite.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(C)]
pub(super) struct Flow {
    /// An IPv4 address is followed by zeros.
    source: [u8; 16],
    destination: [u8; 16],
    source_port: [u8; 2],
    destination_port: [u8; 2],
    /// The number in the ChannelData header, or 0 for a datagram without one.
    channel: [u8; 2],
    /// The version of IP, or 0 between two relayed addresses: no packet from the network has such a key.
    version: u16,
}

impl Flow {
    pub(super) fn new(source: SocketAddr, destination: SocketAddr, channel: Option<u16>) -> Self {
        let octets = |addr: SocketAddr| match addr.ip() {
            IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
            IpAddr::V6(ip) => ip.octets(),
        };
        Self {
            source: octets(source),
            destination: octets(destination),
            source_port: source.port().to_be_bytes(),
            destination_port: destination.port().to_be_bytes(),
            channel: channel.unwrap_or(0).to_be_bytes(),
            version: if source.is_ipv4() { 4 } else { 6 },
        }
    }

    /// The flow from one relayed address to another.
    pub(super) fn inside(source: SocketAddr, destination: SocketAddr) -> Self {
        Self { version: 0, ..Self::new(source, destination, None) }
    }
}

/// Where a packet is sent. With the default, nowhere.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[repr(C)]
pub(super) struct NextHop {
    /// The index of the device.
    pub(super) device: u32,
    /// The longest IP packet.
    pub(super) mtu: u32,
    pub(super) destination_mac: [u8; 6],
    pub(super) source_mac: [u8; 6],
}

/// The index of a direction in a [`Slot`].
pub(super) const TO_PEER: usize = 0;
pub(super) const TO_CLIENT: usize = 1;

/// The forwarding rule for the packets of one flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(C)]
pub(super) struct Rule {
    pub(super) out: Flow,
    /// Between two relayed addresses, the holder of the sending one. Both rules have to name the same.
    pub(super) holder: [u8; 16],
    pub(super) slot: u32,
    /// The rule has no effect once its slot has another generation.
    pub(super) generation: u32,
    pub(super) direction: u32,
    pub(super) next_hop: NextHop,
}

/// The value of [`Rule::holder`].
pub(super) fn holder_bytes(holder: Holder) -> [u8; 16] {
    match holder {
        Holder::Node(presence) => *presence.as_bytes(),
        Holder::Other => [0; 16],
    }
}

/// The allowance and the counters of a channel, in one cache line.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Slot {
    /// A time of `CLOCK_MONOTONIC`.
    pub(super) until_ns: AtomicU64,
    pub(super) max_bytes: AtomicU64,
    pub(super) bytes: [AtomicU64; 2],
    pub(super) packets: [AtomicU64; 2],
    pub(super) generation: AtomicU32,
    /// 1 once a packet of that direction has arrived.
    pub(super) is_seen: [AtomicU32; 2],
    unused: AtomicU32,
}

const _: () = assert!(size_of::<Flow>() == 40 && size_of::<Rule>() == 88 && size_of::<Slot>() == 64);

// SAFETY: all fields are integers, and their sizes add up to the size that is asserted above, so there is no padding.
unsafe impl Pod for Flow {}
// SAFETY: as for `Flow`.
unsafe impl Pod for Rule {}

/// The program's slots, mapped into this process.
pub(super) struct Slots {
    start: NonNull<c_void>,
    len: usize,
}

// SAFETY: the mapping belongs to no thread, and is accessed only through atomics.
unsafe impl Send for Slots {}
// SAFETY: as for `Send`.
unsafe impl Sync for Slots {}

impl Slots {
    pub(super) fn map(map: &Map) -> Result<Self, AnyError> {
        let Map::Array(array) = map else { return Err("BPF map `slots` is not an array".into()) };
        let info = array.info()?;
        let len = info.max_entries() as usize;
        let bytes = NonZeroUsize::new(len * size_of::<Slot>())
            .filter(|_| info.value_size() as usize == size_of::<Slot>());
        let bytes = bytes.ok_or("BPF map `slots` has an unexpected size")?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so no memory of this process is replaced.
        let start = unsafe { mmap(None, bytes, access, MapFlags::MAP_SHARED, array.fd(), 0) }?;
        Ok(Self { start, len })
    }
}

impl Deref for Slots {
    type Target = [Slot];

    fn deref(&self) -> &[Slot] {
        // SAFETY: the mapping begins at a page, has `len` slots, and lasts as long as `self`. Any bytes are a valid slot, and all its
        // fields are atomics, which the kernel may change meanwhile.
        unsafe { std::slice::from_raw_parts(self.start.cast().as_ptr(), self.len) }
    }
}

impl Drop for Slots {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `Self::map`, and no reference to a slot outlives `self`.
        let _ = unsafe { munmap(self.start, self.len * size_of::<Slot>()) };
    }
}
