//! A stub for WebAssembly, which has no file system.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::path::Path;

pub(super) type Version = ();

pub(super) fn version(_: &Metadata) -> Version {}

pub(super) fn create_private(_: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn open_private(_: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn create_private_folder(_: &Path) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}
