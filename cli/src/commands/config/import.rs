//! Implements `meetpoint config import`, which converts a coturn configuration file or
//! command line.
//!
//! Each translation step takes the lines that it understands out of an [`Import`]. The remaining
//! lines are reported with a reason, so that no line is dropped silently.

mod command_line;
mod credentials;
mod limits;
mod network;
mod options;
mod peers;
mod ranges;
mod state;
mod syntax;
mod unsupported;
mod words;

use std::io::IsTerminal;
use std::path::Path;

use meetpoint_io::file::read_small;
use meetpoint_proto::text;

use crate::exit::Failure;
use crate::output;
use state::Import;

/// Prints the TOML configuration that corresponds to `file`.
pub(super) fn run(file: &Path) -> Result<(), Failure> {
    let failed = |reason: String| Failure::usage(format!("failed to import {}: {reason}", file.display()));
    let bytes = read_small(file).map_err(|error| failed(error.to_string()))?;

    // coturn reads bytes, so comments can be in any encoding.
    let text = text::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes));
    let import = translate(&text).map_err(failed)?;

    output::print(import.to_toml().trim_end())?;
    if !std::io::stdout().is_terminal() {
        import.warnings().for_each(output::warn);
    }
    Ok(())
}

fn translate(text: &str) -> Result<Import, String> {
    let lines = syntax::parse(text)?;
    let total = lines.len();
    let mut import = Import::new(lines);

    let mapping = network::translate(&mut import);
    credentials::translate(&mut import);
    limits::translate(&mut import);
    peers::translate(&mut import, mapping)?;

    let unknown = unsupported::report(&mut import);
    if unknown == total {
        return Err("the file contains no coturn options; expected a turnserver.conf with lines \
                    such as listening-port=3478"
            .to_owned());
    }
    Ok(import)
}
