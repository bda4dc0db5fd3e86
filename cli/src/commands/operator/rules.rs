//! Implements `meetpoint rules`, which manages a cluster's access rules.

use std::path::Path;

use meetpoint_io::http::Method;
use meetpoint_io::text_file::read_text;
use meetpoint_proto::access::{Document, Rules, strip_comments};
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{cluster_path, show};
use crate::args::{RulesArgs, RulesCommand};
use crate::exit::Failure;
use crate::output::{self, plural};

const ACCEPT_COMMENTS: &str = "application/jsonc, application/json";

/// `meetpoint rules`.
pub(crate) async fn run(args: RulesArgs) -> Result<(), Failure> {
    let server = &args.at.server;
    let path = cluster_path(&args.at, "rules");
    match args.command {
        RulesCommand::Show if server.json => {
            output::print(Client::new(server, Access::Read)?.get(&path).await?)
        }
        RulesCommand::Show => {
            let text = Client::new(server, Access::Read)?.get_text(&path, ACCEPT_COMMENTS).await?;
            match serde_json::from_str::<Value>(&text) {
                Ok(document) => output::print(format!("{document:#}")),
                Err(_) => output::print_payload(text.replace("\r\n", "\n").as_bytes()),
            }
        }
        RulesCommand::Set { file } => {
            let (document, body) = read(&file)?;
            let client = Client::new(server, Access::Change)?;
            let stored = client.call_with_text(Method::PUT, &path, Some(body)).await?;
            show(server, &stored, || format!("updated the access rules {}", counts(&document)))
        }
        RulesCommand::Check { file } => {
            let (document, _) = read(&file)?;
            let rules = Rules::new(document).map_err(|error| {
                Failure::failed(format!("invalid access rules in {}: {error}", file.display()))
            })?;
            show(server, &json!({ "valid": true }), || {
                format!("{} is valid {}", file.display(), counts(rules.document()))
            })
        }
        RulesCommand::Remove => {
            Client::new(server, Access::Change)?.delete(&path).await?;
            show(server, &json!({ "removed": true }), || {
                "removed the access rules; all nodes can now reach each other".to_owned()
            })
        }
    }
}

/// Parses the file here, so that an error has the file's own line and column.
///
/// Also returns the request body, which is compact unless there are comments to preserve.
fn read(file: &Path) -> Result<(Document, String), Failure> {
    let text = read_text(file)
        .map_err(|error| Failure::usage(format!("failed to read {}: {error}", file.display())))?;

    let json = strip_comments(text.as_bytes());
    let document: Document = serde_json::from_slice(&json)
        .map_err(|error| Failure::failed(format!("invalid access rules in {}: {error}", file.display())))?;

    let body = if json == text.as_bytes() { json!(document).to_string() } else { text };
    Ok((document, body))
}

fn counts(document: &Document) -> String {
    let rules = plural(document.rules.len() as u64, "rule", "rules");
    let tests = plural(document.tests.len() as u64, "test", "tests");
    format!("({rules}, {tests})")
}
