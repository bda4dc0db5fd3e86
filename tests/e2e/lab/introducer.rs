//! A node with a public address acts as a rendezvous, even if no dial-back has proven that address.

use meetpoint::PathKind;
use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::lab::{lab_or_skip, runtime_on};

use crate::common::nodes::soon;

#[test]
fn an_unproven_public_node_introduces_two_homes_while_the_server_is_down() {
    let Some(mut lab) = lab_or_skip("an_unproven_public_node_introduces_two_homes") else { return };
    let open = lab.node(NatKind::Open).expect("a host");
    let [first_home, second_home] = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));

    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_the_internet(&lab, data.path(), &[]);
    let url = server.url();
    let token = server.join_token();

    // The server has one address and no witness, so it cannot send a dial-back.
    let mut hub = Node::start(open.command(meetpoint()), &url, "hub", Some(&token), &["--echo"]);
    assert_eq!(hub.event("classified")["class"], "PublicUndefined");

    let flags = ["--connect", "hub", "--echo"];
    let mut bob = Node::start(second_home.command(meetpoint()), &url, "bob", Some(&token), &flags);
    bob.event("echo");

    let runtime = runtime_on(&first_home);
    let alice = runtime.spawn(async move {
        let builder = meetpoint::Node::builder(url).name("alice").join_token(token);
        let alice = builder.start().await.expect("alice joins");
        let to_hub = soon("the hub", alice.connect("hub")).await.expect("a connection to the hub");
        assert_echoes(&to_hub).await;

        server.process.kill().expect("SIGKILL");
        let to_bob = soon("the introduction", alice.connect("bob")).await.expect("a connection to bob");
        assert_eq!(to_bob.path().borrow().kind, PathKind::Direct);
        assert_echoes(&to_bob).await;
    });

    let outcome = runtime.block_on(alice);
    assert!(outcome.is_ok(), "hub:\n{}\nbob:\n{}", hub.process.output(), bob.process.output());
}

async fn assert_echoes(connection: &meetpoint::Connection) {
    let (mut send, mut recv) = connection.open_bi().await.expect("a stream");
    send.write_all(b"hello").await.expect("the request is sent");
    send.finish().expect("the stream is open");

    assert_eq!(soon("the echo", recv.read_to_end(5)).await.expect("an echo"), b"hello");
}
