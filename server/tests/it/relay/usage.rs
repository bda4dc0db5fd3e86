//! Relayed bytes by user, daily quotas, and revoked credentials.

use std::time::{Duration, UNIX_EPOCH};

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint_turn::message::ALLOCATE;

use super::*;
use meetpoint_test_support::turn_client::TRANSPORT;

/// A client that uses `iceServers` as they come.
async fn minted(server: &Running, user: &str) -> Client {
    let made = call(Method::POST, CREDENTIALS).json(&json!({ "user": user })).admin(server).await.json();
    let ice = &made["iceServers"][0];
    let stun = server.info.stun[0].primary;
    assert_eq!(ice["urls"][1], format!("turn:{stun}?transport=udp"));
    Client::with(stun, ice["username"].as_str().unwrap(), ice["credential"].as_str().unwrap()).await
}

/// Relays five bytes between two new allocations.
pub(crate) async fn say_hello(from: &mut Client, to: &mut Client) {
    let here = from.allocate().await;
    let there = to.allocate().await;
    from.ask(CREATE_PERMISSION, &[], Some(there)).await;
    to.ask(CREATE_PERMISSION, &[], Some(here)).await;
    from.send(there, b"hello").await;
    assert_eq!(to.data().await, b"hello");
}

/// Waits until the relay refuses a client with this error code.
pub(crate) async fn refused(client: &mut Client, code: u16) {
    let asking = async {
        while client.refresh().await != Some(code) {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(STEP_TIMEOUT * 2, asking).await.unwrap();
}

async fn set_quota(server: &Running, user: &str, bytes: u64) {
    let put = call(Method::PUT, &format!("/v1/relay/quotas/{user}")).json(&json!({ "bytes_per_day": bytes }));
    assert_eq!(put.admin(server).await.status, 204);
}

#[tokio::test]
async fn bytes_outlive_allocations_and_restarts_and_count_towards_quotas() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let token = server.admin_token();
    let mut alice = minted(&server, "=alice").await;
    let mut bob = minted(&server, "app/bob").await;
    set_quota(&server, "*", 5).await;
    set_quota(&server, "app%2Fbob", 6).await;
    say_hello(&mut alice, &mut bob).await;
    bob.release().await;
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &FLAGS)).await.unwrap();
    let read = async |path: &str| get(path).bearer(&token).send(server.info.http).await;
    let first = read("/v1/relay/usage?limit=1").await.json();
    let day = first["items"][0]["day"].as_str().unwrap();
    assert_eq!(first["next"], format!("{day}/=alice"));
    let expected = json!([{ "day": day, "user": "app/bob", "bytes_to_peer": 0, "bytes_to_client": 5 }]);
    assert_eq!(read(&format!("/v1/relay/usage?after={day}/%3Dalice")).await.json()["items"], expected);
    assert_eq!(read("/v1/relay/usage?user=app/bob").await.json()["items"], expected);
    assert_eq!(read("/v1/relay/usage?period=1999").await.json()["items"], json!([]));
    assert_eq!(read("/v1/relay/quotas").await.json()["items"][0], json!({ "user": "*", "bytes_per_day": 5 }));
    let csv = read(&format!("/v1/relay/usage.csv?period={day}")).await.text;
    assert_eq!(
        csv,
        format!(
            "day,user,bytes_to_peer,bytes_to_client\r\n{day},\"'=alice\",5,0\r\n{day},\"app/bob\",0,5\r\n"
        )
    );

    let stun = server.info.stun[0].primary;
    Client::new(stun, dir.path(), "app/bob").await.allocate().await;
    let mut alice = Client::new(stun, dir.path(), "=alice").await;
    assert_eq!(alice.code(ALLOCATE, &[TRANSPORT], None).await, Some(486));
    call(Method::DELETE, "/v1/relay/quotas/*").bearer(&token).send(server.info.http).await;
    alice.allocate().await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_revocation_ends_the_earlier_credentials_of_one_user() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let path = "/v1/relay/revocations/alice";
    let mut bob = minted(&server, "bob").await;
    bob.allocate().await;
    let mut revoked = Vec::new();
    for _ in 0..2 {
        let mut alice = minted(&server, "alice").await;
        alice.allocate().await;
        assert_eq!(call(Method::PUT, path).admin(&server).await.status, 204);
        refused(&mut alice, 403).await;
        assert_eq!(alice.code(ALLOCATE, &[TRANSPORT], None).await, Some(403));
        assert_eq!(get(SESSIONS).admin(&server).await.json()["items"].as_array().unwrap().len(), 1);
        revoked.push(alice);
    }
    assert_eq!(bob.refresh().await, None);
    assert_eq!(call(Method::DELETE, path).admin(&server).await.status, 204);
    revoked[0].allocate().await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_page_gets_credentials_by_a_pass_until_its_owner_is_locked_out() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let http = server.info.http;
    let issuer = json!({ "jwks": crate::passes::jwks(8) });
    call(Method::PUT, "/v1/clusters/default/issuers/app").json(&issuer).admin(&server).await;
    let end = UNIX_EPOCH.elapsed().unwrap().as_secs() + 600;
    let claims = json!({ "iss": "app", "aud": "meetpoint:default", "sub": "ann", "exp": end, "relay": true });
    let parts = [json!({ "alg": "EdDSA", "kid": "8" }), claims];
    let message = parts.map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
    let signature = SigningKey::from_bytes(&[8; 32]).sign(message.as_bytes());
    let pass = format!("{message}.{}", BASE64URL_NOPAD.encode(&signature.to_bytes()));

    let from_page = |method| call(method, CREDENTIALS).header("origin", "https://app.example");
    assert_eq!(from_page(Method::OPTIONS).send(http).await.status, 204);
    let ask = || from_page(Method::POST).bearer(&pass).json(&json!({ "user": "bob" })).send(http);
    let made = ask().await;
    assert_eq!(made.header("access-control-allow-origin"), "*");
    let password = made.json()["password"].as_str().unwrap().to_owned();
    let mut ann = Client::with(server.info.stun[0].primary, &format!("{end}:default/ann"), &password).await;
    ann.allocate().await;
    call(Method::PUT, "/v1/clusters/default/lockouts/ann").admin(&server).await;
    refused(&mut ann, 403).await;
    assert_eq!(ask().await.json()["code"], "locked_out");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_period_must_be_a_whole_year_month_or_day() {
    let (server, _dir) = Running::fresh(&FLAGS).await;

    for path in ["/v1/relay/usage", "/v1/relay/usage.csv"] {
        let read = async |period: &str| get(&format!("{path}?period={period}")).admin(&server).await;
        for period in ["", "2027", "2027-01", "2027-12-31", "2028-02-29"] {
            assert_eq!(read(period).await.status.as_u16(), 200, "{period}");
        }
        for period in ["202", "2027-1", "2027-13", "2027-01-1", "2027-02-30", "02/2027", "2027-01-05-1"] {
            read(period).await.assert_problem(400, "bad_query");
        }
    }
    server.stop().await.unwrap();
}
