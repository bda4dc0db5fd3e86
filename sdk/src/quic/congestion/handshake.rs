//! Makes room in the congestion window for a lost handshake packet.
//!
//! A client sends data directly after its last handshake packet, and the server ignores that data
//! until the packet arrives. If the data fills the window, quinn never retransmits the packet. One
//! packet may therefore exceed the window after a loss (RFC 9002, section 7.3.2).

/// More than a handshake sends. The controller cannot see when it is complete.
const HANDSHAKE_BYTES: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HandshakeWindow {
    acknowledged: u64,
    /// An upper bound for the bytes in flight.
    in_flight: u64,
    must_retransmit: bool,
}

impl HandshakeWindow {
    pub(super) fn on_sent(&mut self, bytes: u64) {
        self.in_flight += bytes;
        self.must_retransmit = false;
    }

    pub(super) fn on_ack(&mut self, bytes: u64) {
        self.acknowledged += bytes;
    }

    pub(super) fn on_end_acks(&mut self, in_flight: u64) {
        self.in_flight = in_flight;
    }

    pub(super) fn on_loss(&mut self, bytes: u64) {
        self.in_flight = self.in_flight.saturating_sub(bytes);
        self.must_retransmit = self.acknowledged < HANDSHAKE_BYTES;
    }

    /// Returns the smallest window that allows the retransmission, or zero if none is due.
    pub(super) fn window(&self, mtu: u16) -> u64 {
        if self.must_retransmit { self.in_flight + u64::from(mtu) + 1 } else { 0 }
    }
}
