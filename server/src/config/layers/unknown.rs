//! Detects unrecognized `MEETPOINT_*` environment variables.

use std::ffi::OsStr;

use meetpoint_proto::text::{is_service_link, unquote};

use crate::util::nearest::nearest;

const PREFIX: &str = "MEETPOINT_";
/// The variables of message handlers, examples, install scripts, the image and compose files.
const OF_OTHER_PROGRAMS: [&str; 7] =
    ["FROM", "URL", "INSTALL_DIR", "CONTAINER", "IMAGE", "STOP_GRACE", "VOLUME"];
/// The variables of the project's test scripts.
const OF_DEVELOPMENT: [&str; 8] =
    ["BINARY", "DOC", "FUZZ_RUNS", "LAB", "PYTHON", "SKIPPED", "SYSTEMS", "UPDATE"];

/// The warning about a variable, unless it is in `known` or belongs to another program. The value may be a secret and is left out.
pub(super) fn warning(name: &str, value: &str, known: &[&OsStr]) -> Option<String> {
    let capitals = name.to_ascii_uppercase();
    let rest = capitals.strip_prefix(PREFIX)?;
    // Windows ignores the case of names.
    let is_known = known.contains(&OsStr::new(if cfg!(windows) { capitals.as_str() } else { name }));
    let is_foreign =
        OF_OTHER_PROGRAMS.contains(&rest) || OF_DEVELOPMENT.contains(&rest) || is_of_service(name, value);
    if is_known || is_foreign || unquote(value).is_empty() {
        return None;
    }
    let advice = match nearest(rest, known.iter().filter_map(|name| name.to_str()?.strip_prefix(PREFIX))) {
        Some(nearest) => format!("did you mean {PREFIX}{nearest}?"),
        None => "see --help for the supported variables".to_owned(),
    };
    Some(format!("ignoring unknown environment variable {}; {advice}", name.escape_debug()))
}

/// Whether Kubernetes sets such a variable for a service whose name begins with `meetpoint`.
fn is_of_service(name: &str, value: &str) -> bool {
    let has_port = name.split("_PORT_").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    has_port || name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") || is_service_link(value)
}
