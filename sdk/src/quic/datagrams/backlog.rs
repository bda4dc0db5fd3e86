//! Holds the datagrams that the application has not read yet, within the receive budget.
//!
//! quinn's own queue cannot be resized, and each datagram in it keeps its whole packet in memory.
//! A reader that keeps up takes datagrams directly from that queue. Otherwise, they are regularly
//! copied into the backlog, which drops the oldest ones when it is full.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use quinn::{Connection, ConnectionError};

use crate::quic::DATAGRAM_BUFFER_LEN;

/// The unread datagrams of one connection.
#[derive(Debug)]
pub(crate) struct Backlog {
    pub(super) quic: Arc<Connection>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    datagrams: VecDeque<Bytes>,
    bytes: usize,
    /// The calls that are waiting for quinn. They would not notice a datagram in the backlog.
    waiting_readers: usize,
}

impl Backlog {
    pub(crate) fn new(quic: Arc<Connection>) -> Self {
        Self { quic, state: Mutex::default() }
    }

    /// Returns the oldest unread datagram, or waits for one. This method is cancel safe.
    pub(crate) async fn read(&self) -> Result<Bytes, ConnectionError> {
        let _waiting = {
            let mut state = self.state.lock();
            if let Some(datagram) = state.pop() {
                return Ok(datagram);
            }

            state.waiting_readers += 1;
            WaitingReader(self)
        };

        self.quic.read_datagram().await
    }

    /// Takes the unread datagrams from quinn, keeps up to `space` bytes, and returns the backlog.
    pub(crate) fn collect(&self, space: u64) -> u64 {
        let mut state = self.state.lock();
        if state.waiting_readers > 0 {
            return state.bytes as u64;
        }

        while let Some(Ok(datagram)) = self.quic.read_datagram().now_or_never() {
            if super::mark::is_internal(&datagram) {
                continue;
            }

            state.bytes += cost(&datagram);
            state.datagrams.push_back(Bytes::copy_from_slice(&datagram));

            while state.bytes as u64 > space.min(DATAGRAM_BUFFER_LEN as u64) && state.pop().is_some() {}
        }
        state.bytes as u64
    }
}

impl State {
    fn pop(&mut self) -> Option<Bytes> {
        let datagram = self.datagrams.pop_front()?;
        self.bytes -= cost(&datagram);
        Some(datagram)
    }
}

struct WaitingReader<'a>(&'a Backlog);

impl Drop for WaitingReader<'_> {
    fn drop(&mut self) {
        self.0.state.lock().waiting_readers -= 1;
    }
}

/// Returns the memory that a datagram needs in the backlog.
fn cost(datagram: &Bytes) -> usize {
    datagram.len() + size_of::<Bytes>()
}
