//! A connection outlasts a pause of its peer, even without a server.

use std::time::Duration;

use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::poll::poll;
use tokio::runtime::{Builder, Runtime};

use crate::basics::sdk::{serve, start};
use crate::common::nodes::soon;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[test]
fn a_lost_path_is_restored_while_the_server_is_down() {
    let data = tempfile::tempdir().unwrap();
    let mut server = serve(data.path());
    let runtime = Runtime::new().unwrap();
    let alice = runtime.block_on(start(&server, "alice"));

    // Bob is frozen whenever nothing blocks on his runtime.
    let bobs_runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let bob = bobs_runtime.block_on(start(&server, "bob"));
    let (to_bob, to_alice) =
        bobs_runtime.block_on(async { tokio::join!(alice.connect("bob"), bob.accept()) });
    let to_bob = to_bob.unwrap();
    let to_alice = to_alice.unwrap();

    server.process.kill().unwrap();
    let (mut requests, mut responses) = runtime.block_on(to_bob.open_bi()).unwrap();
    runtime.block_on(requests.write_all(b"ping")).unwrap();
    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        if to_bob.has_path() { Err("the path is still open".to_owned()) } else { Ok(()) }
    });
    assert!(alice.explain("bob").contains("their path is lost"), "{}", alice.explain("bob"));

    let mut received = [0; 4];
    bobs_runtime.block_on(soon("the response", async {
        let (mut send, mut recv) = to_alice.accept_bi().await.unwrap();
        recv.read_exact(&mut received).await.unwrap();
        send.write_all(b"pong").await.unwrap();
        assert_eq!(&received, b"ping");

        responses.read_exact(&mut received).await.unwrap();
    }));
    assert_eq!(&received, b"pong");
}
