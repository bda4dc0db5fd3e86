//! Asks the user at the terminal whether to accept files.

use std::io::{self, Write as _};
use std::time::Duration;

use parking_lot::Mutex;

use super::Entry;
use super::names::printable;
use crate::terminal;

/// Timeout for the answer of the user. The sender waits as long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Most file names in the prompt.
const MAX_NAMES: usize = 5;

/// Allows one prompt at a time.
static TERMINAL: Mutex<()> = Mutex::new(());

/// Prompts the user, and returns whether the answer is yes.
pub(super) fn ask(sender: &str, entries: &[Entry]) -> io::Result<bool> {
    let _alone = TERMINAL.lock();
    if !terminal::can_ask() {
        return Ok(false);
    }
    let prompt = || writeln!(io::stderr().lock(), "{}. Accept? [y/N]", describe(sender, entries));
    let Some(line) = terminal::ask(prompt, ANSWER_TIMEOUT)? else {
        writeln!(io::stderr().lock(), "no response; declining the transfer")?;
        return Ok(false);
    };
    Ok(matches!(line.trim().to_lowercase().as_str(), "y" | "yes"))
}

fn describe(sender: &str, entries: &[Entry]) -> String {
    let mut names: Vec<String> =
        entries.iter().filter_map(|entry| entry.path.first()).map(|name| printable(name)).collect();
    names.dedup();
    let more = if names.len() > MAX_NAMES { ", ..." } else { "" };
    names.truncate(MAX_NAMES);
    let size = entries.iter().map(|entry| entry.len as f64).sum::<f64>() / 1e6;
    let count = entries.len();
    let files = if count == 1 { "file" } else { "files" };
    format!("{sender} wants to send {count} {files}, {size:.1} MB ({}{more})", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_lists_the_incoming_files() {
        let entry = |path: &[&str]| Entry {
            path: path.iter().map(|part| (*part).to_owned()).collect(),
            len: 1_500_000,
            ..Entry::default()
        };
        let entries = [entry(&["photos", "a.jpg"]), entry(&["photos", "b.jpg"]), entry(&["x\u{1b}[2J"])];
        assert_eq!(describe("laptop", &entries), "laptop wants to send 3 files, 4.5 MB (photos, x_[2J)");
    }
}
