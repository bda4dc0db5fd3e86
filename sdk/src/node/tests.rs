//! Tests for background task failures and for starting add-ons on first use.

use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::lab::skip;
use tokio::time::timeout;

use crate::{ConnectError, Event, Events, Node};

async fn last(mut events: Events) -> Option<Event> {
    let mut last = None;
    while let Some(event) = events.next().await {
        last = Some(event);
    }
    last
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_task_ends_the_node_and_all_that_wait() {
    let data = tempfile::tempdir().unwrap();
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let node = Node::builder(server.url()).name("ada").join_token(server.join_token()).start().await.unwrap();
    let events = node.events();
    let fail = async { node.tasks().spawn_essential("broken", async { panic!("a bug") }) };
    let all = async {
        tokio::join!(biased; node.connect_when_present("nobody"), node.accept(), last(events), fail)
    };
    let (connected, accepted, event, ()) = timeout(STEP_TIMEOUT, all).await.expect("nothing hangs");

    let failure = node.task_failure().expect("the node knows the reason");
    assert_eq!(failure.to_string(), "task \"broken\" panicked: a bug");
    assert!(matches!(connected, Err(ConnectError::NodeEnded)), "{connected:?}");
    assert!(accepted.is_none());
    assert_eq!(event, Some(Event::TaskFailed(failure)));
    assert_eq!(last(node.events()).await, event, "a late reader gets the reason too");
    timeout(STEP_TIMEOUT, node.leave()).await.expect("leaving ends");
}

#[tokio::test]
async fn add_ons_start_at_their_first_use_also_outside_the_runtime_and_after_the_end() {
    let data = tempfile::tempdir().unwrap();
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    if server.operate_here("GET", "/v1/clusters/default/logs", "").0 == 404 {
        return skip("add_ons_start_at_their_first_use", "needs the add-ons");
    }

    for has_left in [false, true] {
        let builder = Node::builder(server.url()).name(format!("left-{has_left}"));
        let node = builder.join_token(server.join_token()).start().await.unwrap();
        if has_left {
            node.leave().await;
        }
        assert!(node.addons.directory.get().is_none() && node.addons.logs.get().is_none());
        let first_use = || (node.directory(), node.logs());
        let (directory, logs) = std::thread::scope(|scope| scope.spawn(first_use).join().unwrap());
        let announce = async {
            directory.announce("film", None).await?;
            directory.flush().await
        };
        assert_eq!(timeout(STEP_TIMEOUT, announce).await.unwrap().is_err(), has_left);
        assert_eq!(timeout(STEP_TIMEOUT, logs.open("orders")).await.unwrap().is_err(), has_left);
    }
}
