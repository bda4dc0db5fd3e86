//! Implements `meetpoint servers recover`, which lets one replicated server continue on its own
//! after the others have been permanently lost.

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use meetpoint_server::{MoveAside, RecoverError, Survivor};

use crate::exit::Failure;
use crate::output;

pub(super) async fn run(data: &Path, yes: bool) -> Result<(), Failure> {
    let refused = |error| match error {
        error @ (RecoverError::Alone(_) | RecoverError::Stranger(_)) => Failure::usage(error),
        error => Failure::failed(error),
    };
    let survivor = Survivor::open(data).await.map_err(refused)?;
    let newest = survivor.newest_ms().map_or_else(|| "at an unknown time".to_owned(), ago);
    let others = survivor.others().join(", ");
    output::warn(format_args!(
        "the most recent change on this server was made {newest}.\n\
         ALL LATER CHANGES WILL BE LOST, even if they exist on the other servers ({others}).\n\
         Those servers will exit the next time they connect to this one. They can rejoin with an \
         empty data directory. To reset each server, {}.",
        MoveAside("the data directory")
    ));
    if !yes {
        confirm()?;
    }
    let left_out = survivor.go_on_alone().await.map_err(refused)?;
    if !left_out.is_empty() {
        output::warn(format_args!(
            "skipped the following changes because they are inconsistent with the recovered data:\n  {}",
            left_out.join("\n  ")
        ));
    }
    output::print("recovery complete; this is now the only server. Start it with the same flags as before")
}

fn confirm() -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(
            "confirmation required, but stdin is not a terminal; use --yes to continue (nothing \
             was changed)",
        ));
    }
    output::warn("type `yes` to continue");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(Failure::failed)?;
    if answer.trim() == "yes" { Ok(()) } else { Err(Failure::failed("aborted; nothing was changed")) }
}

/// How long ago a time in milliseconds since 1970 was.
fn ago(at_ms: i64) -> String {
    let at = UNIX_EPOCH + Duration::from_millis(at_ms.try_into().unwrap_or(0));
    let minutes = SystemTime::now().duration_since(at).unwrap_or_default().as_secs() / 60;
    match (minutes / (24 * 60), minutes / 60 % 24, minutes % 60) {
        (0, 0, 0) => "less than a minute ago".to_owned(),
        (0, hours, minutes) => format!("{hours} h {minutes} min ago"),
        (days, hours, _) => format!("{} {hours} h ago", output::plural(days, "day", "days")),
    }
}
