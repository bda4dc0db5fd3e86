//! Disks that hang, by a library that is preloaded into the servers.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::fault::{COMPILER, Kind};
use super::group::Group;
use meetpoint_test_support::harness::{HarnessError, run_command};

const LIBRARY: &str = "hang.so";

impl Group {
    pub(super) fn build_hang_library(&self) -> Result<(), HarnessError> {
        if !Kind::HangingDisk.is_available() {
            return Ok(());
        }
        let source = self.beside("hang.c");
        fs::write(&source, include_str!("hang.c")).map_err(HarnessError::io("the library's source"))?;
        run_command(
            Command::new(COMPILER).args(["-shared", "-fPIC", "-o"]).args([self.beside(LIBRARY), source]),
        )
        .map(drop)
    }

    pub(super) fn preload_hang_library(&self, number: usize, command: &mut Command) {
        if Kind::HangingDisk.is_available() {
            command.env("LD_PRELOAD", self.beside(LIBRARY)).env("HANG_FILE", self.hang_file(number));
        }
    }

    pub(super) fn hang_disk(&self, number: usize) -> Result<(), HarnessError> {
        let maps = fs::read_to_string(format!("/proc/{}/maps", self.servers[number].pid()?));
        if !maps.is_ok_and(|maps| maps.contains(LIBRARY)) {
            return Err(self.failed("a hanging disk needs a running, dynamically linked program"));
        }
        fs::write(self.hang_file(number), "").map_err(HarnessError::io("hanging a disk"))
    }

    pub(super) fn release_disk(&self, number: usize) -> Result<(), HarnessError> {
        fs::remove_file(self.hang_file(number)).map_err(HarnessError::io("releasing a disk"))
    }

    fn hang_file(&self, number: usize) -> PathBuf {
        self.beside(&format!("hang{number}"))
    }
}
