//! Several protocols of two nodes that have joined a server.

use meetpoint::{ConnectError, Connection, HandshakeError, Node, Protocol, ProtocolError};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::timeout;

async fn start(server: &Server, name: &str) -> Node {
    let builder = Node::builder(server.url()).name(name).join_token(server.join_token());
    builder.start().await.unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Both ends of a connection by a protocol that both nodes accept.
async fn connect(from: &Protocol, to: &Protocol, peer: &str) -> [Connection; 2] {
    let ends = async { tokio::join!(from.connect_when_present(peer), to.accept()) };
    let (connecting, accepted) = timeout(STEP_TIMEOUT, ends).await.expect("in time");
    [connecting.expect("a connection"), accepted.expect("a connection")]
}

/// Sends a word by a stream, and gives what has arrived.
async fn tell([from, to]: &[Connection; 2], word: &str) -> String {
    let mut send = from.open_uni().await.expect("a stream");
    send.write_all(word.as_bytes()).await.expect("it goes");
    send.finish().expect("it ends");
    let read = to.accept_uni().await.expect("a stream").read_to_end(100).await.expect("it comes");
    String::from_utf8(read).expect("text")
}

#[tokio::test(flavor = "multi_thread")]
async fn protocols_run_beside_each_other_on_one_path() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (alice, bob) = (start(&server, "alice").await, start(&server, "bob").await);

    let chat = alice.protocol("chat/1").expect("a protocol");
    let refused = timeout(STEP_TIMEOUT, chat.connect_when_present("bob")).await.expect("in time");
    let is_typed = matches!(refused, Err(ConnectError::Handshake(HandshakeError::ProtocolNotAccepted)));
    assert!(is_typed, "{refused:?}");

    let chat_of_bob = bob.protocol("chat/1").expect("a protocol");
    assert_eq!(bob.protocol("chat/1").unwrap_err(), ProtocolError::InUse);
    assert_eq!(bob.protocol("meetpoint/2").unwrap_err(), ProtocolError::InUse);
    let by_chat = connect(&chat, &chat_of_bob, "bob").await;
    let (connecting, accepted) = tokio::join!(alice.connect("bob"), bob.accept());
    let by_default = [connecting.expect("a connection"), accepted.expect("a connection")];
    for (ends, word) in [(&by_chat, "chat"), (&by_default, "default")] {
        assert_eq!(tell(ends, word).await, word);
        let [to_bob, to_alice] = ends;
        assert_eq!((to_bob.peer(), to_bob.peer_name()), (bob.id(), "bob"));
        assert_eq!((to_alice.peer(), to_alice.peer_name()), (alice.id(), "alice"));
    }
    assert_eq!(*by_chat[0].path().borrow(), *by_default[0].path().borrow());

    // The other protocol, and the connection that was taken, go on without the handle.
    drop(chat_of_bob);
    assert_eq!(tell(&by_chat, "still here").await, "still here");
    let refused = chat.connect("bob").await;
    assert!(
        matches!(refused, Err(ConnectError::Handshake(HandshakeError::ProtocolNotAccepted))),
        "{refused:?}"
    );

    // A handle does not keep its node running.
    drop(alice);
    assert!(timeout(STEP_TIMEOUT, chat.accept()).await.expect("it ends with the node").is_none());
    let ended = timeout(STEP_TIMEOUT, chat.connect("bob")).await.expect("at once");
    assert!(matches!(ended, Err(ConnectError::NodeEnded)), "{ended:?}");
}
