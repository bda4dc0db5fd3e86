//! Members inside of other programs: in any thread, in runtimes that end, and dropped at any moment.

use meetpoint_cluster::{Message, NotSent, Received, RequestError, SendError};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::common::members;

/// Programs send, answer and drop in threads of their own, where no runtime is entered.
#[test]
fn threads_without_a_runtime_may_use_a_member() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let runtime = Runtime::new().expect("a runtime");
    let [ada, bea] = runtime.block_on(members(&server, ["ada", "bea"]));
    let (mut questions, mut jobs) =
        (bea.receive("question").expect("it is free"), bea.receive("job").expect("it is free"));
    let ask = || {
        let ada = ada.clone();
        runtime.spawn(async move { ada.request("bea", "question", "?").await })
    };
    let mut next = || runtime.block_on(questions.next()).expect("a question");
    let (answered, question) = (ask(), next());
    question.answer("42");
    assert_eq!(runtime.block_on(answered).expect("no panic").as_deref(), Ok(&b"42"[..]));
    let (dropped, question) = (ask(), next());
    drop(question);
    assert_eq!(runtime.block_on(dropped).expect("no panic"), Err(RequestError::Dropped));
    bea.serve("count", async |text: Received| text.answer("3")).expect("it is free");
    ada.try_send("bea", Message::new("job", "a job")).expect("there is room");
    assert_eq!(&runtime.block_on(jobs.next()).expect("a job").payload[..], b"a job");

    // A member that outlives its runtime fails calls at once.
    drop(runtime);
    let other = Runtime::new().expect("a runtime");
    other.block_on(async {
        let late = timeout(STEP_TIMEOUT, ada.send("bea", Message::new("job", "late"))).await;
        assert_eq!(late.expect("in time"), Err(SendError::NotSent(NotSent::Left)));
        assert!(timeout(STEP_TIMEOUT, jobs.next()).await.expect("in time").is_none());
    });
    drop((ada, bea, questions, jobs));
}
