//! Tests of a whole channel against a simulated page. Twenty round trips take one second.
#![expect(clippy::disallowed_methods, reason = "virtual time needs a starting point")]

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::fuzzing::{Network, PAGE_ADDR};
use crate::ice::MAX_PAIRS;
use crate::sctp::packet::{self, Writer};
use crate::{MAX_CANDIDATES, is_ice, requested_ufrag};

fn addr(port: u16) -> SocketAddr {
    SocketAddr::from(([198, 51, 100, 1], port))
}

fn open(supports_dtls13: bool) -> Network {
    let mut network = Network::new(Instant::now(), supports_dtls13);
    network.run(3);
    assert_eq!(std::mem::take(&mut network.outputs), [Output::Open { remote: PAGE_ADDR }]);

    network.run(2);
    network
}

#[track_caller]
fn assert_carries_messages(network: &mut Network) {
    network.outputs.clear();
    network.page.send(b"up");
    assert!(network.channel.send(network.now, b"down"));
    network.run(1);

    assert_eq!(network.outputs, [Output::Message(b"up".to_vec())]);
    assert_eq!(std::mem::take(&mut network.page.payloads), [b"down"]);
}

/// Returns the number of chunks in which a full QUIC packet reaches the page.
fn chunks_per_packet(network: &mut Network, max_datagram_len: usize) -> usize {
    network.channel.send(network.now, &[7; 1_200]);
    network.run_with(30, |datagram| datagram.len() <= max_datagram_len);

    let payloads = std::mem::take(&mut network.page.payloads);
    assert_eq!(payloads.concat(), [7; 1_200]);
    payloads.len()
}

#[test]
fn opens_in_three_round_trips_with_both_dtls_versions() {
    assert_carries_messages(&mut open(true));
    assert_carries_messages(&mut open(false));
}

#[test]
fn rejects_a_wrong_certificate_of_any_length() {
    for supports_dtls13 in [true, false] {
        for name_len in [1, 3_000] {
            let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
            let params = rcgen::CertificateParams::new(["a".repeat(name_len)]).unwrap();
            let mut identity = Identity::generate().unwrap();
            identity.certificate.certificate = params.self_signed(&key).unwrap().der().to_vec();
            identity.certificate.private_key = key.serialize_der();

            let mut network = Network::with_page(Instant::now(), identity, supports_dtls13);
            network.run(5);
            assert_eq!(network.outputs, [Output::Closed(CloseReason::WrongCertificate)]);
        }
    }
}

#[test]
fn rejects_the_right_certificate_without_its_key() {
    for supports_dtls13 in [true, false] {
        let mut identity = Identity::generate().unwrap();
        identity.certificate.private_key = Identity::generate().unwrap().certificate.private_key;

        let mut network = Network::with_page(Instant::now(), identity, supports_dtls13);
        network.run(5);
        assert!(matches!(network.outputs[..], [Output::Closed(CloseReason::Dtls(_))]));
    }
}

#[test]
fn rejects_malformed_credentials() {
    for ufrag in ["abc", "ab:cd", &"a".repeat(257)] {
        let identity = Identity::generate().unwrap();
        let page = Parameters { ufrag: ufrag.into(), ..identity.parameters.clone() };
        assert_eq!(
            Channel::new(Instant::now(), identity, &page).unwrap_err(),
            SetupError::InvalidCredentials
        );
    }
}

#[test]
fn ignores_a_check_with_the_wrong_password() {
    let now = Instant::now();
    let node = Identity::generate().unwrap();
    let page = Identity::generate().unwrap().parameters;
    let guess = Parameters { password: page.password.clone(), ..node.parameters.clone() };
    let (_, check) = Checks::new(&page, &guess, [0; 32]).request();
    assert_eq!(requested_ufrag(&check), Some(&*guess.ufrag));

    let mut channel = Channel::new(now, node, &page).unwrap();
    assert!(!channel.handle(now, PAGE_ADDR, &check));
    assert_eq!(channel.poll_output(), None);
}

#[test]
fn checks_a_limited_number_of_candidates_and_then_gives_up() {
    let mut network = Network::new(Instant::now(), true);
    for port in 1..100 {
        network.channel.add_candidate(network.now, addr(port));
    }
    network.run_with(1_000, |_| false);

    assert_eq!(network.outputs.pop(), Some(Output::Closed(CloseReason::OpenTimeout)));
    assert_eq!(network.outputs.len(), 16 * MAX_CANDIDATES);
}

#[test]
fn a_forged_first_check_causes_few_datagrams() {
    let mut network = Network::new(Instant::now(), true);
    network.channel.handle(network.now, addr(1), &network.page.check());
    network.run_with(1_000, |_| false);

    assert_eq!(network.outputs.pop(), Some(Output::Closed(CloseReason::OpenTimeout)));
    assert_eq!(network.outputs.len(), 6, "one response, three checks and two ClientHellos");
}

#[test]
fn stays_open_while_idle_and_closes_without_consent() {
    let mut network = open(true);
    network.run(2_000);
    assert_carries_messages(&mut network);

    network.run_with(500, is_dtls);
    assert!(network.channel.is_open());
    network.run_with(101, is_dtls);
    assert_eq!(network.outputs.last(), Some(&Output::Closed(CloseReason::ConsentExpired)));
    assert!(!network.channel.send(network.now, b"late"));
}

#[test]
fn follows_the_page_and_probes_its_new_path() {
    let mut network = open(false);
    assert_eq!(chunks_per_packet(&mut network, 1_500), 1);

    network.page_addr = addr(1);
    network.run(12);
    network.page.send(b"moved");
    network.run(1);
    assert!(network.outputs.contains(&Output::Moved { remote: addr(1) }));

    let chunks = [1_232, 1_232, 1_500, 1_500].map(|len| chunks_per_packet(&mut network, len));
    assert_eq!(chunks, [2, 2, 2, 1]);
}

#[test]
fn sends_no_data_to_sources_that_do_not_respond() {
    let mut network = open(true);
    for port in 1..100 {
        network.page.send(b"forged");
        let data = network.page.transmits.pop_back().unwrap();
        assert!(!network.channel.handle(network.now, addr(port), &data));
        assert!(network.channel.handle(network.now, addr(port), &network.page.check()));
        assert!(network.channel.handle(network.now, addr(port), &data));
    }
    network.run(100);

    assert_eq!(network.channel.addrs().count(), MAX_PAIRS);
    assert!(
        !network
            .outputs
            .iter()
            .any(|output| matches!(output, Output::Transmit { datagram, .. } if !is_ice(datagram)))
    );
    assert_carries_messages(&mut network);
}

#[test]
fn unencrypted_records_do_not_affect_an_open_channel() {
    let abort = Writer::new(crate::sctp::LOCAL_TAG).chunk(packet::ABORT, 0, &[]).finish();

    for supports_dtls13 in [true, false] {
        let mut network = open(supports_dtls13);
        for kind in 20..32 {
            for number in 0..200 {
                let epoch = number % 4;
                let header = [kind, 0xFE, 0xFD, 0, epoch, 0, 0, 0, 0, 1, number, 0, abort.len() as u8];
                network.channel.handle(network.now, PAGE_ADDR, &[&header[..], &abort].concat());
                assert_eq!(network.channel.poll_output(), None, "{header:?}, DTLS 1.3: {supports_dtls13}");
            }
            assert_carries_messages(&mut network);
        }
    }
}

#[test]
fn either_end_can_close() {
    for supports_dtls13 in [true, false] {
        let mut network = open(supports_dtls13);
        network.channel.close(network.now);
        network.channel.close(network.now);
        network.run(2);
        assert_eq!(network.outputs, [Output::Closed(CloseReason::Local)]);
        assert!(network.page.is_closed);

        let mut network = open(supports_dtls13);
        network.page.close();
        network.run(2);
        assert_eq!(network.outputs, [Output::Closed(CloseReason::Remote)]);
        assert_eq!(network.channel.poll_timeout(), None);
    }
}

fn lost_datagrams() -> impl Strategy<Value = BTreeSet<usize>> {
    prop::collection::btree_set(1..25_usize, 0..5)
}

proptest! {
    #[test]
    fn opens_despite_loss(supports_dtls13: bool, lost in lost_datagrams()) {
        let mut network = Network::new(Instant::now(), supports_dtls13);
        let mut number = 0;
        network.run_with(200, |_| {
            number += 1;
            !lost.contains(&number)
        });

        prop_assert_eq!(&network.outputs, &[Output::Open { remote: PAGE_ADDR }]);
        assert_carries_messages(&mut network);
    }
}
