//! Calls of services with real members, connections and a real server.

use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_cluster::{Call, CallError, Cluster, Event, OfferError, RequestError, Strategy};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::timeout;

use super::common::members;

/// Answers with its name.
async fn offer(member: &Cluster, service: &str) {
    let name = member.node().name().to_owned();
    member.service(service).serve(move |_| ready(name.clone())).await.expect("it is offered");
}

async fn ask(caller: &Cluster, call: Call) -> Result<String, CallError> {
    let answer = caller.call_with(call).await?;
    Ok(String::from_utf8(answer.to_vec()).expect("a name"))
}

/// Calls until so many members have answered.
async fn met(caller: &Cluster, service: &str, members: usize) {
    let mut met = BTreeSet::new();
    let all = async {
        while met.len() < members {
            met.extend(ask(caller, Call::new(service, "")).await);
        }
    };
    timeout(STEP_TIMEOUT, all).await.expect("all of them get calls");
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_go_on_when_a_member_is_lost() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid, dan] = members(&server, ["ada", "bea", "cid", "dan"]).await;
    assert_eq!(ask(&ada, Call::new("who", "")).await, Err(CallError::NoMember("who".to_owned())));
    offer(&bea, "who").await;
    offer(&cid, "who").await;
    met(&ada, "who", 2).await;

    // A member that offers it itself has no need to ask others.
    assert_eq!(ask(&bea, Call::new("who", "")).await.as_deref(), Ok("bea"));

    // A key means the same member to all callers.
    met(&dan, "who", 2).await;
    let mut chosen = BTreeSet::new();
    for key in 0..20 {
        let call = || Call::new("who", "").key(format!("user {key}"));
        let answers = (ask(&ada, call()).await, ask(&dan, call()).await);
        assert_eq!(answers.0, answers.1, "{key}");
        chosen.extend(answers.0);
    }
    assert_eq!(chosen.len(), 2, "{chosen:?}");

    let crash = async { drop(bea) };
    let calls = async {
        for _ in 0..200 {
            ask(&ada, Call::new("who", "").repeatable()).await.expect("the other one answers");
        }
    };
    tokio::join!(calls, crash);
    assert!(ada.service_counters().queries_routed >= 222);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_may_fail_and_values_have_types() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid] = members(&server, ["ada", "bea", "cid"]).await;
    for member in [&bea, &cid] {
        let root = |number: f64| async move {
            if number < 0.0 { Err(format!("{number} has none")) } else { Ok(number.sqrt()) }
        };
        member.service("root").serve_as(root).await.expect("it is offered");
    }
    let offered = async { while ada.call_as::<f64, f64>("root", &16.0).await != Ok(4.0) {} };
    timeout(STEP_TIMEOUT, offered).await.expect("in time");
    let before = ada.service_counters().queries_routed;
    let failed = ada.call_as::<f64, f64>("root", &-1.0).await;
    assert_eq!(failed, Err(CallError::Request(RequestError::Failed("-1 has none".to_owned()))));
    assert_eq!(ada.service_counters().queries_routed, before + 1, "nobody else was asked");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_repeatable_calls_are_handled_twice() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid] = members(&server, ["ada", "bea", "cid"]).await;
    let handled = Arc::new(AtomicUsize::new(0));
    for member in [&bea, &cid] {
        let handled = handled.clone();
        let fails = move |_| {
            // The first one of all.
            assert!(handled.fetch_add(1, Relaxed) > 0, "on purpose");
            ready("done")
        };
        member.service("once").serve(fails).await.expect("it is offered");
    }
    let first = async {
        loop {
            match ada.call("once", "").await {
                Err(CallError::NoMember(_)) => tokio::task::yield_now().await,
                other => return other,
            }
        }
    };
    let first = timeout(STEP_TIMEOUT, first).await.expect("in time");
    assert_eq!(first, Err(CallError::Request(RequestError::Dropped)));
    assert_eq!(handled.swap(0, Relaxed), 1, "nobody else was asked");
    let offered = async { while ada.call("once", "").await.is_err() {} };
    timeout(STEP_TIMEOUT, offered).await.expect("it works again");
    met_both(&ada, &handled).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_with_very_many_calls_is_shared() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid] = members(&server, ["ada", "bea", "cid"]).await;
    for member in [&bea, &cid] {
        let name = member.node().name().to_owned();
        member.service("who").hot_above(1).serve(move |_| ready(name.clone())).await.expect("it is offered");
    }
    let (mut bea_tells, mut cid_tells) = (bea.watch(), cid.watch());
    let calls = async {
        loop {
            // Not yet offered, at first.
            let _ = ask(&ada, Call::new("who", "").key("user 7")).await;
        }
    };
    let told = async {
        loop {
            let event =
                tokio::select! { event = bea_tells.next() => event, event = cid_tells.next() => event };
            if let Some(Event::Hotspot { service, key, members, .. }) = event {
                return (service, key, members);
            }
        }
    };
    let told = tokio::select! {
        () = calls => unreachable!("it goes on"),
        told = timeout(STEP_TIMEOUT, told) => told.expect("one of them says so"),
    };
    assert_eq!(told, ("who".to_owned(), "user 7".into(), 2));
    let mut met = BTreeSet::new();
    let both = async {
        while met.len() < 2 {
            met.extend(ask(&ada, Call::new("who", "").key("user 7")).await);
        }
    };
    timeout(STEP_TIMEOUT, both).await.expect("both of them get calls");
}

/// A repeatable call that fails at one member is answered by the other.
async fn met_both(ada: &Cluster, handled: &AtomicUsize) {
    let both = async {
        loop {
            handled.store(0, Relaxed);
            match ask(ada, Call::new("once", "").repeatable()).await {
                // The other member is not known yet.
                Err(CallError::Request(RequestError::Dropped)) => assert_eq!(handled.load(Relaxed), 1),
                answer => return answer,
            }
        }
    };
    let answer = timeout(STEP_TIMEOUT, both).await.expect("in time");
    assert_eq!((answer.as_deref(), handled.load(Relaxed)), (Ok("done"), 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn overloaded_member_refuses_calls_at_once() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    for (name, error) in [("", OfferError::Name), ("a,b", OfferError::Name)] {
        assert_eq!(bea.service(name).serve(|_| ready("")).await, Err(error));
    }
    bea.service("slow").limit(2).serve(|_| pending::<String>()).await.expect("it is offered");
    assert!(matches!(bea.service("slow").serve(|_| ready("")).await, Err(OfferError::InUse(_))));
    let call = |within| Call::new("slow", "").within(within);
    let busy = async { tokio::join!(bea.call_with(call(STEP_TIMEOUT)), bea.call_with(call(STEP_TIMEOUT))) };
    let refused = async {
        while ada.call_with(call(Duration::from_millis(100))).await
            != Err(CallError::Overloaded("slow".to_owned()))
        {}
    };
    tokio::select! {
        _ = busy => panic!("nobody answers"),
        refused = timeout(STEP_TIMEOUT, refused) => refused.expect("it says so"),
    }
    // The handlers of callers that have gone end.
    offer(&bea, "who").await;
    ada.set_routing_strategy(Strategy::Own(Arc::new(|members| members.len() - 1)));
    met(&ada, "who", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_answers_with_errors_loses_its_weight() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cleo] = members(&server, ["ada", "bea", "cleo"]).await;
    bea.service("search")
        .try_serve(|_| async { Err::<&str, _>("the disk is gone") })
        .await
        .expect("a service");
    cleo.service("search").serve(|_| async { "found" }).await.expect("a service");
    let errors = async |calls: usize| {
        let mut errors = 0;
        for _ in 0..calls {
            errors += usize::from(ada.call("search", "x").await.is_err());
        }
        errors
    };
    let learned = async {
        while !ada.explain("bea").contains("service search: routing weight 0.") {
            errors(10).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(STEP_TIMEOUT, learned).await.expect("in time");
    errors(50).await;
    assert!(errors(200).await <= 4, "only trial calls: {}", ada.explain("bea"));
    let (bad, good) = (ada.explain("BEA"), ada.explain("cleo"));
    assert!(bad.contains("higher than the best member's. Recently, 100% of calls failed"), "{bad}");
    assert!(
        good.contains(
            "service search: full routing weight. Recently, 0% of calls failed, and the response time was"
        ),
        "{good}"
    );
}
