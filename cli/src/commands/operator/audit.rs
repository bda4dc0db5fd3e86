//! `meetpoint audit verify`: verifies the hash chain of the audit log.

use std::path::Path;

use meetpoint_server::{
    AuditBroken, AuditChain, AuditEntry, AuditError, AuditExtent, AuditHash, AuditHead, canonical_json,
    verify_audit,
};
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::show;
use crate::args::{AuditArgs, AuditCommand, ServerArgs};
use crate::exit::Failure;
use crate::output::progress::Progress;

/// Largest page the server gives.
const PAGE_SIZE: usize = 500;

/// `meetpoint audit`.
pub(crate) async fn audit(args: AuditArgs) -> Result<(), Failure> {
    let AuditCommand::Verify { server, data, head: noted } = args.command;
    let whole = match data {
        Some(data) => verify_file(&data, noted).await?,
        None => verify_served(&server, noted).await?,
    };
    let (entries, head) = (whole.entries(), whole.head);
    let answer =
        json!({ "intact": true, "entries": entries, "dropped": whole.dropped, "head": head.to_string() });
    show(&server, &answer, || match whole.dropped {
        0 => format!("intact: {entries} entries\nhead {head}"),
        dropped => format!("intact: {entries} entries, after {dropped} that were dropped\nhead {head}"),
    })
}

async fn verify_file(data: &Path, noted: Option<AuditHead>) -> Result<AuditExtent, Failure> {
    verify_audit(data, noted).await.map_err(|error| match error {
        AuditError::Broken(broken) => not_intact(broken),
        error => Failure::failed(format!("--data {}: {error}", data.display())),
    })
}

/// Reads the log page by page to its end.
pub(super) async fn verify_served(
    server: &ServerArgs,
    noted: Option<AuditHead>,
) -> Result<AuditExtent, Failure> {
    let progress = Progress::new();
    let client = Client::new(server, Access::Read)?;
    let mut page = client.get(&format!("/v1/audit?limit={PAGE_SIZE}")).await?;
    // A server that can't drop entries omits the field.
    let dropped = page["dropped"].as_str().map_or(Ok(AuditHead::EMPTY), str::parse);
    let dropped = dropped.map_err(|error| Failure::failed(format!("what was dropped: {error}")))?;
    let mut chain = AuditChain::new(dropped, noted);
    loop {
        let items = page["items"].as_array().map_or(&[][..], Vec::as_slice);
        progress.tell("checking entry", chain.head().seq, 0);
        if items.is_empty() {
            return chain.finish().map_err(not_intact);
        }
        for item in items {
            let (entry, hash) = entry(item).ok_or_else(|| {
                Failure::failed(format!("the entry after {} is malformed", chain.head().seq))
            })?;
            chain.check(&entry, hash).map_err(not_intact)?;
        }
        page = client.get(&format!("/v1/audit?limit={PAGE_SIZE}&after={}", chain.head().seq)).await?;
    }
}

fn not_intact(broken: AuditBroken) -> Failure {
    Failure::failed(format!("the audit log is not intact: {broken}"))
}

fn entry(item: &Value) -> Option<(AuditEntry, AuditHash)> {
    let text = |field: &str| item[field].as_str().map(str::to_owned);
    let entry = AuditEntry {
        seq: item["seq"].as_u64()?,
        at_ms: item["at_unix_ms"].as_i64()?,
        actor: text("actor")?,
        source: text("source"),
        action: text("action")?,
        target: text("target")?,
        detail: canonical_json(&item["detail"]),
    };
    Some((entry, item["hash"].as_str()?.parse().ok()?))
}
