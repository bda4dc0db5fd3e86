//! Sessions with real members, connections and a real server.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use meetpoint_cluster::{Call, Cluster, SessionError};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::{sleep, timeout};

use super::common::members;

const SESSIONS: usize = 100;

fn key(session: usize) -> String {
    format!("user {session}")
}

async fn fill(member: &Cluster) {
    for session in 0..SESSIONS {
        let stored = member.sessions().put(&key(session), format!("cart {session}")).await;
        assert!(stored.expect("it is stored").has_backup, "{session}");
    }
}

async fn check(member: &Cluster) {
    for session in 0..SESSIONS {
        let state = member.sessions().get(&key(session)).await.expect("there is an answer");
        assert_eq!(state.as_deref(), Some(format!("cart {session}").as_bytes()), "{session}");
    }
}

/// All of them keep sessions, and know that of each other.
async fn keepers<const N: usize>(server: &Server, names: [&str; N]) -> [Cluster; N] {
    let members = members(server, names).await;
    for member in &members {
        member.sessions().get("any").await.expect("there is an answer");
    }
    for member in &members {
        let known = async {
            while member.alive().iter().filter(|other| other.metadata.contains_key("sessions")).count() < N {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(STEP_TIMEOUT, known).await.expect("in time");
    }
    members
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_outlive_their_member() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid, dan] = keepers(&server, ["ada", "bea", "cid", "dan"]).await;
    assert_eq!(ada.sessions().put("", "").await, Err(SessionError::Key));
    assert_eq!(ada.sessions().put("a", vec![0; 2 << 20]).await, Err(SessionError::TooLong(2 << 20)));
    fill(&ada).await;
    check(&bea).await;
    let owned: Vec<usize> =
        [&ada, &bea, &cid, &dan].iter().map(|member| member.sessions().counters().owned).collect();
    assert!(owned.iter().sum::<usize>() == SESSIONS && owned.iter().all(|owned| *owned > 5), "{owned:?}");

    // A crash.
    let begun = Instant::now();
    drop(bea);
    check(&ada).await;
    println!("all sessions were found after {:?}", begun.elapsed());

    // An orderly end hands over what is left.
    cid.stop().await;
    assert_eq!(cid.sessions().counters().owned, 0);
    check(&dan).await;
    assert!(dan.sessions().remove(&key(0)).await.expect("it is removed").has_backup);
    assert_eq!(ada.sessions().get(&key(0)).await, Ok(None));
}

#[tokio::test(flavor = "multi_thread")]
async fn others_keep_a_copy_before_they_use_sessions_themselves() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid] = members(&server, ["ada", "bea", "cid"]).await;
    fill(&ada).await;
    // The member that knows of them is lost.
    drop(ada);
    check(&cid).await;
    assert!(bea.sessions().counters().owned > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_find_the_session_of_their_key() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea, cid] = keepers(&server, ["ada", "bea", "cid"]).await;
    for member in [&ada, &bea, &cid] {
        let here = member.clone();
        let add = move |call: meetpoint_cluster::Received| {
            let member = here.clone();
            async move {
                let key = String::from_utf8_lossy(&call.payload).into_owned();
                let state = member.sessions().get(&key).await.expect("there is an answer");
                let count = state.map_or(0, |state| state[0]) + 1;
                member.sessions().put(&key, vec![count]).await.expect("it is stored");
                format!("{} {count}", member.node().name())
            }
        };
        member.service("count").serve(add).await.expect("it is offered");
    }
    let mut answers: BTreeMap<String, usize> = BTreeMap::new();
    for count in 1..=3 {
        for session in 0..SESSIONS {
            let call = || Call::new("count", key(session)).key(key(session));
            let answer = async {
                loop {
                    match ada.call_with(call()).await {
                        Ok(answer) => return answer,
                        Err(_) => sleep(Duration::from_millis(10)).await,
                    }
                }
            };
            let answer = timeout(STEP_TIMEOUT, answer).await.expect("in time");
            let answer = String::from_utf8_lossy(&answer).into_owned();
            assert!(answer.ends_with(&format!(" {count}")), "{answer}");
            *answers.entry(answer).or_default() += 1;
        }
    }
    let [ada, bea, cid] =
        [&ada, &bea, &cid].map(|member| (member.node().name(), member.sessions().counters()));
    for (name, counters) in [ada, bea, cid] {
        assert_eq!(answers.get(&format!("{name} 3")), Some(&counters.owned), "{answers:?}");
    }
}
