//! Adds latency to a lab's public network.
//!
//! The kernels that the lab runs on have no `netem`. So a thread takes the place of the switch's bridge: it has a packet socket
//! on each port, learns addresses as a switch does, and passes each frame on after a fixed time. A round trip between any two
//! machines of the public network, and so between any node and the server, takes twice that; within a LAN nothing changes. Only
//! the requests for a neighbor's address go through at once.
//!
//! One pair of machines may have a slower route than all others. Frames that take equally long are passed on in the order in
//! which they came. Only a [`Bottleneck`] loses frames on purpose.

use std::collections::{BTreeMap, VecDeque};
use std::io::IoSliceMut;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsFd, AsRawFd as _, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, SERVER_ADDRS};
use nix::ifaddrs::getifaddrs;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{
    AddressFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, bind, recvmsg, send, setsockopt,
    socket, sockopt,
};
use nix::sys::time::TimeSpec;

use super::{HarnessError, run_command};
use crate::line::Bottleneck;

/// The receive buffer of each port: room for a few thousand frames that the thread has not read yet.
const BUFFER_BYTES: usize = 8 << 20;
/// A frame of the usual MTU, with its header and a tag. Longer ones cannot come: no machine here uses offloading.
const FRAME_BYTES: usize = 2048;
/// How soon the thread notices that it is to end.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// `PACKET_OUTGOING` of packet(7): the thread's own frame.
const OUTGOING: u8 = 4;

/// The program that turns off a device's offloading, and the Debian package that holds it.
pub const TOOL: &str = "ethtool";

/// The offset of a frame's EtherType.
const ETHERTYPE: std::ops::Range<usize> = 12..14;
const ARP: [u8; 2] = [0x08, 0x06];
const IPV6: [u8; 2] = [0x86, 0xDD];
/// The offsets of IPv6's Next Header and of the ICMPv6 type (RFC 8200, section 3).
const NEXT_HEADER: usize = 14 + 6;
const ICMPV6_TYPE: usize = 14 + 40;
const ICMPV6: u8 = 58;
/// Neighbor solicitation and advertisement (RFC 4861, sections 4.3 and 4.4).
const NEIGHBORS: [u8; 2] = [135, 136];

/// IPv4's EtherType, and the offsets of its source and destination (RFC 791, section 3.1).
const IPV4: [u8; 2] = [0x08, 0x00];
const IPV4_ENDS: [std::ops::Range<usize>; 2] = [14 + 12..14 + 16, 14 + 16..14 + 20];

type Mac = [u8; 6];
/// Gives the delay of a frame that arrives now, or `None` if it is lost.
type Delay = Box<dyn FnMut(Instant, &[u8]) -> Option<Duration> + Send>;

/// An extra delay for IPv4 packets between two machines.
#[derive(Debug, Clone, Copy)]
pub struct SlowRoute {
    pub between: [Ipv4Addr; 2],
    pub by: Duration,
}

impl SlowRoute {
    fn is_for(&self, frame: &[u8]) -> bool {
        let [one, other] = self.between.map(|addr| addr.octets());
        let ends = IPV4_ENDS.map(|place| frame.get(place));
        frame.get(ETHERTYPE) == Some(&IPV4)
            && (ends == [Some(&one[..]), Some(&other[..])] || ends == [Some(&other[..]), Some(&one[..])])
    }
}

/// Replaces a lab's switch until it is dropped; then the public network is cut.
pub struct SlowSwitch {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl SlowSwitch {
    /// Slows down the public network between the machines that are there by now.
    pub fn replace(lab: &Lab, one_way: Duration, slower: Option<SlowRoute>) -> Result<Self, HarnessError> {
        let extra = move |frame: &[u8]| slower.filter(|slower| slower.is_for(frame)).map(|slower| slower.by);
        Self::start(lab, Box::new(move |_, frame| Some(one_way + extra(frame).unwrap_or_default())))
    }

    /// Slows down only the IPv4 packets from and to the lab's server.
    pub fn with_far_server(lab: &Lab, one_way: Duration) -> Result<Self, HarnessError> {
        let is_server = |end: &[u8]| SERVER_ADDRS.iter().any(|addr| end == addr.octets());
        let is_far =
            move |frame: &[u8]| IPV4_ENDS.into_iter().filter_map(|place| frame.get(place)).any(is_server);
        Self::start(lab, Box::new(move |_, frame| Some(if is_far(frame) { one_way } else { Duration::ZERO })))
    }

    /// Gives the public network the round trip of a link, and sends the frames for one machine
    /// through that link's bottleneck.
    pub fn with_bottleneck(
        lab: &Lab,
        to: Ipv4Addr,
        bottleneck: Arc<Mutex<Bottleneck>>,
    ) -> Result<Self, HarnessError> {
        let delay = move |now, frame: &[u8]| {
            let mut bottleneck = bottleneck.lock().unwrap_or_else(PoisonError::into_inner);
            let [_, destination] = IPV4_ENDS;

            if frame.get(ETHERTYPE) == Some(&IPV4) && frame.get(destination) == Some(&to.octets()) {
                bottleneck.transit(now, frame.len())
            } else {
                Some(bottleneck.propagation_delay())
            }
        };
        Self::start(lab, Box::new(delay))
    }

    fn start(lab: &Lab, delay: Delay) -> Result<Self, HarnessError> {
        for (machine, device) in lab.public_machines() {
            // With offloading a packet socket would see unfinished frames: missing checksums, and segments that are not split yet.
            run_command(machine.command(TOOL).args(["-K", device, "tx", "off"]))?;
        }
        let switch = lab.switch();
        let ports = switch.run_in(open_ports)?.map_err(HarnessError::os("the slow switch"))?;
        for (name, _) in &ports {
            run_command(switch.command("ip").args(["link", "set", name, "nomaster"]))?;
        }
        let sockets = ports.into_iter().map(|(_, socket)| socket).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let forwarder = Forwarder::new(sockets, delay, Arc::clone(&stop));
        let thread = std::thread::spawn(move || forwarder.run());
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for SlowSwitch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(Err(panic)) = self.thread.take().map(JoinHandle::join)
            && !std::thread::panicking()
        {
            std::panic::resume_unwind(panic);
        }
    }
}

/// The shortest of several round trips to the server, as `ping` has it.
pub fn round_trip(from: &Host, to: IpAddr) -> Result<Duration, HarnessError> {
    let text =
        run_command(from.command("ping").args(["-n", "-q", "-c", "5", "-i", "0.05", &to.to_string()]))?;
    let least =
        text.rsplit_once("= ").and_then(|(_, figures)| figures.split('/').next()?.parse::<f64>().ok());
    least.map(|ms| Duration::from_secs_f64(ms / 1e3)).ok_or(HarnessError::Unexpected(text))
}

/// A socket on each port of the bridge, with the port's name.
fn open_ports() -> nix::Result<Vec<(String, OwnedFd)>> {
    let mut ports = Vec::new();
    for device in getifaddrs()? {
        // The bridge itself is a device too, and every machine has a loopback.
        let is_port = device.interface_name != "lo" && device.interface_name != "public";
        let Some(link) = device.address.as_ref().and_then(|address| address.as_link_addr()) else { continue };
        if is_port {
            let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
            let socket = socket(AddressFamily::Packet, SockType::Raw, flags, SockProtocol::EthAll)?;
            setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES)?;
            bind(socket.as_raw_fd(), link)?;
            ports.push((device.interface_name.clone(), socket));
        }
    }
    Ok(ports)
}

/// A frame on its way.
struct Frame {
    due: Instant,
    from: usize,
    bytes: Vec<u8>,
}

struct Forwarder {
    ports: Vec<OwnedFd>,
    delay: Delay,
    /// The port behind which each address was seen.
    learnt: BTreeMap<Mac, usize>,
    /// In the order in which they are due.
    waiting: VecDeque<Frame>,
    stop: Arc<AtomicBool>,
}

impl Forwarder {
    fn new(ports: Vec<OwnedFd>, delay: Delay, stop: Arc<AtomicBool>) -> Self {
        Self { ports, delay, learnt: BTreeMap::new(), waiting: VecDeque::new(), stop }
    }

    fn run(mut self) {
        while !self.stop.load(Ordering::Relaxed) {
            self.wait();
            for port in 0..self.ports.len() {
                self.receive(port);
            }
            self.send_due();
        }
    }

    /// Waits until a frame arrives or is due.
    fn wait(&self) {
        let now = Instant::now();
        let next =
            self.waiting.front().map_or(STOP_POLL_INTERVAL, |frame| frame.due.saturating_duration_since(now));
        let mut fds: Vec<PollFd<'_>> =
            self.ports.iter().map(|port| PollFd::new(port.as_fd(), PollFlags::POLLIN)).collect();
        // The result does not matter: the ports are read without blocking afterwards.
        let _ = ppoll(&mut fds, Some(TimeSpec::from_duration(next.min(STOP_POLL_INTERVAL))), None);
    }

    fn receive(&mut self, port: usize) {
        let mut bytes = [0; FRAME_BYTES];
        loop {
            let mut slices = [IoSliceMut::new(&mut bytes)];
            let fd = self.ports[port].as_raw_fd();
            let Ok(received) = recvmsg::<LinkAddr>(fd, &mut slices, None, MsgFlags::MSG_DONTWAIT) else {
                return;
            };
            let is_own = received.address.is_some_and(|link| link.pkttype() == OUTGOING);
            let len = received.bytes.min(FRAME_BYTES);
            if is_own {
                continue;
            }
            let now = Instant::now();
            let Some(due) = (self.delay)(now, &bytes[..len]).map(|delay| now + delay) else { continue };
            let frame = Frame { due, from: port, bytes: bytes[..len].to_vec() };
            // Address resolution is not delayed: a packet on the internet does not wait for it either.
            if asks_for_an_address(&frame.bytes) {
                self.forward(&frame);
            } else {
                let place = self.waiting.partition_point(|waiting| waiting.due <= due);
                self.waiting.insert(place, frame);
            }
        }
    }

    fn send_due(&mut self) {
        let now = Instant::now();
        while self.waiting.front().is_some_and(|frame| frame.due <= now) {
            let Some(frame) = self.waiting.pop_front() else { return };
            self.forward(&frame);
        }
    }

    fn forward(&mut self, Frame { from, bytes, .. }: &Frame) {
        let (Some(to), Some(source)) = (mac(bytes, 0), mac(bytes, 6)) else { return };
        self.learnt.insert(source, *from);
        match self.learnt.get(&to) {
            Some(port) if port != from => self.send(*port, bytes),
            Some(_) => {}
            None => (0..self.ports.len()).filter(|port| port != from).for_each(|port| self.send(port, bytes)),
        }
    }

    fn send(&self, port: usize, bytes: &[u8]) {
        // A device that takes no more has lost the frame, as a switch would have.
        let _ = send(self.ports[port].as_raw_fd(), bytes, MsgFlags::MSG_DONTWAIT);
    }
}

/// ARP, or IPv6's neighbor discovery.
fn asks_for_an_address(frame: &[u8]) -> bool {
    match frame.get(ETHERTYPE) {
        Some(kind) if kind == ARP => true,
        Some(kind) if kind == IPV6 => {
            frame.get(NEXT_HEADER) == Some(&ICMPV6)
                && frame.get(ICMPV6_TYPE).is_some_and(|kind| NEIGHBORS.contains(kind))
        }
        _ => false,
    }
}

fn mac(frame: &[u8], at: usize) -> Option<Mac> {
    frame.get(at..at + 6)?.try_into().ok()
}
