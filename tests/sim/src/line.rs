//! One direction of a site's access link, with a rate and a buffer.

use std::time::Duration;

/// The IPv4 and UDP headers. TCP's are longer, but its segments are larger too.
const HEADERS_LEN: usize = 28;

/// A first-in, first-out queue in front of a link.
#[derive(Debug, Clone, Copy, Default)]
pub struct Line {
    /// Zero means that the line is infinitely fast.
    bits_per_second: u64,
    /// A datagram that would have to wait for longer than this is dropped.
    buffer: Duration,
    /// When the last queued packet has been sent.
    free_at: Duration,
}

impl Line {
    pub fn new(bits_per_second: u64, buffer: Duration) -> Self {
        Self { bits_per_second, buffer, free_at: Duration::ZERO }
    }

    /// Changes the rate for further packets. The buffer keeps its size in bytes.
    pub(crate) fn set_rate(&mut self, bits_per_second: u64) {
        self.buffer = self.buffer.mul_f64(self.bits_per_second as f64 / bits_per_second as f64);
        self.bits_per_second = bits_per_second;
    }

    /// Queues a datagram and returns its delay, or `None` if the buffer is full.
    pub(crate) fn send_datagram(&mut self, now: Duration, len: usize) -> Option<Duration> {
        (self.free_at <= now + self.buffer).then(|| self.send_segment(now, len))
    }

    /// Queues a TCP segment and returns its delay. Segments are limited by their connection's
    /// window instead of the buffer.
    pub(crate) fn send_segment(&mut self, now: Duration, len: usize) -> Duration {
        let bits = 8 * (len + HEADERS_LEN) as u64;
        let nanos = (bits * 1_000_000_000).checked_div(self.bits_per_second).unwrap_or(0);

        self.free_at = self.free_at.max(now) + Duration::from_nanos(nanos);
        self.free_at - now
    }

    /// Returns how many bytes the line sends in `time`, or `None` if it has no limit.
    pub(crate) fn capacity(&self, time: Duration) -> Option<usize> {
        (self.bits_per_second > 0).then(|| (self.bits_per_second as f64 / 8.0 * time.as_secs_f64()) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_queue_up_until_the_buffer_is_full() {
        let ms = Duration::from_millis;
        let mut line = Line::new(800_000, ms(25));

        let delays: Vec<_> = (0..4).map(|_| line.send_datagram(ms(0), 972)).collect();

        assert_eq!(delays, [Some(ms(10)), Some(ms(20)), Some(ms(30)), None]);
        assert_eq!(line.send_segment(ms(0), 972), ms(40));
        assert_eq!(line.send_datagram(ms(100), 972), Some(ms(10)));
    }
}
