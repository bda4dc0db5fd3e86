//! Implements `meetpoint passes check`, which explains how the server evaluates a pass (JWT).

use std::io::{self, Read as _};
use std::path::Path;

use meetpoint_io::file::read_small;
use meetpoint_proto::shown::{printable, secret_file};
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{answer, cluster_path, issuers, show};
use crate::args::{CheckPassArgs, PassesArgs, PassesCommand};
use crate::commands::sign_pass;
use crate::exit::Failure;
use crate::input::jwt;
use crate::output::table::LabeledList;

/// The limit for standard input, which is far above the size of any valid pass.
const MAX_INPUT_BYTES: u64 = 1 << 20;

#[derive(Deserialize)]
struct Report {
    accepted: bool,
    code: Option<String>,
    reason: Option<String>,
    issuer: Option<String>,
    relay: bool,
    node: Option<String>,
    name: Option<String>,
    owner: Option<String>,
    tags: Vec<String>,
    rooms: Vec<String>,
    warnings: Vec<String>,
    header: Option<Value>,
    claims: Option<Value>,
}

/// `meetpoint passes`.
pub(crate) async fn run(args: PassesArgs) -> Result<(), Failure> {
    match args.command {
        PassesCommand::Check(args) => check(&args).await,
        PassesCommand::Sign(args) => sign_pass::sign(&args),
        PassesCommand::NodeId(args) => sign_pass::node_id(&args),
    }
}

async fn check(args: &CheckPassArgs) -> Result<(), Failure> {
    let body = json!({ "pass": read(&args.pass)?, "node": args.node });
    let client = Client::new(&args.at.server, Access::Read)?;
    let response = client.post(&cluster_path(&args.at, "passes/check"), &body).await?;
    let report: Report = answer::parse(&response)?;

    // If no issuer has verified the pass, list them all so that the values can be compared.
    let mut registered = String::new();
    if report.issuer.is_none() && report.code.as_deref() != Some("pass_expired") {
        let list = client.items(&cluster_path(&args.at, "issuers")).await?;
        registered = format!("Registered issuers:\n{}", issuers::table(answer::parse(&list)?));
    }

    let reason = report.reason.as_deref().map(printable);
    show(&args.at.server, &response, || format!("{}\n{registered}", describe(report)))?;
    reason.map_or(Ok(()), |reason| Err(Failure::failed(reason)))
}

fn read(source: &Path) -> Result<String, Failure> {
    let bytes = match source.to_str() {
        Some("-") => {
            let mut bytes = Vec::new();
            io::stdin().take(MAX_INPUT_BYTES).read_to_end(&mut bytes).map(|_| bytes)
        }
        // This is how `{"` is encoded. Even a damaged JWT must not be printed as a file name.
        Some(text) if (text.contains("eyJ") || jwt::is_jwt(text)) && !source.exists() => Ok(text.into()),
        _ => read_small(source),
    };
    let bytes =
        bytes.map_err(|error| Failure::usage(format!("failed to read {}: {error}", secret_file(source))))?;
    jwt::extract(&bytes).map_err(Failure::failed)
}

fn describe(report: Report) -> LabeledList {
    let result = match (report.accepted, report.relay) {
        (true, true) => "accepted for relay credentials",
        (true, false) => "accepted",
        (false, _) => "rejected",
    };

    let mut list = LabeledList::default();
    list.add("result", [result.to_owned()]);
    list.add("code", report.code);
    list.add("issuer", report.issuer);
    list.add("node", report.node);
    list.add("name", report.name);
    list.add("owner", report.owner);
    list.add("tags", report.tags);
    list.add("rooms", report.rooms);
    list.add("warnings", report.warnings);
    for (label, object) in [("header", report.header), ("claims", report.claims)] {
        let fields = object.iter().filter_map(Value::as_object).flatten();
        list.add(label, fields.map(|(name, value)| format!("{name}: {value}")));
    }
    list
}
