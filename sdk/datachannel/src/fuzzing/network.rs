//! Connects a channel to a simulated page in virtual time.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use super::Page;
use crate::{Channel, Identity, Output};

pub const PAGE_ADDR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 1);
const ROUND_TRIP: Duration = Duration::from_millis(50);
const TICK_INTERVAL: Duration = Duration::from_millis(500);

pub struct Network {
    pub now: Instant,
    pub channel: Channel,
    pub page: Page,
    pub page_addr: SocketAddr,
    /// The channel's outputs, except for the datagrams to `page_addr`.
    pub outputs: Vec<Output>,
    next_tick: Instant,
}

impl Network {
    pub fn new(now: Instant, supports_dtls13: bool) -> Self {
        Self::with_page(now, Identity::generate().expect("an identity"), supports_dtls13)
    }

    pub fn with_page(now: Instant, identity: Identity, supports_dtls13: bool) -> Self {
        let node = Identity::generate().expect("an identity");
        let parameters = identity.parameters.clone();
        let page = Page::new(now, identity, &node.parameters, supports_dtls13);
        let channel = Channel::new(now, node, &parameters).expect("the parameters are valid");

        Self { now, channel, page, page_addr: PAGE_ADDR, outputs: Vec::new(), next_tick: now }
    }

    pub fn run(&mut self, round_trips: usize) {
        self.run_with(round_trips, |_| true);
    }

    /// Delivers the page's datagrams and then the node's, if `arrives` returns `true` for them.
    pub fn run_with(&mut self, round_trips: usize, mut arrives: impl FnMut(&[u8]) -> bool) {
        for _ in 0..round_trips {
            if self.next_tick <= self.now {
                self.next_tick = self.now + TICK_INTERVAL;
                self.page.tick(self.now);
            }

            for datagram in self.page.transmits.drain(..).filter(|datagram| arrives(datagram)) {
                self.channel.handle(self.now, self.page_addr, &datagram);
            }
            if self.channel.poll_timeout().is_some_and(|due| due <= self.now) {
                self.channel.handle_timeout(self.now);
            }
            assert!(self.channel.poll_timeout().is_none_or(|due| due > self.now), "a timer is stuck");

            while let Some(output) = self.channel.poll_output() {
                match output {
                    Output::Transmit { destination, datagram } if destination == self.page_addr => {
                        if arrives(&datagram) {
                            self.page.handle(self.now, &datagram);
                        }
                    }
                    output => self.outputs.push(output),
                }
            }
            self.now += ROUND_TRIP;
        }
    }
}
