//! Removal of secrets and unprintable characters from text that is shown to people.
//!
//! Users sometimes pass a secret in place of a file path, or include a password in a URL. These
//! values must not be echoed, because messages end up in logs that other people can read.

use std::borrow::Cow;
use std::path::Path;

/// Shown in place of a secret.
pub const HIDDEN: &str = "(hidden)";
/// The length of the shortest secret that Meetpoint accepts.
const MIN_SECRET_LEN: usize = 16;

/// The name of a file that holds a secret, unless it looks like the secret itself.
#[must_use]
pub fn secret_file(path: &Path) -> Cow<'_, str> {
    let name = path.to_string_lossy();
    if may_be_secret(&name) {
        return "(hidden because it looks like a secret; specify the path to a secret file instead)".into();
    }
    name
}

/// True for keys in PEM, and for long texts that look random and not like a path.
#[must_use]
pub fn may_be_secret(text: &str) -> bool {
    if text.contains("-----BEGIN ") || text.contains(char::is_control) {
        return true;
    }
    let is_path = text.starts_with(['/', '-']) || text.contains('.');
    let has = |kind: fn(&char) -> bool| text.chars().any(|c| kind(&c));
    let is_random =
        has(char::is_ascii_digit) || (has(char::is_ascii_lowercase) && has(char::is_ascii_uppercase));
    text.len() >= MIN_SECRET_LEN && !is_path && is_random
}

/// A text without the user and the password of the URLs in it.
#[must_use]
pub fn without_passwords(text: &str) -> Cow<'_, str> {
    let Some((before, rest)) = text.split_once("://") else { return text.into() };
    let end = rest.find(|c: char| "/?#,'\"".contains(c) || c.is_whitespace()).unwrap_or(rest.len());
    let (authority, behind) = rest.split_at(end);
    let (user, host) = authority.rsplit_once('@').map_or(("", authority), |(_, host)| (HIDDEN, host));
    let at = if user.is_empty() { "" } else { "@" };
    format!("{before}://{user}{at}{host}{}", without_passwords(behind)).into()
}

/// Returns whether a character could alter how the text around it is displayed.
///
/// These are control characters, line and paragraph separators, and the characters with Unicode's
/// `Bidi_Control` property, which can reverse the rest of a line.
#[must_use]
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{061C}' | '\u{200E}' | '\u{200F}' | '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
}

/// Replaces each [unprintable](is_unprintable) character in untrusted text with U+FFFD.
#[must_use]
pub fn printable(text: &str) -> String {
    text.replace(is_unprintable, "\u{FFFD}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direction_controls_are_replaced_but_letters_and_joiners_are_kept() {
        assert_eq!(printable("\u{1b}\u{202E}\u{2067}\u{200F}\u{2028}"), "\u{FFFD}".repeat(5));

        let name = "Zo\u{EB} \u{5D3}\u{5DF} \u{645}\u{200C}\u{631}";
        assert_eq!(printable(name), name);
    }

    #[test]
    fn secrets_in_place_of_a_path_are_hidden() {
        let key = "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMG\n-----END PRIVATE KEY-----";
        for secret in [
            key,
            &key.replace('\n', " "),
            "mpa1abcdefghijklmnopqrst",
            "9f86d081884c7d659a2feaa0c55ad015",
            "Zm9vYmFyL2Jhei9xdXV4Cg==",
        ] {
            assert!(!secret_file(Path::new(secret)).contains(&secret[..16]), "{secret}");
        }
        for path in [
            "admin-token",
            "/run/secrets/9f86d081884c7d65",
            "../token",
            "meetpoint-data/admin-token",
            "key.pem",
        ] {
            assert_eq!(secret_file(Path::new(path)), path);
        }
    }

    #[test]
    fn passwords_of_urls_are_hidden() {
        for (text, expect) in [
            ("https://a:8080", "https://a:8080"),
            ("at https://me:pass@a:8080/b@c: no", "at https://(hidden)@a:8080/b@c: no"),
            ("http://a,http://p@ss@b", "http://a,http://(hidden)@b"),
            ("alice@host", "alice@host"),
        ] {
            assert_eq!(without_passwords(text), expect);
        }
    }
}
