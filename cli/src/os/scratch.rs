//! Temporary directories for servers whose data is not kept.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::exit::Failure;

/// A killed process leaves its directory behind, and may have had the same process ID.
const MAX_ATTEMPTS: u32 = 100;

/// A newly created directory, which is removed when this value is dropped.
pub(crate) struct Scratch(PathBuf);

impl Scratch {
    /// Creates a directory with `purpose` in its name. It never reuses an existing one.
    pub(crate) fn new(purpose: &str) -> Result<Self, Failure> {
        let mut attempt = 0;
        loop {
            let name = format!("meetpoint-{purpose}-{}-{attempt}", std::process::id());
            let path = std::env::temp_dir().join(name);
            match std::fs::create_dir(&path) {
                Ok(()) => return Ok(Self(path)),
                Err(error) if error.kind() == ErrorKind::AlreadyExists && attempt < MAX_ATTEMPTS => {
                    attempt += 1;
                }
                Err(error) => {
                    return Err(Failure::failed(format!("failed to create {}: {error}", path.display())));
                }
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "failed to remove temporary data");
        }
    }
}
