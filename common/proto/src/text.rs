//! Normalization of user-supplied text, such as tokens, secrets, certificates and configuration.
//!
//! Editors and shells often alter such text. PowerShell writes UTF-16 or adds a byte order mark,
//! `echo` appends a newline, and `$(cat FILE)` keeps the carriage return of a Windows line ending.
//! All code that reads user-supplied text uses these functions, so the same input is accepted
//! everywhere.

use std::borrow::Cow;

use thiserror::Error;

const BYTE_ORDER_MARK: char = '\u{FEFF}';

/// The bytes are neither UTF-8 nor UTF-16.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("file is not valid UTF-8 or UTF-16 text")]
pub struct NotText;

/// Decodes the bytes of a file, and removes the byte order mark. UTF-16 is recognised by its mark, or by the zero byte in
/// its first character.
///
/// # Errors
/// [`NotText`].
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (is_little_endian, rest) = match bytes {
        [0xFF, 0xFE, rest @ ..] => (true, rest),
        [0xFE, 0xFF, rest @ ..] => (false, rest),
        [1..=u8::MAX, 0, ..] => (true, bytes),
        [0, 1..=u8::MAX, ..] => (false, bytes),
        _ => {
            let text = std::str::from_utf8(bytes).map_err(|_| NotText)?;
            return Ok(Cow::Borrowed(text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)));
        }
    };
    let unit = if is_little_endian { u16::from_le_bytes } else { u16::from_be_bytes };
    let (pairs, odd) = rest.as_chunks::<2>();
    let text = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<String, _>>();
    text.ok().filter(|_| odd.is_empty()).map(Cow::Owned).ok_or(NotText)
}

/// The text without white space and invisible characters at both ends.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(is_blank)
}

/// White space, and the characters that chats and word processors add: zero-width spaces, soft hyphens and byte order marks.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{2060}' | BYTE_ORDER_MARK)
}

/// The text without one pair of quotes around it. A shell removes them, but `docker run --env-file` and YAML with quotes
/// inside quotes leave them in a variable.
#[must_use]
pub fn unquote(text: &str) -> &str {
    let text = trim(text);
    let inner = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    inner('"').or_else(|| inner('\'')).map_or(text, trim)
}

/// True for the value that Kubernetes and Docker's links put into a variable `NAME_PORT` for a service called NAME, as in
/// `tcp://10.0.0.1:8080`. No setting is such a URL.
#[must_use]
pub fn is_service_link(text: &str) -> bool {
    ["tcp://", "udp://", "sctp://"].iter().any(|scheme| text.starts_with(scheme))
}

/// Parses the words that people write for true and false.
#[must_use]
pub fn truth(text: &str) -> Option<bool> {
    let is_one_of = |words: [&str; 4]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    if is_one_of(["true", "yes", "on", "1"]) {
        Some(true)
    } else {
        is_one_of(["false", "no", "off", "0"]).then_some(false)
    }
}

/// The sections of a PEM text (RFC 7468), each line of them in a line of its own. Variables and web forms lose line feeds, or have
/// the two characters `\n` for them. Text around the sections is left out.
#[must_use]
pub fn pem(text: &str) -> String {
    const BEGIN: &str = "-----BEGIN ";
    const MARK: &str = "-----";
    let text = text.replace("\\r", "").replace("\\n", "\n");
    let (mut sections, mut rest) = (String::new(), &*text);
    while let Some((_, section)) = rest.split_once(BEGIN) {
        let Some((label, inner)) = section.split_once(MARK) else { break };
        let end = format!("-----END {label}{MARK}");
        let Some((body, behind)) = inner.split_once(&*end) else { break };
        rest = behind;
        let lines = body.split_whitespace().flat_map(|line| [line, "\n"]);
        sections.extend([BEGIN, label, MARK, "\n"].into_iter().chain(lines).chain([&*end, "\n"]));
    }
    sections
}

/// A code that was copied: its letters and digits from `prefix` on, in lower case. Line breaks and invisible characters
/// within it don't count, and around it there may be quotes, brackets or the name of a variable. The caller checks the sum.
pub(crate) fn copied_code(text: &str, prefix: &str) -> Option<String> {
    let text: String = text.chars().filter(|c| !is_blank(*c)).collect::<String>().to_ascii_lowercase();
    let code = &text[text.find(prefix)?..];
    let end = code.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(code.len());
    let (code, rest) = code.split_at(end);
    // Another word may be a second code.
    (!rest.contains(|c: char| c.is_alphanumeric())).then(|| code.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_encodings_give_the_same_text() {
        let text = "mpj1 é\r\n𝄞\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        let (le, be) = (utf16(u16::to_le_bytes), utf16(u16::to_be_bytes));
        for bytes in [
            text.as_bytes(),
            &[b"\xEF\xBB\xBF", text.as_bytes()].concat(),
            &[b"\xFF\xFE", &*le].concat(),
            &[b"\xFE\xFF", &*be].concat(),
            &le,
            &be,
        ] {
            assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
        }
        for bytes in [&b"\xFF\xFEa"[..], b"\xFF\xFE\x00\xD8", b"caf\xE9", b"\x00\x00", b"a\0b"] {
            assert_eq!(decode(bytes).err(), (bytes != b"\x00\x00").then_some(NotText), "{bytes:?}");
        }
    }

    #[test]
    fn trims_whitespace_and_invisible_characters() {
        for text in ["word", "word\n", "word\r\n", " \tword \n\n", "\u{FEFF}word\u{A0}", "\n\u{FEFF} word"] {
            assert_eq!(trim(text), "word", "{text:?}");
        }
        assert_eq!(trim(" two  words\n"), "two  words");
        assert_eq!(trim("\u{FEFF}\r\n"), "");
    }

    #[test]
    fn the_lines_of_a_pem_text_are_found_however_it_was_copied() {
        let section = |label| format!("-----BEGIN {label}-----\nTWVldA==\ncG9pbnQ=\n-----END {label}-----\n");
        let text = section("EC PARAMETERS") + &section("EC PRIVATE KEY");
        for feed in ["\n", "\r\n", " ", "\\n", "\\r\\n", "\n\n", "\n  "] {
            let copied = text.replace('\n', feed);
            assert_eq!(pem(&format!("Bag Attributes: <Empty>{feed}{copied}")), text, "{feed:?}");
        }
        assert_eq!(pem(&section("KEY").replace("\n-----END", "-----END")), section("KEY"));
        for incomplete in
            ["", "mpj1", "-----BEGIN", "-----BEGIN A-----\nTWVldA==", "-----BEGIN A-----\n-----END B-----"]
        {
            assert_eq!(pem(incomplete), "", "{incomplete:?}");
        }
    }

    #[test]
    fn one_pair_of_quotes_is_removed() {
        for text in ["word", "\"word\"", "'word'", " \" word \"\n"] {
            assert_eq!(unquote(text), "word", "{text:?}");
        }
        for text in ["\"", "\"word'", "it's", "\"a\" b"] {
            assert_eq!(unquote(text), text);
        }
    }

    #[test]
    fn a_code_is_found_however_it_was_copied() {
        for text in [
            "x1abc2",
            "X1ABC2",
            " x1a\r\n  bc2",
            "\"x1abc2\",",
            "TOKEN=x1abc2",
            "<x1ab\u{200B}c2>",
            "x1abc2.",
        ] {
            assert_eq!(copied_code(text, "x1").as_deref(), Some("x1abc2"), "{text:?}");
        }
        for text in ["", "abc", "x1abc2,x1abc3"] {
            assert_eq!(copied_code(text, "x1"), None, "{text:?}");
        }
    }
}
