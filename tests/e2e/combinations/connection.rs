//! An application's connection to an echo service, which verifies each byte and times each block.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use meetpoint_lab::Host;
use meetpoint_test_support::rng::SeededRng;
use parking_lot::Mutex;

pub(crate) const BLOCK_BYTES: usize = 600;

/// The time between two blocks of a busy connection.
pub(crate) const BLOCK_INTERVAL: Duration = Duration::from_millis(250);

/// How a busy connection sends its blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// Blocks are sent whether or not their echoes arrive.
    Stream,
    /// Each block waits for the previous echo, so no later packet reveals that one was lost.
    Requests,
}

pub(crate) struct Connection(Arc<Shared>);

struct Shared {
    stream: TcpStream,
    sent_blocks: Mutex<usize>,
    /// The time at which each block came back.
    echoes: Mutex<Vec<Instant>>,
    failure: Mutex<Option<String>>,
}

impl Connection {
    /// Connects to a port of `meetpoint forward`.
    pub(crate) fn open(host: &Host, port: u16) -> Self {
        let stream = host.run_in(|| TcpStream::connect((Ipv4Addr::LOCALHOST, port))).expect("the host");
        let stream = stream.expect("the forwarded port");
        stream.set_nodelay(true).expect("TCP_NODELAY");

        let shared = Arc::new(Shared {
            stream,
            sent_blocks: Mutex::default(),
            echoes: Mutex::default(),
            failure: Mutex::default(),
        });
        let reader = Arc::clone(&shared);
        thread::spawn(move || {
            let failure = reader.receive();
            *reader.failure.lock() = Some(failure);
        });
        Self(shared)
    }

    /// Sends blocks until the connection is dropped.
    pub(crate) fn keep_busy(&self, traffic: Traffic) {
        let writer = Arc::clone(&self.0);
        thread::spawn(move || {
            while writer.failure.lock().is_none() {
                let is_waiting = traffic == Traffic::Requests && writer.awaits_echo();
                if !is_waiting && writer.send().is_none() {
                    return;
                }
                thread::sleep(BLOCK_INTERVAL);
            }
        });
    }

    /// Returns whether a block has been sent, but has not come back yet.
    pub(crate) fn awaits_echo(&self) -> bool {
        self.0.awaits_echo()
    }

    /// Sends one block, and returns the time of its echo, or `None` if there is none by `deadline`.
    pub(crate) fn probe(&self, deadline: Instant) -> Option<Instant> {
        let number = self.0.send()?;
        let echo = || self.0.echoes.lock().get(number).copied();
        super::program::wait_for(deadline, || echo().is_some() || self.failure().is_some());
        echo()
    }

    /// The reason why the connection is no longer usable.
    pub(crate) fn failure(&self) -> Option<String> {
        self.0.failure.lock().clone()
    }

    pub(crate) fn has_echo_since(&self, since: Instant) -> bool {
        self.0.echoes.lock().last().is_some_and(|last| *last > since)
    }

    /// The longest time without an echo between `since` and now.
    pub(crate) fn longest_silence(&self, since: Instant) -> Duration {
        let echoes = self.0.echoes.lock();
        let mut longest = Duration::ZERO;
        let mut previous = since;
        for echo in echoes.iter().copied().filter(|echo| *echo > since).chain([Instant::now()]) {
            longest = longest.max(echo - previous);
            previous = echo;
        }
        longest
    }
}

impl Drop for Connection {
    /// Stops both threads.
    fn drop(&mut self) {
        let _ = self.0.stream.shutdown(Shutdown::Both);
    }
}

impl Shared {
    fn awaits_echo(&self) -> bool {
        let sent_blocks = *self.sent_blocks.lock();
        sent_blocks > self.echoes.lock().len()
    }

    /// Returns the number of the block that was sent.
    fn send(&self) -> Option<usize> {
        let mut sent_blocks = self.sent_blocks.lock();
        let number = *sent_blocks;
        (&self.stream).write_all(&block(number)).ok()?;
        *sent_blocks += 1;
        Some(number)
    }

    /// Receives blocks until that fails, and returns the reason.
    fn receive(&self) -> String {
        let mut received = [0; BLOCK_BYTES];
        let mut number = 0;
        loop {
            if let Err(error) = (&self.stream).read_exact(&mut received) {
                return format!("was closed after {number} blocks ({error})");
            }
            if received != block(number) {
                return format!("delivered wrong bytes in block {number}");
            }
            self.echoes.lock().push(Instant::now());
            number += 1;
        }
    }
}

fn block(number: usize) -> [u8; BLOCK_BYTES] {
    let mut rng = SeededRng::new(number as u64);
    let mut block = [0; BLOCK_BYTES];
    for word in block.as_chunks_mut().0 {
        *word = rng.next_u64().to_le_bytes();
    }
    block
}
