//! Atomic file writes.
//!
//! After a crash or a power failure, a file contains either its old or its new contents. The data
//! is first written to a temporary file in the same directory. Committing the write syncs that
//! file, moves it to the target path, and then syncs the directory.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

#[cfg_attr(unix, path = "file/unix.rs")]
#[cfg_attr(windows, path = "file/windows.rs")]
#[cfg_attr(target_family = "wasm", path = "file/web.rs")]
mod system;

/// The largest file of settings, in MiB. A bundle of all public certificate authorities has less than one.
const MAX_SETTINGS_MIB: u64 = 2;

/// The wait for a directory's lock is limited, because the application itself may be holding it.
const LOCK_ATTEMPTS: u32 = 200;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// The permissions of a new file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Only the owner has access: mode 0600, or on Windows an access list with the user and the system.
    Private,
    /// As with [`File::create`]: 0666 less the umask, or on Windows the access list of the folder.
    Default,
}

impl Mode {
    /// Creates a file with this mode, for reading and writing.
    ///
    /// # Errors
    /// [`ErrorKind::AlreadyExists`] if the name is taken, or the error of the file system.
    pub fn create_new(self, path: &Path) -> io::Result<File> {
        match self {
            Self::Private => system::create_private(path),
            Self::Default => File::create_new(path),
        }
    }
}

/// Opens a file for reading and appending. If there is none, it is created with [`Mode::Private`].
///
/// # Errors
/// The error of the file system.
pub fn open_private(path: &Path) -> io::Result<File> {
    system::open_private(path)
}

/// Reads a file that a setting names, such as a token or a certificate. The limit also applies to pipes and devices.
///
/// # Errors
/// [`ErrorKind::FileTooLarge`] above 2 MiB, or the error of the file system.
pub fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take((MAX_SETTINGS_MIB << 20) + 1);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        let reason = format!(
            "file is too large for this setting (limit {MAX_SETTINGS_MIB} MiB); check that the path is \
             correct"
        );
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// Creates a folder and its missing parents, to which only the owner has access. An existing folder stays as it is.
///
/// # Errors
/// The error of the file system.
pub fn create_private_folder(path: &Path) -> io::Result<()> {
    system::create_private_folder(path)
}

/// The metadata of a file that changes when the file is written or replaced; on Unix also when it gets another owner or mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    len: u64,
    version: system::Version,
}

impl Stamp {
    /// The stamp of a file; `None` if it can't be inspected.
    #[must_use]
    pub fn of(path: &Path) -> Option<Self> {
        fs::metadata(path).ok().as_ref().map(Self::from)
    }
}

impl From<&Metadata> for Stamp {
    fn from(metadata: &Metadata) -> Self {
        Self { len: metadata.len(), version: system::version(metadata) }
    }
}

/// A temporary file that takes the name of its target when it is committed. Dropping it before that removes it.
#[derive(Debug)]
pub struct AtomicFile {
    file: File,
    temporary: TemporaryPath,
    target: PathBuf,
}

impl AtomicFile {
    /// Creates the empty file `TARGET.SUFFIX`, for a target that has one writer at a time.
    ///
    /// A file of that name is left over from a crash. It is removed and not reused, because it may have another mode or be a link.
    ///
    /// # Errors
    /// The leftover can't be removed, or the file can't be created.
    pub fn create(target: &Path, suffix: &str, mode: Mode) -> io::Result<Self> {
        let path = target.with_added_extension(suffix);
        remove_if_exists(&path)?;
        Self::open(target, path, mode)
    }

    /// Creates the empty file `TARGET.RANDOM.SUFFIX`, for a target that may have several writers at once.
    ///
    /// # Errors
    /// The file can't be created, or the system gives no randomness.
    pub fn create_unique(target: &Path, suffix: &str, mode: Mode) -> io::Result<Self> {
        let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        Self::open(target, target.with_added_extension(format!("{random:016x}.{suffix}")), mode)
    }

    fn open(target: &Path, path: PathBuf, mode: Mode) -> io::Result<Self> {
        let file = mode.create_new(&path)?;
        Ok(Self { file, temporary: TemporaryPath { path, exists: true }, target: target.to_owned() })
    }

    /// The path of the temporary file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.temporary.path
    }

    /// The open temporary file, for example to lock it or to change its owner.
    #[must_use]
    pub fn as_file(&self) -> &File {
        &self.file
    }

    /// Creates or replaces the target.
    ///
    /// # Errors
    /// The target is unchanged, unless it was the final sync of the folder that failed. The temporary file is removed.
    pub fn commit(self) -> io::Result<()> {
        self.commit_by(|from, to| fs::rename(from, to))
    }

    /// Creates or replaces the target without waiting for the disk. That is atomic if the program crashes, but not if the machine does.
    ///
    /// # Errors
    /// The target is unchanged. The temporary file is removed.
    pub fn commit_unsynced(mut self) -> io::Result<()> {
        fs::rename(&self.temporary.path, &self.target)?;
        self.temporary.exists = false;
        Ok(())
    }

    /// Creates the target using [`rename_if_absent`], so an existing file is not replaced.
    ///
    /// # Errors
    /// [`ErrorKind::AlreadyExists`] if the target exists; else as for [`commit`](Self::commit).
    pub fn commit_new(self) -> io::Result<()> {
        self.commit_by(rename_if_absent)
    }

    fn commit_by(mut self, rename: impl FnOnce(&Path, &Path) -> io::Result<()>) -> io::Result<()> {
        self.file.sync_all()?;
        rename(&self.temporary.path, &self.target)?;
        self.temporary.exists = false;
        sync_folder(folder_of(&self.target))
    }
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// The path of a temporary file. Dropping this removes the file.
#[derive(Debug)]
struct TemporaryPath {
    path: PathBuf,
    /// `false` after the rename, when the name may belong to the next writer.
    exists: bool,
}

impl Drop for TemporaryPath {
    fn drop(&mut self) {
        if self.exists {
            // A leftover file is harmless, and the error can't be reported from here.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Creates or replaces a file atomically, by way of `TARGET.SUFFIX`.
///
/// # Errors
/// As for [`AtomicFile::create`] and [`AtomicFile::commit`].
pub fn write(target: &Path, suffix: &str, mode: Mode, content: &[u8]) -> io::Result<()> {
    let mut file = AtomicFile::create(target, suffix, mode)?;
    file.write_all(content)?;
    file.commit()
}

/// Renames a file unless the new name is taken.
///
/// Android, memory cards and some network drives do not support hard links. There, concurrent calls
/// are only safe if the directory can be locked, and other ways of creating the file are not
/// excluded.
///
/// # Errors
/// [`ErrorKind::AlreadyExists`] if the name is taken, or the error of the file system.
pub fn rename_if_absent(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Ok(()) => fs::remove_file(from),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(error),
        Err(_) => rename_under_lock(from, to),
    }
}

fn rename_under_lock(from: &Path, to: &Path) -> io::Result<()> {
    let _lock = lock_directory(folder_of(to));

    if fs::symlink_metadata(to).is_ok() {
        return Err(ErrorKind::AlreadyExists.into());
    }
    fs::rename(from, to)
}

/// Locks a directory until the result is dropped, if that is possible.
fn lock_directory(path: &Path) -> Option<File> {
    let directory = File::open(path).ok()?;

    for _ in 0..LOCK_ATTEMPTS {
        match directory.try_lock() {
            Ok(()) => return Some(directory),
            Err(TryLockError::WouldBlock) => thread::sleep(LOCK_RETRY_INTERVAL),
            Err(TryLockError::Error(_)) => break,
        }
    }
    None
}

/// Removes a file, if there is one.
///
/// # Errors
/// The file exists and can't be removed.
pub fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}

/// The folder that contains a path; `.` for a bare file name.
#[must_use]
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Writes a file's content to the disk.
///
/// # Errors
/// The error of the file system.
pub fn sync_file(path: &Path) -> io::Result<()> {
    // Windows syncs only files that are open for writing.
    File::options().read(true).write(cfg!(windows)).open(path)?.sync_all()
}

/// Writes a folder's entries to the disk, so that new names survive a power failure.
///
/// Does nothing where that is impossible: outside Unix, on file systems that can't sync folders, and for a folder that may be
/// written but not read.
///
/// # Errors
/// Any other error of the file system.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    const IMPOSSIBLE: [ErrorKind; 3] =
        [ErrorKind::InvalidInput, ErrorKind::Unsupported, ErrorKind::PermissionDenied];
    if !cfg!(unix) {
        return Ok(());
    }
    match File::open(folder).and_then(|folder| folder.sync_all()) {
        Err(error) if IMPOSSIBLE.contains(&error.kind()) => Ok(()),
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Commit = fn(AtomicFile) -> io::Result<()>;

    fn names_in(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn only_commit_replaces_an_existing_file() {
        let cases: [(&str, Commit, bool); 3] = [
            ("commit", AtomicFile::commit, true),
            ("commit_new", AtomicFile::commit_new, false),
            ("without hard links", |file| file.commit_by(rename_under_lock), false),
        ];
        for (name, commit, replaces) in cases {
            let folder = tempfile::tempdir().unwrap();
            let target = folder.path().join("a.txt");
            let attempt = |content: &str| {
                let mut file = AtomicFile::create_unique(&target, "new", Mode::Private).unwrap();
                file.write_all(content.as_bytes()).unwrap();
                (commit(file).map_err(|error| error.kind()), fs::read_to_string(&target).unwrap())
            };
            assert_eq!(attempt("first"), (Ok(()), "first".to_owned()), "{name}");
            let (outcome, content) =
                if replaces { (Ok(()), "second") } else { (Err(ErrorKind::AlreadyExists), "first") };
            assert_eq!(attempt("second"), (outcome, content.to_owned()), "{name}");
            assert_eq!(names_in(folder.path()), ["a.txt"], "{name}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn one_of_several_writers_wins_without_hard_links() {
        for _ in 0..20 {
            let directory = tempfile::tempdir().unwrap();
            let target = directory.path().join("key");
            let barrier = std::sync::Barrier::new(4);
            let attempt = |name: &'static str| {
                let source = directory.path().join(name);
                fs::write(&source, name).unwrap();
                barrier.wait();
                rename_under_lock(&source, &target).is_ok().then_some(name)
            };

            let winners: Vec<_> = thread::scope(|scope| {
                let writers = ["a", "b", "c", "d"].map(|name| scope.spawn(move || attempt(name)));
                writers.into_iter().filter_map(|writer| writer.join().unwrap()).collect()
            });
            assert_eq!(winners, [fs::read_to_string(&target).unwrap()]);
        }
    }

    #[test]
    fn uncommitted_file_is_removed_and_leaves_the_target_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("a.txt");
        fs::write(&target, "old").unwrap();
        let mut file = AtomicFile::create(&target, "part", Mode::Default).unwrap();
        file.write_all(b"new").unwrap();
        assert_eq!(file.path(), folder.path().join("a.txt.part"));
        drop(file);
        assert_eq!(fs::read(&target).unwrap(), b"old");
        assert_eq!(names_in(folder.path()), ["a.txt"]);
    }

    #[test]
    fn failed_commit_removes_the_temporary_file() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("folder");
        fs::create_dir(&target).unwrap();
        assert!(write(&target, "new", Mode::Default, b"text").is_err());
        assert_eq!(names_in(folder.path()), ["folder"]);
    }

    #[cfg(unix)]
    #[test]
    fn leftover_of_a_crash_is_not_reused() {
        use std::os::unix::fs::PermissionsExt;

        let folder = tempfile::tempdir().unwrap();
        let (target, leftover) = (folder.path().join("secret"), folder.path().join("secret.new"));
        fs::write(&leftover, "a longer text").unwrap();
        fs::set_permissions(&leftover, fs::Permissions::from_mode(0o644)).unwrap();
        write(&target, "new", Mode::Private, b"text").unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"text");
        assert_eq!(fs::metadata(&target).unwrap().permissions().mode() & 0o7777, 0o600);
        assert_eq!(names_in(folder.path()), ["secret"]);
    }

    #[test]
    fn bare_file_name_is_in_the_current_folder() {
        assert_eq!(folder_of(Path::new("a")), Path::new("."));
        assert_eq!(folder_of(Path::new("a/b")), Path::new("a"));
    }
}
