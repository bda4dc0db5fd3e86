//! Helpers for locating and replacing the running executable.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use meetpoint_io::file::{AtomicFile, Mode, folder_of, sync_folder};
use semver::Version;

use crate::exit::Failure;

#[cfg_attr(unix, path = "program/unix.rs")]
#[cfg_attr(windows, path = "program/windows.rs")]
mod system;

/// The path of this program as the user's shell finds it. Links are not resolved, because their target may be gone after an upgrade.
pub(crate) fn path() -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(Failure::failed)?;
    let is_own = |file: &PathBuf| same_file::is_same_file(file, &own).unwrap_or(false);
    let named = in_search_path(own.file_name().unwrap_or_default()).find(is_own);
    Ok(named.unwrap_or(own))
}

/// The paths at which a shell looks for a program of this name.
pub(crate) fn in_search_path(name: &OsStr) -> impl Iterator<Item = PathBuf> {
    let folders: Vec<PathBuf> =
        std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect();
    folders.into_iter().filter(|folder| folder.is_absolute()).map(move |folder| folder.join(name))
}

/// A new program beside the one that it is to replace. Dropping it before the commit removes it.
pub(crate) struct Replacement {
    new: PathBuf,
    target: PathBuf,
}

impl Replacement {
    /// Writes the new program, with the permissions of the target.
    pub(crate) fn write(target: &Path, mut content: impl Read) -> Result<Self, Failure> {
        let new = target.with_file_name(format!("meetpoint.new{}", std::env::consts::EXE_SUFFIX));
        let replacement = Self { new, target: target.to_owned() };
        let mut write = || {
            let mut file = AtomicFile::create(&replacement.new, "part", Mode::Default)?;
            io::copy(&mut content, &mut file)?;
            system::copy_permissions(target, file.as_file())?;
            file.commit()
        };
        write().map_err(|error| unwritable(target, &error))?;
        Ok(replacement)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.new
    }

    /// Starts the new program, and returns the version that it reports.
    pub(crate) fn version(&self) -> Result<Version, Failure> {
        let output = Command::new(&self.new).arg("--version").stdin(Stdio::null()).output();
        let refused = |why: &dyn std::fmt::Display| {
            Failure::failed(format!(
                "the new binary failed to run on this machine: {why}; nothing was changed"
            ))
        };
        let output = output.map_err(|error| refused(&error))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.trim().strip_prefix("meetpoint ").and_then(|version| version.parse().ok());
        version.ok_or_else(|| {
            refused(&format_args!("{} {}", output.status, String::from_utf8_lossy(&output.stderr).trim()))
        })
    }

    /// Gives the new program the target's name. Running processes keep the former one.
    pub(crate) fn commit(self) -> Result<(), Failure> {
        let replaced =
            system::replace(&self.new, &self.target).and_then(|()| sync_folder(folder_of(&self.target)));
        replaced.map_err(|error| unwritable(&self.target, &error))
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        // The next replacement overwrites a leftover.
        let _ = fs::remove_file(&self.new);
    }
}

fn unwritable(target: &Path, error: &io::Error) -> Failure {
    let remedy = match error.kind() {
        io::ErrorKind::PermissionDenied if cfg!(windows) => "; run this command as an administrator",
        io::ErrorKind::PermissionDenied => {
            "; run this command as the owner of the directory, or with `sudo -E`"
        }
        _ => "",
    };
    Failure::failed(format!("failed to replace {}: {error}{remedy}", target.display()))
}
