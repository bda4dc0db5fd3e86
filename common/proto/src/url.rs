//! Percent-encoding of names and IDs for use in REST API URLs.

use std::fmt::Write;

/// Percent-encodes all but the unreserved characters (RFC 3986, section 2.3), so that a text is one segment of a path, or one value of a
/// query.
#[must_use]
pub fn segment(text: &str) -> String {
    text.bytes().fold(String::with_capacity(text.len()), |mut out, byte| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(char::from(byte));
        } else {
            // Writing to a string does not fail.
            let _ = write!(out, "%{byte:02X}");
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_one_segment() {
        for (text, expect) in
            [("films-1_a.b~c", "films-1_a.b~c"), ("../x?y#z %é", "..%2Fx%3Fy%23z%20%25%C3%A9")]
        {
            assert_eq!(segment(text), expect);
        }
    }
}
