//! Messages between members with real connections and a real server.

use std::time::Duration;

use futures_util::StreamExt;
use meetpoint_cluster::{
    MAX_PAYLOAD_LEN, Message, NotSent, Priority, Received, Refusal, RequestError, SendError, TransferError,
};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::common::{members, start};

/// A member that stops answers what it was asked, and takes nothing more.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stops_finishes_its_work() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let mut questions = bea.receive("question").expect("the name is free");
    let asked = tokio::spawn({
        let ada = ada.clone();
        async move { ada.request("bea", "question", "?").await }
    });
    let question = timeout(STEP_TIMEOUT, questions.next()).await.expect("in time").expect("a question");
    let stopping = tokio::spawn({
        let bea = bea.clone();
        async move { bea.stop().await }
    });
    let refused = async {
        while ada.send("bea", Message::new("question", "late")).await
            != Err(SendError::Refused(Refusal::Leaving))
        {}
    };
    // Messages that came before it began to stop wait in the mailbox, so they are taken here.
    let taking = async { while questions.next().await.is_some() {} };
    tokio::select! {
        refused = timeout(STEP_TIMEOUT, refused) => refused.expect("it takes nothing more"),
        () = taking => panic!("it waits for the answer"),
    }
    assert!(!bea.status().is_healthy() && !stopping.is_finished());
    question.answer("42");
    assert_eq!(asked.await.expect("no panic").as_deref(), Ok(&b"42"[..]));
    timeout(STEP_TIMEOUT, stopping).await.expect("in time").expect("no panic");
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_arrive_once_and_in_order() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let mut jobs = bea.receive("job").expect("the name is free");
    assert!(bea.receive("job").is_err());

    const COUNT: u32 = 20_000;
    let sending = async {
        let mut sends = tokio::task::JoinSet::new();
        for number in 0..COUNT {
            let ada = ada.clone();
            let message = Message::new("job", number.to_le_bytes().to_vec());
            // The order in which the calls are made is the order of arrival.
            let mut send = Box::pin(async move { ada.send("bea", message).await });
            let begun = tokio::task::unconstrained(async { futures_util::poll!(&mut send) }).await;
            assert!(begun.is_pending());
            sends.spawn(send);
        }
        while let Some(sent) = sends.join_next().await {
            sent.expect("no panic").expect("taken");
        }
    };
    let receiving = async {
        for number in 0..COUNT {
            let message = jobs.next().await.expect("a message");
            assert_eq!(
                (&message.payload[..], message.from_name.as_str()),
                (&number.to_le_bytes()[..], "ada")
            );
        }
    };
    timeout(STEP_TIMEOUT, async { tokio::join!(sending, receiving) }).await.expect("in time");

    let refused = ada.send("bea", Message::new("nothing", "x")).await;
    assert_eq!(refused, Err(SendError::Refused(Refusal::NoReceiver)));
    let unknown = ada.send("eve", Message::new("job", "x")).await;
    assert_eq!(unknown, Err(NotSent::NoMember("eve".into()).into()));
    let long = vec![0; MAX_PAYLOAD_LEN + 1];
    let len = long.len();
    assert_eq!(ada.send("bea", Message::new("job", long)).await, Err(NotSent::TooLong { len }.into()));

    // The longest message, and to this member itself.
    let longest = Message::new("job", vec![7; MAX_PAYLOAD_LEN]).priority(Priority::Low);
    let (sent, received) = tokio::join!(ada.send("bea", longest), jobs.next());
    assert_eq!((sent, received.expect("a message").payload.len()), (Ok(()), MAX_PAYLOAD_LEN));
    let (sent, received) = tokio::join!(bea.send("bea", Message::new("job", "own")), jobs.next());
    assert_eq!((sent, &received.expect("a message").payload[..]), (Ok(()), &b"own"[..]));

    bea.stop().await;
    assert!(timeout(STEP_TIMEOUT, jobs.next()).await.expect("in time").is_none());
}

/// Programs register their receivers one after the other, and the others know the member before that.
#[tokio::test(flavor = "multi_thread")]
async fn early_messages_wait_for_their_receiver() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let early = tokio::spawn(async move {
        let sent = ada.send("bea", Message::new("job", "early")).await;
        (sent, ada.request("bea", "count", "three short words").await)
    });
    tokio::time::sleep(Duration::from_millis(300)).await;
    let mut jobs = bea.receive("job").expect("the name is free");
    assert_eq!(&jobs.next().await.expect("a job").payload[..], b"early");
    let count = |text: Received| async move { text.fail("these are no numbers") };
    bea.serve("count", count).expect("the name is free");
    let (sent, answer) = timeout(STEP_TIMEOUT, early).await.expect("in time").expect("no panic");
    assert_eq!((sent, answer), (Ok(()), Err(RequestError::Failed("these are no numbers".to_owned()))));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_end_with_an_answer_or_the_reason() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let mut sums = bea.receive("sum").expect("the name is free");
    let (seen, mut is_seen) = tokio::sync::mpsc::channel(1);
    let worker = tokio::spawn(async move {
        let mut kept = Vec::new();
        while let Some(request) = sums.next().await {
            match &request.payload[..] {
                b"panic" => drop(tokio::spawn(async move { panic!("{}", request.name) })),
                b"slow" => request.cancelled().cancelled().await,
                b"long" => request.answer(vec![0; MAX_PAYLOAD_LEN + 100]),
                b"longest" => request.answer(vec![0; MAX_PAYLOAD_LEN]),
                b"keep" => {
                    kept.push(request);
                    seen.send(()).await.expect("the test waits");
                }
                terms => {
                    let sum: u32 = terms.iter().map(|term| u32::from(*term)).sum();
                    request.answer(sum.to_string());
                }
            }
        }
    });
    assert_eq!(ada.request("bea", "sum", vec![1, 2, 3]).await.as_deref(), Ok(&b"6"[..]));
    assert_eq!(ada.request("bea", "sum", "panic").await, Err(RequestError::Dropped));
    let long = ada.request("bea", "sum", "long").await;
    assert!(matches!(&long, Err(RequestError::Failed(why)) if why.contains("(limit 16777216)")), "{long:?}");
    assert_eq!(ada.request("bea", "sum", "longest").await.map(|answer| answer.len()), Ok(MAX_PAYLOAD_LEN));
    let within = Duration::from_millis(300);
    let late = ada.request_within("bea", Message::new("sum", "slow"), within).await;
    assert_eq!(late, Err(RequestError::Late(within)));
    // The worker goes on, because it has heard that the request was cancelled.
    assert_eq!(ada.request("bea", "sum", vec![4]).await.as_deref(), Ok(&b"4"[..]));

    // An answer does not wait behind messages that the program has not taken.
    let _unread = ada.receive("news").expect("the name is free");
    for _ in 0..1_100 {
        bea.try_send("ada", Message::new("news", "x")).expect("there is room");
    }
    assert_eq!(ada.request("bea", "sum", vec![5]).await.as_deref(), Ok(&b"5"[..]));

    let within = Duration::from_secs(60);
    let waits = ada.request_within("bea", Message::new("sum", "keep"), within);
    let gone = async {
        is_seen.recv().await.expect("it has the request");
        // As if its process had been killed: nothing that it says any more gets out.
        worker.abort();
        drop(bea);
    };
    let (waits, ()) = tokio::join!(waits, gone);
    // The member may end before it has acknowledged the request.
    let endings = [RequestError::MemberLost, RequestError::Dropped, SendError::Unknown.into()];
    assert!(endings.map(Err).contains(&waits), "{waits:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_shared_state_reach_all_members() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid] = members(&server, ["ada", "bea", "cid"]).await;
    let mut subscriptions = Vec::new();
    for member in [&ada, &bea, &cid] {
        subscriptions.push(member.subscribe("prices").await.expect("a topic"));
    }
    for price in ["1", "2", "3"] {
        ada.publish("prices", price).await.expect("published");
        ada.publish("nobody", price).await.expect("published");
        for subscription in &mut subscriptions {
            let message = timeout(STEP_TIMEOUT, subscription.next()).await.expect("in time").expect("there");
            assert_eq!((message.from, &message.payload[..]), (ada.node().id(), price.as_bytes()));
        }
    }

    let mut changes = cid.state().changes();
    ada.state().set("version", "2.1").await.expect("it is short");
    let changed =
        timeout(STEP_TIMEOUT, StreamExt::next(&mut changes)).await.expect("in time").expect("there");
    assert_eq!(changed, ("version".to_owned(), Some("2.1".into())));
    // A member that comes later has all of it too.
    let dan = start(&server, "dan").await;
    let mut changes = dan.state().watch();
    if dan.state().get("version").is_none() {
        timeout(STEP_TIMEOUT, changes.recv()).await.expect("in time").expect("there");
    }
    assert_eq!(dan.state().all(), [("version".to_owned(), "2.1".into())]);
    let mut changes = ada.state().watch();
    dan.state().delete("version").await.expect("deleted");
    let changed = timeout(STEP_TIMEOUT, changes.recv()).await.expect("in time").expect("there");
    assert_eq!(changed, ("version".to_owned(), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_rules_and_typed_requests() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;

    let video: Vec<u8> = (0..3 * MAX_PAYLOAD_LEN / 2).map(|at| (at % 251) as u8).collect();
    let mut streams = bea.receive_streams("video").expect("the name is free");
    let mut told = Vec::new();
    let sending = ada.send_stream("bea", "video", &video[..], |sent| told.push(sent));
    let receiving = async {
        let mut stream = streams.next().await.expect("a stream");
        let mut received = Vec::new();
        stream.read_to_end(&mut received).await.expect("all of it");
        stream.done().await;
        received
    };
    let (sent, received) = tokio::join!(sending, receiving);
    assert_eq!(sent.expect("all of it"), video.len() as u64);
    assert!(received == video, "{} bytes", received.len());
    assert!(told.len() > 10 && told.is_sorted() && told.last() == Some(&(video.len() as u64)));
    let (sent, ()) = tokio::join!(ada.send_stream("bea", "video", &video[..], |_| {}), async {
        drop(streams.next().await.expect("a stream"));
    });
    assert!(matches!(sent, Err(TransferError::Send(SendError::Unknown))), "{sent:?}");
    let refused = ada.send_stream("bea", "music", &video[..], |_| {}).await;
    assert!(matches!(refused, Err(TransferError::Send(SendError::Refused(Refusal::NoReceiver)))));

    let sum = |request: Received| async move {
        let terms: Vec<i64> = request.decode().expect("numbers");
        request.answer_with(&terms.iter().sum::<i64>()).expect("a number");
    };
    bea.serve("sum", sum).expect("the name is free");
    assert_eq!(ada.request_as::<_, i64>("bea", "sum", &vec![20i64, 22]).await, Ok(42));
    assert!(matches!(
        ada.request_as::<_, String>("bea", "sum", &vec![-1i64]).await,
        Err(RequestError::Codec(_))
    ));

    let _admin = bea.receive("admin.stop").expect("the name is free");
    bea.allow("admin.*", |sender| sender.name == "operator");
    let refused = ada.send("bea", Message::new("admin.stop", "")).await;
    assert_eq!(refused, Err(SendError::Refused(Refusal::NotAllowed)));
    let counters = ada.message_counters();
    assert!(counters.sent[Priority::Normal as usize] >= 3 && counters.failed == 0, "{counters:?}");
}

/// Together, the waiting streams are larger than the receive budget of one peer.
#[tokio::test(flavor = "multi_thread")]
async fn waiting_streams_do_not_block_the_one_that_is_being_read() {
    const STREAMS: usize = 80;
    const LEN: u64 = 5 << 19;
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let mut streams = bea.receive_streams("backup").expect("the name is free");

    let sending =
        (0..STREAMS).map(|_| ada.send_stream("bea", "backup", tokio::io::repeat(7).take(LEN), drop));
    let receiving = async {
        for _ in 0..STREAMS {
            let mut stream = streams.next().await.expect("a stream");
            let mut sink = tokio::io::sink();
            let copied = timeout(STEP_TIMEOUT, tokio::io::copy(&mut stream, &mut sink)).await;
            assert_eq!(copied.expect("it is not blocked").expect("all of it"), LEN);
            stream.done().await;
        }
    };

    let (sent, ()) = tokio::join!(futures_util::future::try_join_all(sending), receiving);
    assert_eq!(sent.expect("all of them"), [LEN; STREAMS]);
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn nodes_at_different_loopback_addresses_reach_each_other() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    let start = async |name: &str, last: u8| {
        let builder = meetpoint::Node::builder(server.url()).name(name).join_token(server.join_token());
        builder.udp_addr(([127, 0, 0, last], 0).into()).start().await.expect("it joins")
    };
    let ada = start("ada", 2).await;
    let _bea = start("bea", 3).await;
    timeout(STEP_TIMEOUT, ada.connect("bea")).await.expect("in time").expect("a connection");
}
