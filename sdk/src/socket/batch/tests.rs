use std::cell::Cell;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::*;

type Datagram = (SocketAddr, Option<EcnCodepoint>, Vec<u8>);

/// The datagrams into which the kernel splits a transmit.
fn datagrams(transmit: &Transmit<'_>) -> Vec<Datagram> {
    let segments = transmit.contents.chunks(transmit.segment_size.unwrap_or(transmit.contents.len()));
    segments.map(|bytes| (transmit.destination, transmit.ecn, bytes.to_vec())).collect()
}

fn transmit(port: u16, contents: &[u8], segment_len: usize) -> Transmit<'_> {
    let segment_size = (contents.len() > segment_len).then_some(segment_len);
    Transmit { destination: ([127, 0, 0, 1], port).into(), ecn: None, contents, segment_size, src_ip: None }
}

/// The batch of a task that was fast in the window before.
fn fast(now: Instant) -> Batch {
    Batch {
        rate: RateMeter { window_end: Some(now), len: FAST_WINDOW_LEN, was_fast: false },
        ..Batch::default()
    }
}

#[test]
fn only_a_task_that_sends_a_batch_each_millisecond_is_fast() {
    for (interval_us, is_fast) in [(150, true), (220, false)] {
        let (mut rate, start) = (RateMeter::default(), clock::now());
        let at = |number: u32| start + Duration::from_micros(interval_us) * number;
        let verdicts: Vec<bool> = (0..1_000).map(|number| rate.count(at(number), 12_000)).collect();
        assert!(!verdicts[0] && verdicts[200..].iter().all(|verdict| *verdict == is_fast), "{interval_us}");
        assert!(!rate.count(at(1_000) + 2 * RATE_WINDOW, 12_000), "after a pause");
    }
}

#[test]
fn full_transmits_are_joined_and_others_leave_at_once() {
    let now = clock::now();
    let (mut batch, sent) = (fast(now), RefCell::new(Vec::new()));
    let send = |transmit: &Transmit<'_>| {
        sent.borrow_mut().push(transmit.contents.len());
        Ok(())
    };
    for len in [50, 3_000, 12_000, 12_000, 12_000, 12_000, 12_000, 12_000, 700] {
        batch.push(now, &transmit(1, &vec![0; len], 1_200), 64, send).unwrap();
    }
    assert_eq!(*sent.borrow(), [50, 3_000, 60_000]);
    batch.flush(send).unwrap();
    assert_eq!(sent.borrow().last(), Some(&12_700));
}

#[test]
fn the_wire_has_the_same_datagrams_in_the_same_order() {
    for seed in 0..50 {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let mut below = |end: usize| rng.next_u32() as usize % end;
        let now = clock::now();
        let (mut batch, mut expected, wire) = (fast(now), Vec::new(), RefCell::new(Vec::new()));
        let (max_segments, is_blocked) = ([16, 64][below(2)], Cell::new(false));
        let send = |transmit: &Transmit<'_>| {
            if is_blocked.get() {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let split = datagrams(transmit);
            assert!(split.len() <= max_segments && transmit.contents.len() <= MAX_BATCH_LEN, "seed {seed}");
            wire.borrow_mut().extend(split);
            Ok(())
        };
        for number in 0..=u8::MAX {
            let segment_len = if below(10) == 0 { 1_204 } else { 1_200 };
            let len = if below(4) == 0 { 1 + below(10 * segment_len) } else { 10 * segment_len };
            let (contents, port) = (vec![number; len], u16::from(below(10) == 0));
            let ecn = (below(10) == 0).then_some(EcnCodepoint::Ect0);
            let transmit = Transmit { ecn, ..transmit(port, &contents, segment_len) };
            is_blocked.set(below(5) == 0);
            if batch.push(now, &transmit, max_segments, send).is_ok() {
                expected.extend(datagrams(&transmit));
            }
        }
        is_blocked.set(false);
        batch.flush(send).unwrap();
        assert!(*wire.borrow() == expected, "seed {seed}");
    }
}
