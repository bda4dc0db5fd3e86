//! Asks the user at the terminal whether to accept files.

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::termios::{FlushArg, tcflush};
use nix::unistd::{getpgrp, tcgetpgrp};
use parking_lot::Mutex;

use super::Entry;
use super::names::printable;

/// Timeout for the answer of the user. The sender waits as long.
const ANSWER_TIMEOUT_MS: u16 = 60_000;
/// Most file names in the prompt.
const MAX_NAMES: usize = 5;

/// Allows one prompt at a time.
static TERMINAL: Mutex<()> = Mutex::new(());

/// Whether a user can answer. A process in the background would be stopped if it read from its terminal.
pub(in crate::reach) fn is_possible() -> bool {
    let stdin = io::stdin();
    stdin.is_terminal() && tcgetpgrp(&stdin).is_ok_and(|group| group == getpgrp())
}

/// Prompts the user, and returns whether the answer is yes.
pub(super) fn ask(sender: &str, entries: &[Entry]) -> io::Result<bool> {
    let _alone = TERMINAL.lock();
    if !is_possible() {
        return Ok(false);
    }
    let stdin = io::stdin();
    // Input that was typed before the prompt is no answer.
    tcflush(&stdin, FlushArg::TCIFLUSH)?;
    writeln!(io::stderr().lock(), "{}: take them? [y/N]", describe(sender, entries))?;
    let mut ready = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
    if poll(&mut ready, PollTimeout::from(ANSWER_TIMEOUT_MS))? == 0 {
        writeln!(io::stderr().lock(), "no answer, so no")?;
        return Ok(false);
    }
    let mut line = String::new();
    stdin.lock().read_line(&mut line)?;
    Ok(matches!(line.trim().to_lowercase().as_str(), "y" | "yes"))
}

fn describe(sender: &str, entries: &[Entry]) -> String {
    let mut names: Vec<String> =
        entries.iter().filter_map(|entry| entry.path.first()).map(|name| printable(name)).collect();
    names.dedup();
    let more = if names.len() > MAX_NAMES { ", ..." } else { "" };
    names.truncate(MAX_NAMES);
    let size = entries.iter().map(|entry| entry.len as f64).sum::<f64>() / 1e6;
    format!("{sender} sends {} files, {size:.1} MB ({}{more})", entries.len(), names.join(", "))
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
        assert_eq!(describe("laptop", &entries), "laptop sends 3 files, 4.5 MB (photos, x_[2J)");
    }
}
