//! A server as a separate process.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use meetpoint_io::http::{Request, exchange_blocking};
use meetpoint_lab::Process;
pub(crate) use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::binary::{self, send_signal};
use meetpoint_test_support::poll::poll;
use nix::sys::signal::Signal;
use serde_json::Value;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Row, SqliteConnection};

use crate::common::election::ElectionTimeout;

pub(crate) fn meetpoint() -> Command {
    Command::new(env!("CARGO_BIN_EXE_meetpoint"))
}

pub(crate) fn run(args: &[&str]) -> Output {
    meetpoint().args(args).output().expect("it runs")
}

/// A running server.
pub(crate) struct Server {
    pub(crate) process: Process,
    pub(crate) http: SocketAddr,
    pub(crate) raft: Option<SocketAddr>,
    pub(crate) stun: SocketAddr,
    pub(crate) stun_tls: SocketAddr,
    /// Empty for a replicated server, which prints it only after joining.
    pub(crate) fingerprint: String,
    pub(crate) data: PathBuf,
}

impl Server {
    /// Starts a server on loopback. Port 0 picks a free one.
    pub(crate) fn start(data: &Path, port: u16) -> Self {
        Self::start_with(data, port, &[])
    }

    /// Starts a server on loopback with additional flags.
    pub(crate) fn start_with(data: &Path, port: u16, flags: &[&str]) -> Self {
        let addr = format!("127.0.0.1:{port}");
        let listen = ["--http", &addr, "--stun", "127.0.0.1:0", "--stun-alt-port", "0"];
        let relay = ["--stun-threads", "1", "--relay-ip", "127.0.0.1"];
        let is_replicated = flags.contains(&"--raft-addr");
        // All writers are one caller to the rate limit. Replicated servers read it from their file.
        let limit: &[&str] = if is_replicated { &[] } else { &["--limit-rest", "4000000000/1s"] };
        let args = [&listen[..], &relay, limit, flags].concat();
        let command = ElectionTimeout::Long.apply(meetpoint());
        let binary::Server { mut process, http, data } = binary::Server::start(command, data, &args);
        let mut line = |what: &'static str| {
            let of = |line: &str| line.strip_prefix(what).map(str::to_owned);
            process.expect_line(what, STEP_TIMEOUT, of).unwrap_or_else(|error| panic!("{error}"))
        };
        let raft = is_replicated.then(|| line("listening raft ").parse().expect("an address"));
        // The second port is for NAT behavior discovery.
        let stun = line("listening stun ").replace(" port ", ":");
        let stun = stun.split(' ').next().expect("a word").parse().expect("an address");
        let stun_tls = line("listening stun-tls ").parse().expect("an address");
        let fingerprint = if is_replicated { String::new() } else { line("fingerprint ") };
        Self { process, http, raft, stun, stun_tls, fingerprint, data }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        send_signal(self.process.id(), signal);
    }

    /// The lines of its log that contain `part`.
    pub(crate) fn log(&self, part: &str) -> Vec<String> {
        let mut lines = self.process.output().stderr;
        lines.retain(|line| line.contains(part));
        lines
    }

    /// Waits for a line in its log.
    pub(crate) fn logs(&self, part: &str) {
        self.process.expect_log(part, STEP_TIMEOUT).expect("a line in the log");
    }

    /// Waits until the lines that contain `part` are as expected.
    pub(crate) fn logs_until(&self, part: &str, is_well: impl Fn(&[String]) -> bool) {
        poll(STEP_TIMEOUT, Duration::from_millis(5), || {
            is_well(&self.log(part)).then_some(()).ok_or_else(|| format!("{part}: {}", self.process.output()))
        });
    }

    pub(crate) fn caller(&self) -> Caller {
        let token = std::fs::read_to_string(self.data.join("admin-token")).expect("an admin token");
        Caller::new(self.http, token.trim())
    }

    /// An operator's command for this server.
    pub(crate) fn operate(&self, args: &[&str]) -> Command {
        let mut command = meetpoint();
        command.args(args).args(["--server", &format!("http://{}", self.http), "--admin-token-file"]);
        command.arg(self.data.join("admin-token"));
        command
    }
}

/// A REST client with a persistent connection.
pub(crate) struct Caller {
    http: SocketAddr,
    token: String,
    stream: Option<TcpStream>,
}

impl Caller {
    pub(crate) fn new(http: SocketAddr, token: &str) -> Self {
        Self { http, token: token.to_owned(), stream: None }
    }

    /// Returns status and body; `None` if the server ended before it answered.
    pub(crate) fn call(&mut self, method: &str, path: &str, body: &str) -> Option<(u16, Value)> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => TcpStream::connect(self.http).ok()?,
        };
        let request = Request::new(method.parse().expect("a method"), "a", path)
            .header("Authorization", format!("Bearer {}", self.token))
            .header("Content-Type", "application/json")
            .body(body.to_owned());
        let response = exchange_blocking(&mut stream, &request, usize::MAX).ok()?;
        self.stream = Some(stream);
        Some((response.status.as_u16(), serde_json::from_slice(&response.body).unwrap_or_default()))
    }
}

/// The writers' data in a registry.
#[derive(Debug)]
pub(crate) struct RegistryContent {
    /// Labels of the join tokens, by id.
    pub(crate) tokens: BTreeMap<String, String>,
    /// Ports of the seeds, by name.
    pub(crate) seeds: BTreeMap<String, u16>,
    /// Number of tokens that the operator created, according to the audit log.
    pub(crate) audited_tokens: usize,
}

/// Reads a registry, also of a running server, and checks its integrity.
pub(crate) fn read_registry(registry: &Path) -> RegistryContent {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let options = SqliteConnectOptions::new().filename(registry).read_only(true);
        let mut conn = options.busy_timeout(STEP_TIMEOUT).connect().await.expect("a registry");
        let verdict: String = scalar(&mut conn, "PRAGMA integrity_check").await;
        assert_eq!(verdict, "ok");
        let dangling = sqlx::query("PRAGMA foreign_key_check").fetch_all(&mut conn).await.expect("a check");
        assert!(dangling.is_empty());
        let audited: i64 = scalar(
            &mut conn,
            "SELECT count(*) FROM audit WHERE action = 'join_token.create' AND actor = 'admin'",
        )
        .await;
        let tokens = sqlx::query("SELECT lower(hex(token_id)), label FROM join_tokens WHERE label LIKE 'w%'");
        let tokens = tokens.fetch_all(&mut conn).await.expect("tokens");
        let seeds = sqlx::query("SELECT name, port FROM seeds WHERE name LIKE 'w%'").fetch_all(&mut conn);
        let seeds = seeds.await.expect("seeds");
        RegistryContent {
            tokens: tokens.iter().map(|row| (row.get(0), row.get(1))).collect(),
            seeds: seeds.iter().map(|row| (row.get(0), row.get::<i64, _>(1) as u16)).collect(),
            audited_tokens: audited as usize,
        }
    })
}

async fn scalar<T>(conn: &mut SqliteConnection, query: &'static str) -> T
where
    T: Send + Unpin + for<'r> sqlx::Decode<'r, sqlx::Sqlite> + sqlx::Type<sqlx::Sqlite>,
{
    sqlx::query_scalar(query).fetch_one(conn).await.expect("an answer")
}
