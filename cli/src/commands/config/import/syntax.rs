//! Splits a coturn configuration file into options.
//!
//! coturn accepts `key`, `key=value` and `key value`, with optional double quotes. Real files also
//! contain single quotes, trailing comments and lines that were copied from a command.

use meetpoint_proto::text::trim;

use super::{command_line, options, words};

/// An option in the file.
pub(super) struct Line {
    /// The line number, counted from 1.
    pub(super) number: usize,
    pub(super) key: String,
    /// The value without quotes and comments.
    pub(super) value: String,
    /// Whether coturn would treat the removed quotes, comment or backslash as part of the value.
    pub(super) is_ambiguous: bool,
    /// Whether the value contains a shell variable or command.
    pub(super) is_expanded: bool,
}

/// Returns the options of the file, followed by those of its command, which override them as they
/// do in coturn. Fails if the text cannot be split into options with certainty.
pub(super) fn parse(text: &str) -> Result<Vec<Line>, String> {
    let mut lines = Vec::new();
    let mut command = Vec::new();
    let mut is_continued = false;

    for (text, number) in text.lines().flat_map(|line| line.trim_end().split('\r')).zip(1..) {
        let text = trim(text);
        if is_continued && text.starts_with('#') {
            return Err(format!(
                "line {number} is a comment that ends the command in a shell; remove the comment"
            ));
        }

        let text = without_prompt(text);
        if text.is_empty() || text.starts_with(['#', ';']) {
            continue;
        }

        let first_word = text.split_whitespace().next().unwrap_or(text);
        if is_continued || command_line::is_start(first_word) || text.ends_with(" \\") {
            is_continued = text.ends_with('\\');
            let words = words::split(text.strip_suffix('\\').unwrap_or(text), number);
            command.extend(words.ok_or_else(|| format!("line {number} has a quote that is not closed"))?);
        } else {
            lines.push(single_option(parse_line(text, number))?);
        }
    }

    let flags = command_line::parse(command)?;
    let no_file = flags.iter().find(|flag| flag.key == "no-config-file");
    if let (Some(flag), Some(ignored)) = (no_file, lines.iter().find(|line| options::is_known(&line.key))) {
        return Err(format!(
            "line {} has the flag -n, so coturn ignores configuration files such as line {}; remove \
             either the flag or the file's lines",
            flag.number, ignored.number
        ));
    }

    for flag in flags {
        lines.push(single_option(flag)?);
    }
    Ok(lines)
}

/// Removes a shell prompt, such as `user@host:~$`, from the start of a command.
fn without_prompt(text: &str) -> &str {
    let mut commands =
        text.match_indices(['$', '#', '%']).filter_map(|(index, _)| text[index + 1..].strip_prefix(' '));
    let is_command = |command: &&str| command.split(' ').next().is_some_and(command_line::is_program);

    let first_word = text.split(['=', ' ']).next().unwrap_or(text);
    let is_option = text.starts_with(['#', ';', '-']) || options::is_known(first_word);
    if is_option { text } else { commands.find(is_command).unwrap_or(text) }
}

/// Rejects a line whose value contains another option. coturn ignores that option, but the
/// operator expects it to apply, so neither dropping nor applying it is safe.
fn single_option(line: Line) -> Result<Line, String> {
    // The first word of a value can be anything, such as a secret that starts with a dash.
    let skipped = usize::from(options::takes_value(&line.key));
    let second = line.value.split_whitespace().skip(skipped).find_map(|word| {
        let word = word.trim_start_matches(['"', '\'', '[']);
        let name = word.trim_start_matches('-').split(['=', '"', '\'']).next()?;
        if word.starts_with('-') && !word.starts_with("--") {
            return name.chars().next().and_then(options::long_name);
        }

        let is_option = word.starts_with("--") || !options::is_free_text(&line.key);
        (is_option && options::is_known(name)).then_some(name)
    });

    match second {
        None => Ok(line),
        Some(name) => Err(format!(
            "line {} contains a second option ({name}); put each option on a line of its own, \
             and outside of any quotes",
            line.number
        )),
    }
}

fn parse_line(line: &str, number: usize) -> Line {
    let is_separator = |c: char| c == '=' || c.is_whitespace();
    let (key, rest) = line.split_at(line.find(is_separator).unwrap_or(line.len()));
    let raw = rest.trim_start_matches(is_separator);
    let value = quoted(raw).unwrap_or_else(|| without_comment(rest).trim_start_matches(is_separator));

    Line {
        number,
        key: key.to_owned(),
        value: value.to_owned(),
        is_ambiguous: raw != value && raw != format!("\"{value}\""),
        is_expanded: false,
    }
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
