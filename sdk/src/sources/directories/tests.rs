//! Against small directories on loopback, which answer as the documentation of Consul and etcd says.

use std::collections::BTreeMap;

use meetpoint_test_support::binary::STEP_TIMEOUT;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::*;
use crate::network::egress::Egress;
use crate::sources::{SeedChange, Sources};

/// Answers each request by `answer`, from its first line, with its token behind it if there is one, and its body. Gives the URL.
async fn serve(answer: impl Fn(&str, &str) -> (u16, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut tcp, _)) = listener.accept().await {
            let mut request = String::new();
            let (head, body) = loop {
                let mut bytes = [0; 4096];
                let len = tcp.read(&mut bytes).await.unwrap();
                request.push_str(std::str::from_utf8(&bytes[..len]).unwrap());
                let Some((head, body)) = request.split_once("\r\n\r\n") else { continue };
                let len = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
                if body.len() >= len.parse().unwrap() {
                    break (head, body);
                }
            };
            let token = head.lines().find_map(|line| line.strip_prefix("Authorization: "));
            let line = [head.lines().next().unwrap()].into_iter().chain(token).collect::<Vec<_>>().join(" ");
            let (status, body) = answer(&line, body);
            let head = format!("HTTP/1.0 {status} X\r\nContent-Length: {}\r\n\r\n", body.len());
            tcp.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        }
    });
    url
}

/// The first servers that a source tells of.
async fn found(source: impl SeedSource + 'static, count: usize) -> Vec<String> {
    let mut sources = Sources::start(&[Arc::new(source)], &Arc::new(Egress::default()));
    let mut all = Vec::new();
    while all.len() < count {
        let event = timeout(STEP_TIMEOUT, sources.next()).await.expect("in time").expect("a server");
        match event.change {
            SeedChange::Found { seed, .. } => all.push(seed.address),
            SeedChange::Withdrawn { address } => panic!("{address} is withdrawn"),
        }
    }
    all
}

/// A seed's entry is where the seed is, also after it has come back at another address, and IPv6 addresses are as Consul has
/// them. Entries that others have made, by whatever rules, are found too.
#[tokio::test]
async fn consul_lists_registered_seeds() {
    let known: Mutex<BTreeMap<String, Value>> = Mutex::new(BTreeMap::from([
        ("_nomad-task-1".to_owned(), json!({ "ID": "_nomad-task-1", "Address": "", "Port": 8080 })),
        ("old".to_owned(), json!({ "ID": "old", "Address": "[fd00::3]", "Port": 4369 })),
    ]));
    let url = serve(move |line, body| {
        let mut known = known.lock();
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["PUT", "/v1/agent/service/register", _] => {
                let entry: Value = serde_json::from_str(body).unwrap();
                assert_eq!(entry["Check"]["TTL"], "60s");
                known.insert(entry["ID"].as_str().unwrap().to_owned(), entry);
                (200, String::new())
            }
            ["PUT", path, _] => {
                let id = path.strip_prefix("/v1/agent/check/pass/service:").unwrap();
                if known.contains_key(id) { (200, String::new()) } else { (404, "Unknown check".to_owned()) }
            }
            ["GET", path, _] if path.starts_with("/v1/agent/service/") => {
                let entry = known.get(path.strip_prefix("/v1/agent/service/").unwrap());
                let service = |entry: &Value| {
                    let [id, name, address, port] =
                        ["ID", "Name", "Address", "Port"].map(|part| &entry[part]);
                    json!({ "ID": id, "Service": name, "Address": address, "Port": port }).to_string()
                };
                entry.map_or((404, "unknown service ID".to_owned()), |entry| (200, service(entry)))
            }
            ["GET", "/v1/health/service/meetpoint?passing=true", _] => {
                let listed = known.values().map(|entry| {
                    json!({
                        "Node": { "Node": "foobar", "Address": "10.1.10.12" },
                        "Service": { "ID": entry["ID"], "Service": entry["Name"], "Address": entry["Address"], "Port": entry["Port"] },
                        "Checks": [{ "Status": "passing" }],
                    })
                });
                (200, Value::from_iter(listed).to_string())
            }
            _ => panic!("{line}"),
        }
    });
    let url = url.await;
    let others = ["nomad-task-1@10.1.10.12:8080", "old@[fd00::3]:4369"];
    for own in ["seed1@10.1.10.13:4369", "seed1@10.1.10.14:4369", "seed1@[fd00::14]:4369"] {
        let entered = Consul::new(&url).unwrap().enter(own).unwrap();
        let all = [&others[..], &[own]].concat();
        assert_eq!(found(entered, 3).await, all);
        assert_eq!(found(Consul::new(&url).unwrap(), 3).await, all);
    }
}

/// With authentication etcd wants a token. It ends after a while without use, or if it is a signed one, whenever any user is changed.
#[tokio::test]
async fn etcd_is_shown_a_token() {
    for (status, reason) in
        [(401, "etcdserver: invalid auth token"), (500, "auth: revision in header is old")]
    {
        let granted = Mutex::new(0);
        let url = serve(move |line, body| {
            let mut granted = granted.lock();
            let path = line.split(' ').nth(1).unwrap();
            let token = line.rsplit(' ').next().unwrap();
            let answer = match path {
                "/v3/auth/authenticate" if body == r#"{"name":"alice","password":"a phrase"}"# => {
                    *granted += 1;
                    json!({ "header": {}, "token": format!("token.{granted}") })
                }
                // Each token is good for one question.
                "/v3/kv/range" if token == format!("token.{granted}") => {
                    *granted += 1;
                    json!({ "kvs": [{ "value": encode(&format!("seed{granted}@10.1.10.13:4369")) }] })
                }
                _ => return (status, reason.to_owned()),
            };
            (200, answer.to_string())
        });
        let etcd = Etcd::new(&url.await).unwrap().user("alice", "a phrase");
        for expected in ["seed2@10.1.10.13:4369", "seed4@10.1.10.13:4369"] {
            assert_eq!(found(etcd.clone(), 1).await, [expected]);
        }
    }
}

#[tokio::test]
async fn etcd_lists_registered_seeds() {
    let known: Mutex<BTreeMap<String, Value>> = Mutex::default();
    let url = serve(move |line, body| {
        let mut known = known.lock();
        let body: Value = serde_json::from_str(body).unwrap();
        let text = |name: &str| {
            String::from_utf8(BASE64.decode(body[name].as_str().unwrap().as_bytes()).unwrap()).unwrap()
        };
        let answer = match line.split(' ').nth(1).unwrap() {
            "/v3/lease/grant" => json!({ "header": {}, "ID": "7587862094172582659", "TTL": "60" }),
            "/v3/kv/put" => {
                assert_eq!(body["lease"], "7587862094172582659");
                known.insert(text("key"), body["value"].clone());
                json!({ "header": { "revision": "2" } })
            }
            "/v3/kv/range" => {
                let found: Vec<Value> = known
                    .range(text("key")..text("range_end"))
                    .map(|(key, value)| json!({ "key": encode(key), "value": value, "version": "1" }))
                    .collect();
                json!({ "header": {}, "kvs": found, "count": found.len().to_string() })
            }
            _ => panic!("{line}"),
        };
        (200, answer.to_string())
    });
    let url = url.await;
    for own in ["seed1@10.1.10.13:4369", "seed1@[fd00::14]:4369"] {
        let entered = Etcd::new(&url).unwrap().enter(own).unwrap();
        assert_eq!(found(entered, 1).await, [own]);
        assert_eq!(found(Etcd::new(&url).unwrap(), 1).await, [own]);
    }
}
