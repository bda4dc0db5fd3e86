//! The operator's commands: they call the REST interface, and print the response as a table or as JSON.

use meetpoint_server::date;
use serde_json::Value;

use crate::args::ServerArgs;
use crate::exit::Failure;
use crate::output;

mod api_tokens;
mod audit;
pub(crate) mod backup;
pub(crate) mod bundle;
pub(crate) mod client;
pub(crate) mod events;
pub(crate) mod healthcheck;
pub(crate) mod identity;
pub(crate) mod invite;
pub(crate) mod leases;
pub(crate) mod logs;
mod machines;
mod nodes;
pub(crate) mod notifications;
pub(crate) mod publishing;
mod relay;
pub(crate) mod seeds;
pub(crate) mod servers;
mod status;
mod tokens;

pub(crate) use audit::audit;
pub(crate) use nodes::{explain, nodes};
pub(crate) use relay::relay;
pub(crate) use status::status;
pub(crate) use tokens::tokens;

/// Largest page the server gives.
const PAGE_SIZE: usize = 200;

/// Prints a response as JSON, or as text.
fn show(server: &ServerArgs, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
    print(server.json, value, text)
}

/// Prints a value as JSON, or as text, for commands without a server.
fn print(as_json: bool, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
    if as_json { output::print(value) } else { output::print(text().trim_end()) }
}

/// A field for people, with times as dates.
fn text(value: &Value, field: &str) -> String {
    match &value[field] {
        Value::Number(at) if field.ends_with("_unix_ms") => {
            at.as_i64().map_or_else(|| at.to_string(), date::utc)
        }
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// A number of bytes for people.
fn size(bytes: u64) -> String {
    match bytes {
        ..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}
