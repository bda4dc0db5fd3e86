//! Detects common typos in a flag value that failed to parse.
//!
//! A flag's parser only reports the format it expected. This module points out the specific
//! mistake, such as a trailing comment or a stray space.

use clap::error::{ContextKind, ContextValue};

pub(super) const COMMENT: &str = "the value includes a trailing comment; move the comment to its own line";
const CERTIFICATE_HASH: &str = "this is the certificate hash that browsers show; to get the server's \
                                fingerprint, run `meetpoint status` on the server";

/// Whether a comment follows the value. systemd and `docker run --env-file` pass it on.
pub(super) fn has_comment(text: &str) -> bool {
    text.split(char::is_whitespace).skip(1).any(|word| word.starts_with(['#', ';']))
}

/// The mistake in the value of a parser's error, from which secrets have been removed.
pub(super) fn of(error: &clap::Error) -> Option<String> {
    let Some(ContextValue::String(text)) = error.get(ContextKind::InvalidValue) else { return None };
    if has_comment(text) {
        return Some(COMMENT.to_owned());
    }
    if text.split(':').map(str::len).eq([2; 32]) {
        return Some(CERTIFICATE_HASH.to_owned());
    }
    let port = text.rsplit_once(':').and_then(|(_, port)| port.parse::<u64>().ok());
    if let Some(port) = port.filter(|port| *port > u64::from(u16::MAX)) {
        return Some(format!("port {port} is out of range (maximum {})", u16::MAX));
    }
    Some(match text.chars().find(|c| !c.is_ascii_graphic() || *c == ';')? {
        ' ' => "the value contains a space".to_owned(),
        ';' => "the value contains a semicolon; separate list items with commas".to_owned(),
        other => {
            format!("the value contains the unexpected character {other:?} (U+{:04X})", u32::from(other))
        }
    })
}
