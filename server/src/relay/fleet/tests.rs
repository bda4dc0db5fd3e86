//! The leader's end, with seeds that are slow, outdated or dishonest.

use meetpoint_relay::RelayKeys;
use meetpoint_turn::{Restrictions, Secret, Secrets, Usage, Users};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::*;

const HEARTBEAT: Duration = Duration::from_millis(500);

fn secrets() -> Secrets {
    Secrets::new(vec![Secret::new(&[1; 16]).unwrap()]).unwrap()
}

/// A seed that answers after `delay`, and the sender of its restrictions.
fn seed(
    fleet: &Fleet,
    delay: Duration,
    answer: impl Fn(Request) -> Value + Send + Sync + 'static,
) -> (Arc<Member>, watch::Sender<RelayKeys>) {
    let name = RelayName { id: format!("seed:s{}", fleet.reports().len()), cluster: "default".parse().ok() };
    let member = Arc::new(fleet.join(name, Some(HEARTBEAT), Some(SeedUsers::new(secrets(), b"key"))));
    let (keys, watched) = watch::channel(RelayKeys {
        secrets: secrets(),
        users: Users::default(),
        restrictions: Arc::default(),
    });
    let running = Arc::clone(&member);
    tokio::spawn(async move {
        let exchange = |request| {
            let answer = answer(request);
            async move {
                sleep(delay).await;
                Some(answer)
            }
        };
        tokio::join!(running.run(exchange), running.send_restrictions(watched));
    });
    (member, keys)
}

#[tokio::test(start_paused = true)]
async fn the_tolerated_silence_grows_with_the_round_trip() {
    for (delay_ms, tolerated_ms, noticed_ms) in [(10, 1_700, 2_050), (1_000, 3_700, 6_000)] {
        let fleet = Fleet::default();
        let (member, _keys) = seed(&fleet, Duration::from_millis(delay_ms), |_| json!({}));
        sleep(Duration::from_secs(60)).await;
        for (silence_ms, is_responsive) in [(tolerated_ms, true), (noticed_ms, false), (300, true)] {
            member.heard();
            sleep(Duration::from_millis(silence_ms)).await;
            assert_eq!(fleet.reports()[0].is_responsive, is_responsive, "{delay_ms}, {silence_ms}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn silent_and_outdated_seeds_are_named_and_get_no_clients() {
    let fleet = Fleet::default();
    let _seeds = [3_600, 0].map(|delay_s| seed(&fleet, Duration::from_secs(delay_s), |_| Value::Null));
    let (_, missing) = fleet.sessions(None, 10).await;
    let faults: BTreeMap<_, _> = missing.iter().map(|gap| (gap.relay.id.as_str(), gap.fault)).collect();
    assert_eq!(faults, BTreeMap::from([("seed:s0", Fault::Silent), ("seed:s1", Fault::Outdated)]));
    assert!(fleet.reports().iter().all(|report| fleet.client_credential(report, "9:alice").is_none()));
}

#[tokio::test(start_paused = true)]
async fn a_seed_reports_only_on_users_that_have_a_credential_for_it() {
    let fleet = Fleet::default();
    let seen = Arc::new(Mutex::new(String::new()));
    let alice = Arc::clone(&seen);
    let (member, _keys) = seed(&fleet, Duration::ZERO, move |request| {
        let alice = alice.lock().clone();
        let bob = alice.replace("/alice", "/bob");
        let session = |number: u64, user: &str| {
            json!({
                "number": number, "user": user, "client": "20.0.0.7:1", "transport": "udp", "relayed": [],
                "lifetime_left_s": 1, "to_peer": [0, 0], "to_client": [0, 0],
            })
        };
        let items = match request {
            Request::Usage => json!([[alice, [5, u64::MAX]], [bob, [1, 1]], ["bob", [1, 1]]]),
            Request::Sessions { .. } => json!([session(2, &alice), session(1, &alice), session(3, &bob)]),
            _ => return json!(true),
        };
        json!({ "items": items, "has_more": true })
    });
    sleep(HEARTBEAT).await;
    let (username, _) = fleet.client_credential(&fleet.reports()[0], "9:alice").unwrap();
    seen.lock().push_str(username.strip_prefix("9:").unwrap());
    assert_eq!(
        member.take_usage().await,
        Usage::from([("alice".to_owned(), [5, member::MAX_REPORTED_BYTES])])
    );
    let (page, _) = fleet.sessions(None, 10).await;
    assert!(page.items.iter().map(|listed| listed.session.user.as_str()).eq(["alice", "unknown user"]));
    assert_eq!(fleet.sessions(page.next.unwrap().parse().ok(), 10).await.0.next, None);
}

#[tokio::test(start_paused = true)]
async fn restrictions_travel_as_changes_in_parts_and_without_names() {
    let sent = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&sent);
    let (_member, keys) = seed(&Fleet::default(), Duration::ZERO, move |request| {
        let text = json!(request).to_string();
        assert!(text.len() < usize::from(u16::MAX) && !text.contains("user@"));
        if let Request::Restrict { changes } = request {
            counted.fetch_add(changes.items.len() as u64, Ordering::Relaxed);
        }
        json!(true)
    });
    for (users, changes) in [(0..5_000, 5_000), (1..5_001, 2)] {
        let revoked_unix_ms = users.map(|user| (format!("user@{user}"), 1)).collect();
        keys.send_modify(|keys| {
            keys.restrictions = Arc::new(Restrictions { revoked_unix_ms, ..Restrictions::default() });
        });
        sleep(HEARTBEAT).await;
        assert_eq!(sent.swap(0, Ordering::Relaxed), changes);
    }
}

#[tokio::test(start_paused = true)]
async fn bytes_from_before_the_first_report_or_from_a_long_gap_are_not_summed() {
    let fleet = Fleet::default();
    let status = Arc::new(Mutex::new(Value::Null));
    let answer = Arc::clone(&status);
    let _seed = seed(&fleet, Duration::ZERO, move |_| answer.lock().clone());
    for (total, sum) in [(Some(900), 0), (Some(905), 5), (None, 5), (Some(5_000), 5), (Some(5_002), 7)] {
        *status.lock() = total.map_or(Value::Null, |total: u64| json!({ "relayed_bytes": total }));
        sleep(Duration::from_secs(60)).await;
        assert_eq!((fleet.relayed_bytes(), fleet.seed_bytes()), (sum, sum), "{total:?}");
    }
}
