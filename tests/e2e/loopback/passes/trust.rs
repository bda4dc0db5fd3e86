//! Nodes that verify their peers instead of trusting the server.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use meetpoint::{Builder, CloseReason, Connection, NodeKey, RoomEvent};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::passes::{HOUR, ROOM, SECRET, public_key, sign_claims};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{Game, SHORT_LIFETIME, serve};
use crate::common::dishonest::{Attack, peer_claims, with_token};
use crate::common::nodes::{connect, echo, soon, user};
use crate::loopback::addon_rules::denied;

fn verifying(server: &Server, name: &'static str, lifetime: Duration) -> Builder {
    let pass = move |id| ready(Ok::<_, Infallible>(sign_claims(&SECRET, &peer_claims(id, name, lifetime))));
    user(server, name).pass(pass).trust_issuer(public_key())
}

async fn expect_expiry(connection: &Connection) {
    let _error = soon("the expiry", connection.closed()).await;
    assert_eq!(connection.reason(), Some(CloseReason::PeerPassExpired));
}

async fn observe(victim: Builder) -> Value {
    let node = victim.start().await.expect("it joins");
    let room = soon("the room", node.room(ROOM)).await.expect("it enters");
    let members: Vec<_> = room.members().into_iter().map(|member| member.name).collect();

    let owner = match soon("the connection", node.connect("bob")).await {
        Ok(connection) => json!(connection.peer_owner()),
        Err(error) if error.to_string().contains("untrusted_peer") => json!("untrusted_peer"),
        Err(error) => panic!("{error}"),
    };
    node.leave().await;
    json!([owner, members])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dishonest_server_only_deceives_nodes_that_trust_it() {
    for attack in Attack::ALL {
        let (_data, server) = serve();
        let _impostor = attack.stage(&server).await;

        let alice = with_token(&server, "alice").trust_issuer(public_key());
        assert_eq!(observe(alice).await, attack.expected(true), "{attack:?}");
        assert_eq!(observe(with_token(&server, "ann")).await, attack.expected(false), "{attack:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untrusted_peer_cannot_connect_and_is_told_why() {
    let (_data, server) = serve();
    let alice = verifying(&server, "alice", HOUR).start().await.expect("it joins");
    let (impostor, _room) = Attack::WithheldPass.stage(&server).await;

    denied(impostor.connect(alice.id()), "untrusted_peer").await;
    assert!(alice.peers().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_name_only_leads_to_its_key() {
    let (_data, server) = serve();
    let key = NodeKey::ephemeral().expect("a key");
    let alice = with_token(&server, "alice").trust_peer("bob", key.id()).start().await.expect("it joins");
    let (impostor, _room) = Attack::SubstitutedKey.stage(&server).await;
    let bob = with_token(&server, "demoted").key(key).start().await.expect("it joins");

    assert_eq!(alice.connect("bob").await.expect("a connection").peer(), bob.id());
    assert_eq!(connect(&bob, &alice).await[1].peer_name(), "bob");
    denied(alice.connect(impostor.id()), "untrusted_peer").await;
    denied(impostor.connect("alice"), "untrusted_peer").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verified_connection_outlasts_its_passes_only_while_they_are_renewed() {
    let (_data, mut server) = serve();
    let alice = verifying(&server, "alice", HOUR);
    let mut game = Game::start(&server, alice, verifying(&server, "bob", SHORT_LIFETIME)).await;

    timeout(2 * SHORT_LIFETIME, game.ends[0].closed()).await.expect_err("the pass is renewed");
    echo(&game.ends[0], &game.ends[1], b"renewed").await;
    assert_eq!(game.alice.room.members().len(), 1);

    // The server neither forwards another pass nor reports the expiry.
    server.process.terminate().expect("a clean exit");
    expect_expiry(&game.ends[0]).await;
    assert!(matches!(soon("the departure", game.alice.room.next()).await, Ok(RoomEvent::Left(_))));
    assert!(game.alice.node.peers().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_does_not_outlast_the_pass_that_granted_its_tags() {
    let (_data, server) = serve();
    let (is_admin, backend) = watch::channel(());
    let bob = user(&server, "bob").pass(move |id| {
        let mut claims = peer_claims(id, "bob", SHORT_LIFETIME);
        claims["tags"] = if is_admin.is_closed() { json!([]) } else { json!(["admin"]) };
        ready(Ok::<_, Infallible>(sign_claims(&SECRET, &claims)))
    });
    let alice = verifying(&server, "alice", HOUR).start().await.expect("it joins");
    let bob = bob.start().await.expect("it joins");
    let [to_bob, _to_alice] = connect(&alice, &bob).await;
    assert_eq!(to_bob.peer_tags(), ["admin"]);

    drop(backend);
    expect_expiry(&to_bob).await;
    assert!(alice.connect("bob").await.expect("a new connection").peer_tags().is_empty());
}
