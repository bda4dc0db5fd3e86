//! Selects the election timeout of replicated servers.

use std::process::Command;

#[derive(Clone, Copy)]
pub(crate) enum ElectionTimeout {
    /// For tests that need an election, or check that a fault does not cause one. List them in
    /// `.config/nextest.toml`, so that they run alone.
    Default,
    /// Long enough that a busy machine does not change the leader. Founding a group, restarting its
    /// only voter and transferring leadership do not wait for the timeout.
    Long,
}

impl ElectionTimeout {
    /// Configures a command that starts a server. A standalone server ignores the setting.
    pub(crate) fn apply(self, mut command: Command) -> Command {
        if matches!(self, Self::Long) {
            command.env("MEETPOINT_ELECTION_TIMEOUT", "5s");
        }
        command
    }
}
