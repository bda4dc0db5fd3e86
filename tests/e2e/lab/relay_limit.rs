//! Both nodes and the server report that the relay's rate limit is slowing a transfer.

use meetpoint::{Connection, Node, RelayLimit};
use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::lab::{lab_or_skip, runtime_on};
use meetpoint_test_support::poll::wait_until;

async fn upload(connection: Connection) {
    let mut stream = connection.open_uni().await.expect("a stream");
    let chunk = vec![7; 64 << 10];
    while stream.write_all(&chunk).await.is_ok() {}
}

async fn discard(connection: Connection) {
    let mut stream = connection.accept_uni().await.expect("a stream");
    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
}

#[test]
fn a_relay_limit_is_reported_with_its_flag() {
    let Some(mut lab) = lab_or_skip("a_relay_limit_is_reported_with_its_flag") else { return };
    let [near, far] = [(); 2].map(|()| runtime_on(&lab.node(NatKind::UdpBlocked).expect("a host")));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, data.path(), &["--relay-rate", "500k"]);
    let explain = || {
        let (_, pair) = server.operate(lab.server(), "GET", "/v1/clusters/default/paths/alice/bob", "");
        pair["text"].as_str().expect("a sentence").to_owned()
    };

    let [alice, bob] = [(&near, "alice"), (&far, "bob")].map(|(runtime, name)| {
        let starting = Node::builder(server.url()).name(name).join_token(server.join_token()).start();
        runtime.block_on(runtime.spawn(starting)).expect("no panic").expect("the node joins")
    });
    let sending = near.block_on(alice.connect("bob")).expect("they connect");
    let receiving = far.block_on(bob.accept()).expect("a connection");
    assert_eq!(sending.stats().relay_limit, None);

    near.spawn(upload(sending.clone()));
    far.spawn(discard(receiving.clone()));
    let is_limited = |side: &Connection| side.stats().relay_limit == Some(RelayLimit::Allocation);
    wait_until(
        || is_limited(&sending) && is_limited(&receiving) && explain().contains("rate limit"),
        explain,
    );

    for text in [alice.explain("bob"), bob.explain("alice"), explain()] {
        assert!(text.contains("(raise --relay-rate on the server"), "{text}");
    }
}
