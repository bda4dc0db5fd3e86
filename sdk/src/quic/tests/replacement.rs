//! Sockets whose reads keep failing.

use super::*;

async fn invalidate(node: &Node) {
    node.mux.invalidate();
    timeout(STEP_TIMEOUT, node.mux.retired()).await.expect("the failure is reported");
}

#[tokio::test]
async fn a_connection_survives_the_replacement_of_an_unreadable_socket() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let addr = b.addr();

    for _ in 0..2 {
        invalidate(&b).await;
        let failures = b.stats().receive_failed;
        b.mux.reopen(false).unwrap();

        timeout(STEP_TIMEOUT, echo_between(&ab, &ba, &pattern(1 << 16), |_| ())).await.unwrap();
        assert_eq!(b.addr(), addr);
        assert_eq!(b.stats().receive_failed, failures);
    }
}

#[tokio::test]
async fn a_port_that_was_taken_is_only_given_up_if_the_user_did_not_choose_it() {
    let free = Node::new(1);
    let SocketAddr::V4(v4) = free.addr() else { panic!("expected an IPv4 address") };
    invalidate(&free).await;
    let fixed = Node::bind(2, BindAddrs { v4, v6: None });

    free.mux.reopen(false).unwrap_err();
    free.mux.reopen(true).unwrap();
    assert_ne!(free.addr().port(), v4.port());

    invalidate(&fixed).await;
    let other = UdpSocket::bind(v4).await.unwrap();
    fixed.mux.reopen(true).unwrap_err();

    drop(other);
    fixed.mux.reopen(true).unwrap();
    assert_eq!(fixed.addr().port(), v4.port());
}
