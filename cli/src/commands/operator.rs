//! Administrative commands that call the server's REST API and print the response as a table or
//! JSON.

use std::fmt::Display;

use meetpoint_proto::shown::printable;
use meetpoint_proto::url::segment;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::args::{ClusterArgs, ServerArgs};
use crate::exit::Failure;
use crate::output;

pub(crate) mod answer;
mod api_tokens;
mod audit;
pub(crate) mod backup;
pub(crate) mod bundle;
pub(crate) mod client;
pub(crate) mod events;
mod explain;
pub(crate) mod healthcheck;
pub(crate) mod identity;
pub(crate) mod invite;
pub(crate) mod issuers;
pub(crate) mod leases;
pub(crate) mod lockouts;
mod machines;
mod new_secret;
mod node;
mod nodes;
pub(crate) mod origins;
mod owner_hints;
pub(crate) mod passes;
pub(crate) mod problem;
mod relay;
pub(crate) mod rooms;
pub(crate) mod rules;
pub(crate) mod scoped_tokens;
pub(crate) mod seeds;
pub(crate) mod servers;
mod status;
mod tokens;

pub(crate) use audit::audit;
pub(crate) use explain::explain;
pub(crate) use nodes::nodes;
pub(crate) use relay::relay;
pub(crate) use status::status;
pub(crate) use tokens::tokens;

/// Largest page the server gives.
pub(crate) const PAGE_SIZE: usize = 200;

/// The path of one of a cluster's resources.
fn cluster_path(at: &ClusterArgs, what: &str) -> String {
    format!("/v1/clusters/{}/{what}", segment(&at.cluster))
}

/// Prints the server's whole answer as JSON, or the text that is made of its typed fields.
pub(crate) fn show_answer<T: DeserializeOwned>(
    server: &ServerArgs,
    answer: &Value,
    text: impl FnOnce(T) -> String,
) -> Result<(), Failure> {
    if server.json { output::print(answer) } else { output::print(text(answer::parse(answer)?).trim_end()) }
}

/// Prints a command's result as JSON, or as text.
pub(crate) fn show(server: &ServerArgs, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
    print(server.json, value, text)
}

/// Prints a value as JSON, or as text, for commands without a server.
fn print(as_json: bool, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
    if as_json {
        return output::print(value);
    }

    // Users choose many of the names in these texts.
    let lines: Vec<_> = text().trim_end().split('\n').map(printable).collect();
    output::print(lines.join("\n"))
}

/// An optional field for people.
pub(crate) fn or_dash(field: Option<impl Display>) -> String {
    field.map_or_else(|| "-".to_owned(), |field| printable(&field.to_string()))
}

/// A number of bytes for people.
pub(crate) fn size(bytes: u64) -> String {
    match bytes {
        ..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}
