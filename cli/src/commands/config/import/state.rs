//! Tracks the unread lines, the resulting settings and the report of an import.

use std::error::Error as _;
use std::fmt::Display;
use std::num::NonZeroU16;
use std::str::FromStr;

use clap::{Args, Command, FromArgMatches};
use meetpoint_server::ServeArgs;
use serde_json::Value;

use super::syntax::Line;

const COMMENT_COLUMNS: usize = 100;

/// A section of the report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Section {
    /// The line has an effect in coturn that the output does not reproduce.
    NotTranslated,
    /// The output behaves differently from coturn in a way that may matter.
    Check,
    /// Nothing is lost by omitting the line.
    NotNeeded,
}

impl Section {
    const ALL: [Self; 3] = [Self::NotTranslated, Self::Check, Self::NotNeeded];

    fn title(self) -> &'static str {
        match self {
            Self::NotTranslated => "Not translated",
            Self::Check => "Check",
            Self::NotNeeded => "Not needed",
        }
    }
}

/// An import in progress.
pub(super) struct Import {
    unread: Vec<Line>,
    settings: Vec<(&'static str, Value)>,
    /// The section, line number and text of each remark, in sorted order.
    remarks: Vec<(Section, usize, String)>,
}

impl Import {
    pub(super) fn new(unread: Vec<Line>) -> Self {
        Self { unread, settings: Vec::new(), remarks: Vec::new() }
    }

    /// Returns whether an unread line sets this option, even to an unusable value.
    pub(super) fn contains(&self, key: &str) -> bool {
        self.unread.iter().any(|line| line.key == key)
    }

    /// Takes all lines that no step has read.
    pub(super) fn take_rest(&mut self) -> Vec<Line> {
        std::mem::take(&mut self.unread)
    }

    /// Takes all lines of a repeatable option, and reports those with an unusable value.
    pub(super) fn take_all(&mut self, key: &str) -> Vec<Line> {
        let mut lines: Vec<Line> = self.unread.extract_if(.., |line| line.key == key).collect();
        lines.retain(|line| check_text(line).inspect_err(|reason| self.reject(line, reason)).is_ok());

        for line in lines.iter().filter(|line| line.is_ambiguous) {
            let reason = "a comment, single quotes or a backslash were removed from the value, although \
                          coturn does not remove them; it may have used a different value, or ignored the line";
            self.remark(Section::Check, line, reason);
        }
        lines
    }

    /// Takes an option that has a single value. As in coturn, the last line wins.
    pub(super) fn take(&mut self, key: &str) -> Option<Line> {
        let mut lines = self.take_all(key);
        let last = lines.pop()?;
        for line in lines {
            self.remark(Section::NotNeeded, &line, format!("line {} overrides it", last.number));
        }
        Some(last)
    }

    /// Takes a boolean option, and returns its line if it is enabled.
    pub(super) fn take_switch(&mut self, key: &str) -> Option<Line> {
        let line = self.take(key)?;
        let Some(is_on) = switch_value(&line) else {
            self.reject(&line, "expected no value, true or false");
            return None;
        };

        if !is_on {
            self.remark(Section::NotNeeded, &line, "the option is disabled");
        }
        is_on.then_some(line)
    }

    pub(super) fn take_port(&mut self, key: &str) -> Option<u16> {
        let line = self.take(key)?;
        self.parse(&line, "a port from 1 to 65535").map(NonZeroU16::get)
    }

    /// Parses a value that is not secret, and reports the line if that fails.
    pub(super) fn parse<T: FromStr>(&mut self, line: &Line, expected: &str) -> Option<T> {
        let parsed = line.value.trim_end_matches(';').parse().ok();
        if parsed.is_none() {
            self.reject(line, format!("expected {expected}, found {:?}", line.value));
        }
        parsed
    }

    pub(super) fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        self.settings.push((key, value.into()));
    }

    /// Adds a list, unless it is empty.
    pub(super) fn set_list(&mut self, key: &'static str, values: impl IntoIterator<Item = impl Display>) {
        let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
        if !values.is_empty() {
            self.set(key, values);
        }
    }

    /// Adds a setting if the server accepts its value, and reports the line otherwise.
    pub(super) fn set_checked(&mut self, line: &Line, key: &'static str, value: impl Display + Into<Value>) {
        match validate(key, &[&value]) {
            Ok(()) => self.set(key, value),
            Err(reason) => self.reject(line, reason),
        }
    }

    pub(super) fn reject(&mut self, line: &Line, reason: impl Display) {
        self.remark(Section::NotTranslated, line, reason);
    }

    /// Reports a line by its number and key. The value is omitted because it may be a password.
    pub(super) fn remark(&mut self, section: Section, line: &Line, text: impl Display) {
        self.insert((section, line.number, format!("line {} ({}): {text}", line.number, line.key)));
    }

    /// Reports a difference that does not belong to a single line.
    pub(super) fn note(&mut self, text: impl Display) {
        self.insert((Section::Check, usize::MAX, text.to_string()));
    }

    fn insert(&mut self, remark: (Section, usize, String)) {
        let index = self.remarks.partition_point(|other| *other < remark);
        if self.remarks.get(index) != Some(&remark) {
            self.remarks.insert(index, remark);
        }
    }

    /// Returns the remarks that need the operator's attention.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let important = self.remarks.iter().filter(|(section, ..)| *section != Section::NotNeeded);
        important.map(|(section, _, text)| format!("{}: {text}", section.title()))
    }

    /// Formats the settings, followed by the report as comments.
    pub(super) fn to_toml(&self) -> String {
        let mut toml = "# Imported from coturn. Use with: meetpoint serve --config FILE\n\n".to_owned();

        // Numbers, lists and strings without control characters are the same in JSON and TOML.
        for (key, value) in &self.settings {
            toml += &match value.as_array() {
                Some(list) if list.len() > 1 => format!("{key} = {value:#}\n"),
                _ => format!("{key} = {value}\n"),
            };
        }

        for section in Section::ALL {
            let remarks = self.remarks.iter().filter(|remark| remark.0 == section);
            let comments: String = remarks.map(|(.., text)| comment(text)).collect();
            if !comments.is_empty() {
                toml += &format!("\n# {}:\n{comments}", section.title());
            }
        }
        toml
    }
}

/// Checks values in the same way as `meetpoint serve` does.
pub(super) fn validate(key: &str, values: &[impl Display]) -> Result<(), String> {
    let flags = values.iter().map(|value| format!("--{key}={value}"));
    let argv = ["serve", "--relay-ip=auto"].map(str::to_owned).into_iter().chain(flags);
    let matches = ServeArgs::augment_args(Command::new("serve")).try_get_matches_from(argv);

    // The complete error message would include the value, which may be a secret.
    let args = matches
        .and_then(|matches| ServeArgs::from_arg_matches(&matches))
        .map_err(|error| error.source().map_or_else(|| error.kind().to_string(), ToString::to_string))?;
    args.validate().map_err(|error| error.to_string())?;
    Ok(())
}

/// Interprets a boolean value. Apart from `on` and `off`, coturn only reads the first character.
fn switch_value(line: &Line) -> Option<bool> {
    match line.value.to_ascii_lowercase().as_bytes() {
        [] | b"on" | [b'y' | b't' | b'1'..=b'9', ..] => Some(true),
        b"off" | [b'n' | b'f' | b'0', ..] => Some(false),
        _ => None,
    }
}

fn check_text(line: &Line) -> Result<(), &'static str> {
    let value = line.value.as_str();
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    let is_enclosed = |&(start, end): &(&str, &str)| value.starts_with(start) && value.ends_with(end);
    let delimiters = [("${", "}"), ("$(", ")"), ("{{", "}}"), ("<", ">"), ("__", "__")];

    if line.is_expanded {
        Err(
            "the value contains a shell variable, a command or a YAML escape; put the actual value on a line of the form KEY=VALUE",
        )
    } else if delimiters.iter().any(is_enclosed) || value.strip_prefix('$').is_some_and(is_name) {
        Err("the value is a template placeholder; replace it with the actual value")
    } else if value.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER) {
        Err("the value contains control characters or is not valid UTF-8")
    } else {
        Ok(())
    }
}

/// Formats a list item as a wrapped comment. Commands in backticks stay on one line.
fn comment(text: &str) -> String {
    let mut is_in_code = false;
    let words = text.split(|c| {
        is_in_code ^= c == '`';
        c == ' ' && !is_in_code
    });

    let mut finished = String::new();
    let mut line = "# -".to_owned();
    for word in words {
        if line.len() + word.len() >= COMMENT_COLUMNS {
            finished += &format!("{line}\n");
            line = "#  ".to_owned();
        }
        line += &format!(" {word}");
    }
    format!("{finished}{line}\n")
}
