//! Delivery of written data when the application's runtime shuts down.

use std::future::pending;
use std::time::Duration;

use meetpoint::{CloseReason, Node};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::{Builder, Runtime};

use crate::basics::sdk::{builder, serve, start};
use crate::common::nodes::soon;

const LEN: usize = 30_000;

fn single_threaded() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

/// Writes to bob, and leaves the stream in a task that never completes.
async fn write_from_a_task(node: &Node) {
    let mut stream = node.dial("bob", "mail").await.expect("a stream");
    stream.write_all(&vec![7; LEN]).await.expect("a write");
    tokio::spawn(async move {
        pending::<()>().await;
        drop(stream);
    });
}

#[test]
fn data_arrives_although_a_task_still_holds_the_node() {
    let data = tempfile::tempdir().unwrap();
    let server = serve(data.path());
    let bobs_runtime = Runtime::new().unwrap();
    let listener = bobs_runtime.block_on(start(&server, "bob")).listen("mail").unwrap();

    for (name, runtime) in [("single", single_threaded()), ("multi", Runtime::new().unwrap())] {
        runtime.block_on(async { write_from_a_task(&start(&server, name).await).await });
        drop(runtime);

        bobs_runtime.block_on(soon(name, async {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert_eq!(stream.read_to_end(&mut Vec::new()).await.unwrap(), LEN);
        }));
    }
}

#[test]
fn a_peer_on_the_same_runtime_does_not_stall_the_shutdown() {
    let data = tempfile::tempdir().unwrap();
    let server = serve(data.path());
    let runtime = single_threaded();
    let streams = runtime.block_on(async {
        let listener = start(&server, "bob").await.listen("mail").unwrap();
        let near = start(&server, "alice").await.dial("bob", "mail").await.unwrap();
        [near, listener.accept().await.unwrap().0]
    });

    drop(runtime);

    for reason in streams.map(|stream| stream.close_reason()) {
        assert!(matches!(reason, Some(CloseReason::NodeEnded | CloseReason::PeerLeft)), "{reason:?}");
    }
}

#[test]
fn data_that_a_frozen_peer_did_not_acknowledge_is_counted() {
    let data = tempfile::tempdir().unwrap();
    let server = serve(data.path());
    let bobs_runtime = single_threaded();
    let listener = bobs_runtime.block_on(start(&server, "bob")).listen("mail").unwrap();
    let runtime = Runtime::new().unwrap();
    let alice =
        runtime.block_on(builder(&server, "alice").linger(Duration::from_millis(200)).start()).unwrap();

    // Bob only receives packets during this call.
    let (near, _far) =
        bobs_runtime.block_on(async { tokio::join!(alice.dial("bob", "mail"), listener.accept()) });
    let mut near = near.unwrap();
    runtime.block_on(near.write_all(&vec![7; LEN])).unwrap();
    drop(runtime);

    let [report] = &alice.undelivered()[..] else { panic!("{:?}", alice.undelivered()) };
    assert!(report.bytes.is_some_and(|bytes| (LEN as u64 / 2..=LEN as u64).contains(&bytes)), "{report}");
    assert_eq!(near.close_reason(), Some(CloseReason::TimedOut));
}
