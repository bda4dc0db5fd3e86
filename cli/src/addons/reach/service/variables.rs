//! Saves the proxy and OpenTelemetry variables of the shell that installs the service.
//!
//! They may contain passwords, so they are in private files instead of the service's definition.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use meetpoint_io::proxy;

use crate::exit::Failure;
use crate::join::stored_login;
use crate::os::config_dir;
use crate::traces;

const PROXY_FILE: &str = "proxy.json";
const TRACES_FILE: &str = "traces.json";

type Variables = BTreeMap<String, String>;

/// Replaces the saved variables with those of this process.
pub(super) fn save() -> Result<(), Failure> {
    write(PROXY_FILE, &proxy::Variables::of_process().0)?;
    write(TRACES_FILE, &traces::Variables::of_process().with_absolute_paths().0)
}

pub(super) fn remove() -> Result<(), Failure> {
    write(PROXY_FILE, &Variables::new())?;
    write(TRACES_FILE, &Variables::new())
}

/// Makes this process use the saved proxy variables, unless it has its own.
pub(in crate::addons::reach) fn restore_proxy() {
    proxy::Variables(read(PROXY_FILE)).use_by_default();
}

/// Returns the saved OpenTelemetry variables.
pub(crate) fn saved_trace_variables() -> traces::Variables {
    traces::Variables(read(TRACES_FILE))
}

fn write(name: &str, variables: &Variables) -> Result<(), Failure> {
    let Some(folder) = config_dir::folder() else { return Ok(()) };
    let file = folder.join(name);

    let written =
        if variables.is_empty() { std::fs::remove_file(&file) } else { stored_login::keep(&file, variables) };
    match written {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(Failure::failed(config_dir::unusable(&file, &error)))
        }
        _ => Ok(()),
    }
}

fn read(name: &str) -> Variables {
    let Some(text) = config_dir::folder().and_then(|folder| std::fs::read(folder.join(name)).ok()) else {
        return Variables::new();
    };

    // The parser's message may contain a password.
    serde_json::from_slice(&text).unwrap_or_else(|_| {
        tracing::warn!("{name} is corrupt, so its variables are ignored; reinstall the service to fix it");
        Variables::new()
    })
}
