//! Which program is measured, and whether it was built for speed.

use std::path::{Path, PathBuf};
use std::sync::Once;

use super::HarnessError;

/// The Cargo profile of released programs: see `Cargo.toml`.
const PROFILE: &str = "dist";

/// The given program, or the `meetpoint` beside this one. Warns on standard error if it was built with another profile.
pub fn program(given: Option<&Path>) -> Result<PathBuf, HarnessError> {
    let program = match given {
        Some(program) => program.to_owned(),
        None => std::env::current_exe()
            .map_err(HarnessError::io("this program's path"))?
            .with_file_name("meetpoint"),
    };
    static NOTED: Once = Once::new();
    if let Some(profile) = other_profile(&program) {
        NOTED.call_once(|| {
            eprintln!(
                "note: {} was built by the profile `{profile}`, which is slower than what is handed out: \
             cargo build --profile {PROFILE} --features jemalloc -p meetpoint-cli -p meetpoint-bench",
                program.display()
            );
        });
    }
    Ok(program)
}

/// The profile by which cargo built a program, if it is another one. Cargo names the folder after it, and has a lock
/// there.
fn other_profile(program: &Path) -> Option<String> {
    let folder = program.parent()?;
    let profile = folder.file_name()?.to_str()?;
    (folder.join(".cargo-lock").exists() && profile != PROFILE).then(|| profile.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quick_build_is_recognised() {
        let target = tempfile::tempdir().expect("a directory");
        for (folder, lock, expected) in
            [("debug", true, Some("debug")), ("dist", true, None), ("bin", false, None)]
        {
            let folder = target.path().join(folder);
            std::fs::create_dir(&folder).expect("a folder");
            if lock {
                std::fs::write(folder.join(".cargo-lock"), "").expect("a lock");
            }
            assert_eq!(other_profile(&folder.join("meetpoint")).as_deref(), expected);
        }
    }
}
