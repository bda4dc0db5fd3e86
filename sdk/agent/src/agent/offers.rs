//! Reports this node's services to the server, where the operator can view them.

use meetpoint_proto::wire::{ClientMessage, Offer};
use web_time::{Duration, Instant};

use super::{Agent, Timer};

/// Shortest time between two messages. Programs may come and go at an offer many times a second.
const MIN_SEND_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Offers {
    /// The application's current offers.
    own: Vec<Offer>,
    /// The offers that the current server knows. It forgets them when the presence ends.
    reported: Vec<Offer>,
    /// The earliest time for the next message.
    next: Option<Instant>,
}

impl Agent {
    pub(super) fn set_offers(&mut self, now: Instant, mut offers: Vec<Offer>) {
        Offer::limit(&mut offers);
        self.offers.own = offers;
        self.send_offers(now);
    }

    /// Sends the offers to a server that knows none yet.
    pub(super) fn resend_offers(&mut self, now: Instant) {
        (self.offers.reported, self.offers.next) = (Vec::new(), None);
        self.send_offers(now);
    }

    /// Sends the offers if they have changed, now or as soon as the minimum interval allows.
    pub(super) fn send_offers(&mut self, now: Instant) {
        if self.offers.own == self.offers.reported || !self.server_accepts_new_types() {
            return;
        }
        let wait = self.offers.next.filter(|next| now < *next);
        self.timers.set(Timer::Offers, wait);
        if wait.is_none() {
            self.env.send(ClientMessage::Offers { offers: self.offers.own.clone() });
            self.offers.reported.clone_from(&self.offers.own);
            self.offers.next = Some(now + MIN_SEND_INTERVAL);
        }
    }
}
