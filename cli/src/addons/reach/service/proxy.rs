//! The proxy variables of the shell that has installed the service. They may contain a password, so they are in a private file and not in
//! the service's definition.

use std::io::ErrorKind;
use std::path::PathBuf;

use meetpoint_io::proxy::Variables;

use crate::exit::Failure;
use crate::join::stored_login;
use crate::os::config_dir;

fn file() -> Option<PathBuf> {
    config_dir::folder().map(|folder| folder.join("proxy.json"))
}

/// Stores these variables in place of the former ones.
pub(super) fn store(Variables(variables): &Variables) -> Result<(), Failure> {
    let Some(file) = file() else { return Ok(()) };
    let stored =
        if variables.is_empty() { std::fs::remove_file(&file) } else { stored_login::keep(&file, variables) };
    match stored {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(Failure::failed(config_dir::unusable(&file, &error)))
        }
        _ => Ok(()),
    }
}

/// Makes this process use the stored variables, unless it has its own.
pub(in crate::addons::reach) fn restore() {
    let Some(text) = file().and_then(|file| std::fs::read(file).ok()) else { return };
    match serde_json::from_slice(&text) {
        Ok(variables) => Variables(variables).use_by_default(),
        // The parser's message may have the password.
        Err(_) => {
            tracing::warn!(
                "proxy.json is corrupt, so no proxy will be used; reinstall the service to fix it"
            );
        }
    }
}
