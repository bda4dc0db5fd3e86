//! The ring without sockets: order, filters, resumption, gaps, and bounds.

use futures_util::FutureExt;
use meetpoint_proto::NodeId;
use serde_json::Value;

use super::*;

fn cluster(name: &str) -> ClusterName {
    name.parse().unwrap()
}

fn node(number: u8) -> NodeId {
    NodeId::from(&ed25519_dalek::SigningKey::from_bytes(&[number; 32]))
}

fn leave(number: u8) -> Event {
    Event::NodeLeave { node: node(number), owner: None, graceful: true }
}

/// Publishes `count` events in the cluster `default`.
fn publish(hub: &Hub, count: usize) {
    for _ in 0..count {
        hub.publish(&cluster("default"), Sender::Server, &leave(1));
    }
}

fn envelope(frame: &Frame) -> Value {
    serde_json::from_slice(&frame.json()).unwrap()
}

/// Everything that can be read without waiting: `seq` of each event, `(from, to, reason)` of each gap.
fn told(subscription: &mut Subscription) -> Vec<String> {
    let mut told = Vec::new();
    while let Some(frame) = subscription.next().now_or_never() {
        let event = envelope(&frame);
        told.push(match event["type"].as_str() {
            Some("system:gap") => {
                let data = &event["data"];
                format!("{}..{} {}", data["from"], data["to"], data["reason"].as_str().unwrap())
            }
            _ => event["seq"].to_string(),
        });
    }
    told
}

fn from(hub: &Hub, after: &str) -> Vec<String> {
    told(&mut hub.subscribe(Some(after.parse().unwrap()), Filter::default()))
}

#[tokio::test]
async fn event_is_serialised_as_json_and_sse() {
    let hub = Hub::new();
    let mut reader = hub.subscribe(None, Filter::default());
    let event = Event::SeedStatus {
        name: "main".parse().unwrap(),
        // Line and field separators in a value must be escaped.
        host: "a\ndata: forged\r\n\n\u{2028}\"<script>".to_owned(),
        port: 80,
        status: "up",
        reason: None,
    };
    hub.publish(&cluster("default"), Sender::Node(node(1)), &event);
    let frame = reader.next().await;
    let envelope = envelope(&frame);
    assert_eq!(envelope["seq"], 1);
    assert_eq!(envelope["type"], "seed:status");
    assert_eq!(envelope["sender"], format!("node:{}", node(1)));
    assert_eq!(envelope["cluster"], "default");
    assert_eq!(envelope["data"]["host"], "a\ndata: forged\r\n\n\u{2028}\"<script>");
    let text = String::from_utf8(frame.sse().to_vec()).unwrap();
    let lines: Vec<&str> = text.split(['\n', '\r']).collect();
    let [id, kind, data, "", ""] = lines[..] else { panic!("{text:?}") };
    assert_eq!(id, format!("id: {}", envelope["id"].as_str().unwrap()));
    assert_eq!(kind, "event: seed:status");
    assert_eq!(data.as_bytes(), [b"data: ", &frame.json()[..]].concat());
}

/// The types and data of an event stream as its reader has them (WHATWG HTML, section 9.2.6).
fn read(stream: &str) -> Vec<(String, String)> {
    let field = |block: &str, name: &str| {
        block.lines().filter_map(|line| line.strip_prefix(name)).collect::<Vec<_>>().join("\n")
    };
    let blocks = stream.split("\n\n").filter(|block| !block.is_empty());
    blocks.map(|block| (field(block, "event: "), field(block, "data: "))).collect()
}

/// Attack: a name that ends the event it is in and begins another one.
#[tokio::test]
async fn a_name_forges_no_event() {
    let forged = r#"{"type":"cluster:state","data":{"effective":"PUBLIC"}}"#;
    let host = format!("a\"}}}}\n\nevent: cluster:state\ndata: {forged}\n\n");
    let hub = Hub::new();
    let mut reader = hub.subscribe(None, Filter::default());
    let event =
        Event::SeedStatus { name: "main".parse().unwrap(), host, port: 80, status: "up", reason: None };
    hub.publish(&cluster("default"), Sender::Server, &event);
    let stream = String::from_utf8(reader.next().await.sse().to_vec()).unwrap();
    let kinds: Vec<String> = read(&stream).into_iter().map(|(kind, _)| kind).collect();
    assert_eq!(kinds, ["seed:status"], "{stream:?}");
}

#[tokio::test]
async fn numbers_have_no_gaps_and_readers_miss_nothing() {
    let hub = Hub::new();
    let mut reader = hub.subscribe(None, Filter::default());
    let writers: Vec<_> = (0..4)
        .map(|_| {
            let hub = hub.clone();
            tokio::task::spawn_blocking(move || publish(&hub, 500))
        })
        .collect();
    for expect in 1..=2000_u64 {
        assert_eq!(reader.next().await.seq, expect);
    }
    for writer in writers {
        writer.await.unwrap();
    }
    assert!(reader.next().now_or_never().is_none());
}

#[test]
fn a_stream_resumes() {
    let hub = Hub::new();
    publish(&hub, 3);
    let epoch = hub.0.epoch;
    let check = |after: &str, expect: &[&str]| assert_eq!(from(&hub, after), expect, "{after}");
    check("0", &["1", "2", "3"]);
    check("1", &["2", "3"]);
    check("3", &[]);
    check(&format!("{epoch:016x}-2"), &["3"]);
    // A number or an epoch that this hub has not issued belongs to an earlier run.
    check("4", &["0..0 restarted", "1", "2", "3"]);
    check("18446744073709551615", &["0..0 restarted", "1", "2", "3"]);
    check(&format!("{:016x}-2", epoch ^ 1), &["0..0 restarted", "1", "2", "3"]);
    for bad in ["", "-", "-1", "+1", "1-", "x", "1-1", "18446744073709551616", "+000000000000001-1"] {
        assert_eq!(bad.parse::<Cursor>(), Err(BadCursor), "{bad}");
    }
    assert_eq!(told(&mut hub.subscribe(None, Filter::default())), [""; 0]);
}

#[test]
fn a_stream_begins_with_the_newest_events_that_are_asked_for() {
    let hub = Hub::new();
    let leaves = || Filter { kinds: BTreeSet::from([Kind::NodeLeave]), cluster: None };
    assert_eq!(told(&mut hub.subscribe_to_last(5, Filter::default())), [""; 0]);
    hub.publish(
        &cluster("default"),
        Sender::Server,
        &Event::NodeLeave { node: node(1), owner: None, graceful: true },
    );
    let status =
        Event::NodeStatus { node: node(1), owner: None, status: "introduced", peer: None, reason: None };
    hub.publish(&cluster("default"), Sender::Server, &status);
    hub.publish(&cluster("default"), Sender::Server, &status);
    let check = |count: usize, filter: Filter, expect: &[&str]| {
        assert_eq!(told(&mut hub.subscribe_to_last(count, filter)), expect, "{count}");
    };
    check(0, Filter::default(), &[]);
    check(2, Filter::default(), &["2", "3"]);
    check(9, Filter::default(), &["1", "2", "3"]);
    check(1, leaves(), &["1"]);
}

#[test]
fn slow_reader_gets_a_gap_and_delays_nobody() {
    let hub = Hub::new();
    let mut slow = hub.subscribe(None, Filter::default());
    publish(&hub, 10);
    assert_eq!(slow.next().now_or_never().unwrap().seq, 1);
    publish(&hub, MAX_RING_EVENTS);
    let heard = told(&mut slow);
    // Events that the reader had copied already are not lost.
    assert_eq!(&heard[..9], ["2", "3", "4", "5", "6", "7", "8", "9", "10"]);
    assert_eq!(heard.len(), 9 + MAX_RING_EVENTS);
    publish(&hub, MAX_RING_EVENTS + 5);
    let last = 10 + MAX_RING_EVENTS;
    assert_eq!(told(&mut slow)[0], format!("{}..{} expired", last + 1, last + 5));
    assert_eq!(from(&hub, "1")[0], format!("2..{} expired", last + 5));
}

#[test]
fn the_ring_is_bounded_in_bytes_too() {
    let hub = Hub::new();
    let long = Event::SeedStatus {
        name: "main".parse().unwrap(),
        host: "x".repeat(MAX_RING_BYTES / 16),
        port: 80,
        status: "up",
        reason: None,
    };
    for _ in 0..40 {
        hub.publish(&cluster("default"), Sender::Server, &long);
    }
    let ring = hub.0.ring.lock();
    assert!(ring.bytes <= MAX_RING_BYTES);
    assert_eq!(ring.frames.len(), 15);
    assert_eq!(ring.bytes, ring.frames.iter().map(|frame| frame.text.len()).sum::<usize>());
}

#[test]
fn filters_select_by_type_and_cluster() {
    let hub = Hub::new();
    let state = Event::ClusterState {
        kind: meetpoint_proto::ClusterNetwork::Dynamic,
        effective: meetpoint_proto::EffectiveNetwork::Private,
        reason: None,
    };
    hub.publish(&cluster("a"), Sender::Server, &state);
    hub.publish(&cluster("b"), Sender::Server, &leave(1));
    hub.publish(&cluster("a"), Sender::Server, &leave(1));
    let check = |kinds: &[Kind], of: Option<&str>, expect: &[&str]| {
        let filter = Filter { kinds: kinds.iter().copied().collect(), cluster: of.map(cluster) };
        let mut reader = hub.subscribe(Some("0".parse().unwrap()), filter);
        assert_eq!(told(&mut reader), expect, "{kinds:?} {of:?}");
        // The position also advances past events that the filter rejects.
        assert_eq!(envelope(&reader.say(&Event::Ping {}))["seq"], 3);
    };
    check(&[], None, &["1", "2", "3"]);
    check(&[Kind::NodeLeave], None, &["2", "3"]);
    check(&[], Some("a"), &["1", "3"]);
    check(&[Kind::NodeLeave, Kind::NodeClass], Some("a"), &["3"]);
    check(&[Kind::NodeClass], Some("c"), &[]);
}

#[tokio::test]
async fn ping_carries_the_last_delivered_position() {
    let hub = Hub::new();
    publish(&hub, 5);
    let mut reader = hub.subscribe(Some("0".parse().unwrap()), Filter::default());
    let place = |reader: &Subscription| envelope(&reader.say(&Event::Ping {}))["seq"].clone();
    assert_eq!(place(&reader), 0);
    for seq in 1..=5 {
        assert_eq!(reader.next().await.seq, seq);
        assert_eq!(place(&reader), seq);
    }
    publish(&hub, MAX_RING_EVENTS + 1);
    assert!(reader.take());
    assert_eq!(place(&reader), 5, "the gap has not been told yet");
    assert_eq!(envelope(&reader.next().await)["data"]["to"], 6);
    assert_eq!(place(&reader), 6);
}

#[test]
fn a_flood_of_statuses_does_not_push_out_the_rest() {
    let hub = Hub::new();
    let status =
        Event::NodeStatus { node: node(1), owner: None, status: "introduced", peer: None, reason: None };
    publish(&hub, 1);
    for _ in 0..MAX_RING_EVENTS {
        hub.publish(&cluster("default"), Sender::Server, &status);
    }
    publish(&hub, 1);
    let told = from(&hub, "0");
    assert_eq!(told[0], "1");
    assert!(told.len() < MAX_RING_EVENTS / 2, "{}", told.len());
    // Another cluster has a share of its own.
    hub.publish(&cluster("other"), Sender::Server, &status);
    assert_eq!(from(&hub, "0").len(), told.len() + 1);
}

#[test]
fn event_types_round_trip() {
    for &kind in Kind::ALL {
        assert_eq!(kind.as_str().parse(), Ok(kind));
    }
    assert_eq!("node:".parse::<Kind>(), Err(crate::telemetry::events::event::UnknownKind));
}
