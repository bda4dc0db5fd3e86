//! Splits a coturn configuration file into options.
//!
//! coturn accepts `key`, `key=value` and `key value`, with optional double quotes. Real files also
//! contain single quotes, trailing comments and leading dashes copied from a command line.

use meetpoint_proto::text::trim;

/// The options that limit who can use the relay, with their short flags.
const RESTRICTIONS: [(&str, Option<char>); 7] = [
    ("listening-ip", Some('L')),
    ("listening-device", Some('d')),
    ("stun-only", Some('S')),
    ("no-udp", None),
    ("no-tcp", None),
    ("no-tls", None),
    ("denied-peer-ip", None),
];
/// The short flags without a value, which other flags can be attached to.
const SHORT_SWITCHES: [char; 8] = ['a', 'f', 'n', 'o', 'v', 'z', 'K', 'V'];

/// An option in the file.
pub(super) struct Line {
    /// The line number, counted from 1.
    pub(super) number: usize,
    pub(super) key: String,
    /// The value without quotes and comments.
    pub(super) value: String,
    /// Whether coturn would treat the removed quotes or comment as part of the value.
    pub(super) is_ambiguous: bool,
}

pub(super) fn parse(text: &str) -> Vec<Line> {
    let lines = text.lines().flat_map(|line| line.trim_end().split('\r'));
    lines.zip(1..).filter_map(|(line, number)| parse_line(trim(line), number)).collect()
}

/// Returns the first restriction that is written as a short flag or as part of a command line, as
/// its line number and long name. Ignoring it would expose the relay.
pub(super) fn unreadable_restriction(lines: &[Line]) -> Option<(usize, &'static str)> {
    let restriction = |word: &str| {
        let flag = word.trim_start_matches(['"', '\'', '[']).strip_prefix('-')?;
        let long = flag.trim_start_matches('-').split(['=', '"', '\'']).next()?;
        let short = flag.trim_start_matches(SHORT_SWITCHES).chars().next();

        RESTRICTIONS
            .into_iter()
            .find(|(name, letter)| *name == long || (letter.is_some() && *letter == short))
    };

    lines.iter().find_map(|line| {
        // A secret may start with a dash.
        let is_secret = ["static-auth-secret", "cli-password", "pkey-pwd"].contains(&line.key.as_str());
        let values = line.value.split_whitespace().skip(usize::from(is_secret));
        let is_continued = line.value.split_whitespace().any(|word| word.starts_with("--") || word == "\\");
        let own = RESTRICTIONS.into_iter().find(|(name, _)| is_continued && *name == line.key);

        let (name, _) =
            own.or_else(|| [line.key.as_str()].into_iter().chain(values).find_map(restriction))?;
        Some((line.number, name))
    })
}

fn parse_line(line: &str, number: usize) -> Option<Line> {
    if line.is_empty() || line.starts_with(['#', ';']) {
        return None;
    }

    let is_separator = |c: char| c == '=' || c.is_whitespace();
    let (key, rest) = line.split_at(line.find(is_separator).unwrap_or(line.len()));
    let raw = rest.trim_start_matches(is_separator);
    let value = quoted(raw).unwrap_or_else(|| without_comment(rest).trim_start_matches(is_separator));

    Some(Line {
        number,
        key: key.trim_start_matches("--").to_owned(),
        value: value.to_owned(),
        is_ambiguous: raw != value && raw != format!("\"{value}\""),
    })
}

/// Returns the text inside a pair of quotes, if nothing but a comment follows them.
fn quoted(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let inner = &text[1..];
    inner.match_indices(quote).find_map(|(end, _)| {
        let after = inner[end + 1..].trim_start();
        (after.is_empty() || after.starts_with('#')).then_some(&inner[..end])
    })
}

/// A `#` only starts a comment after whitespace, because secrets can contain it.
fn without_comment(text: &str) -> &str {
    let mut candidates = text.match_indices('#').map(|(index, _)| &text[..index]);
    candidates.find(|before| before.ends_with(char::is_whitespace)).map_or(text, str::trim_end)
}
