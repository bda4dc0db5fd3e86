//! The failure of a task of a running member.

use std::time::Duration;

use meetpoint::Node;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::{sleep, timeout};

use crate::{Cluster, Event, Message, NotSent, RequestError, SendError, State, Watch};

async fn start(server: &Server, name: &str) -> Cluster {
    let node = Node::builder(server.url()).name(name).join_token(server.join_token()).start().await.unwrap();
    Cluster::start(node).unwrap()
}

async fn last(mut watch: Watch) -> Option<Event> {
    let mut last = None;
    while let Some(event) = watch.next().await {
        last = Some(event);
    }
    last
}

/// Runs `task` as an essential task of a member that waits for an answer, and checks that everything ends with this reason.
async fn check(task: impl Future<Output = ()> + Send + 'static, reason: &str) {
    let data = tempfile::tempdir().unwrap();
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (ada, bea) = (start(&server, "ada").await, start(&server, "bea").await);
    let steps = async {
        while ada.alive().len() < 2 || bea.alive().len() < 2 {
            sleep(Duration::from_millis(10)).await;
        }
        let (mut own, mut questions) = (ada.receive("own").unwrap(), bea.receive("question").unwrap());
        let fail = async {
            let unanswered = questions.next().await.expect("the request");
            ada.core().tasks.spawn_essential("broken", task);
            unanswered
        };
        let (answer, received, event, _unanswered) =
            tokio::join!(ada.request("bea", "question", "?"), own.next(), last(ada.watch()), fail);

        let Some(Event::TaskFailed(failure)) = event.clone() else { panic!("the last event is {event:?}") };
        assert_eq!((failure.task, failure.reason.as_str()), ("broken", reason));
        // If the acknowledgement was still on its way, the fate of the request is unknown.
        let expected = [RequestError::TaskFailed(failure.clone()), SendError::Unknown.into()];
        assert!(answer.as_ref().is_err_and(|error| expected.contains(error)), "{answer:?}");
        assert!(received.is_none());
        assert_eq!(
            ada.send("bea", Message::new("question", "?")).await,
            Err(NotSent::TaskFailed(failure).into())
        );
        assert_eq!(last(ada.watch()).await, event, "a late watch gets the reason too");
        while ada.status().state != State::Left {
            sleep(Duration::from_millis(10)).await;
        }
        ada.stop().await;
    };
    timeout(STEP_TIMEOUT, steps).await.expect("nothing hangs");
}

#[tokio::test(flavor = "multi_thread")]
async fn panic_of_an_essential_task_ends_the_member() {
    check(async { panic!("a bug") }, "panicked: a bug").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn early_return_of_an_essential_task_ends_the_member() {
    check(async {}, "returned early").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn panic_of_a_handler_ends_only_its_request() {
    let data = tempfile::tempdir().unwrap();
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let ada = start(&server, "ada").await;
    let handler = |request: crate::Received| async move {
        assert!(request.payload != "panic", "a bug of the program");
        request.answer("fine");
    };
    ada.serve("question", handler).unwrap();
    assert_eq!(ada.request("ada", "question", "panic").await, Err(RequestError::Dropped));
    assert_eq!(ada.request("ada", "question", "?").await.as_deref(), Ok(&b"fine"[..]));
    assert_eq!(ada.core().tasks.failure(), None);
}
