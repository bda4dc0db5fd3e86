//! Estimates how much of the written data the peer has acknowledged.
//!
//! quinn reports acknowledged packets, but not the stream data in them. The estimate subtracts a
//! typical overhead from each packet, and is corrected whenever nothing is left to send.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The size of a packet's header, its authentication tag and the header of a `STREAM` frame.
const PACKET_OVERHEAD: u64 = 36;
/// Shorter packets may contain only probes and acknowledgments.
pub(super) const MIN_DATA_PACKET_LEN: u64 = 256;

/// The delivery counters of one connection.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    /// The bytes written to a `Stream`. Writes to quinn's own stream types cannot be observed.
    written: AtomicU64,
    /// The bytes that a language binding has buffered in total, including those written since.
    buffered: AtomicU64,
    /// The value of `written` when the last packet was sent, or zero if a packet was lost since.
    written_at_send: AtomicU64,
    /// The bytes that have certainly been acknowledged, and the estimate.
    confirmed: AtomicU64,
    acknowledged: AtomicU64,
    acknowledged_data_packets: AtomicU64,
}

impl Delivery {
    pub(crate) fn on_write(&self, len: usize) {
        self.written.fetch_add(len as u64, Relaxed);
    }

    pub(crate) fn on_buffer(&self, len: usize) {
        self.buffered.fetch_add(len as u64, Relaxed);
    }

    /// Returns the number of bytes that the application has submitted.
    pub(crate) fn submitted(&self) -> u64 {
        self.written().max(self.buffered.load(Relaxed))
    }

    pub(crate) fn written(&self) -> u64 {
        self.written.load(Relaxed)
    }

    /// Returns the approximate number of submitted bytes that the peer has not acknowledged. Zero
    /// means that there are certainly none.
    pub(crate) fn unacknowledged(&self) -> u64 {
        let submitted = self.submitted();
        let is_uncertain = self.confirmed.load(Relaxed) < submitted;
        submitted.saturating_sub(self.acknowledged.load(Relaxed)).max(is_uncertain.into())
    }

    /// Returns a number that increases for as long as data is getting through.
    pub(crate) fn progress(&self) -> u64 {
        self.acknowledged_data_packets.load(Relaxed)
    }

    pub(super) fn on_sent(&self) {
        self.written_at_send.store(self.written(), Relaxed);
    }

    pub(super) fn on_loss(&self) {
        self.written_at_send.store(0, Relaxed);
    }

    pub(super) fn on_ack(&self, packet_len: u64) {
        if packet_len >= MIN_DATA_PACKET_LEN {
            let acknowledged = self.acknowledged.load(Relaxed) + packet_len - PACKET_OVERHEAD;
            self.acknowledged.store(acknowledged.min(self.written()), Relaxed);
            self.acknowledged_data_packets.fetch_add(1, Relaxed);
        }
    }

    /// Called when no packet is in flight, and the last attempt to send found no more data.
    pub(super) fn on_idle(&self) {
        let sent = self.written_at_send.load(Relaxed);
        self.confirmed.fetch_max(sent, Relaxed);
        self.acknowledged.fetch_max(sent, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;
    use crate::quic::linger::no_progress;

    #[tokio::test(start_paused = true)]
    async fn lingering_continues_while_data_is_acknowledged_but_not_for_probes() {
        const LIMIT: Duration = Duration::from_secs(60);
        let delivery = Delivery::default();
        let mut expiry = pin!(no_progress(&delivery, LIMIT));

        for _ in 0..10 {
            delivery.on_ack(1_200);
            assert!(timeout(LIMIT * 2 / 3, &mut expiry).await.is_err());
        }

        delivery.on_ack(50);
        assert!(timeout(LIMIT * 2 / 3, expiry).await.is_ok());
    }

    #[test]
    fn lost_data_stays_unacknowledged_until_it_is_retransmitted() {
        let delivery = Delivery::default();
        delivery.on_write(3_000);
        delivery.on_sent();
        delivery.on_ack(1_000 + PACKET_OVERHEAD);
        delivery.on_ack(MIN_DATA_PACKET_LEN - 1);
        assert_eq!((delivery.unacknowledged(), delivery.progress()), (2_000, 1));

        delivery.on_loss();
        delivery.on_idle();
        assert_eq!(delivery.unacknowledged(), 2_000);

        delivery.on_sent();
        delivery.on_write(5);
        delivery.on_idle();
        assert_eq!(delivery.unacknowledged(), 5);
    }
}
