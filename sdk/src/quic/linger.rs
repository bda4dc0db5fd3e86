//! Delays closing a connection until the peer has acknowledged all written data.
//!
//! This is necessary because closing a QUIC connection discards unacknowledged data (RFC 9000,
//! section 10.2).
//!
//! quinn reports when a finished stream has been acknowledged, but has no such signal for streams
//! that are still open or were reset. For those streams, this module sends probe packets and
//! watches for retransmissions.
//!
//! Once a probe is acknowledged, QUIC declares any earlier unacknowledged packet lost within the
//! loss delay (RFC 9002, section 6.1.2) and retransmits its data with the next packet. The module
//! keeps probing for the length of the loss delay and then sends one final probe. If QUIC sends no
//! stream data in that time, nothing was lost and all data has arrived.

use std::time::Duration;

use meetpoint_io::time::{Instant, sleep, timeout};
use quinn::Connection;

use super::congestion::{Delivery, Signals};
use super::datagrams::nudge;
use super::streams::Streams;
use super::transport::LOSS_TIME_THRESHOLD;

/// How much later than its delay a loss may be detected.
const TIMER_MARGIN: Duration = Duration::from_millis(2);
/// The time until a probe's second packet. A peer acknowledges two packets at once, and a single one after [`MAX_ACK_DELAY`].
const SECOND_PACKET_DELAY: Duration = Duration::from_millis(1);
const MAX_ACK_DELAY: Duration = Duration::from_millis(25);
/// The longest time between two packets of a probe.
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A shorter silence may be congestion, which sending beyond the window would make worse.
const OUTAGE_THRESHOLD: Duration = Duration::from_secs(3);
/// On a slow line with long queues, silence for a few round trips is normal.
const STALL_ROUND_TRIPS: u32 = 4;
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Takes no more data on any stream, and waits for the acknowledgement of the rest. False if the peer was silent for `stall_timeout`.
pub(crate) async fn flush(connection: &Connection, streams: &Streams, stall_timeout: Duration) -> bool {
    connection.set_send_window(0);
    let signals = Signals::of(connection);
    let stalled = async {
        let mut acknowledged = signals.acknowledged();
        while timeout(stall_timeout + STALL_ROUND_TRIPS * connection.rtt(), acknowledged.changed())
            .await
            .is_ok()
        {}
    };
    tokio::select! {
        biased;
        () = streams.acknowledged() => true,
        () = probe_until_quiet(connection, &signals) => true,
        () = stalled => false,
    }
}

/// Waits until the peer has acknowledged no data for `limit`. Acknowledged probes do not count,
/// because a broken path may still carry small packets.
pub(crate) async fn no_progress(delivery: &Delivery, limit: Duration) {
    let mut progress = delivery.progress();
    let mut deadline = Instant::now() + limit;

    while Instant::now() < deadline {
        sleep(PROGRESS_CHECK_INTERVAL).await;
        if delivery.progress() != progress {
            progress = delivery.progress();
            deadline = Instant::now() + limit;
        }
    }
}

async fn probe_until_quiet(connection: &Connection, signals: &Signals) {
    let stream_frames = || {
        let sent = connection.stats().frame_tx;
        sent.stream + sent.reset_stream
    };
    let mut before = stream_frames();
    let mut quiet_since = Instant::now();
    let mut is_last = false;
    loop {
        let lost = connection.stats().path.lost_packets;
        probe(connection, signals).await;

        // The data of a packet that was just declared lost may still be waiting for the pacer.
        is_last &= connection.stats().path.lost_packets == lost;
        let after = stream_frames();
        if after != before {
            before = after;
            quiet_since = Instant::now();
        } else if is_last {
            return;
        }
        is_last = quiet_since.elapsed() > connection.rtt().mul_f32(LOSS_TIME_THRESHOLD) + TIMER_MARGIN;
    }
}

/// Waits until the peer has acknowledged a packet that is sent from now on.
async fn probe(connection: &Connection, signals: &Signals) {
    let start = Instant::now();
    let since = Some(start.into());
    let mut acknowledged = signals.acknowledged();
    let sending = async {
        nudge(connection);
        sleep(SECOND_PACKET_DELAY).await;
        let mut interval = 2 * (connection.rtt() + MAX_ACK_DELAY);
        loop {
            nudge(connection);
            sleep(interval).await;
            if start.elapsed() >= OUTAGE_THRESHOLD {
                // After an outage the window is full of lost packets, and QUIC's own probes have become rare.
                signals.allow_probe();
            }
            interval = interval.max(MAX_PROBE_INTERVAL.min(interval * 2));
        }
    };
    tokio::select! {
        _ = acknowledged.wait_for(|sent| *sent > since) => {}
        () = sending => {}
    }
}
