//! Relaying through the real sockets: two clients and a peer, from the challenge to the bytes.

// These tests need several loopback addresses.
#[cfg(target_os = "linux")]
mod across;
#[cfg(target_os = "linux")]
mod over_streams;
pub(crate) mod usage;

use hyper::Method;
use meetpoint_turn::credentials::mint;
use meetpoint_turn::message::{CREATE_PERMISSION, Class, Message};
use meetpoint_turn::{Secret, attr};
use serde_json::{Value, json};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::client::{call, get};
use crate::running::{Running, config};
pub(crate) use meetpoint_test_support::binary::STEP_TIMEOUT;
pub(crate) use meetpoint_test_support::turn_client::{Client, Wire};

pub(crate) const FLAGS: [&str; 4] = ["--relay-ip", "127.0.0.1", "--relay-allow-peer", "127.0.0.0/8"];
pub(crate) const CREDENTIALS: &str = "/v1/relay/credentials";
const SESSIONS: &str = "/v1/relay/sessions";
#[tokio::test]
async fn two_clients_meet_inside_and_credentials_outlive_a_restart() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    server.stop().await.unwrap();
    let server = Running::start(config(dir.path(), &FLAGS)).await.unwrap();
    let stun = server.info.stun[0].primary;
    let mut alice = Client::new(stun, dir.path(), "alice").await;
    let mut bob = Client::new(stun, dir.path(), "bob").await;
    let (here, there) = (alice.allocate().await, bob.allocate().await);
    assert_eq!(alice.ask(CREATE_PERMISSION, &[], Some(there)).await.0, Class::Success);
    assert_eq!(bob.ask(CREATE_PERMISSION, &[], Some(here)).await.0, Class::Success);
    alice.send(there, b"hello").await;
    assert_eq!(bob.data().await, b"hello");
    bob.send(here, b"hello yourself").await;
    assert_eq!(alice.data().await, b"hello yourself");
    server.stop().await.unwrap();
}

/// By default nothing on this machine is a peer, and the server's own ports never are. `meetpoint-turn` tests the rules for
/// all other addresses.
#[tokio::test]
async fn peers_on_this_machine_are_refused() {
    for flags in [&FLAGS[..], &FLAGS[..2]] {
        let (server, dir) = Running::fresh(flags).await;
        let stun = server.info.stun[0].primary;
        let mut client = Client::new(stun, dir.path(), "mallory").await;
        client.allocate().await;
        // Not the relay's own address: a peer there may be another allocation.
        let other = "127.0.0.2:9".parse().unwrap();
        for (peer, is_refused) in [(server.info.http, true), (stun, true), (other, flags.len() == 2)] {
            let class = client.ask(CREATE_PERMISSION, &[], Some(peer)).await.0;
            assert_eq!(class == Class::Error, is_refused, "{flags:?} {peer}");
        }
        server.stop().await.unwrap();
    }
}

/// RFC 8656, section 11.5: the client is notified if its peer is unreachable.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
async fn icmp_errors_are_passed_to_the_client() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let mut client = Client::new(server.info.stun[0].primary, dir.path(), "alice").await;
    client.allocate().await;
    let closed = UdpSocket::bind("127.0.0.2:0").await.unwrap().local_addr().unwrap();
    assert_eq!(client.ask(CREATE_PERMISSION, &[], Some(closed)).await.0, Class::Success);
    client.send(closed, b"knock").await;
    let told = client.wire.receive().await;
    let told = Message::parse(&told).unwrap();
    assert_eq!((told.class(), told.attribute(attr::DATA)), (Class::Indication, None));
    // Port unreachable: type 3 in seven bits, code 3 in nine (section 18.13).
    assert_eq!(told.attribute(attr::ICMP), Some(&[0, 0, 3 << 1, 3, 0, 0, 0, 0][..]));
    server.stop().await.unwrap();
}

/// From minted credentials to the list of what they are used for, and its end.
#[tokio::test]
async fn operator_mints_credentials_and_lists_and_ends_allocations() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let body = json!({ "user": "carol", "lifetime_s": 60 });
    let minted = call(Method::POST, CREDENTIALS).json(&body).admin(&server).await.json();
    let secret = std::fs::read_to_string(dir.path().join("credential-secret")).unwrap();
    let secret = Secret::new(secret.trim().as_bytes()).unwrap();
    let username = minted["username"].as_str().unwrap();
    let (expiry, user) = username.split_once(':').unwrap();
    let expected = mint(&secret, user, expiry.parse().unwrap());
    assert_eq!((user, minted["password"].as_str().unwrap()), ("carol", &*expected.1));

    let stun = server.info.stun[0].primary;
    let mut ids = vec![];
    for user in ["alice", "bob", "carol"] {
        let mut client = Client::new(stun, dir.path(), user).await;
        let relayed = client.allocate().await.to_string();
        let listed = get(SESSIONS).admin(&server).await.json();
        let items = listed["items"].as_array().unwrap();
        let session = items.iter().find(|item| item["user"] == user).unwrap();
        assert_eq!(session["relayed"], json!([relayed]));
        assert_eq!(session["transport"], "udp");
        let Wire::Udp(socket) = &client.wire else { unreachable!("it uses UDP") };
        assert_eq!(session["client"], socket.local_addr().unwrap().to_string());
        assert_eq!(session["to_peer"], json!({ "packets": 0, "bytes": 0 }));
        ids.push(session["id"].as_str().unwrap().to_owned());
    }
    let first = get(&format!("{SESSIONS}?limit=2")).admin(&server).await.json();
    let next = first["next"].as_str().unwrap();
    let second = get(&format!("{SESSIONS}?limit=2&after={next}")).admin(&server).await.json();
    let lens = [&first, &second].map(|page| page["items"].as_array().unwrap().len());
    assert_eq!((lens, second.get("next").and_then(Value::as_str)), ([2, 1], None));

    let path = format!("{SESSIONS}/{}", ids[0]);
    assert_eq!(call(Method::DELETE, &path).admin(&server).await.status.as_u16(), 204);
    call(Method::DELETE, &path).admin(&server).await.assert_problem(404, "unknown_relay_session");
    let left = get(SESSIONS).admin(&server).await.json();
    assert_eq!(left["items"].as_array().unwrap().len(), 2);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn invalid_relay_requests_get_a_problem() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    get(SESSIONS).send(server.info.http).await.assert_problem(401, "unauthorized");
    for body in [
        json!({ "user": "" }),
        json!({ "user": "a b" }),
        json!({ "user": "x".repeat(129) }),
        json!({ "user": "node:aaaaaaaaaaaaaaaaaaaaaaaaaa" }),
        json!({ "user": "a", "lifetime_s": 0 }),
        json!({ "user": "a", "lifetime_s": 604_801 }),
    ] {
        call(Method::POST, CREDENTIALS).json(&body).admin(&server).await.assert_problem(422, "invalid");
    }
    let path = format!("{SESSIONS}/x");
    call(Method::DELETE, &path).admin(&server).await.assert_problem(404, "unknown_relay_session");
    server.stop().await.unwrap();

    let (server, _dir) = Running::fresh(&[]).await;
    get(SESSIONS).admin(&server).await.assert_problem(409, "relay_off");
    server.stop().await.unwrap();
}
