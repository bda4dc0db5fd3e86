//! Turns off the terminal's echo while a secret is typed.

use std::io::{self, IsTerminal as _};

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// Standard input shows only line feeds until this is dropped.
pub(crate) struct NoEchoGuard {
    former: Termios,
}

impl NoEchoGuard {
    /// `None` if standard input is no terminal, or can't be changed.
    pub(crate) fn new() -> Option<Self> {
        let input = io::stdin();
        let former = tcgetattr(&input).ok().filter(|_| input.is_terminal())?;
        let mut hidden = former.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        // Characters that were typed or pasted already are kept.
        tcsetattr(&input, OptionalActions::Now, &hidden).ok()?;
        Some(Self { former })
    }
}

impl Drop for NoEchoGuard {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.former);
    }
}
