//! Tests of the queue in front of a simulated stream, in virtual time.

use super::*;

const PACKET_BYTES: usize = 1200;
const MILLISECOND: Duration = Duration::from_millis(1);

/// ChannelData that contains the millisecond in which it was sent.
fn packet(sent_ms: usize, len: usize) -> Vec<u8> {
    let mut frame = vec![0x40; len];
    frame[4..12].copy_from_slice(&(sent_ms as u64).to_be_bytes());
    frame
}

fn sent_ms(frame: &[u8]) -> usize {
    u64::from_be_bytes(frame[4..12].try_into().unwrap()) as usize
}

/// A success response to Refresh.
fn response() -> Vec<u8> {
    [&[0x01, 0x04][..], &[0; 600]].concat()
}

/// A queue and a stream that takes the next batch when it has sent the previous one.
struct Line {
    queue: Queue,
    now: Instant,
    unsent_bytes: usize,
}

impl Line {
    fn new() -> Self {
        Self { queue: Queue::default(), now: Instant::now(), unsent_bytes: 0 }
    }

    fn push(&mut self, frame: Vec<u8>) -> bool {
        self.queue.push(self.now, frame)
    }

    /// Advances by one millisecond, and returns the frames that the stream has taken.
    fn step(&mut self, mbit_per_s: usize) -> Vec<Vec<u8>> {
        let capacity = mbit_per_s * 125;
        let mut written = Vec::new();
        while self.unsent_bytes < capacity && !self.queue.frames.is_empty() {
            let batch = self.queue.pop_batch(self.now);
            self.unsent_bytes += batch.iter().map(Vec::len).sum::<usize>();
            written.extend(batch);
        }

        self.unsent_bytes = self.unsent_bytes.saturating_sub(capacity);
        self.now += MILLISECOND;
        written
    }
}

/// Runs a download whose window grows by one packet per round trip and shrinks to 70 % after a
/// loss. Returns the median wait in milliseconds and the percentage of the capacity that was used.
fn download(mbit_per_s: usize, rtt_ms: usize) -> (usize, usize) {
    const DURATION_MS: usize = 30_000;
    let mut line = Line::new();
    // The window starts too large, as it does after slow start.
    let mut window = 3 * mbit_per_s * 125 * rtt_ms / PACKET_BYTES;
    let mut in_flight = VecDeque::new();
    let mut acknowledgments = VecDeque::new();
    let mut acknowledged = 0;
    let mut reduced_ms = 0;
    let mut waits_ms = Vec::new();

    for now_ms in 0..DURATION_MS {
        while let Some((_, sent)) = acknowledgments.pop_front_if(|(due_ms, _)| *due_ms <= now_ms) {
            while let Some(lost) = in_flight.pop_front().filter(|oldest| *oldest < sent) {
                if lost > reduced_ms {
                    window = window * 7 / 10;
                    reduced_ms = now_ms;
                }
            }
            acknowledged += 1;
            if acknowledged >= window {
                acknowledged = 0;
                window += 1;
            }
        }

        while in_flight.len() < window {
            in_flight.push_back(now_ms);
            assert!(line.push(packet(now_ms, PACKET_BYTES)));
        }
        for frame in line.step(mbit_per_s) {
            waits_ms.push(now_ms - sent_ms(&frame));
            acknowledgments.push_back((now_ms + rtt_ms, sent_ms(&frame)));
        }
    }

    waits_ms.sort_unstable();
    let used = 100 * waits_ms.len() * PACKET_BYTES / (mbit_per_s * 125 * DURATION_MS);
    (waits_ms[waits_ms.len() / 2], used)
}

#[test]
fn a_download_uses_the_line_without_a_long_queue() {
    for (mbit_per_s, rtt_ms) in [(4, 40), (20, 40), (100, 40)] {
        let (wait_ms, used) = download(mbit_per_s, rtt_ms);
        assert!(wait_ms <= rtt_ms && used >= 85, "{mbit_per_s} Mbit/s: {wait_ms} ms, {used} %");
    }
}

#[test]
fn key_frames_arrive_whole() {
    for (mbit_per_s, key_frame_packets) in [(2, 128), (5, 450), (100, 450)] {
        let mut line = Line::new();
        let mut sent = 0;
        let mut received = 0;
        for now_ms in 0..12_000 {
            // A key frame every four seconds, and about 1 Mbit/s in between.
            let count = match now_ms {
                0 | 4000 | 8000 => key_frame_packets,
                _ => usize::from(now_ms % 10 == 0),
            };
            for _ in 0..count {
                assert!(line.push(packet(now_ms, PACKET_BYTES)));
            }
            sent += count;
            received += line.step(mbit_per_s).len();
        }

        assert_eq!(received, sent, "{mbit_per_s} Mbit/s");
    }
}

#[test]
fn nothing_is_dropped_while_the_stream_speeds_up() {
    let mut line = Line::new();
    let mut sent = 0;
    let mut received = 0;
    for now_ms in 0..1400 {
        // Both rates double every 200 ms, and the sender stays ahead.
        let mbit_per_s = 1 << (now_ms / 200);
        while sent * PACKET_BYTES < received * PACKET_BYTES + mbit_per_s * 20_000 {
            assert!(line.push(packet(now_ms, PACKET_BYTES)));
            sent += 1;
        }
        received += line.step(mbit_per_s).len();
    }

    assert_eq!(received + line.queue.frames.len(), sent);
}

#[test]
fn a_flood_delays_responses_and_small_packets_but_does_not_drop_them() {
    let mut line = Line::new();
    let mut written = Vec::new();
    for now_ms in 0..12_000 {
        if now_ms < 10_000 {
            // This is one and a half times the capacity.
            assert!(line.push(packet(now_ms, PACKET_BYTES)));
            if now_ms % 100 == 0 {
                assert!(line.push(response()) && line.push(packet(now_ms, 200)));
            }
        }
        written.extend(line.step(6).iter().map(Vec::len));
    }

    let count = |len| written.iter().filter(|written| **written == len).count();
    assert_eq!((count(response().len()), count(200)), (100, 100));
    assert!(count(PACKET_BYTES) < 7500, "{}", count(PACKET_BYTES));
}

#[test]
fn small_packets_do_not_starve_large_ones() {
    let mut line = Line::new();
    let mut large = 0;
    for now_ms in 0..20_000 {
        // Either size alone would saturate the link.
        assert!(line.push(packet(now_ms, 125)));
        if now_ms % 10 == 0 {
            assert!(line.push(packet(now_ms, PACKET_BYTES)));
        }
        large += line.step(1).iter().filter(|frame| frame.len() == PACKET_BYTES).count();
    }

    assert!(large > 800, "{large}");
}

#[test]
fn a_stalled_stream_keeps_only_its_responses() {
    let mut line = Line::new();
    let packets = (0..10_000).take_while(|_| line.push(packet(0, PACKET_BYTES))).count();
    let responses = (0..10_000).take_while(|_| line.push(response())).count();
    assert_eq!(packets, MAX_DATA_BYTES / (PACKET_BYTES + FRAME_OVERHEAD_BYTES));
    assert_eq!(responses, MAX_CONTROL_BYTES / cost(&response()));

    line.now += MAX_DATA_AGE;
    assert_eq!(line.step(10_000), vec![response(); responses]);
    assert_eq!((line.queue.data_bytes, line.queue.control_bytes), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn either_half_closes_the_queue() {
    let (sender, mut receiver) = channel();
    let large = packet(0, 60_000);
    assert!(sender.send(response()) && sender.send(large.clone()));
    drop(sender);
    assert_eq!(receiver.recv().await, Some(vec![response()]));
    assert_eq!(receiver.recv().await, Some(vec![large]));
    assert_eq!(receiver.recv().await, None);

    let (sender, receiver) = channel();
    drop(receiver);
    assert!(!sender.send(response()));
}
