//! Connects one channel's state machine to the socket, the clock and the driver.

use std::net::SocketAddr;

use meetpoint_agent::data_channel::{DataChannelEvent, DataChannelSetup, Description, IceCandidate};
use meetpoint_datachannel::{Channel, Identity, Output, Parameters};
use meetpoint_proto::addr;
use parking_lot::Mutex;
use tokio::sync::Notify;
use web_time::{Duration, Instant};

use super::super::Link;
use crate::clock;
use crate::socket::mux::{Mux, count};
use crate::socket::paths::Sources;

/// If a check reaches the page's NAT before the page has sent its own, some NATs move the page to
/// another port. For this long, checks to a silent public address therefore only open our own NAT.
const OPENER_PERIOD: Duration = Duration::from_millis(400);
/// The node's own NAT forwards a datagram with this time to live, and the next router drops it.
const OPENER_TTL: u8 = 2;

#[derive(Debug)]
pub(super) struct Session {
    link: Link,
    setup: DataChannelSetup,
    openers_until: Instant,
    state: Mutex<State>,
    /// Wakes [`Self::run`] when the channel opens, closes or needs an earlier timer.
    changed: Notify,
}

/// The identity becomes a channel when the page's description arrives. Closing removes both.
#[derive(Debug)]
struct State {
    identity: Option<Identity>,
    channel: Option<Channel>,
}

impl Session {
    pub(super) fn new(link: Link, identity: Identity, setup: DataChannelSetup) -> Self {
        Self {
            link,
            setup,
            openers_until: clock::now() + OPENER_PERIOD,
            state: Mutex::new(State { identity: Some(identity), channel: None }),
            changed: Notify::new(),
        }
    }

    /// Runs the channel's timers until it has closed, and reports when it opens.
    pub(super) async fn run(&self, mux: &Mux) {
        while self.state.lock().identity.is_some() {
            self.changed.notified().await;
        }

        let run_timers = |channel: &mut Channel, now| {
            channel.handle_timeout(now);
            channel.poll_timeout()
        };
        let mut has_opened = false;
        while let Some(deadline) = self.drive(mux, None, run_timers).flatten() {
            if !has_opened && self.remote_addr().is_some() {
                has_opened = true;
                self.link.report(DataChannelEvent::Opened).await;
            }

            tokio::select! {
                () = tokio::time::sleep_until(deadline.into()) => {}
                () = self.changed.notified() => {}
            }
        }
    }

    pub(super) fn connect(&self, mux: &Mux, remote: Description) {
        let Description { ufrag, password, fingerprint, candidates } = remote;
        self.create_channel(&Parameters { ufrag, password, fingerprint });

        self.drive(mux, None, |channel, now| {
            for candidate in candidates {
                if let IceCandidate::Addr(candidate) = candidate {
                    channel.add_candidate(now, addr::unmap(candidate));
                }
            }
        });
    }

    fn create_channel(&self, page: &Parameters) {
        let mut state = self.state.lock();
        let Some(identity) = state.identity.take() else { return };

        match Channel::new(clock::now(), identity, page) {
            Ok(channel) => state.channel = Some(channel),
            Err(error) => tracing::debug!(peer = ?self.link.peer, %error, "the page stays relayed"),
        }
        self.changed.notify_one();
    }

    pub(super) fn send<'a>(&self, mux: &Mux, messages: impl Iterator<Item = &'a [u8]>) {
        self.drive(mux, None, |channel, now| {
            for message in messages {
                if !channel.send(now, message) {
                    count(&mux.counters.no_path, 1);
                }
            }
        });
    }

    /// Returns whether the datagram belongs to this channel.
    pub(super) fn receive(
        &self,
        mux: &Mux,
        sources: &Sources<'_>,
        source: SocketAddr,
        datagram: &[u8],
    ) -> bool {
        if self.setup.is_private_only && addr::is_public(source.ip()) {
            return false;
        }
        self.drive(mux, Some(sources), |channel, now| channel.handle(now, source, datagram)) == Some(true)
    }

    pub(super) fn close(&self, mux: &Mux) {
        self.drive(mux, None, Channel::close);
        *self.state.lock() = State { identity: None, channel: None };
        self.changed.notify_one();
    }

    pub(super) fn remote_addr(&self) -> Option<SocketAddr> {
        self.state.lock().channel.as_ref()?.remote()
    }

    /// Returns the addresses from which the channel expects responses or data.
    pub(super) fn addrs(&self) -> Vec<SocketAddr> {
        self.state.lock().channel.iter().flat_map(Channel::addrs).collect()
    }

    /// Gives the channel an input and performs its outputs. Only a received datagram can complete a
    /// message, so other inputs need no `sources`.
    fn drive<T>(
        &self,
        mux: &Mux,
        sources: Option<&Sources<'_>>,
        input: impl FnOnce(&mut Channel, Instant) -> T,
    ) -> Option<T> {
        let mut state = self.state.lock();
        let channel = state.channel.as_mut()?;
        let now = clock::now();
        let deadline = channel.poll_timeout();

        let result = input(channel, now);
        if channel.poll_timeout() < deadline {
            self.changed.notify_one();
        }

        while let Some(output) = channel.poll_output() {
            match output {
                Output::Transmit { destination, datagram } => {
                    let is_opener = now < self.openers_until
                        && addr::is_public(destination.ip())
                        && !channel.sources().any(|source| source == destination);
                    if mux.send_to(destination, &datagram, is_opener.then_some(OPENER_TTL)).is_err() {
                        count(&mux.counters.send_failed, 1);
                    }
                }
                Output::Message(message) => {
                    if let Some(sources) = sources {
                        self.link.deliver(mux, sources, &message);
                    }
                }
                Output::Open { .. } => self.changed.notify_one(),
                Output::Moved { remote } => {
                    tracing::debug!(peer = ?self.link.peer, %remote, "data channel moved");
                }
                Output::Closed(reason) => {
                    tracing::debug!(peer = ?self.link.peer, %reason, "data channel closed");
                    self.changed.notify_one();
                }
            }
        }
        Some(result)
    }
}
