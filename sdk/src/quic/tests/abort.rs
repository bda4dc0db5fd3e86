//! The errors that both sides get from an aborted connection.

use quinn::ApplicationClose;

use super::*;
use crate::CloseReason;

#[tokio::test]
async fn the_local_error_has_the_reason_and_the_peer_sees_a_normal_close() {
    for (is_client, key_updates) in [(true, 0), (false, 0), (true, 1), (false, 1)] {
        let a = Node::new(1);
        let mut b = Node::new(2);
        introduce(&a, &b);
        let (ab, ba) = connect(&a, &mut b).await;
        echo_between(&ab, &ba, b"hello", |_| ()).await;
        for _ in 0..key_updates {
            ab.force_key_update();
            echo_between(&ab, &ba, b"new keys", |_| ()).await;
        }

        let (node, near, far) = if is_client { (&a, &ab, &ba) } else { (&b, &ba, &ab) };
        node.quic.abort(near, phrases::DENIED).await;

        let error = near.closed().await;
        assert_eq!(CloseReason::of(&error), Some(CloseReason::AccessRevoked));
        assert!(error.to_string().ends_with(phrases::DENIED), "{error}");

        let close = ApplicationClose { error_code: CLOSE_LOST, reason: phrases::DENIED.into() };
        assert_eq!(timeout(STEP_TIMEOUT, far.closed()).await, Ok(ConnectionError::ApplicationClosed(close)));
    }
}

#[tokio::test]
async fn the_connection_closes_even_if_the_trigger_is_lost() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, _ba) = connect(&a, &mut b).await;

    // This node delivers the trigger to its own endpoint, which does not know the connection.
    Node::new(3).quic.abort(&ab, phrases::DENIED).await;
    assert_eq!(ab.close_reason(), Some(ConnectionError::LocallyClosed));
}
