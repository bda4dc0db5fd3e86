//! Implements `meetpoint rules`, which manages a cluster's access rules.

use std::path::Path;

use meetpoint_io::text_file::read_text;
use meetpoint_proto::access::{Document, Rules};
use serde_json::json;

use super::client::{Access, Client};
use super::{cluster_path, show};
use crate::args::{RulesArgs, RulesCommand};
use crate::exit::Failure;
use crate::output::plural;

/// `meetpoint rules`.
pub(crate) async fn run(args: RulesArgs) -> Result<(), Failure> {
    let server = &args.at.server;
    let path = cluster_path(&args.at, "rules");
    match args.command {
        RulesCommand::Show => {
            let document = Client::new(server, Access::Read)?.get(&path).await?;
            show(server, &document, || format!("{document:#}"))
        }
        RulesCommand::Set { file } => {
            let document = read(&file)?;
            let stored = Client::new(server, Access::Change)?.put(&path, &json!(document)).await?;
            show(server, &stored, || format!("updated the access rules {}", counts(&document)))
        }
        RulesCommand::Check { file } => {
            let rules = Rules::new(read(&file)?).map_err(|error| {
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
fn read(file: &Path) -> Result<Document, Failure> {
    let text = read_text(file)
        .map_err(|error| Failure::usage(format!("failed to read {}: {error}", file.display())))?;
    serde_json::from_str(&text)
        .map_err(|error| Failure::failed(format!("invalid access rules in {}: {error}", file.display())))
}

fn counts(document: &Document) -> String {
    let rules = plural(document.rules.len() as u64, "rule", "rules");
    let tests = plural(document.tests.len() as u64, "test", "tests");
    format!("({rules}, {tests})")
}
