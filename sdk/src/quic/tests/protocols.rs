//! Connections of several protocols.

use tokio::task::AbortHandle;

use super::*;
use crate::quic::error::CLOSE_BUSY;

/// Accepts all of `b`'s connections as a node does.
fn serve(b: Node) -> (Quic, Accepting, impl Drop) {
    let Node { quic, acceptor, _accepting: accepting, mux, .. } = b;
    (quic, accepting, Serving(tokio::spawn(acceptor.run()).abort_handle(), mux))
}

/// Ends with its test.
struct Serving(AbortHandle, #[allow(dead_code, reason = "its socket is kept open")] Arc<Mux>);

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[tokio::test]
async fn each_protocol_has_its_own_connections() {
    const PROTOCOLS: [&str; 2] = ["chat/1", "files/1"];
    let (a, b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let peer = b.id;
    let (b, mut default, _serving) = serve(b);
    let connect =
        async |name: &str| a.quic.connect(&peer, MIN_INITIAL_RTT, name.as_bytes(), Liveness::WATCHED).await;
    let unknown = connect("chat/1").await;
    assert!(matches!(unknown, Err(ConnectError::ProtocolNotAccepted)), "{unknown:?}");

    let [mut chat, files] = PROTOCOLS.map(|name| b.accept(name.as_bytes()).unwrap());
    let to_chat = connect("chat/1").await.unwrap();
    let to_files = connect("files/1").await.unwrap();
    let to_default = connect(DEFAULT_PROTOCOL).await.unwrap();
    let mut held = Vec::new();
    for (accepting, connecting) in [(&mut chat, &to_chat), (&mut default, &to_default)] {
        let (from, accepted) = timeout(STEP_TIMEOUT, accepting.next()).await.unwrap().unwrap();
        assert_eq!(from, a.id);
        connecting.open_uni().await.unwrap().write_all(b"mine").await.unwrap();
        let mut message = [0; 4];
        accepted.accept_uni().await.unwrap().read_exact(&mut message).await.unwrap();
        held.push(accepted);
    }

    // Connections that nobody has accepted end with their protocol, and there is no other.
    drop(files);
    assert!(matches!(
        timeout(STEP_TIMEOUT, to_files.closed()).await,
        Ok(ConnectionError::ApplicationClosed(_))
    ));
    let ended = connect("files/1").await;
    assert!(matches!(ended, Err(ConnectError::ProtocolNotAccepted)), "{ended:?}");
    assert_eq!((to_chat.close_reason(), to_default.close_reason()), (None, None));
    assert!(b.accept(b"files/1").is_ok(), "the name is free again");
}

#[tokio::test]
async fn protocols_and_their_queues_are_bounded() {
    let (a, b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let peer = b.id;
    let (b, _default, _serving) = serve(b);
    for (name, expect) in [
        (&b""[..], ProtocolError::Name),
        (&[b'x'; 256], ProtocolError::Name),
        (DEFAULT_PROTOCOL.as_bytes(), ProtocolError::InUse),
    ] {
        assert_eq!(b.accept(name).unwrap_err(), expect, "{name:?}");
    }
    let mut held: Vec<_> = (0_u8..).map_while(|number| b.accept(&[number + 1]).ok()).collect();
    assert_eq!((held.len(), b.accept(b"one more").unwrap_err()), (31, ProtocolError::TooMany));

    // The queue of the first is full, that of the second is not.
    let first = [1];
    let connect =
        async |name: &[u8]| a.quic.connect(&peer, MIN_INITIAL_RTT, name, Liveness::WATCHED).await.unwrap();
    let mut waiting = Vec::new();
    for _ in 0..64 {
        waiting.push(connect(&first).await);
    }
    let refused = connect(&first).await.closed().await;
    assert!(
        matches!(&refused, ConnectionError::ApplicationClosed(close) if close.error_code == CLOSE_BUSY),
        "{refused}"
    );
    assert_eq!(b.mux.limits.counts(), [(meetpoint_agent::Limit::AcceptQueue, 1)]);

    // Another peer adds a place.
    let third = Node::new(3);
    b.paths.set(&third.id, meetpoint_agent::CandidatePair::main(third.addr())).unwrap();
    assert!(b.may_queue(64) && !b.may_queue(65));

    let _other = connect(&[2]).await;
    assert!(timeout(STEP_TIMEOUT, held[1].next()).await.unwrap().is_some());
    assert!(waiting.iter().all(|connection| connection.close_reason().is_none()));
}
