//! Lets an ordinary user build a lab, by restarting the program as root of a user namespace.
//!
//! A process with several threads cannot enter a user namespace, and an allocator may start threads
//! before `main`. The program is therefore restarted through `unshare`. It stays in the machine's
//! network namespace, so other programs can still connect to the ports that it listens on.

use std::env;
use std::process::{self, Command};

use super::namespace::{CLAIM_DIR, NAMESPACE_DIR};
use super::tools::{Tools, feed};
use super::{LabError, kernel};

/// Marks the restarted process. The value is its process ID, so that children ignore the variable.
const RESTARTED_VARIABLE: &str = "_MEETPOINT_LAB_RESTARTED_PID";

const UNSHARE_FLAGS: [&str; 3] = ["--user", "--map-root-user", "--mount"];

/// Gives this process the privileges that [`Lab::new`](super::Lab::new) requires.
///
/// Unless the user is root, this restarts the program in a new user namespace, with the same
/// arguments and process ID. The same call then returns in the restarted program. Call it once,
/// before any work that must not be repeated.
///
/// # Errors
///
/// Returns an error if a tool is missing, or if the system does not allow user namespaces. The
/// program can then continue without a lab.
pub fn acquire_privileges() -> Result<(), LabError> {
    if is_restarted() {
        return kernel::mount_private_run(&[NAMESPACE_DIR, CLAIM_DIR])
            .map_err(|error| LabError::UserNamespace { reason: format!("failed to mount /run: {error}") });
    }

    match kernel::check_privileges() {
        Err(LabError::NotRoot) => restart(),
        outcome => outcome,
    }
}

pub(super) fn is_restarted() -> bool {
    env::var(RESTARTED_VARIABLE).is_ok_and(|pid| pid == process::id().to_string())
}

/// Returns only if it fails.
fn restart() -> Result<(), LabError> {
    Tools::find()?;
    let unshare = Tools::unshare()?;

    // Once `unshare` has replaced this process, its failure cannot be handled. Try it in a child.
    let mut trial = Command::new(&unshare);
    trial.args(UNSHARE_FLAGS).arg("--net").arg(&unshare).arg("--help");
    match feed(&mut trial, "") {
        Err(LabError::Tool { reason, .. }) => return Err(LabError::UserNamespace { reason }),
        outcome => outcome?,
    }

    let failed = |error| LabError::UserNamespace { reason: format!("failed to restart: {error}") };
    let program = env::current_exe().map_err(failed)?;
    let mut command = Command::new(unshare);
    command.args(UNSHARE_FLAGS).arg(program).args(env::args_os().skip(1));
    command.env(RESTARTED_VARIABLE, process::id().to_string());
    Err(failed(kernel::exec(&mut command)))
}
