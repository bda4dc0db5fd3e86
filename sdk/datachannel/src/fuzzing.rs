//! A simulated page, and entry points for the fuzz targets. This module is not part of the API.
#![allow(missing_docs, reason = "only tests use this module")]

mod network;
mod page;

use std::time::{Duration, Instant};

pub use network::{Network, PAGE_ADDR};
pub use page::Page;

use crate::MAX_MESSAGE_LEN;
use crate::sctp::packet::{self, Writer};
use crate::sctp::{Association, LOCAL_TAG};

pub(crate) const PAGE_TAG: u32 = 0x7061_6765;
/// The page's TSNs wrap around after a few chunks.
pub(crate) const PAGE_TSN: u32 = u32::MAX - 2;

pub(crate) fn init_packet() -> Vec<u8> {
    let fields = [&PAGE_TAG.to_be_bytes()[..], &[1; 8], &PAGE_TSN.to_be_bytes()];
    Writer::new(0).chunk(packet::INIT, 0, &fields).finish()
}

/// Gives an association each input, as a whole packet and behind a valid header, and echoes the
/// messages.
///
/// # Panics
/// If it invents data, responds more than three times to an input, or writes a malformed packet.
pub fn sctp<'a>(mut now: Instant, inputs: impl Iterator<Item = &'a [u8]>) {
    let mut association = Association::accept(now, &init_packet()).expect("the INIT is valid");
    let mut undelivered_len = 0;
    check_packets(&mut association);

    for input in inputs {
        for bytes in [input, &[&Writer::new(LOCAL_TAG).finish(), input].concat()] {
            now += Duration::from_millis(10);
            undelivered_len += bytes.len();
            association.handle(now, bytes);
            assert!(check_packets(&mut association) <= 3, "too many responses");

            while let Some(message) = association.poll_message() {
                assert!((1..=MAX_MESSAGE_LEN.min(undelivered_len)).contains(&message.len()));
                undelivered_len -= message.len();
                association.send(now, &message);
            }

            association.handle_timeout(now);
            assert!(association.poll_timeout().is_none_or(|due| due > now));
            check_packets(&mut association);
        }
    }
}

/// Checks that the queued packets survive parsing and rewriting, and returns their number.
fn check_packets(association: &mut Association) -> usize {
    let mut count = 0;
    while let Some(bytes) = association.poll_packet() {
        let (_, chunks) = packet::parse(&bytes).expect("the packet has a header");
        let copy = chunks
            .fold(Writer::new(PAGE_TAG), |copy, chunk| copy.chunk(chunk.kind, chunk.flags, &[chunk.value]));
        assert_eq!(copy.finish(), bytes);
        assert!(bytes.len() <= 1_228, "the packet is too long");
        count += 1;
    }
    count
}
