//! Systems without network namespaces. No lab is built there, so only [`check_privileges`] is ever called.

use std::fs::File;
use std::io;
use std::path::Path;
use std::process::Command;

use crate::LabError;

pub(crate) fn check_privileges() -> Result<(), LabError> {
    Err(LabError::NotLinux)
}

pub(crate) fn exec(_command: &mut Command) -> io::Error {
    io::ErrorKind::Unsupported.into()
}

pub(crate) fn mount_private_run(_hidden: &[&str]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn create_locked(_path: &Path) -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn enter(_namespace: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn release(_namespace: &Path) {}
