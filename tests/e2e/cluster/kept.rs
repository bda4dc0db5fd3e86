//! Messages that the server keeps for members that are away, and broadcasts.

use std::time::Duration;

use meetpoint_cluster::logs::{Limit, LogError, Refusal};
use meetpoint_cluster::{Cluster, Event, Mailbox, Message, NotSent, Received, SendError};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::port::free_port;
use tokio::time::timeout;

use super::common::{members, start};

const HOUR: Duration = Duration::from_secs(3_600);

fn kept(name: &str, text: impl Into<String>) -> Message {
    Message::new(name, text.into()).keep(HOUR)
}

async fn next(mailbox: &mut Mailbox) -> Received {
    timeout(STEP_TIMEOUT, mailbox.next()).await.expect("in time").expect("a message")
}

#[tokio::test(flavor = "multi_thread")]
async fn member_gets_what_waited_in_order_and_once_though_sender_and_server_are_gone() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let mut server = Server::on_loopback_at(port, folder.path(), &[]);
    let anna = start(&server, "anna").await;
    for count in [0, 1, 1, 2, 0, 3] {
        anna.send("Worker", kept("job", count.to_string()).id(count.to_string())).await.expect("it is kept");
    }
    let sender = anna.node().id();
    anna.stop().await;
    server.process.kill().expect("SIGKILL");
    let server = Server::on_loopback_at(port, folder.path(), &[]);

    // Each worker has a new key, as on another machine.
    let first = start(&server, "worker").await;
    let mut jobs = first.receive("job").expect("a mailbox");
    let job = next(&mut jobs).await;
    assert_eq!(
        (job.from, job.from_name.as_str(), &job.payload[..], job.kept_number()),
        (sender, "anna", &b"0"[..], Some(1))
    );
    drop(jobs.next_held().await.expect("a message that is not taken after all"));
    assert_eq!(next(&mut jobs).await.payload, "1");
    first.stop().await;

    let second = start(&server, "worker").await;
    let mut jobs = second.receive("job").expect("a mailbox");
    second.send("worker", kept("job", "live")).await.expect("it is kept");
    for text in ["2", "3", "live"] {
        assert_eq!(next(&mut jobs).await.payload, text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sender_is_told_of_limits_and_of_expired_messages() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(folder.path(), &[]);
    let anna = start(&server, "anna").await;
    let mut watch = anna.watch();
    anna.send("wroker", Message::new("job", "").keep(Duration::from_millis(1))).await.expect("it is kept");
    let expired = async {
        loop {
            if let Some(Event::Expired { to, name, count }) = watch.next().await {
                return (to, name, count);
            }
        }
    };
    assert_eq!(timeout(STEP_TIMEOUT, expired).await, Ok(("wroker".to_owned(), "job".to_owned(), 1)));
    let (_, listed) = server.operate_here("GET", "/v1/clusters/default/mailboxes", "");
    let mailbox = &listed["items"][0];
    assert_eq!(
        (mailbox["member"].as_str(), mailbox["messages"].as_u64(), mailbox["expired"].as_u64()),
        (Some("wroker"), Some(0), Some(1))
    );

    let sends = (0..256).map(|count| anna.send("worker", kept(&format!("name {count}"), "")));
    futures_util::future::try_join_all(sends).await.expect("all are kept");
    let full = NotSent::NotKept(LogError::Refused(Refusal::Full(Limit::Names(256))));
    assert_eq!(anna.send("worker", kept("one more", "")).await, Err(full.into()));
    assert_eq!(anna.try_send("anna", kept("job", "")), Err(NotSent::CannotKeep));
}

#[tokio::test(flavor = "multi_thread")]
async fn access_rules_hold_for_senders_that_are_gone() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(folder.path(), &[]);
    for role in ["guest", "operator"] {
        let sender = start(&server, role).await;
        sender
            .describe(|details| drop(details.metadata.insert("role".to_owned(), role.to_owned())))
            .await
            .expect("it fits");
        sender.send("worker", kept("admin.stop", role)).await.expect("it is kept");
        sender.stop().await;
    }
    let worker = start(&server, "worker").await;
    worker.allow("admin.*", |sender| sender.metadata.get("role").is_some_and(|role| role == "operator"));
    assert_eq!(next(&mut worker.receive("admin.stop").expect("a mailbox")).await.payload, "operator");
}

#[tokio::test(flavor = "multi_thread")]
async fn broadcast_reaches_the_living_and_with_keep_those_that_come_back() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(folder.path(), &[]);
    let [anna, ben, clara] = members(&server, ["anna", "ben", "clara"]).await;
    let mut watch = anna.watch();
    clara.stop().await;
    while anna.alive().len() > 2 {
        timeout(STEP_TIMEOUT, watch.next()).await.expect("in time");
    }
    let open = |member: &Cluster| member.receive("news").expect("a mailbox");
    let (mut hers, mut his) = (open(&anna), open(&ben));
    let (outcome, ..) =
        tokio::join!(anna.broadcast(Message::new("news", "now")), next(&mut hers), next(&mut his));
    assert_eq!(
        (outcome.reached, outcome.failed),
        (vec!["anna".to_owned(), "ben".to_owned()], Vec::<(String, SendError)>::new())
    );

    assert_eq!(anna.broadcast(kept("news", "later")).await.reached, ["anna", "ben", "clara"]);
    let clara = start(&server, "clara").await;
    for mailbox in [&mut hers, &mut his, &mut open(&clara)] {
        assert_eq!(next(mailbox).await.payload, "later");
    }
}
