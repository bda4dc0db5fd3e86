//! Recognizes common mistakes in the configuration file.
//!
//! The messages never include a value, because it may be a secret.

use meetpoint_proto::shown::may_be_secret;

/// Common coturn options that are not also Meetpoint settings.
const COTURN_OPTIONS: &str = "listening-port tls-listening-port listening-ip min-port max-port realm \
    server-name use-auth-secret static-auth-secret lt-cred-mech no-auth user userdb user-quota \
    total-quota max-bps denied-peer-ip allowed-peer-ip no-multicast-peers no-tcp-relay no-cli no-tls \
    no-dtls no-rfc5780 pkey stale-nonce stun-only syslog multiplex-peer";

/// Returns the line number and name of the first coturn option.
pub(super) fn find_coturn_option(text: &str) -> Option<(usize, &str)> {
    let keys = text.lines().map(|line| line.trim().split(['=', ' ', '\t']).next().unwrap_or_default());
    (1..).zip(keys).find(|(_, key)| COTURN_OPTIONS.split(' ').any(|option| option == *key))
}

/// Explains the parser's `message` about the line at `index`.
pub(super) fn explain(text: &str, index: usize, message: &str) -> String {
    let line = text.lines().nth(index).unwrap_or_default();
    if line.contains(['\u{2018}', '\u{2019}', '\u{201C}', '\u{201D}']) {
        return format!(
            "{message}; the line contains curly quotes, which must be replaced with straight quotes"
        );
    }
    if line.contains('\\') {
        return format!(
            r"{message}; put paths that contain backslashes in single quotes, for example 'C:\data'"
        );
    }

    let before: String = text.split_inclusive('\n').take(index).collect();
    let is_in_list = is_toml(&format!("{before}]"));
    let (key, value) = line.split_once('=').unwrap_or_default();
    let value = value.trim();

    let entries = if is_in_list && !is_toml(line) { Some(line) } else { value.strip_prefix('[') };
    // An IPv6 socket address also starts with a bracket.
    let is_address = value.split_once("]:").is_some_and(|(ip, _)| ip.rfind(['[', '"', '\'']) == Some(0));
    match entries {
        Some(entries) if !is_address && has_unquoted_entry(entries) => {
            r#"put each value of the list in quotes, as in ["first", "second"]"#.to_owned()
        }
        _ if is_address || (entries.is_none() && needs_quotes(value)) => {
            let key = key.trim();
            let is_name = key.chars().all(|c| c.is_ascii_lowercase() || c == '-') && !may_be_secret(key);
            format!(r#"put the value in quotes, as in {} = "...""#, if is_name { key } else { "key" })
        }
        _ => message.to_owned(),
    }
}

fn has_unquoted_entry(entries: &str) -> bool {
    let entries = entries.split('#').next().unwrap_or_default();
    entries.trim_end().trim_end_matches(']').split(',').map(str::trim).any(needs_quotes)
}

fn needs_quotes(value: &str) -> bool {
    !value.is_empty() && !value.starts_with(['"', '\'', '#']) && !is_toml(&format!("key = {value}"))
}

fn is_toml(text: &str) -> bool {
    text.parse::<toml::Table>().is_ok()
}
