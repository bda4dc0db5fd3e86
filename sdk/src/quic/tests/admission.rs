//! Tests of which peers are accepted and which are refused.

use meetpoint_agent::CandidatePair;

use super::*;
use crate::socket::mux::Evidence;
use crate::socket::paths::Route;

#[tokio::test]
async fn a_peer_without_the_pinned_key_is_an_error() {
    let (a, mut b, other) = (Node::new(1), Node::new(2), Node::new(3));
    introduce(&a, &b);
    a.path(other.id, b.addr());
    tokio::select! {
        outcome = a.quic.connect_by_default(&other.id, MIN_INITIAL_RTT) => {
            assert!(matches!(outcome, Err(ConnectError::WrongKey)), "{outcome:?}");
        }
        accepted = b.acceptor.accept() => panic!("{accepted:?}"),
    }
}

#[tokio::test]
async fn connect_without_a_path_fails_at_once() {
    let (a, b) = (Node::new(1), Node::new(2));
    let outcome = a.quic.connect_by_default(&b.id, MIN_INITIAL_RTT).await;
    assert!(matches!(outcome, Err(ConnectError::NoPath)), "{outcome:?}");
}

/// `a` connects to `b`, which takes its address for that of `believed` and admits `allowlist`;
/// `early` if that is refused by `b` before any handshake.
async fn check_refused(believed: u8, allowlist: &[u8], early: bool) {
    let (a, mut b) = (Node::new(1), Node::new(2));
    let id = |secret: u8| NodeKey::from_secret(&[secret; 32]).id();
    a.path(b.id, b.addr());
    b.path(id(believed), a.addr());
    for &secret in allowlist {
        assert!(b.allowlist.admit(id(secret)));
    }
    let case = format!("believed {believed}, admitted {allowlist:?}");
    let connecting = async {
        match a.quic.connect_by_default(&b.id, MIN_INITIAL_RTT).await {
            Ok(connection) => ConnectError::from(connection.closed().await),
            Err(error) => error,
        }
    };
    tokio::select! {
        outcome = timeout(STEP_TIMEOUT, connecting) => {
            assert!(matches!(outcome, Ok(ConnectError::Refused)), "{case}: {outcome:?}");
        }
        accepted = b.acceptor.accept() => panic!("{case}: accepted {accepted:?}"),
    }
    assert_eq!(b.quic.endpoint.stats().refused_handshakes, u64::from(early), "{case}");
}

#[tokio::test]
async fn peer_that_was_not_introduced_is_refused() {
    // Not admitted at all: refused before any handshake.
    check_refused(1, &[], true).await;
    check_refused(1, &[3], true).await;
    // On the path of an admitted peer, with a key that is not: refused after TLS.
    check_refused(3, &[3], false).await;
    // On the path of an admitted peer, with another admitted key: refused after TLS.
    check_refused(3, &[1, 3], false).await;
}

#[tokio::test]
async fn revoking_ends_new_connections_only() {
    let (a, mut b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    b.allowlist.revoke(&a.id);
    echo_between(&ab, &ba, &pattern(1000), |_| ()).await;

    // An acceptor that nobody asks answers nobody.
    let outcome = tokio::select! {
        outcome = a.quic.connect_by_default(&b.id, MIN_INITIAL_RTT) => outcome,
        accepted = b.acceptor.accept() => panic!("accepted {accepted:?}"),
    };
    assert!(matches!(outcome, Err(ConnectError::Refused)), "{outcome:?}");
}

#[tokio::test]
async fn a_stranger_does_not_reach_quic() {
    let (a, mut b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    b.mux.paths().remove(&a.id);
    tokio::select! {
        outcome = a.quic.connect_by_default(&b.id, MIN_INITIAL_RTT) => panic!("{outcome:?}"),
        () = wait_until("the first packet is dropped", || b.stats().unverified > 0) => {}
    }
    assert_eq!((b.stats().quic, a.stats().quic), (0, 0), "neither heard nor answered");

    b.path(a.id, a.addr());
    connect(&a, &mut b).await;
}

#[tokio::test]
async fn handshake_waits_while_the_accepting_side_has_lost_its_path() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    let route = Route::Direct(a.addr());
    introduce(&a, &b);
    b.allowlist.revoke(&a.id);
    b.mux.paths().remove(&a.id);

    // A head start can outlast the attempt that began it.
    assert!(b.mux.begin_head_start(clock::now(), &a.id, route, Evidence::Check));
    b.mux.accept_client_hello(clock::now(), &a.id, route);

    let restoring = async {
        let ignored = || b.quic.endpoint.stats().ignored_handshakes;
        wait_until("the first packet has been ignored", || ignored() > 0).await;

        assert!(b.allowlist.admit(a.id));
        b.mux.paths().set(&a.id, CandidatePair::main(a.addr())).unwrap();
        b.mux.end_head_start(&a.id);
    };
    let connecting = async { a.quic.connect_by_default(&b.id, MIN_INITIAL_RTT).await.unwrap() };

    let (_connection, accepted, ()) = tokio::join!(connecting, b.acceptor.accept(), restoring);
    assert_eq!(accepted.unwrap().0, a.id);
}
