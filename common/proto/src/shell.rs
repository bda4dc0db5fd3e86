//! Shell quoting for the arguments of commands that are printed for the user to run.

use std::path::Path;

/// The characters that end a literal string in PowerShell.
const POWERSHELL_QUOTES: [char; 5] = ['\'', '\u{2018}', '\u{2019}', '\u{201A}', '\u{201B}'];

/// A word for a POSIX shell or zsh, quoted if it has to be. The word for a URL or an address also suits PowerShell and `cmd`.
#[must_use]
pub fn word(text: &str) -> String {
    if is_plain(text, "") {
        text.to_owned()
    } else if is_plain(text, "[]") {
        // zsh takes the brackets of an IPv6 address for a pattern, and `cmd` knows no single quotes.
        format!("\"{text}\"")
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// A word for PowerShell, quoted if it has to be.
#[must_use]
pub fn powershell_word(text: &str) -> String {
    // A script would get `007` and `1kb` as numbers.
    if is_plain(text, "\\") && text.starts_with(char::is_alphabetic) {
        return text.to_owned();
    }
    let doubled =
        text.chars().flat_map(|c| std::iter::repeat_n(c, 1 + usize::from(POWERSHELL_QUOTES.contains(&c))));
    format!("'{}'", doubled.collect::<String>())
}

/// A path as a word for the shell of this system.
#[must_use]
pub fn path(path: &Path) -> String {
    let text = path.to_string_lossy();
    if cfg!(windows) { powershell_word(&text) } else { word(&text) }
}

/// Whether a text has only characters without a meaning to shells, and those of `also`.
fn is_plain(text: &str, also: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_./:=+@".contains(c) || also.contains(c);
    // zsh expands `=name`, and PowerShell `@name`.
    !text.is_empty() && !text.starts_with(['=', '@']) && text.chars().all(is_allowed)
}
