//! Tests of the association on its own, and against the independent `webrtc-sctp`.
#![expect(clippy::disallowed_methods, reason = "virtual time needs a starting point")]

use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use webrtc_sctp::chunk::chunk_payload_data::PayloadProtocolIdentifier;
use webrtc_sctp::stream::ReliabilityType;
use webrtc_util::Conn;

use super::receiver::SACK_DELAY;
use super::sender::ABANDON_DELAY;
use super::*;
use crate::fuzzing::{PAGE_TSN, init_packet};

fn established(now: Instant) -> Association {
    let mut association = Association::accept(now, &init_packet()).unwrap();
    association.packets.clear();
    association
}

/// Returns the page's packets for some messages.
fn data_packets(now: Instant, messages: &[Vec<u8>]) -> Vec<Vec<Vec<u8>>> {
    let mut sender = Sender::new(now, LOCAL_TAG, PAGE_TSN);
    let send = |message: &Vec<u8>| {
        let mut packets = VecDeque::new();
        sender.send(now, message, &mut packets);
        packets.into_iter().filter(|bytes| bytes[packet::HEADER_LEN] == packet::DATA).collect()
    };
    messages.iter().map(send).collect()
}

/// Drains the packets, and returns the TSNs in those that start with a chunk of this type.
fn sent_tsns(association: &mut Association, kind: u8) -> Vec<u32> {
    let packets = association.packets.drain(..).filter(|bytes| bytes[packet::HEADER_LEN] == kind);
    packets.map(|bytes| u32_at(&bytes, packet::HEADER_LEN + packet::CHUNK_HEADER_LEN).unwrap()).collect()
}

#[test]
fn acknowledges_across_gaps_and_only_delays_for_small_messages() {
    let now = Instant::now();
    let mut association = established(now);
    let packets = data_packets(now, &[vec![1], vec![2], vec![3; 1_200]]).concat();

    association.handle(now, &packets[1]);
    assert_eq!(association.poll_timeout(), Some(now + SACK_DELAY));
    association.handle_timeout(now + SACK_DELAY);
    assert_eq!(sent_tsns(&mut association, packet::SACK), [PAGE_TSN + 1]);

    association.handle(now + SACK_DELAY, &packets[3]);
    association.handle(now + SACK_DELAY, &packets[2]);
    assert_eq!(sent_tsns(&mut association, packet::SACK), [PAGE_TSN.wrapping_add(3)]);
}

#[test]
fn abandons_old_chunks_unless_they_are_acknowledged() {
    let now = Instant::now();
    let mut association = established(now);
    for step in 0..4 {
        association.send(now + step * ABANDON_DELAY, b"lost");
    }
    assert_eq!(sent_tsns(&mut association, packet::FORWARD_TSN), [1, 2]);

    let later = now + 4 * ABANDON_DELAY;
    association.handle(later, &Writer::new(LOCAL_TAG).chunk(packet::SACK, 0, &[&[0, 0, 0, 4]]).finish());
    association.send(later, b"next");
    assert!(sent_tsns(&mut association, packet::FORWARD_TSN).is_empty());
}

#[test]
fn drops_a_message_that_is_too_long() {
    let now = Instant::now();
    let mut association = established(now);

    for bytes in data_packets(now, &[vec![1; MAX_MESSAGE_LEN + 1], vec![2; MAX_MESSAGE_LEN]]).concat() {
        association.handle(now, &bytes);
    }
    assert_eq!(association.messages, [vec![2; MAX_MESSAGE_LEN]]);
}

proptest! {
    #[test]
    fn delivers_exactly_the_messages_that_arrive_completely(
        lens in prop::collection::vec(1..4_000_usize, 1..60),
        delays in prop::collection::vec(prop::option::weighted(0.8, 0..30_usize), 240),
    ) {
        let now = Instant::now();
        let message = |(id, len): (u8, usize)| (id..=u8::MAX).cycle().take(len).collect();
        let messages: Vec<Vec<u8>> = (0..).zip(lens).map(message).collect();

        let mut delays = delays.into_iter();
        let mut arrivals = Vec::new();
        let mut expected = Vec::new();
        for (packets, message) in data_packets(now, &messages).into_iter().zip(messages) {
            let complete_len = arrivals.len() + packets.len();
            for (bytes, delay) in packets.into_iter().zip(&mut delays) {
                arrivals.extend(delay.map(|delay| (arrivals.len() + delay, bytes)));
            }
            if arrivals.len() == complete_len {
                expected.push(message);
            }
        }

        let mut association = established(now);
        arrivals.sort();
        for (_, bytes) in arrivals {
            association.handle(now, &bytes);
        }

        association.messages.make_contiguous().sort();
        prop_assert_eq!(association.messages, expected);
    }
}

/// Echoes messages until the peer closes its stream. Packets that end in "lost" are not sent.
async fn echo(pipe: &impl Conn) {
    let mut buffer = vec![0; 1_500];
    let mut now = Instant::now();
    let len = pipe.recv(&mut buffer).await.unwrap();
    let mut association = Association::accept(now, &buffer[..len]).unwrap();

    while !association.is_closed() {
        now += ABANDON_DELAY;
        association.handle_timeout(now);
        while let Some(message) = association.poll_message() {
            association.send(now, b"lost");
            association.send(now, &message);
        }
        while let Some(bytes) = association.poll_packet() {
            if !bytes.ends_with(b"lost") {
                pipe.send(&bytes).await.unwrap();
            }
        }

        let len = pipe.recv(&mut buffer).await.unwrap();
        association.handle(now, &buffer[..len]);
    }
    assert!(association.sender.acknowledged_tsn > FIRST_TSN, "the peer still waits for a lost chunk");
}

#[tokio::test]
async fn interoperates_with_an_independent_implementation() {
    let (ours, theirs) = webrtc_util::conn::conn_pipe::pipe();
    let config = webrtc_sctp::association::Config {
        net_conn: Arc::new(theirs),
        max_receive_buffer_size: 0,
        max_message_size: 0,
        mtu: 0,
        name: String::new(),
        remote_port: 5_000,
        local_port: 5_000,
    };

    let peer = async {
        let association = webrtc_sctp::association::Association::client(config).await.unwrap();
        let stream = association.open_stream(0, PayloadProtocolIdentifier::Binary).await.unwrap();
        stream.set_reliability_params(true, ReliabilityType::Rexmit, 0);

        let mut buffer = vec![0; MAX_MESSAGE_LEN];
        for len in [1, 2, 3, 1_164, 1_165, 1_200, 1_201, MAX_MESSAGE_LEN] {
            let message: bytes::Bytes = (0..251).cycle().take(len).collect();
            stream.write(&message).await.unwrap();
            let len = stream.read(&mut buffer).await.unwrap();
            assert_eq!(buffer[..len], message);
        }

        stream.shutdown(std::net::Shutdown::Both).await.unwrap();
        association
    };
    tokio::time::timeout(Duration::from_secs(60), async { tokio::join!(echo(&ours), peer) }).await.unwrap();
}
