//! Loopback ports for tests that need a port before anything listens on it, or again after a process was killed.
//!
//! A port that was found by binding port 0 is not safe for that: once it is closed, the kernel may give it to any other test.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

use parking_lot::Mutex;

/// Ports below Linux's default ephemeral range, which begins at 32768: the kernel assigns none of them by itself.
const PORTS: Range<u16> = 21_000..30_000;

/// A port is reserved by binding the UDP port this far below it, which other processes can see.
const RESERVATION_OFFSET: u16 = 10_000;

static RESERVATIONS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// Returns a port that is free for TCP and UDP. No other caller gets it, in any process, while this process runs.
pub fn free_port() -> u16 {
    free_ports(1)
}

/// Returns the first of `count` consecutive ports, each as from [`free_port`].
pub fn free_ports(count: u16) -> u16 {
    PORTS.step_by(count.into()).find(|first| (*first..first + count).all(reserve)).expect("free ports")
}

fn reserve(port: u16) -> bool {
    let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, port - RESERVATION_OFFSET)) else {
        return false;
    };
    RESERVATIONS.lock().push(reservation);
    let addr = (Ipv4Addr::LOCALHOST, port);
    TcpListener::bind(addr).is_ok() && UdpSocket::bind(addr).is_ok()
}
