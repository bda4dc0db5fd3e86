//! Provides the Meetpoint binaries that machines download for installation and upgrades.
//!
//! These include the server's own executable and any binaries in a configured directory. The
//! directory is read on every request, so adding a new build does not require a restart.
//!
//! The server provides file hashes but does not verify releases. The release manifest and its
//! signature are served unmodified and are verified by `meetpoint upgrade`.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use meetpoint_io::file::Stamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};
use tracing::{info, warn};

use crate::config::ProgramSources;

/// The systems that a release has programs for.
const SYSTEMS: [&str; 5] =
    ["linux-x86_64", "linux-aarch64", "windows-x86_64", "macos-aarch64", "macos-x86_64"];
/// The release's list of its programs.
pub const RELEASE_FILE: &str = "release.json";
/// The Ed25519 signature of [`RELEASE_FILE`].
pub const SIGNATURE_FILE: &str = "release.json.sig";

/// The system that this program runs on, such as `linux-x86_64`.
#[must_use]
pub fn own_system() -> String {
    format!("{}-{}", std::env::consts::OS, std::env::consts::ARCH)
}

/// The program for one system.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Program {
    /// The name below `/programs/`. If it ends with `.gz`, the program is compressed.
    pub file: String,
    /// The SHA-256 of the file, in lower-case hexadecimal.
    pub sha256: String,
    /// The length of the file.
    pub bytes: u64,
}

/// Programs by their system: the answer of `GET /programs`, and a part of [`RELEASE_FILE`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ProgramList {
    /// The program of each system.
    pub programs: BTreeMap<String, Program>,
}

/// The programs of a running server.
pub(crate) struct Programs {
    sources: ProgramSources,
    /// Locked while a file is hashed, so that it is hashed once.
    hashes: Arc<Mutex<HashCache>>,
}

impl Programs {
    pub(crate) fn new(sources: ProgramSources) -> Self {
        if let Some(folder) = sources.folder.as_ref().filter(|folder| !folder.exists()) {
            info!(
                folder = %folder.display(),
                "--binaries directory does not exist; only the binary for this server's platform is \
                 available for download"
            );
        }
        Self { sources, hashes: Arc::default() }
    }

    /// The path of a file that is handed out under this name.
    pub(crate) fn path_of(&self, name: &str) -> Option<PathBuf> {
        if [RELEASE_FILE, SIGNATURE_FILE].contains(&name) {
            return Some(self.sources.folder.as_ref()?.join(name));
        }
        self.files().find_map(|(_, file, path)| (file == name).then_some(path))
    }

    /// The programs that can be read now. A new file is hashed first, which takes long on a small or busy machine. That work goes on if
    /// the caller gives up, so the next caller does not start it again.
    pub(crate) async fn list(&self) -> Result<ProgramList, JoinError> {
        let mut hashes = Arc::clone(&self.hashes).lock_owned().await;
        let files: Vec<_> = self.files().collect();
        spawn_blocking(move || {
            let programs = files
                .into_iter()
                .filter_map(|(system, file, path)| Some((system, hashes.program(file, path)?)));
            ProgramList { programs: programs.collect() }
        })
        .await
    }

    /// The system, the name and the path of each program. One in the folder comes before the server's own.
    fn files(&self) -> impl Iterator<Item = (String, String, PathBuf)> {
        let own = own_system();
        let other = (!SYSTEMS.contains(&own.as_str())).then(|| own.clone());
        SYSTEMS.map(str::to_owned).into_iter().chain(other).filter_map(move |system| {
            let plain =
                format!("meetpoint-{system}{}", if system.starts_with("windows") { ".exe" } else { "" });
            let in_folder = |name: String| {
                Some((self.sources.folder.as_ref()?.join(&name), name)).filter(|(path, _)| path.is_file())
            };
            let found = in_folder(format!("{plain}.gz")).or_else(|| in_folder(plain.clone()));
            let (path, name) =
                found.or_else(|| Some((self.sources.own.clone().filter(|_| system == own)?, plain)))?;
            Some((system, name, path))
        })
    }
}

/// The hash of each file, with the stamp that the file had then.
#[derive(Default)]
struct HashCache(HashMap<PathBuf, (Stamp, Program)>);

impl HashCache {
    /// Describes a file, which is read only if it is new or has changed.
    fn program(&mut self, file: String, path: PathBuf) -> Option<Program> {
        let stamp = Stamp::of(&path)?;
        if let Some((_, program)) = self.0.get(&path).filter(|(known, _)| *known == stamp) {
            return Some(program.clone());
        }
        let program = describe(file, &path)
            .inspect_err(|error| warn!(%error, file = %path.display(), "failed to read installer binary"))
            .ok()?;
        self.0.insert(path, (stamp, program.clone()));
        Some(program)
    }
}

fn describe(file: String, path: &Path) -> io::Result<Program> {
    let (mut content, mut hasher, mut bytes) = (BufReader::new(File::open(path)?), Sha256::new(), 0);
    loop {
        let chunk = content.fill_buf()?;
        let len = chunk.len();
        if len == 0 {
            return Ok(Program { file, sha256: HEXLOWER.encode(&hasher.finalize()), bytes });
        }
        hasher.update(chunk);
        content.consume(len);
        bytes += len as u64;
    }
}
