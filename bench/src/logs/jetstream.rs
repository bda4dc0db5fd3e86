//! Three NATS servers on this machine, and clients of a JetStream stream with three replicas in files.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_lab::Process;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::SERVERS;
use crate::nats::Client;
use crate::{BenchError, run_command};

/// The first release with `sync_interval`.
const OLDEST_VERSION: [u32; 2] = [2, 10];
/// Timeout for the servers to elect their leaders, and for an acknowledgement.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
const ACK_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a request of the API, which nobody answers while there is no leader.
const API_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The messages of one pull request. Two requests are open at a time.
const PULL_BATCH: u64 = 8_192;

/// The version of the server's program. Fails if it is missing or too old.
pub(super) fn version(program: &Path) -> Result<String, BenchError> {
    let refuse = |why: String| {
        BenchError::Unexpected(format!(
            "{why}\nThe comparison needs NATS 2.10 or newer for `sync_interval`, for example Debian 13's package nats-server: \
             name it with --nats PROGRAM, or leave it out with --only meetpoint"
        ))
    };
    let text =
        run_command(Command::new(program).arg("--version")).map_err(|error| refuse(error.to_string()))?;
    let version = text.trim_start_matches("nats-server: v");
    let numbers = version.split('.').map_while(|part| part.parse::<u32>().ok());
    if numbers.lt(OLDEST_VERSION) {
        return Err(refuse(format!("{} is {text}", program.display())));
    }
    Ok(version.to_owned())
}

pub(super) struct Servers {
    processes: Vec<Process>,
    /// For clients. A server's name is its port.
    ports: Vec<u16>,
}

impl Servers {
    pub(super) async fn start(program: &Path, folder: &Path, is_synced: bool) -> Result<Self, BenchError> {
        let mut ports = free_ports(2 * SERVERS).map_err(BenchError::io("ports for NATS"))?;
        let route_ports = ports.split_off(SERVERS);
        let routes: Vec<String> = route_ports.iter().map(|port| format!("nats://127.0.0.1:{port}")).collect();
        let mut processes = Vec::new();
        for (port, route_port) in ports.iter().zip(route_ports) {
            let mut config = json!({
                "server_name": format!("port{port}"),
                "listen": format!("127.0.0.1:{port}"),
                "jetstream": { "store_dir": folder.join(port.to_string()) },
                "cluster": { "name": "bench", "listen": format!("127.0.0.1:{route_port}"), "routes": routes },
            });
            if is_synced {
                config["jetstream"]["sync_interval"] = "always".into();
            }
            let file = folder.join(format!("{port}.conf"));
            std::fs::write(&file, format!("{config:#}"))
                .map_err(BenchError::io("the configuration of NATS"))?;
            processes.push(Process::spawn("NATS", Command::new(program).arg("-c").arg(file))?);
            // Servers that start at the same moment can miss each other's state, and then place no stream.
            Client::connect(*port).await?;
        }
        for port in &ports {
            api(&Client::connect(*port).await?, "INFO", &Value::Null).await?;
        }
        Ok(Self { processes, ports })
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(Process::id).collect()
    }

    /// The stream's only subject is its name.
    pub(super) async fn connect(&self, server: usize, stream: &str) -> Result<Connection, BenchError> {
        let client = Client::connect(self.ports[server]).await?;
        let config =
            json!({ "name": stream, "subjects": [stream], "storage": "file", "num_replicas": SERVERS });
        api(&client, &format!("STREAM.CREATE.{stream}"), &config).await?;
        Ok(Connection { client, stream: stream.to_owned() })
    }
}

fn free_ports(count: usize) -> std::io::Result<Vec<u16>> {
    let listeners = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

/// Calls the JetStream API, and repeats that while the servers are not ready.
async fn api(client: &Client, call: &str, body: &Value) -> Result<Value, BenchError> {
    let (subject, deadline) = (format!("$JS.API.{call}"), Instant::now() + ELECTION_TIMEOUT);
    let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
    loop {
        let answer = timeout(API_TIMEOUT, client.request(&subject, &body)).await.ok().transpose()?;
        let answer: Value =
            answer.and_then(|answer| serde_json::from_slice(&answer).ok()).unwrap_or_default();
        if answer.is_object() && answer["error"].is_null() {
            return Ok(answer);
        }
        if Instant::now() > deadline {
            return Err(BenchError::Unexpected(format!("NATS answers {subject} with {answer}")));
        }
        sleep(RETRY_INTERVAL).await;
    }
}

pub(super) struct Connection {
    client: Client,
    stream: String,
}

impl Connection {
    /// Sends a message at once. The future ends with its acknowledgement.
    pub(super) fn publish(&self, payload: &Bytes) -> impl Future<Output = Result<(), BenchError>> + use<> {
        let answer = timeout(ACK_TIMEOUT, self.client.request(&self.stream, payload));
        async move {
            let answer = answer
                .await
                .map_err(|_| BenchError::Unexpected("NATS does not acknowledge a message".to_owned()))??;
            if answer.starts_with(br#"{"stream":"#) {
                return Ok(());
            }
            Err(BenchError::Unexpected(format!(
                "NATS refuses a message: {}",
                String::from_utf8_lossy(&answer)
            )))
        }
    }

    pub(super) async fn length(&self) -> Result<u64, BenchError> {
        let info = api(&self.client, &format!("STREAM.INFO.{}", self.stream), &Value::Null).await?;
        Ok(info["state"]["messages"].as_u64().unwrap_or_default())
    }

    /// Reads as the ordered consumers of NATS's own clients do: in memory, with one replica, without acknowledgements. The reader
    /// connects to the server that has the consumer.
    pub(super) async fn read(&self, entries: u64) -> Result<(), BenchError> {
        let stream = &self.stream;
        let config =
            json!({ "name": "reader", "ack_policy": "none", "num_replicas": 1, "mem_storage": true });
        let create = json!({ "stream_name": stream, "config": config });
        let consumer = api(&self.client, &format!("CONSUMER.CREATE.{stream}.reader"), &create).await?;
        let port =
            consumer["cluster"]["leader"].as_str().and_then(|name| name.strip_prefix("port")?.parse().ok());
        let port =
            port.ok_or_else(|| BenchError::Unexpected(format!("no server has the consumer: {consumer}")))?;
        let (client, pull) =
            (Client::connect(port).await?, format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.reader"));
        let (mut received, mut asked) = (client.count_all("pulled"), 0);
        loop {
            let count = *received.borrow_and_update();
            if count >= entries {
                return Ok(());
            }
            while asked < entries && asked <= count + PULL_BATCH {
                client.publish(&pull, "pulled", json!({ "batch": PULL_BATCH }).to_string().as_bytes());
                asked += PULL_BATCH;
            }
            if !matches!(timeout(ACK_TIMEOUT, received.changed()).await, Ok(Ok(()))) {
                return Err(BenchError::Unexpected(format!("NATS sends nothing after {count} messages")));
            }
        }
    }
}
