//! Implements `meetpoint bundle`, which collects diagnostics into a support archive with secrets
//! redacted.
//!
//! The command works even if the server is down. If an item cannot be collected, the archive
//! contains the error message in its place.

mod redact;

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde_json::{Value, json};

use self::redact::Redactor;
use super::answer::parse;
use super::client::{Access, Client};
use super::status::{Cluster, Status};
use super::{PAGE_SIZE, audit, events, show};
use crate::args::{BundleArgs, ServerArgs};
use crate::commands::config;
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output::progress::Progress;

/// Included part of a log, from its end.
const MAX_LOG_BYTES: u64 = 4 << 20;
/// Largest accepted page of metrics. A busy server's is much smaller.
const MAX_METRICS_BYTES: usize = 8 << 20;
/// Timeout for the head of a response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

type Parts = Vec<(String, Result<String, Failure>)>;

/// `meetpoint bundle`.
pub(crate) async fn bundle(args: BundleArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let file = args.file.display().to_string();
    if args.file.exists() {
        return Err(Failure::usage(format!("{file} already exists; choose a different path")));
    }
    let parts = tokio::select! {
        parts = gather(&args) => parts,
        signal = stop.wait() => return Err(Failure::stopped(signal, "interrupted; nothing was written")),
    };
    let redactor = Redactor::new(&args.server);
    write(&args.file, &parts, &redactor)
        .map_err(|error| Failure::failed(format!("failed to write {file}: {error}")))?;
    let (whole, missing): (Vec<_>, Vec<_>) = parts.iter().partition(|(_, part)| part.is_ok());
    let names = |parts: &[&(String, Result<String, Failure>)]| -> Vec<String> {
        parts.iter().map(|(name, _)| name.clone()).collect()
    };
    let (whole, missing) = (names(&whole), names(&missing));
    show(&args.server, &json!({ "file": file, "parts": whole, "missing": missing }), || {
        let missing = if missing.is_empty() {
            String::new()
        } else {
            format!("\nCould not collect: {}", missing.join(", "))
        };
        format!(
            "Wrote {file}, which contains: {}{missing}\n\
             Tokens, passwords and keys were redacted. The bundle still contains names and \
             addresses.",
            whole.join(", ")
        )
    })
}

async fn gather(args: &BundleArgs) -> Parts {
    let progress = Progress::new();
    let total = 9 + args.logs.len() as u64;
    let mut parts: Parts = Vec::new();
    let mut add = |name: &str, part: Result<String, Failure>| {
        parts.push((name.to_owned(), part));
        progress.tell("collecting", parts.len() as u64, total);
    };
    let server = &args.server;
    let version =
        format!("meetpoint {}\nschema {}\n", env!("CARGO_PKG_VERSION"), meetpoint_server::newest_schema());
    add("version.txt", Ok(version));
    let settings = config::of_environment().map(|settings| config::table(&settings)).map_err(Failure::usage);
    add("config.txt", settings);
    add("status.json", get(server, Access::Public, "/v1/status").await);
    add("readyz.json", get(server, Access::Public, "/readyz").await);
    add("nodes.json", of_clusters(server, "nodes").await);
    add("seeds.json", of_clusters(server, "seeds").await);
    add("relay-sessions.json", get(server, Access::Read, "/v1/relay/sessions?limit=200").await);
    add("events.json", recent(server).await);
    let whole = audit::verify_served(server, None).await;
    add(
        "audit.txt",
        whole.map(|whole| format!("intact: {} entries\nhead {}\n", whole.entries(), whole.head)),
    );
    add("metrics.txt", metrics(server).await);
    for (at, log) in args.logs.iter().enumerate() {
        let name = log.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let tail =
            tail(log).map_err(|error| Failure::failed(format!("failed to read {}: {error}", log.display())));
        add(&format!("logs/{}-{name}", at + 1), tail);
    }
    parts
}

async fn get(server: &ServerArgs, access: Access, path: &str) -> Result<String, Failure> {
    Ok(pretty(&Client::new(server, access)?.get(path).await?))
}

fn pretty(value: &Value) -> String {
    format!("{value:#}\n")
}

/// A list of nodes or seeds for each cluster.
async fn of_clusters(server: &ServerArgs, what: &str) -> Result<String, Failure> {
    let client = Client::new(server, Access::Read)?;
    let status: Status = parse(&client.get("/v1/status").await?)?;
    let mut lists = serde_json::Map::new();
    for Cluster { name, .. } in status.clusters {
        let path = format!("/v1/clusters/{}/{what}", segment(&name));
        let list = match what {
            "seeds" => client.items(&path).await,
            _ => client.list(&path, PAGE_SIZE).await,
        };
        // The server refuses this for clusters whose home is another server.
        lists.insert(name, list.unwrap_or_else(|failure| json!({ "error": failure.message() })));
    }
    Ok(pretty(&Value::Object(lists)))
}

async fn recent(server: &ServerArgs) -> Result<String, Failure> {
    let events = events::stored(&Client::new(server, Access::Read)?).await?;
    Ok(events.iter().map(|event| format!("{}\n", event.json)).collect())
}

/// The server's metrics as text.
async fn metrics(server: &ServerArgs) -> Result<String, Failure> {
    let client = Client::new(server, Access::Read)?;
    let mut answer = client.open(Method::GET, "/metrics", &[], ANSWER_TIMEOUT).await?;
    let mut text = Vec::new();
    while let Some(piece) = answer.chunk().await.map_err(Failure::failed)? {
        text.extend_from_slice(&piece);
        if text.len() > MAX_METRICS_BYTES {
            return Err(Failure::failed(format!(
                "metrics response is too large (limit {MAX_METRICS_BYTES} bytes)"
            )));
        }
    }
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn tail(log: &Path) -> io::Result<String> {
    let mut file = File::open(log)?;
    let len = file.metadata()?.len();
    file.seek(SeekFrom::Start(len.saturating_sub(MAX_LOG_BYTES)))?;
    let mut text = Vec::new();
    file.take(MAX_LOG_BYTES).read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn write(file: &Path, parts: &Parts, redactor: &Redactor) -> io::Result<()> {
    let mut part = AtomicFile::create(file, "part", Mode::Private)?;
    let mut archive = tar::Builder::new(GzEncoder::new(&mut part, Compression::default()));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    for (name, content) in parts {
        let (name, text) = match content {
            Ok(text) => (format!("meetpoint-bundle/{name}"), text.clone()),
            Err(failure) => (format!("meetpoint-bundle/{name}.missing"), format!("{}\n", failure.message())),
        };
        let text = redactor.clean(&text);
        let mut header = tar::Header::new_ustar();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now);
        archive.append_data(&mut header, name, text.as_bytes())?;
    }
    archive.into_inner()?.finish()?.flush()?;
    part.commit()
}
