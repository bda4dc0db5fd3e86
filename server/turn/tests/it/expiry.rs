//! Time-limited credentials and the allocations that were made with them.

use std::time::Duration;

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use meetpoint_turn::credentials::PasswordAlgorithm;
use meetpoint_turn::message::{ALLOCATE, BINDING, REFRESH};
use meetpoint_turn::{Config, IntegrityKind, Output, attr};
use sha1::Sha1;

use crate::common::{CLIENT, NOW_UNIX_S, PRIMARY_MAIN, error, login_as, raw};
use crate::shards::shards;
use crate::turn::{Attr, CHANNEL, Client, PEER, TRANSPORT, TurnRig, turn, with};

const OTHER_ADDR: &str = "20.0.1.2:9";
const MINUTE: u64 = 60;
const HOUR: u64 = 3600;

/// Alice with credentials that expire at `expires_s`, and a fresh nonce.
fn alice(turn: &mut TurnRig, source: &str, expires_s: u64) -> Client {
    let login = login_as(&mut turn.rig, source, "alice", NOW_UNIX_S + expires_s);
    Client { login, source: source.to_owned() }
}

/// A client of the REST form cannot get other credentials during a call, and calls are long. So the credentials that an allocation
/// was made with are good for it after they have expired, up to a limit, and for nothing else.
#[test]
fn an_allocation_outlives_its_credentials() {
    let check = |change: fn(&mut Config), last_refresh_s: u64| {
        let mut turn = with(change);
        let client = alice(&mut turn, CLIENT, MINUTE);
        turn.allocate(&client);
        let mut passed_s = 0;
        while passed_s + 9 * MINUTE < last_refresh_s {
            passed_s += 9 * MINUTE;
            turn.rig.pass(Duration::from_secs(9 * MINUTE));
            turn.rig.server.handle_timeout(turn.rig.now);
            let client = alice(&mut turn, CLIENT, MINUTE);
            assert_eq!(turn.refresh(&client, 600), None, "{passed_s} s");
            assert_eq!(turn.permit(&client, PEER), None);
            assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
            assert!(turn.channel(&client, CHANNEL, b"x").is_some());
        }
        turn.rig.pass(Duration::from_secs(last_refresh_s - 1 - passed_s));
        let client = alice(&mut turn, CLIENT, MINUTE);
        assert_eq!(turn.refresh(&client, 600), None, "the last second");
        turn.rig.pass(Duration::from_secs(1));
        assert_eq!(turn.refresh(&client, 600), Some(401));
        assert_eq!(turn.permit(&client, PEER), None, "for as long as the allocation lasts");
        // Credentials that are valid extend it further.
        let valid = alice(&mut turn, CLIENT, last_refresh_s + HOUR);
        assert_eq!(turn.refresh(&valid, 600), None);
    };
    check(|_| {}, MINUTE + 24 * HOUR);
    check(|config| config.limits.relay.credential_grace = Duration::from_secs(HOUR), MINUTE + HOUR);
    check(|config| config.limits.relay.credential_grace = Duration::ZERO, MINUTE);
}

#[test]
fn expired_credentials_are_good_for_their_own_allocation_only() {
    let mut turn = turn();
    let valid = alice(&mut turn, CLIENT, HOUR);
    turn.allocate(&valid);
    turn.rig.pass(Duration::from_secs(2 * MINUTE));
    let expired = alice(&mut turn, CLIENT, MINUTE);
    assert_eq!(turn.refresh(&expired, 600), Some(401), "others of the same user");
    let elsewhere = alice(&mut turn, OTHER_ADDR, MINUTE);
    assert_eq!(turn.code(&elsewhere, ALLOCATE, &[TRANSPORT]), Some(401));
    let binding = turn.request(&elsewhere, BINDING, &[]);
    let outputs = turn.rig.give(PRIMARY_MAIN, OTHER_ADDR, &binding);
    assert!(matches!(&outputs[..], [Output::Transmit { payload, .. }] if error(payload) == Some(401)));
}

/// RFC 8016: the allocation follows its client with its expired credentials too, also to another shard.
#[test]
fn an_allocation_moves_with_expired_credentials() {
    for (count, to) in [(1, 0), (2, 1)] {
        let mut shards = shards(count, |_| {});
        let client = alice(shards.at(0), CLIENT, MINUTE);
        let please = Attr::Raw(attr::MOBILITY_TICKET, &[]);
        let response = shards.ask(0, &client, ALLOCATE, &[TRANSPORT, please]);
        let ticket = raw(&response, attr::MOBILITY_TICKET).expect("a ticket");
        shards.pass(Duration::from_secs(5 * MINUTE));
        for (expires_s, code) in [(2 * MINUTE, Some(401)), (MINUTE, None)] {
            let moved = alice(shards.at(to), OTHER_ADDR, expires_s);
            let response = shards.ask(to, &moved, REFRESH, &[Attr::Raw(attr::MOBILITY_TICKET, &ticket)]);
            assert_eq!(error(&response), code, "{count} {expires_s}");
            assert_eq!(raw(&response, attr::NONCE).is_some(), code.is_some(), "a challenge");
        }
    }
}

/// A client whose username is this text.
fn named(turn: &mut TurnRig, username: &str, source: &str) -> Client {
    let mut client = alice(turn, source, HOUR);
    let mac = Hmac::<Sha1>::new_from_slice(b"the first secret").expect("any length").chain_update(username);
    client.login.username = username.to_owned();
    client.login.password = BASE64.encode(&mac.finalize().into_bytes());
    client.login.rekey(PasswordAlgorithm::Md5, IntegrityKind::Sha1);
    client
}

/// Prosody and Jitsi leave the user out, and Synapse's users have a colon.
#[test]
fn usernames_of_other_programs_are_accepted() {
    let expiry = NOW_UNIX_S + HOUR;
    let check = |username: String, user: &str| {
        let mut turn = turn();
        let client = named(&mut turn, &username, CLIENT);
        turn.allocate(&client);
        let allocation = turn.rig.server.allocations(turn.rig.now).next().expect("one");
        assert_eq!(allocation.user, user);
        assert_eq!((turn.refresh(&client, 600), turn.permit(&client, PEER)), (None, None));
        let expired = named(&mut turn, &username.replace(&expiry.to_string(), "1"), OTHER_ADDR);
        assert_eq!(turn.code(&expired, ALLOCATE, &[TRANSPORT]), Some(401));
    };
    check(expiry.to_string(), &expiry.to_string());
    check(format!("{expiry}:"), &format!("{expiry}:"));
    check(format!("{expiry}:@alice:example.org"), "@alice:example.org");
}

/// Many clients get the same bare timestamp, so they are counted by their addresses and not as one user.
#[test]
fn users_without_a_name_are_counted_by_address() {
    let mut turn = with(|config| {
        config.limits.relay.allocations_per_user = 1;
        config.limits.relay.allocations_per_source = 2;
    });
    let username = (NOW_UNIX_S + HOUR).to_string();
    let mut allocate = |source: &str, code: Option<u16>| {
        let client = named(&mut turn, &username, source);
        assert_eq!(turn.code(&client, ALLOCATE, &[TRANSPORT]), code, "{source}");
    };
    allocate("20.0.1.1:1", None);
    allocate("20.0.1.1:2", None);
    allocate("20.0.1.1:3", Some(486));
    allocate("20.0.1.2:1", None);
    let other = named(&mut turn, &(NOW_UNIX_S + 2 * HOUR).to_string(), "20.0.1.2:1");
    assert_eq!(turn.refresh(&other, 600), Some(441), "it may be somebody else");
}
