//! Finds the JWT in a file or in the output of a command.

use data_encoding::BASE64URL_NOPAD;
use meetpoint_proto::text::{decode, trim, unquote};

/// Returns the only JWT in `bytes`. It may be quoted, follow `Bearer`, be wrapped over several
/// lines, or be on a line of its own among other output.
///
/// The error never quotes the input, which may contain credentials.
pub(crate) fn extract(bytes: &[u8]) -> Result<String, String> {
    let text = decode(bytes).map_err(|error| error.to_string())?;

    let mut lines = text.lines().map(bare).filter(|line| is_jwt(line));
    match (lines.next(), lines.next()) {
        (Some(jwt), None) => return Ok(jwt.to_owned()),
        (Some(_), Some(_)) => return Err("expected one JWT, but found several".to_owned()),
        (None, _) => {}
    }

    let unwrapped: String = bare(&text).split_whitespace().collect();
    if is_jwt(&unwrapped) {
        return Ok(unwrapped);
    }

    let found = match unwrapped.chars().next() {
        None => "nothing",
        Some('{') => "JSON; extract the token, for example with `jq -r .id_token`",
        Some('<') => "HTML, which may be a login or error page",
        Some(_) => "other text; a JWT consists of three base64url parts separated by dots",
    };
    Err(format!("expected a JWT, but found {found}"))
}

/// Whether `text` has the form of a signed JWT. This does not verify it.
pub(crate) fn is_jwt(text: &str) -> bool {
    let is_encoded = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let header = text.split('.').next().unwrap_or_default();

    is_encoded
        && text.split('.').count() == 3
        && BASE64URL_NOPAD.decode(header.as_bytes()).is_ok_and(|json| json.starts_with(b"{"))
}

/// Returns the unverified `exp` claim, in seconds since the Unix epoch.
pub(crate) fn expiry(jwt: &str) -> Option<u64> {
    let claims = BASE64URL_NOPAD.decode(jwt.split('.').nth(1)?.as_bytes()).ok()?;
    serde_json::from_slice::<serde_json::Value>(&claims).ok()?.get("exp")?.as_u64()
}

fn bare(text: &str) -> &str {
    let text = unquote(text);
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => trim(token),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JWT: &str = "eyJhbGciOiJFZERTQSJ9.e30.c2ln";

    #[test]
    fn a_jwt_is_found_however_it_was_saved() {
        let utf16 = format!("\u{FEFF}{JWT}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let texts = [
            format!("\u{FEFF}{JWT} \r\n\r\n"),
            format!("\"{JWT}\"\n"),
            format!("Bearer {JWT}"),
            format!("{}\r\n  {}", &JWT[..10], &JWT[10..]),
            format!("login.example.org\n{JWT}\nDone\n"),
        ];

        for bytes in texts.map(String::into_bytes).into_iter().chain([utf16]) {
            assert_eq!(extract(&bytes).as_deref(), Ok(JWT), "{bytes:?}");
        }
    }

    #[test]
    fn errors_describe_the_input_without_quoting_it() {
        for (text, cause) in [
            ("\n".to_owned(), "nothing"),
            (format!("{{\n\"id_token\": \"{JWT}\"\n}}"), "JSON"),
            (format!("<p>{JWT}</p>"), "HTML"),
            (format!("{JWT}\n{JWT}"), "several"),
            (format!("{JWT}.a.b"), "three"),
        ] {
            let error = extract(text.as_bytes()).unwrap_err();
            assert!(error.contains(cause) && !error.contains("eyJ"), "{error}");
        }
    }
}
