//! A fake cluster of any size behind the real server's pages: requests for `/v1` get reproducible answers from here; all others go to
//! the real server.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

/// The time of all fake events. The page's clock is set to a minute later.
pub(super) const NOW_MS: i64 = 1_795_320_000_000;
/// The only token that the fake accepts.
pub(super) const TOKEN: &str = "made-up";
/// Names that would do harm if they became markup, or text that runs.
pub(super) const HOSTILE: [&str; 4] = [
    "<img src=x onerror=\"window.harmed=1\">",
    "</script><script>window.harmed=1</script>",
    "\u{202e}gnp.exe' onclick='window.harmed=1",
    "javascript:window.harmed=1//${window.harmed=1}",
];
/// Timeout for an idle connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Interval of keep-alives on the event stream, as in the real server.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// Entries per page, as the dashboard requests them.
const PAGE_SIZE: usize = 500;
/// Entries of the audit log: more than a page.
const AUDIT_ENTRIES: usize = 620;

/// Stands in for a node that is not in the fake cluster.
static NOBODY: Value = Value::Null;

/// The data of the fake cluster.
pub(super) struct Cluster {
    nodes: Vec<Value>,
    paths: Vec<Value>,
    members: Vec<Value>,
    blocks: Value,
    seeds: Value,
    sessions: Vec<Value>,
    refusals: Vec<Value>,
    pending: Vec<Value>,
    has_addons: bool,
}

fn not_found() -> (u16, Value) {
    (404, json!({ "status": 404, "code": "not_found", "detail": "there is nothing at this path" }))
}

/// A node's id: it only has to look like one.
pub(super) fn id(number: usize) -> String {
    const LETTERS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
    let letter = |at: usize| char::from(LETTERS[(number * 7 + at * 11 + number / (at + 1)) % 32]);
    let mut text: String = (0..48).map(letter).collect();
    let _ = write!(text, "{}", ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"][number / 1000 % 10]);
    for digit in [number / 100 % 10, number / 10 % 10] {
        text.push(char::from(LETTERS[digit]));
    }
    text.push(char::from(LETTERS[number % 10]));
    text
}

impl Cluster {
    /// Creates `count` nodes with some paths each. One in ten is offline.
    pub(super) fn of(count: usize) -> Self {
        let nodes: Vec<Value> = (0..count).map(node).collect();
        let here: Vec<usize> = (0..count).filter(|number| is_here(*number)).collect();
        let steps = [1, 3, 7];
        let paths = here.iter().enumerate().flat_map(|(at, &a)| {
            let here = &here;
            steps.iter().filter_map(move |step| Some((a, *here.get(at + step)?)))
        });
        let paths = paths.enumerate().map(|(at, (a, b))| path(at, a, b)).collect();
        let sessions = (0..count.min(40)).map(session).collect();
        let members = (0..count).map(member).collect();
        // Refused are the registered nodes that are offline, and an unknown one.
        let stranger = json!({ "id": id(count), "name": HOSTILE[0], "refused": refusal() });
        let away = nodes.iter().filter(|node| !node["refused"].is_null());
        let away =
            away.map(|node| json!({ "id": node["id"], "name": node["name"], "refused": node["refused"] }));
        let refusals = if count > 9 { away.chain([stranger]).collect() } else { Vec::new() };
        let waiting = json!({ "id": id(count + 1), "name": HOSTILE[0], "source": "20.0.0.9", "token_label": HOSTILE[2], "last_unix_ms": NOW_MS });
        let pending = if count == 14 { vec![waiting] } else { Vec::new() };
        Self {
            nodes,
            paths,
            members,
            blocks: blocks(&here),
            seeds: seeds(),
            sessions,
            refusals,
            pending,
            has_addons: true,
        }
    }

    /// Answers as a server that was built without add-ons.
    pub(super) fn without_addons(self) -> Self {
        Self { has_addons: false, ..self }
    }

    fn answer(&self, path: &str, query: &str) -> (u16, Value) {
        let after = query.split('&').find_map(|part| part.strip_prefix("after=")?.parse().ok()).unwrap_or(0);
        let page = |list: &[Value]| {
            let end = list.len().min(after + PAGE_SIZE);
            let next = (end < list.len()).then(|| end.to_string());
            json!({ "items": list[after.min(end)..end], "next": next })
        };
        let cluster =
            json!({ "name": "default", "foreign": false, "type": "DYNAMIC", "effective": "PUBLIC" });
        let warning =
            json!({ "code": "open_join", "message": "nodes join without a token, because of --open-join" });
        let words: Vec<&str> = path.trim_start_matches("/v1/").split('/').collect();
        let found = match words[..] {
            ["clusters", _, "blocks" | "logs" | "mailboxes" | "publications" | "publishers", ..]
                if !self.has_addons =>
            {
                return not_found();
            }
            ["status"] => {
                json!({ "version": "0.1.0", "effective": "PUBLIC", "warnings": [warning], "clusters": [{ "name": "default", "nodes_present": 100_000 }], "now_unix_ms": NOW_MS + 60_000 })
            }
            ["sites"] => sites(),
            ["history"] => history(query),
            ["api-tokens"] => json!({ "items": [], "caller": "admin" }),
            ["clusters", "default", "publications"] => publications(),
            ["clusters", "default", "publishers"] => publishers(),
            ["clusters", "default", "pending"] => page(&self.pending),
            ["clusters", "default", "logs"] => page(&logs()),
            ["clusters", "default", "logs", "orders"] => logs()[0].clone(),
            ["clusters", "default", "logs", "orders", "groups", "billing", "dead-letters"] => {
                page(&dead_letters())
            }
            ["clusters", "default", "mailboxes"] => page(&mailboxes()),
            ["audit"] => audit(after),
            ["clusters", "default", "join-tokens"] => page(&tokens()),
            ["clusters", "default", "revocations"] => {
                page(&[json!({ "id": id(2000), "name": HOSTILE[1], "revoked_unix_ms": NOW_MS })])
            }
            ["clusters"] => json!({ "items": [cluster] }),
            ["clusters", "default", "nodes"] => page(&self.search(query)),
            ["clusters", "default", "paths"] => page(&self.paths),
            ["clusters", "default", "members"] => page(&self.members),
            ["clusters", "default", "blocks"] => self.blocks.clone(),
            ["clusters", "default", "seeds"] => self.seeds.clone(),
            ["clusters", "default", "refusals"] => page(&self.refusals),
            ["clusters", "default", "rules"] => json!({ "rules": [] }),
            ["clusters", "default", "issuers"] => page(&[
                json!({ "name": "backend", "issuer": HOSTILE[0], "audience": HOSTILE[1], "keys": [{ "algorithm": "EdDSA" }] }),
            ]),
            ["clusters", "default", "lockouts"] => {
                page(&[json!({ "owner": HOSTILE[0], "since_unix_ms": NOW_MS })])
            }
            ["relay", list @ ("endpoints" | "refusals" | "usage" | "quotas")] => relay_list(list),
            ["relay", "sessions"] => {
                json!({ "items": self.sessions, "missing": [{ "relay": "seed:second", "cluster": "default", "reason": "silent" }] })
            }
            ["clusters", "default", "nodes", id] => self.node(id).clone(),
            ["clusters", "default", "paths", a, b] => self.between(a, b),
            _ => return not_found(),
        };
        (200, found)
    }

    fn search(&self, query: &str) -> Vec<Value> {
        let text = query.split('&').find_map(|part| part.strip_prefix("search="));
        self.nodes.iter().filter(|node| text.is_none_or(|text| node["name"] == text)).cloned().collect()
    }

    fn node(&self, id: &str) -> &Value {
        self.nodes.iter().find(|node| node["id"] == *id).unwrap_or(&NOBODY)
    }

    fn between(&self, a: &str, b: &str) -> Value {
        let [a, b] = [a, b].map(|id| self.node(id));
        let side = |node: &Value| json!({ "id": node["id"], "name": node["name"], "present": true, "class": node["class"], "mapping": "endpoint-independent", "filtering": "address-dependent" });
        let said = |node: &Value| json!({ "id": node["id"], "class": node["class"], "mapping": null, "filtering": null, "offered": ["host", "srflx"], "said": "direct" });
        let text = format!(
            "{}: a port-restricted NAT; {}: a full-cone NAT; they met directly 90 s ago, after 84 ms",
            a["name"], b["name"]
        );
        json!({ "text": text, "nodes": [side(a), side(b)],
            "introductions": [{ "ago_ms": 90_000, "outcome": "direct", "elapsed_ms": 84, "sides": [said(a), said(b)] }] })
    }

    /// The events that a subscriber gets, once, when it connects.
    fn events(&self) -> String {
        let mut text = String::new();
        let mut tell = |seq: usize, kind: &str, data: &Value, cluster: &Value| {
            let envelope = json!({ "id": format!("{:016x}-{seq}", 1), "seq": seq, "type": kind, "data": data, "timestamp": NOW_MS + 59_000, "sender": "server", "cluster": cluster });
            let _ = write!(text, "id: 0-{seq}\nevent: {kind}\ndata: {envelope}\n\n");
        };
        tell(0, "system:ping", &json!({}), &Value::Null);
        for (at, node) in self.nodes.iter().take(5).enumerate() {
            let judged = json!({ "node": node["id"], "class": node["class"].as_str().unwrap_or("Private"), "evidence": "observed", "observed": null, "relayed": false, "reachability": node["reachability"], "rule": "x" });
            tell(at + 1, "node:class", &judged, &json!("default"));
        }
        if let Some(path) = self.paths.first() {
            let change = json!({ "nodes": [path["a"], path["b"]], "path": path["path"], "rtt_ms": path["rtt_ms"], "elapsed_ms": 84 });
            tell(6, "path:change", &change, &json!("default"));
        }
        text
    }
}

const fn is_here(number: usize) -> bool {
    number % 10 != 9
}

fn name(number: usize) -> String {
    HOSTILE.get(number).map_or_else(|| format!("node-{number:04}"), |name| (*name).to_owned())
}

fn node(number: usize) -> Value {
    let classes =
        ["PublicOpen", "PublicReachable", "PublicUndefined", "Private", "Private", "Loopback", "Unreachable"];
    let reachability =
        ["public", "public", "hole_punching", "hole_punching", "private_only", "private_only", "relay_only"];
    let addr = format!("20.{}.{}.{}", number / 62_500, number / 250 % 250, number % 250 + 1);
    let presence = is_here(number).then(|| {
        json!({ "session": format!("s{number:025}"), "source": format!("{addr}:51234"), "observed": [format!("{addr}:40001")],
            "mapping": "endpoint-independent", "filtering": "address-dependent", "nat_lifetime_s": 120, "double_nat": false,
            "nat_depth": { "at_most": number % 3 + 1, "proven": number.is_multiple_of(2) }, "udp_blocked": false, "rtt_ms": (number * 37 % 800) as f64 / 10.0, "since_unix_ms": NOW_MS - (number as i64 * 61_000),
            "offers": offers(number) })
    });
    json!({ "id": id(number), "name": name(number), "ephemeral": false, "declared": null, "class": classes[number % classes.len()],
        "reachability": is_here(number).then_some(reachability[number % classes.len()]),
        "evidence": "observed", "observed": format!("{addr}:40001"), "system": "linux", "version": HOSTILE[number % 4], "capabilities": ["rendezvous", HOSTILE[0]],
        "datacenter": HOSTILE[1], "rack": null, "metadata": { "role": HOSTILE[2], (HOSTILE[3]): "x" },
        "session_expires_unix_ms": NOW_MS, "first_seen_unix_ms": NOW_MS - 86_400_000, "last_seen_unix_ms": NOW_MS - 300_000, "presence": presence, "refused": (!is_here(number)).then(refusal) })
}

/// The reason for a node's refusal, in the server's format.
fn refusal() -> Value {
    json!({ "code": "bad_token", "reason": "the join token has expired", "remedy": "make another one with `meetpoint tokens create`",
        "source": "20.0.0.7", "since_unix_ms": NOW_MS - 86_400_000, "last_unix_ms": NOW_MS - 60_000 })
}

/// A node's offers: none, one or thirty, in turn. Every third offer is in use.
fn offers(number: usize) -> Vec<Value> {
    let offer = |at: usize| {
        let name = if at == 0 { HOSTILE[number % 4].to_owned() } else { format!("offer-{at:02}") };
        let users =
            if at.is_multiple_of(3) { vec![self::name(0), self::name(4), "gone".to_owned()] } else { vec![] };
        json!({ "name": name, "used_by": users })
    };
    (0..[0, 1, 30][number % 3]).map(offer).collect()
}

/// A node's state as a member: one in ten is dead, and the others are on two sides of a partition.
fn member(number: usize) -> Value {
    let (state, reported_by, side) = match number % 10 {
        9 => ("dead", 12, None),
        4 => ("suspect", 7, Some(1)),
        5 => ("parted", 8, Some(2)),
        _ => ("alive", 11, Some(1)),
    };
    let services = match number % 3 {
        0 => json!([{ "name": "search", "in_flight": 3, "limit": 100, "per_second": 250, "took_ms": 8.4 }]),
        _ => json!([]),
    };
    json!({
        "id": id(number), "name": name(number), "state": state, "reported_by": reported_by, "reporters": 12, "side": side,
        "services": services, "sessions": number * 7, "sessions_moved": number, "link_score": 97
    })
}

/// The block statistics: empty for a single node, otherwise with one page of under-replicated blocks.
fn blocks(here: &[usize]) -> Value {
    if here.len() < 2 {
        return json!({ "activeNodes": here.len(), "regionDistribution": {}, "totalBlocks": 0, "averageRedundancy": 0.0, "nodes": [], "items": [], "next": null });
    }
    let holding = |&at: &usize| json!({ "nodeId": id(at), "name": name(at), "blocks": 12_000 - at });
    let rare = |at: usize| {
        let id = HOSTILE.get(at).map_or_else(|| format!("films/{at}"), |name| (*name).to_owned());
        json!({ "blockId": id, "activeHolders": at % 3, "redundancy": 3 })
    };
    let (nodes, rare): (Vec<Value>, Vec<Value>) =
        (here.iter().map(holding).collect(), (0..100).map(rare).collect());
    json!({ "activeNodes": here.len(), "regionDistribution": {}, "totalBlocks": 24_000, "averageRedundancy": 2.75, "nodes": nodes, "items": rare, "next": "films/99" })
}

fn path(at: usize, a: usize, b: usize) -> Value {
    let kind = match at % 9 {
        4 | 7 => "relay",
        8 => "none",
        _ => "direct",
    };
    // From half a millisecond to a third of a second, many of them short.
    let rtt = (kind != "none").then(|| ((at * 29 % 97) as f64 / 97.0).powi(3) * 300.0 + 0.5);
    json!({ "a": id(a), "b": id(b), "path": kind, "rtt_ms": rtt, "elapsed_ms": 84, "said_unix_ms": NOW_MS - 90_000 })
}

fn session(number: usize) -> Value {
    let traffic = |factor: usize| json!({ "packets": number * factor, "bytes": number * factor * 1_137 });
    json!({ "id": number.to_string(), "user": HOSTILE.get(number).map_or_else(|| format!("user-{number}"), |name| (*name).to_owned()),
        "client": format!("20.0.0.{}:40001", number + 1), "relay": "seed:main", "transport": "udp", "relayed": ["203.0.113.10:50001"], "lifetime_left_s": 540,
        "to_peer": traffic(811), "to_client": traffic(797) })
}

fn seeds() -> Value {
    let seed = |name: &str, host: &str, status: &str, reason: Value| {
        json!({ "name": name, "host": host, "port": 8080, "public": true, "origin": "operator", "approved": true, "network_type": "PUBLIC",
            "draining": name == "second", "public_key": null, "status": status, "reason": reason, "hint": "is it running?", "verified_unix_ms": NOW_MS - 30_000, "created_unix_ms": NOW_MS })
    };
    json!({ "items": [
        seed("main", "203.0.113.10", "up", Value::Null), seed("second", "2001:db8::1", "down", json!("seed_unreachable")),
        seed("third", "rendezvous.example.org", "refused", json!(HOSTILE[0])),
    ] })
}

fn sites() -> Value {
    let site = |id: &str, name: &str, role: &str, state: &str| {
        json!({ "id": id, "name": name, "cluster": (role == "seed").then_some("default"), "role": role, "version": "0.1.0", "region": "eu",
            "state": state, "link_rtt_ms": 12.0, "node_rtt_ms": 24.0, "nodes": 7, "allocations": 40, "capacity": 500,
            "relayed_bytes": 5_000_000, "disk_free_bytes": 2_000_000_000, "lag": 3 })
    };
    json!({ "items": [
        site("server:1", "first", "leader", "open"), { "id": "server:2", "name": HOSTILE[0], "role": "edge", "state": "down" },
        site("seed:main", "main", "seed", "full"), site("seed:second", "second", "seed", "draining"),
    ] })
}

/// A history with one more node at each step.
fn history(query: &str) -> Value {
    let (steps, step_ms) = if query == "range=day" { (144, 600_000) } else { (60, 60_000) };
    let point = |at: i64| {
        json!({ "unix_ms": NOW_MS - (steps - at) * step_ms, "nodes": at, "joins_per_minute": at % 7,
            "direct_share": (at > 5).then_some(0.9), "relayed_bytes_per_second": at * 1000 })
    };
    json!({ "items": (1..=steps).map(point).collect::<Vec<_>>() })
}

fn tokens() -> Vec<Value> {
    let token = |(at, state): (usize, &str)| {
        json!({ "id": id(at)[..16], "label": name(at + 2), "scope": "node", "name_pattern": (at == 1).then_some("web-*"), "state": state,
            "kind": "plain", "uses": at, "max_uses": (at > 0).then_some(10), "created_unix_ms": NOW_MS, "expires_unix_ms": (at > 0).then_some(NOW_MS) })
    };
    ["active", "used_up", "expired", "revoked"].into_iter().enumerate().map(token).collect()
}

fn publications() -> Value {
    let items = [
        json!({ "address": "photos.example.org", "url": "https://photos.example.org", "node": id(4), "name": name(4), "offer": "web", "mode": "https",
            "password": true, "online": true, "connections": 12, "certificate_expires_unix_ms": NOW_MS }),
        json!({ "address": "2222", "url": HOSTILE[3], "node": id(0), "name": name(0), "offer": HOSTILE[1], "mode": "tcp", "online": false,
            "away_since_unix_ms": NOW_MS, "connections": 0, "certificate_error": HOSTILE[0] }),
    ];
    json!({ "domain": "example.org", "ports": "2222-2230", "https": true, "items": items })
}

fn publishers() -> Value {
    json!({ "items": [
        { "publisher": id(4), "name": name(4), "addresses": ["photos", "*.example.com"], "max_addresses": 10, "max_connections": 4096 },
        { "publisher": "token:aaaaaaaaaaaaaaaa", "name": HOSTILE[0], "addresses": [], "max_addresses": 10, "max_connections": 4096 },
    ] })
}

/// Logs from a copy that no majority confirms.
fn logs() -> [Value; 2] {
    let groups = json!([
        { "name": "billing", "behind": 12, "aside": 4, "missed": 0, "readers": 3, "held": 3, "held_longest_ms": 2_000, "max_failures": 5 },
        { "name": HOSTILE[0], "behind": 48_000, "aside": 0, "missed": 170, "readers": 0, "held": 0, "held_longest_ms": 0, "max_failures": 5 },
    ]);
    let log = |name: &str, entries: u64, settings: Value, groups: Value| {
        json!({ "name": name, "created_unix_ms": NOW_MS, "settings": settings, "last": entries + 170, "entries": entries,
            "bytes": entries * 132, "groups": groups, "age_ms": 95_000 })
    };
    [
        log("orders", 1_250_000, json!({ "max_age_ms": 604_800_000, "max_bytes": 2_000_000_000 }), groups),
        log(HOSTILE[1], 310, json!({ "compacted": true }), json!([])),
    ]
}

fn dead_letters() -> Vec<Value> {
    (17..)
        .zip(HOSTILE)
        .map(|(number, reason)| json!({ "number": number, "failures": 5, "reason": reason }))
        .collect()
}

fn mailboxes() -> [Value; 2] {
    [(name(9), "invoice"), (name(2), HOSTILE[0])].map(|(member, name)| {
        json!({ "member": member, "name": name, "messages": 42, "bytes": 8_400, "oldest_unix_ms": NOW_MS - 600_000, "expired": 1 })
    })
}

/// A page of an audit log of [`AUDIT_ENTRIES`].
fn audit(after: usize) -> Value {
    let entry = |seq: usize| {
        json!({ "seq": seq, "at_unix_ms": NOW_MS, "actor": "admin", "source": "20.0.0.7", "action": "node.remove",
            "target": format!("default/{}", id(seq)), "detail": { "name": name(AUDIT_ENTRIES - seq) }, "hash": seq.to_string() })
    };
    let items: Vec<Value> = (after + 1..=AUDIT_ENTRIES).take(PAGE_SIZE).map(entry).collect();
    json!({ "items": items, "next": null, "dropped": null, "last": AUDIT_ENTRIES })
}

/// Serves an empty page without a policy until the test ends, and returns its address.
pub(super) fn serve_blank_page() -> SocketAddr {
    listen(|mut stream| {
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        lines.take_while(|line| !line.is_empty()).for_each(drop);
        stream.write_all(
            b"HTTP/1.1 200 OK\r\ncontent-type: text/html\r\nconnection: close\r\n\r\n<title>blank</title>",
        )
    })
}

/// Serves the fake cluster until the test ends, and returns its address.
pub(super) fn serve(cluster: Cluster, real: SocketAddr) -> SocketAddr {
    let cluster: &'static Cluster = Box::leak(Box::new(cluster));
    listen(move |stream| answer(stream, cluster, real))
}

fn listen(answer: impl Fn(TcpStream) -> io::Result<()> + Copy + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let addr = listener.local_addr().expect("an address");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // The browser may go away at any time.
            thread::spawn(move || drop(answer(stream)));
        }
    });
    addr
}

fn answer(mut stream: TcpStream, cluster: &Cluster, real: SocketAddr) -> io::Result<()> {
    stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
    let mut reader = BufReader::new(stream.try_clone()?);
    let mut request = String::new();
    reader.read_line(&mut request)?;
    let mut headers = BTreeMap::new();
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? <= 2 {
            break;
        }
        if let Some((name, value)) = line.split_once(':') {
            headers.insert(name.to_lowercase(), value.trim().to_owned());
        }
    }
    let target = request.split_whitespace().nth(1).unwrap_or("/");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    if !path.starts_with("/v1/") {
        return pass_on(&mut stream, real, target);
    }
    let is_known = headers.get("authorization").is_some_and(|value| *value == format!("Bearer {TOKEN}"));
    if is_known && path == "/v1/events" {
        let head = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nconnection: close\r\n\r\n";
        stream.write_all(format!("{head}{}", cluster.events()).as_bytes())?;
        // Sends keep-alives until the page disconnects: it gives up a stream that is silent for longer.
        stream.set_read_timeout(Some(PING_INTERVAL))?;
        while reader.read(&mut [0]).is_err() {
            stream.write_all(b": ping\n\n")?;
        }
        return Ok(());
    }
    let (status, body) = if is_known || path == "/v1/status" {
        cluster.answer(path, query)
    } else {
        (401, json!({ "status": 401, "code": "unauthorized", "detail": "the token is not known" }))
    };
    let body = body.to_string();
    let head = format!(
        "HTTP/1.1 {status} X\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all((head + &body).as_bytes())
}

fn pass_on(stream: &mut TcpStream, real: SocketAddr, target: &str) -> io::Result<()> {
    let mut server = TcpStream::connect(real)?;
    server.write_all(
        format!("GET {target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").as_bytes(),
    )?;
    io::copy(&mut server, stream).map(drop)
}

/// The lists on the Relay page, apart from the allocations.
fn relay_list(name: &str) -> Value {
    let item = match name {
        "endpoints" => json!({
            "relay": "server", "cluster": null, "ports": "49152-65535", "ports_setting": "--relay-ports",
            "urls": ["stun:203.0.113.10:3478", "turn:203.0.113.10:3478?transport=udp", "turns:turn.example.org:443?transport=tcp"],
            "withheld": [],
            "certificate": { "issuer": HOSTILE[0], "self_signed": false, "matches_urls": true, "expires_unix_ms": NOW_MS + 5_000_000_000 },
        }),
        "refusals" => json!({
            "reason": "denied_peer", "message": "peer rejected (403): its address is on the deny list",
            "setting": "--relay-deny-peer", "relay": "server", "user": HOSTILE[1], "account": null,
            "client": "20.0.0.7:40001", "peer": "10.0.0.5:10000", "count": 12, "last_unix_ms": NOW_MS - 120_000,
        }),
        "usage" => {
            json!({ "day": "2027-01-01", "user": HOSTILE[0], "bytes_to_peer": 4_000_000, "bytes_to_client": 2_000_000 })
        }
        _ => json!({ "user": "*", "bytes_per_day": 5_000_000_000_u64 }),
    };
    json!({ "items": [item], "next": null, "totals": { "denied_peer": 12 }, "missing": [] })
}
