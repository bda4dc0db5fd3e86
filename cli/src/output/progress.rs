//! Shows a progress line in the terminal and clears it when the operation finishes.

use std::cell::Cell;
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use crate::terminal;

/// Shortest time between two updates of the line.
const MIN_REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// Width of the bar in characters.
const BAR_CHARS: u64 = 30;

/// The progress line, on stderr. Nothing is drawn if stderr is not a terminal.
pub(crate) struct Progress {
    is_shown: bool,
    drawn: Cell<Option<Instant>>,
    stage: Cell<&'static str>,
}

impl Progress {
    /// Draws nothing yet.
    pub(crate) fn new() -> Self {
        let is_shown = std::io::stderr().is_terminal() && terminal::has_escape_codes();
        Self { is_shown, drawn: Cell::new(None), stage: Cell::new("") }
    }

    /// Shows `done` of `total`. A total of 0 means that it is unknown.
    pub(crate) fn tell(&self, stage: &'static str, done: u64, total: u64) {
        let is_new = self.stage.replace(stage) != stage;
        let is_due = self.drawn.get().is_none_or(|at| at.elapsed() >= MIN_REDRAW_INTERVAL);
        if !self.is_shown || !(is_new || is_due) {
            return;
        }
        self.drawn.set(Some(Instant::now()));
        draw(&line(stage, done, total));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.drawn.get().is_some() {
            draw("");
        }
    }
}

fn draw(text: &str) {
    let mut out = std::io::stderr().lock();
    // The work goes on even if the terminal is closed.
    let _ = write!(out, "\r\x1b[K{text}").and_then(|()| out.flush());
}

fn line(stage: &str, done: u64, total: u64) -> String {
    if total == 0 {
        return if done == 0 { format!("{stage} ...") } else { format!("{stage} {done} ...") };
    }
    let share = |of: u64| u64::try_from(u128::from(done.min(total)) * u128::from(of) / u128::from(total));
    let filled = usize::try_from(share(BAR_CHARS).unwrap_or(0)).unwrap_or(0);
    let rest = usize::try_from(BAR_CHARS).unwrap_or(0) - filled;
    format!("{stage} [{}{}] {}%", "#".repeat(filled), ".".repeat(rest), share(100).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::line;

    #[test]
    fn progress_line_shows_stage_and_share() {
        assert_eq!(line("copying", 0, 0), "copying ...");
        assert_eq!(line("checking", 7, 0), "checking 7 ...");
        assert_eq!(line("copying", 1, 2), format!("copying [{}{}] 50%", "#".repeat(15), ".".repeat(15)));
        assert_eq!(line("copying", u64::MAX, 3), format!("copying [{}] 100%", "#".repeat(30)));
    }
}
