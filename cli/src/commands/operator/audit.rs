//! Implements `meetpoint audit verify`, which verifies the hash chain of the audit log.

use std::path::Path;

use meetpoint_server::{
    AuditBroken, AuditChain, AuditEntry, AuditError, AuditExtent, AuditHash, AuditHead, canonical_json,
    verify_audit,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::answer::parse;
use super::client::{Access, Client};
use super::show;
use crate::args::{AuditArgs, AuditCommand, ServerArgs};
use crate::exit::Failure;
use crate::output::plural;
use crate::output::progress::Progress;

/// Largest page the server gives.
const PAGE_SIZE: usize = 500;

#[derive(Deserialize)]
struct AuditPage {
    /// The entries are parsed one by one, so that an error names the malformed one.
    items: Vec<Value>,
    /// A server that can't drop entries omits it.
    dropped: Option<String>,
}

#[derive(Deserialize)]
struct ServedEntry {
    seq: u64,
    at_unix_ms: i64,
    actor: String,
    source: Option<String>,
    action: String,
    target: String,
    detail: Value,
    hash: String,
}

/// `meetpoint audit`.
pub(crate) async fn audit(args: AuditArgs) -> Result<(), Failure> {
    let AuditCommand::Verify { server, data, head: noted } = args.command;
    let whole = match data {
        Some(data) => verify_file(&data, noted).await?,
        None => verify_served(&server, noted).await?,
    };
    let entries = whole.entries();
    let head = whole.head;
    let answer =
        json!({ "intact": true, "entries": entries, "dropped": whole.dropped, "head": head.to_string() });
    let entries = plural(entries, "entry", "entries");
    show(&server, &answer, || match whole.dropped {
        0 => format!("audit log is intact: {entries}\nhead {head}"),
        dropped => format!("audit log is intact: {entries} (older entries removed: {dropped})\nhead {head}"),
    })
}

async fn verify_file(data: &Path, noted: Option<AuditHead>) -> Result<AuditExtent, Failure> {
    verify_audit(data, noted).await.map_err(|error| match error {
        AuditError::Broken(broken) => not_intact(broken),
        error => Failure::failed(format!("failed to verify the audit log in {}: {error}", data.display())),
    })
}

/// Reads the log page by page to its end.
pub(super) async fn verify_served(
    server: &ServerArgs,
    noted: Option<AuditHead>,
) -> Result<AuditExtent, Failure> {
    let progress = Progress::new();
    let client = Client::new(server, Access::Read)?;
    let mut page: AuditPage = parse(&client.get(&format!("/v1/audit?limit={PAGE_SIZE}")).await?)?;
    let dropped = page.dropped.as_deref().map_or(Ok(AuditHead::EMPTY), str::parse);
    let dropped = dropped.map_err(|error| {
        Failure::failed(format!("malformed response from the server: invalid `dropped` field: {error}"))
    })?;
    let mut chain = AuditChain::new(dropped, noted);
    loop {
        progress.tell("verifying entry", chain.head().seq, 0);
        if page.items.is_empty() {
            return chain.finish().map_err(not_intact);
        }
        for item in &page.items {
            let (entry, hash) = entry(item).ok_or_else(|| {
                Failure::failed(format!("malformed audit log entry after entry {}", chain.head().seq))
            })?;
            chain.check(&entry, hash).map_err(not_intact)?;
        }
        page = parse(&client.get(&format!("/v1/audit?limit={PAGE_SIZE}&after={}", chain.head().seq)).await?)?;
    }
}

fn not_intact(broken: AuditBroken) -> Failure {
    Failure::failed(format!("audit log verification failed: {broken}"))
}

fn entry(item: &Value) -> Option<(AuditEntry, AuditHash)> {
    let served: ServedEntry = parse(item).ok()?;
    let entry = AuditEntry {
        seq: served.seq,
        at_ms: served.at_unix_ms,
        actor: served.actor,
        source: served.source,
        action: served.action,
        target: served.target,
        detail: canonical_json(&served.detail),
    };
    Some((entry, served.hash.parse().ok()?))
}
