//! Combines ICE, DTLS and SCTP into one state machine.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::dtls::{Event, Session, is_dtls};
use crate::error::{CloseReason, SetupError};
use crate::ice::{Agent, Checks};
use crate::identity::{Identity, Parameters, random};
use crate::sctp::{Association, MAX_MESSAGE_LEN};

/// The time for all three handshakes, including several retransmissions by the browser.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);

/// An effect that the owner of a [`Channel`] must perform, or an event to report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a datagram from the node's socket. Treat a failure as packet loss.
    Transmit {
        /// An address of the page.
        destination: SocketAddr,
        /// The UDP payload.
        datagram: Vec<u8>,
    },
    /// The page has sent a message.
    Message(Vec<u8>),
    /// The channel can now send and receive messages.
    Open {
        /// The page's address.
        remote: SocketAddr,
    },
    /// The open channel has moved to another address of the page.
    Moved {
        /// The page's new address.
        remote: SocketAddr,
    },
    /// The channel has closed. This is its last output.
    Closed(CloseReason),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Opening { deadline: Instant },
    Open { remote: SocketAddr },
    Closed,
}

/// The node's end of a data channel. Messages may be lost, reordered or duplicated.
pub struct Channel {
    state: State,
    ice: Agent,
    dtls: Session,
    sctp: Option<Association>,
    outputs: VecDeque<Output>,
}

impl Channel {
    /// Creates a channel that waits for the checks of a page.
    ///
    /// # Errors
    /// Fails if the page's credentials are malformed, or if encryption cannot be set up.
    pub fn new(now: Instant, identity: Identity, page: &Parameters) -> Result<Self, SetupError> {
        if !page.is_valid() {
            return Err(SetupError::InvalidCredentials);
        }

        Ok(Self {
            state: State::Opening { deadline: now + OPEN_TIMEOUT },
            ice: Agent::new(Checks::new(&identity.parameters, page, random()?)),
            dtls: Session::client(now, identity.certificate, page.fingerprint)?,
            sctp: None,
            outputs: VecDeque::new(),
        })
    }

    /// Starts sending checks to an address of the page.
    ///
    /// You must verify that the IP address belongs to the page. Candidates beyond
    /// [`MAX_CANDIDATES`](crate::MAX_CANDIDATES) are ignored.
    pub fn add_candidate(&mut self, now: Instant, candidate: SocketAddr) {
        self.step(now, |channel| {
            channel.ice.add_candidate(now, candidate);
            channel.drain_ice();
            Ok(())
        });
    }

    /// Processes a STUN or DTLS datagram, and returns whether it belongs to this channel.
    pub fn handle(&mut self, now: Instant, source: SocketAddr, datagram: &[u8]) -> bool {
        if self.state == State::Closed {
            return false;
        }

        if !is_dtls(datagram) {
            let is_ours = self.ice.handle(now, source, datagram);
            if is_ours {
                self.handle_timeout(now);
            }
            return is_ours;
        }

        let is_ours = self.ice.selected().is_some() && self.sources().any(|known| known == source);
        if is_ours {
            self.step(now, |channel| {
                channel.dtls.handle(now, datagram)?;
                channel.drain_dtls(now, Some(source))
            });
        }
        is_ours
    }

    /// Sends a message immediately. This never makes [`Self::poll_timeout`] earlier.
    ///
    /// Returns `false` if the channel is not open, or if the message is empty or longer than
    /// [`MAX_MESSAGE_LEN`].
    pub fn send(&mut self, now: Instant, message: &[u8]) -> bool {
        if !self.is_open() || !(1..=MAX_MESSAGE_LEN).contains(&message.len()) {
            return false;
        }

        self.step(now, |channel| {
            if let Some(sctp) = &mut channel.sctp {
                sctp.send(now, message);
            }
            Ok(())
        });
        self.is_open()
    }

    /// Runs the timers that are due.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.step(now, |channel| {
            channel.ice.handle_timeout(now);
            // The response to the first check must arrive before the ClientHello.
            channel.drain_ice();

            if let Some(sctp) = &mut channel.sctp {
                sctp.handle_timeout(now);
            }
            if channel.ice.selected().is_some() {
                channel.dtls.handle_timeout(now)?;
                channel.drain_dtls(now, None)?;
            }
            Ok(())
        });
    }

    /// Returns when to call [`Self::handle_timeout`], or `None` if the channel has closed.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let (expiry, _) = self.expiry()?;
        let sctp = self.sctp.as_ref().and_then(Association::poll_timeout);

        [Some(expiry), self.ice.poll_timeout(), self.dtls.poll_timeout(), sctp].into_iter().flatten().min()
    }

    /// Returns the next output. Call this until it returns `None` after every other call.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Closes the channel and notifies the page, without waiting for a response.
    pub fn close(&mut self, now: Instant) {
        self.step(now, |_| Err(CloseReason::Local));
    }

    /// Returns whether messages can be sent.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.remote().is_some()
    }

    /// Returns the page's address while the channel is open.
    #[must_use]
    pub const fn remote(&self) -> Option<SocketAddr> {
        match self.state {
            State::Open { remote } => Some(remote),
            State::Opening { .. } | State::Closed => None,
        }
    }

    /// Returns the page's candidates and the sources of its checks. There are at most 16.
    pub fn addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.ice.addrs()
    }

    /// Returns those of [`Self::addrs`] that have authenticated themselves, and may send DTLS.
    pub fn sources(&self) -> impl Iterator<Item = SocketAddr> {
        self.ice.sources()
    }

    /// Returns when and why the channel closes unless it makes progress.
    fn expiry(&self) -> Option<(Instant, CloseReason)> {
        match self.state {
            State::Opening { deadline } => Some((deadline, CloseReason::OpenTimeout)),
            State::Open { .. } => Some((self.ice.consent_until()?, CloseReason::ConsentExpired)),
            State::Closed => None,
        }
    }

    /// Applies an input unless the channel has closed or expired, and collects the outputs.
    fn step(&mut self, now: Instant, input: impl FnOnce(&mut Self) -> Result<(), CloseReason>) {
        let Some((expiry, reason)) = self.expiry() else { return };
        let result = if now < expiry { input(self).and_then(|()| self.drain_sctp(now)) } else { Err(reason) };
        let Err(reason) = result else { return };

        if matches!(reason, CloseReason::Local | CloseReason::Remote) {
            // This fails if the page has already closed DTLS, and then it needs no notification.
            let _ = self.notify_close(now);
        }
        self.state = State::Closed;
        self.outputs.push_back(Output::Closed(reason));
    }

    fn notify_close(&mut self, now: Instant) -> Result<(), CloseReason> {
        if let Some(sctp) = self.sctp.take() {
            self.dtls.send(&sctp.abort())?;
            self.drain_dtls(now, None)?;
        }

        self.dtls.close()?;
        self.drain_dtls(now, None)
    }

    fn drain_ice(&mut self) {
        while let Some((destination, datagram)) = self.ice.poll_transmit() {
            self.outputs.push_back(Output::Transmit { destination, datagram });
        }
    }

    /// Processes the events of DTLS. If a datagram has caused them, `source` is its sender.
    fn drain_dtls(&mut self, now: Instant, source: Option<SocketAddr>) -> Result<(), CloseReason> {
        while let Some(event) = self.dtls.poll_event()? {
            match event {
                Event::Transmit(datagram) => {
                    if let Some(destination) = self.ice.next_destination() {
                        self.outputs.push_back(Output::Transmit { destination, datagram });
                    }
                }
                Event::Plaintext(packet) => {
                    if let Some(source) = source {
                        self.ice.follow(now, source);
                    }
                    match &mut self.sctp {
                        Some(sctp) => sctp.handle(now, &packet),
                        None => self.sctp = Association::accept(now, &packet),
                    }
                }
            }
        }
        Ok(())
    }

    fn drain_sctp(&mut self, now: Instant) -> Result<(), CloseReason> {
        while let Some(packet) = self.sctp.as_mut().and_then(Association::poll_packet) {
            self.dtls.send(&packet)?;
            self.drain_dtls(now, None)?;
        }

        self.update_remote(now);
        let is_open = self.is_open();
        let Some(sctp) = &mut self.sctp else { return Ok(()) };
        while let Some(message) = sctp.poll_message() {
            if is_open {
                self.outputs.push_back(Output::Message(message));
            }
        }

        if sctp.is_closed() { Err(CloseReason::Remote) } else { Ok(()) }
    }

    /// Opens or moves the channel once there is an association and a confirmed address.
    fn update_remote(&mut self, now: Instant) {
        let Some(sctp) = &mut self.sctp else { return };
        let Some(remote) = self.ice.selected() else { return };
        if self.state == (State::Open { remote }) || self.ice.consent_until().is_none() {
            return;
        }

        if matches!(self.state, State::Open { .. }) {
            sctp.handle_new_path(now);
            self.outputs.push_back(Output::Moved { remote });
        } else {
            self.outputs.push_back(Output::Open { remote });
        }
        self.state = State::Open { remote };
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel").field("state", &self.state).finish_non_exhaustive()
    }
}
