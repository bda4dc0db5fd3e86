//! When a node replaces a main socket that gets no responses.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_agent::{Input, Interface, Output, Socket};
use meetpoint_proto::stun::{PASSWORD_ALGORITHMS, REALM};
use meetpoint_proto::wire::{ClientMessage, ServerMessage};
use meetpoint_stun::message::{BINDING, Class};
use meetpoint_stun::{IntegrityKind, Message, PasswordAlgorithm, Writer, attr, long_term_key};

use crate::rig::{MS, Rig, addr};

const MINUTE: Duration = Duration::from_secs(60);

fn joined() -> Rig {
    let mut rig = Rig::new(1);
    let mut certificate = rig.certificate(1);
    certificate.not_after_unix_s += 86_400;
    let certificate = rig.resign(&certificate);

    rig.join_with(|welcome| {
        welcome.stun = Some(Rig::stun_access());
        welcome.certificate = certificate;
    });
    rig
}

/// Returns a STUN server's response to a request from `mapped`.
fn response(request: &[u8], mapped: SocketAddr) -> Vec<u8> {
    let request = Message::parse(request).expect("a STUN request");
    if request.attribute(attr::USERNAME).is_some() && request.integrity().is_none() {
        let mut challenge = Writer::new(Class::Error, BINDING, request.transaction_id());
        challenge.error_code(401);
        challenge.attribute(attr::REALM, REALM.as_bytes());
        challenge.attribute(attr::NONCE, b"nonce");
        challenge.attribute(attr::PASSWORD_ALGORITHMS, &PASSWORD_ALGORITHMS[..]);
        return challenge.finish().into();
    }

    let key = long_term_key(PasswordAlgorithm::Sha256, IntegrityKind::Sha256, "1:user", REALM, b"secret");
    let mut success = Writer::new(Class::Success, BINDING, request.transaction_id());
    success.xor_address(attr::XOR_MAPPED_ADDRESS, mapped);
    success.integrity(&key);
    success.finish().into()
}

/// Runs the node and returns the number of replacements. `responds` receives the socket and the
/// time of each request, and decides whether the first STUN server responds to it.
fn run(rig: &mut Rig, time: Duration, mut responds: impl FnMut(Socket, Duration) -> bool) -> usize {
    let end = rig.now + time;
    let mut replacements = 0;

    while rig.now < end {
        rig.advance(100 * MS);
        for (socket, source, request) in std::mem::take(&mut rig.sent) {
            let is_first_server = source == addr("20.0.1.1:3478");
            if socket != Socket::Probe && (!is_first_server || responds(socket, rig.now - rig.start)) {
                let payload = response(&request, rig.main());
                rig.input(Input::Datagram { socket, source, payload: &payload });
            }
        }

        for output in rig.take() {
            match output {
                Output::ReplaceSocket { .. } => replacements += 1,
                Output::SendControl(ClientMessage::Ping { seq, .. }) => rig.tell(ServerMessage::Pong { seq }),
                Output::OpenControl { .. } => panic!("the session was lost"),
                _ => {}
            }
        }
    }
    replacements
}

#[test]
fn a_stale_socket_is_replaced_and_its_successor_is_not_muted() {
    let mut rig = joined();
    assert_eq!(run(&mut rig, MINUTE / 4, |socket, _| socket != Socket::Main), 1);

    let list = vec![Interface { ip: rig.local.ip(), prefix_len: 32 }];
    rig.input(Input::Interfaces { list, port_v4: Some(4001), port_v6: None });
    rig.advance(MS);
    assert!(rig.sent.iter().any(|(socket, ..)| *socket == Socket::Main));
    assert_eq!(run(&mut rig, 10 * MINUTE, |_, _| true), 0);
}

#[test]
fn a_fixed_port_stays_quiet_until_its_entry_has_expired() {
    for (timeout, expected) in [(MINUTE / 2, 1), (2 * MINUTE, 2), (5 * MINUTE, 3)] {
        let mut used_at = Duration::ZERO;
        let mut has_expired = false;

        let replacements = run(&mut joined(), 20 * MINUTE, |socket, now| {
            if socket == Socket::Main {
                has_expired |= now - used_at > timeout;
                used_at = now;
            }
            has_expired || socket != Socket::Main
        });

        assert!(has_expired, "{timeout:?}");
        assert_eq!(replacements, expected, "{timeout:?}");
    }
}

#[test]
fn blocked_udp_causes_no_replacement_and_only_a_few_tests() {
    let mut rig = joined();
    for expected in [7, 0] {
        let mut tests = 0;
        let replacements = run(&mut rig, 30 * MINUTE, |socket, _| {
            tests += usize::from(socket == Socket::Survey);
            false
        });

        assert_eq!((replacements, tests), (0, expected));
    }
}

#[test]
fn a_server_outage_causes_no_replacement_whenever_it_ends() {
    for outage in (0..90).map(Duration::from_secs) {
        assert_eq!(run(&mut joined(), 2 * MINUTE, |_, now| now > outage), 0, "{outage:?}");
    }
}

#[test]
fn replacements_that_do_not_help_become_rare() {
    assert_eq!(run(&mut joined(), 60 * MINUTE, |socket, _| socket != Socket::Main), 5);
}

#[test]
fn a_node_that_rejoins_elsewhere_with_a_new_address_tests_its_old_flow() {
    for is_stale in [false, true] {
        let mut rig = joined();
        assert_eq!(run(&mut rig, MINUTE, |_, _| true), 0);

        rig.input(Input::ControlClosed);
        while !rig.take().iter().any(|output| matches!(output, Output::OpenControl { .. })) {
            rig.advance(10 * MS);
        }
        rig.local = addr("20.0.0.77:33333");
        rig.server = addr("20.0.2.1:8080");
        rig.join_with(|welcome| welcome.stun = Some(Rig::stun_access()));

        let replacements = run(&mut rig, MINUTE / 2, |socket, _| !is_stale || socket != Socket::Main);
        assert_eq!(replacements, usize::from(is_stale));
    }
}
