//! Parses HTTP headers whose value is a comma-separated list (RFC 9110, section 5.6.1).

use meetpoint_io::http::HeaderMap;

/// Returns the elements of a list, which may be spread over several header lines.
pub(crate) fn elements<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim)
}
