//! The settings file that holds the arguments for `meetpoint --service FILE`.
//!
//! Anyone who can write to this file controls what the service does, so the file is owned by the
//! account the service runs as.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use meetpoint_io::file::{self, Mode, folder_of};
use serde::{Deserialize, Serialize};

use crate::exit::Failure;
use crate::os::config_dir;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Settings {
    /// The configuration folder of the user who has installed the service.
    pub(super) folder: PathBuf,
    pub(super) log: PathBuf,
    /// The arguments of `meetpoint up`.
    pub(super) words: Vec<String>,
}

impl Settings {
    pub(super) fn read(file: &Path) -> io::Result<Self> {
        Ok(serde_json::from_slice(&fs::read(file)?)?)
    }

    /// Writes the file, and creates the folders of the file and of the log.
    pub(super) fn write(&self, file: &Path) -> Result<(), Failure> {
        let write = || {
            fs::create_dir_all(folder_of(file))?;
            fs::create_dir_all(folder_of(&self.log))?;
            file::write(file, "part", Mode::Default, &serde_json::to_vec_pretty(self)?)
        };
        write().map_err(|error| Failure::failed(config_dir::unusable(file, &error)))
    }
}

pub(super) fn has_words(file: &Path, words: &[String]) -> bool {
    Settings::read(file).is_ok_and(|settings| settings.words == words)
}

pub(super) fn replace_words(file: &Path, words: Vec<String>) -> Result<(), Failure> {
    let former = Settings::read(file).map_err(|error| Failure::failed(config_dir::unusable(file, &error)))?;
    Settings { words, ..former }.write(file)
}
