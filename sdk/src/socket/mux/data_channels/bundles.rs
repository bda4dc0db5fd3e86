//! Decides when a page sends several QUIC packets in one message, which is called a *bundle*.
//!
//! Most of a browser's work is per UDP datagram, and a full QUIC packet is slightly too long for
//! one. Ten packets take twenty datagrams as separate messages, but only eleven as a bundle.
//!
//! A bundle has no header, because all of its packets except the last have [`PACKET_LEN`] bytes. It
//! arrives or is lost as a whole, so its size follows the sending rate, and slow links use none.
//! Native nodes and earlier releases drop bundles, so a sender waits for an [`ANNOUNCEMENT`].

use web_time::{Duration, Instant};

use crate::socket::jumbo::BASE_PACKET_LEN;

/// The length of a full packet.
pub(super) const PACKET_LEN: usize = BASE_PACKET_LEN as usize;
/// The longest bundle that fits the channel's `max-message-size` of 16 KiB.
pub(super) const MAX_BUNDLE_LEN: usize = 13 * PACKET_LEN;
/// The message with which a page reports that it accepts bundles. It is neither STUN nor QUIC.
pub(super) const ANNOUNCEMENT: &[u8] = &[0x0F];

/// The number of full packets after which the first announcement is sent.
const FIRST_ANNOUNCEMENT_PACKETS: u64 = 16;
/// The minimum time over which the sending rate is measured.
const RATE_WINDOW: Duration = Duration::from_millis(100);
/// How long the first packet of a bundle may have to wait for the last one, at the measured rate.
const MAX_BUNDLE_TIME: Duration = Duration::from_millis(5);

/// The bundling state of one channel.
#[derive(Debug, Default)]
pub(super) struct Bundler {
    is_accepted: bool,
    received_full_packets: u64,
    window_start: Option<Instant>,
    window_bytes: usize,
    allowed_packets: usize,
}

impl Bundler {
    /// Records a received message, and returns whether to send an [`ANNOUNCEMENT`].
    pub(super) fn on_receive(&mut self, message: &[u8]) -> bool {
        self.is_accepted |= message == ANNOUNCEMENT;
        if message.len() != PACKET_LEN {
            return false;
        }

        // An announcement may be lost or ignored, so it is repeated with exponential backoff.
        self.received_full_packets += 1;
        self.received_full_packets >= FIRST_ANNOUNCEMENT_PACKETS
            && self.received_full_packets.is_power_of_two()
    }

    /// Records a batch of packets, and returns the length of the messages to split it into.
    pub(super) fn on_send(&mut self, now: Instant, batch_len: usize, packet_len: usize) -> usize {
        let elapsed = now - *self.window_start.get_or_insert(now);
        if elapsed >= RATE_WINDOW {
            let allowed_bytes = self.window_bytes as f64 * MAX_BUNDLE_TIME.div_duration_f64(elapsed);
            self.allowed_packets = allowed_bytes as usize / PACKET_LEN;
            self.window_start = Some(now);
            self.window_bytes = 0;
        }
        self.window_bytes += batch_len;

        if self.is_accepted && packet_len == PACKET_LEN {
            (self.allowed_packets * PACKET_LEN).clamp(PACKET_LEN, MAX_BUNDLE_LEN)
        } else {
            packet_len
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BATCH_LEN: usize = 10 * PACKET_LEN;

    /// Sends for a while at a constant rate, and returns the time at which the next batch is due.
    fn send_at_rate(bundler: &mut Bundler, mbit_per_s: u64) -> Instant {
        let mut now = crate::clock::now();
        for _ in 0..2_000 {
            bundler.on_send(now, BATCH_LEN, PACKET_LEN);
            now += Duration::from_micros(8 * BATCH_LEN as u64 / mbit_per_s);
        }

        now
    }

    #[test]
    fn bundles_grow_with_the_rate_and_stop_after_a_pause() {
        for (mbit_per_s, packets) in [(1, 1), (3, 1), (4, 2), (20, 10), (1_000, 13)] {
            let mut bundler = Bundler::default();
            bundler.on_receive(ANNOUNCEMENT);

            let now = send_at_rate(&mut bundler, mbit_per_s);
            assert_eq!(bundler.on_send(now, BATCH_LEN, PACKET_LEN), packets * PACKET_LEN, "{mbit_per_s}");

            let later = now + Duration::from_secs(60);
            assert_eq!(bundler.on_send(later, BATCH_LEN, PACKET_LEN), PACKET_LEN, "{mbit_per_s}");
        }
    }

    #[test]
    fn only_full_packets_are_bundled_and_only_after_an_announcement() {
        let mut bundler = Bundler::default();
        let now = send_at_rate(&mut bundler, 100);
        bundler.on_receive(&[0x40; PACKET_LEN]);
        assert_eq!(bundler.on_send(now, BATCH_LEN, PACKET_LEN), PACKET_LEN);

        bundler.on_receive(ANNOUNCEMENT);
        assert_eq!(bundler.on_send(now, BATCH_LEN, PACKET_LEN), MAX_BUNDLE_LEN);
        assert_eq!(bundler.on_send(now, BATCH_LEN, PACKET_LEN - 1), PACKET_LEN - 1);
    }

    #[test]
    fn announcements_are_repeated_only_while_full_packets_arrive_separately() {
        let announcements = |message: &[u8]| {
            let mut bundler = Bundler::default();
            (1..200).filter(|_| bundler.on_receive(message)).collect::<Vec<u32>>()
        };

        assert_eq!(announcements(&[0x40; PACKET_LEN]), [16, 32, 64, 128]);
        for message in [ANNOUNCEMENT, &[0x40; 100], &[0x40; BATCH_LEN]] {
            assert!(announcements(message).is_empty());
        }
    }
}
