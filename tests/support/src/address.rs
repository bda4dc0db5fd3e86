//! Loopback addresses for servers that need fixed ports, or the same ports again after a restart.

use std::net::{Ipv4Addr, UdpSocket};

use parking_lot::Mutex;

/// The first address that is handed out. No test uses a fixed address in this network.
const FIRST: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);

const COUNT: u32 = 4096;

/// Binding this port reserves an address, in a way that tests in other processes can see.
const RESERVATION_PORT: u16 = 20_999;

static RESERVATIONS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// Returns a loopback address that no other caller gets, in any process, while this process runs.
pub fn free_address() -> Ipv4Addr {
    (0..COUNT)
        .map(|offset| Ipv4Addr::from_bits(FIRST.to_bits() + offset))
        .find(|address| reserve(*address))
        .expect("a free loopback address")
}

fn reserve(address: Ipv4Addr) -> bool {
    let Ok(reservation) = UdpSocket::bind((address, RESERVATION_PORT)) else { return false };
    RESERVATIONS.lock().push(reservation);
    true
}
