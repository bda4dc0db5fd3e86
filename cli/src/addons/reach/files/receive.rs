//! The receiving side of a file transfer: the inbox.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, ErrorKind, Read, Seek as _, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use meetpoint_io::file::rename_if_absent;
#[cfg(target_os = "linux")]
use rustix::{
    fs::{CWD, RenameFlags},
    io::Errno,
};
use same_file::Handle;
use sha2::{Digest as _, Sha256};

use super::names::{folded, partial, place};
use super::segments::Segments;
use super::system::{self, mode, set_mode};
use super::{
    BUFFER_LEN, Entry, ExistingPart, Hash, Reply, Special, TransferMode, copy, hash_start, links, prompt,
    read_json, write_json,
};

/// Longest wait for an interrupted transfer to release its file.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A file that is about to be received.
struct Target {
    entry: Entry,
    place: PathBuf,
    /// Whether the file exists already, judging by its length.
    is_there: bool,
    known: ExistingPart,
    /// The widest permissions that the file may get.
    allowed: u32,
}

/// The folder for received files.
#[derive(Debug, Clone)]
pub(in crate::addons::reach) struct Inbox {
    pub(in crate::addons::reach) folder: PathBuf,
    /// Whether a file replaces another one of the same name.
    pub(in crate::addons::reach) replaces: bool,
}

/// The node that sends.
pub(in crate::addons::reach) enum Sender {
    /// A node whose files are accepted.
    Accepted,
    /// A node of this name, whose files are accepted if the user agrees.
    Asking(String),
}

/// The result of a transfer: the names at the top of the inbox, and the indices of the files that failed.
#[derive(Default)]
struct Received {
    names: BTreeSet<String>,
    failed: Vec<(usize, String)>,
}

/// The outcome of one file.
enum FileOutcome {
    Whole,
    /// The sender could not read the file to its end, and reports that to its user.
    GivenUp,
    Failed(io::Error),
}

/// Waits until no other transfer holds this partial file: an interrupted sender is noticed a moment later. `false` if another transfer
/// continues the file, or has completed it meanwhile.
fn is_free(file: &File, part: &Path) -> io::Result<bool> {
    let until = Instant::now() + RELEASE_TIMEOUT;
    let mut is_shared = false;
    // Some network drives have no locks.
    while let Err(TryLockError::WouldBlock) = file.try_lock() {
        if Instant::now() > until {
            return Ok(false);
        }
        is_shared = true;
        sleep(LOCK_POLL_INTERVAL);
    }
    Ok(!is_shared || Handle::from_path(part).ok() == Some(Handle::from_file(file.try_clone()?)?))
}

impl Inbox {
    /// Receives the files of another node, and sends it the result. Returns the names at the top of the inbox.
    pub(in crate::addons::reach) fn receive(
        &self,
        sender: &Sender,
        transfer_mode: TransferMode,
        from: impl Read,
        mut to: impl Write,
    ) -> io::Result<BTreeSet<String>> {
        let mut from = BufReader::with_capacity(BUFFER_LEN, from);
        let entries: Vec<Entry> = read_json(&mut from)?;
        let received = agreed(sender, &entries).and_then(|()| self.prepare(entries, transfer_mode)).and_then(
            |targets| {
                let known = targets.iter().map(|target| match target {
                    Ok(target) => target.known.clone(),
                    Err(error) => {
                        ExistingPart { refused: Some(error.to_string()), ..ExistingPart::default() }
                    }
                });
                write_json(&mut to, &Reply::Known(known.collect()))?;
                self.take_all(&targets, transfer_mode, &mut from)
            },
        );
        let reply = match &received {
            Ok(Received { failed, .. }) if failed.is_empty() => Reply::Received,
            Ok(Received { failed, .. }) => Reply::ReceivedBut(failed.clone()),
            Err(error) => Reply::Refused(error.to_string()),
        };
        write_json(&mut to, &reply)?;
        received.map(|received| received.names)
    }

    /// Determines how much of each file exists, and refuses files that would replace another.
    fn prepare(
        &self,
        entries: Vec<Entry>,
        transfer_mode: TransferMode,
    ) -> io::Result<Vec<io::Result<Target>>> {
        let mut places = BTreeSet::new();
        let targets = entries.into_iter().map(|entry| self.find(entry, &mut places));
        match transfer_mode {
            TransferMode::Together => targets.map(|target| target.map(Ok)).collect(),
            TransferMode::Each => Ok(targets.collect()),
        }
    }

    fn find(&self, entry: Entry, places: &mut BTreeSet<OsString>) -> io::Result<Target> {
        let name = entry.label();
        let place = place(&self.folder, &entry.names())
            .ok_or_else(|| io::Error::other(format!("invalid file name {name:?}")))?;
        if !places.insert(folded(&place)) {
            return Err(io::Error::other(format!("duplicate file name {name:?}")));
        }
        system::check_links(&self.folder, &place)?;
        if entry.special.is_some() {
            return Ok(Target { entry, place, is_there: false, known: ExistingPart::default(), allowed: 0 });
        }
        let found = fs::symlink_metadata(&place).ok();
        let is_there = match &found {
            Some(found) if found.is_file() && found.len() == entry.len => true,
            Some(found) if found.is_file() && self.replaces => false,
            Some(_) => return Err(exists(&name)),
            None => false,
        };
        let copy = if is_there { place.clone() } else { partial(&place) };
        let known = known(&copy, entry.len).map_err(|error| named(&name, error))?;
        // The new file gets no more readers than the original, or the file that it replaces.
        let replaced = found.map_or(0o777, |found| with_execution(mode(&found)));
        let allowed = entry.allowed(entry.path.len().saturating_sub(1)) & replaced;
        Ok(Target { entry, place, is_there, known, allowed })
    }

    fn take_all(
        &self,
        targets: &[io::Result<Target>],
        transfer_mode: TransferMode,
        from: &mut impl Read,
    ) -> io::Result<Received> {
        let (mut received, mut was_full) = (Received::default(), false);
        for (at, target) in targets.iter().enumerate() {
            let Ok(target) = target else { continue };
            let taken = match transfer_mode {
                TransferMode::Together => self.take(target, from).map(|()| FileOutcome::Whole)?,
                TransferMode::Each => self.take_one(target, from)?,
            };
            match taken {
                FileOutcome::Whole => {
                    let name =
                        target.place.strip_prefix(&self.folder).ok().and_then(|path| path.iter().next());
                    received.names.extend(name.map(|name| name.display().to_string()));
                }
                FileOutcome::GivenUp => {}
                // A smaller file may fit after one that did not. After two failures the disk counts as full.
                FileOutcome::Failed(error) if is_full(&error) && was_full => return Err(error),
                FileOutcome::Failed(error) => {
                    was_full = is_full(&error);
                    received.failed.push((at, error.to_string()));
                    continue;
                }
            }
            was_full = false;
        }
        Ok(received)
    }

    /// Receives a file whose failure does not stop the following ones.
    fn take_one(&self, target: &Target, from: &mut impl Read) -> io::Result<FileOutcome> {
        let mut file = Segments::new(from);
        let taken = self.take(target, &mut file);
        if !file.finish()? {
            // The partial file may not exist.
            let _ = fs::remove_file(partial(&target.place));
            return Ok(FileOutcome::GivenUp);
        }
        Ok(match taken {
            Ok(()) => FileOutcome::Whole,
            Err(error) => FileOutcome::Failed(error),
        })
    }

    /// Receives the rest of a file, and gives it its name when it is complete.
    fn take(&self, target: &Target, from: &mut impl Read) -> io::Result<()> {
        let Target { entry, place, is_there, known, allowed } = target;
        let name = entry.label();
        let named = |error| named(&name, error);
        // Earlier entries may have added links since the list was checked.
        system::check_links(&self.folder, place)?;
        if let Some(special) = &entry.special {
            return self.create_special(target, special).map_err(named);
        }
        let mut start = [0; 8];
        from.read_exact(&mut start)?;
        let start = u64::from_be_bytes(start);
        if start != 0 && start != known.len {
            return Err(ErrorKind::InvalidData.into());
        }
        if *is_there && start == known.len {
            return from.read_exact(&mut Hash::default());
        }
        if *is_there && !self.replaces {
            return Err(exists(&name));
        }
        let part = partial(place);
        let mut file = self.open(target, &part).map_err(named)?;
        if !is_free(&file, &part)? {
            return Err(io::Error::other(format!("{name:?} is already being received")));
        }
        let mut hasher = if start == 0 { Sha256::new() } else { hash_start(&mut file, start)? };
        file.set_len(start)?;
        file.seek(SeekFrom::Start(start))?;
        copy(from, &mut file, entry.len - start, &mut hasher, |_| ()).map_err(|error| {
            if is_full(&error) {
                // The following files need the space.
                let _ = fs::remove_file(&part);
            }
            named(error)
        })?;
        let mut hash = Hash::default();
        from.read_exact(&mut hash)?;
        if hash != Hash::from(hasher.finalize()) {
            fs::remove_file(&part)?;
            return Err(io::Error::other(format!(
                "{name:?} was corrupted or modified during the transfer; send it again"
            )));
        }
        if entry.executable {
            set_mode(&file, with_execution(mode(&file.metadata()?)) & allowed);
        }
        if let Some(modified_s) = entry.modified_s {
            // Some file systems can't store this time. The file's content is correct regardless.
            let _ = file.set_modified(UNIX_EPOCH + Duration::from_secs(modified_s));
        }
        self.publish(&part, place).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => exists(&name),
            _ => named(error),
        })
    }

    /// Creates an empty folder or a link, unless it exists.
    fn create_special(&self, target: &Target, special: &Special) -> io::Result<()> {
        let Target { entry, place, .. } = target;
        self.create_folders(target)?;
        let created = match special {
            Special::Folder if place.is_dir() => Ok(()),
            Special::Folder => {
                system::create_folder(place, entry.allowed(entry.path.len().saturating_sub(1)) | 0o700)
            }
            Special::Link(bytes) => self.create_link(place, &system::link_target(bytes)?),
        };
        created.map_err(
            |error| if error.kind() == ErrorKind::AlreadyExists { exists(&entry.label()) } else { error },
        )
    }

    fn create_link(&self, place: &Path, target: &Path) -> io::Result<()> {
        links::check_new(&self.folder, place, target)?;
        if place.read_link().is_ok_and(|former| former == target) {
            return Ok(());
        }
        if self.replaces && place.symlink_metadata().is_ok_and(|found| !found.is_dir()) {
            fs::remove_file(place)?;
        }
        system::symlink(target, place)
    }

    /// Opens the partial file. From its first byte on, it has no wider permissions than the complete file.
    fn open(&self, target: &Target, part: &Path) -> io::Result<File> {
        let open = || system::open_or_create(part, 0o666 & target.allowed);
        let file = match open() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.create_folders(target)?;
                open()?
            }
            opened => opened?,
        };
        // The file may be left from an earlier attempt.
        let mode = mode(&file.metadata()?);
        if mode & !target.allowed & 0o777 != 0 {
            set_mode(&file, mode & target.allowed);
        }
        Ok(file)
    }

    /// Creates the missing folders of a file, with no wider permissions than they had at the sender.
    fn create_folders(&self, target: &Target) -> io::Result<()> {
        fs::create_dir_all(&self.folder)?;
        let inside = target.place.parent().and_then(|folder| folder.strip_prefix(&self.folder).ok());
        let mut folder = self.folder.clone();
        for (depth, name) in inside.into_iter().flatten().enumerate() {
            folder.push(name);
            match system::create_folder(&folder, target.entry.allowed(depth) | 0o700) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn publish(&self, part: &Path, place: &Path) -> io::Result<()> {
        if self.replaces {
            return fs::rename(part, place);
        }
        #[cfg(target_os = "linux")]
        match rustix::fs::renameat_with(CWD, part, CWD, place, RenameFlags::NOREPLACE) {
            // Some file systems lack `RENAME_NOREPLACE`.
            Err(Errno::INVAL | Errno::NOSYS) => {}
            renamed => return Ok(renamed?),
        }
        rename_if_absent(part, place)
    }
}

fn agreed(sender: &Sender, entries: &[Entry]) -> io::Result<()> {
    match sender {
        Sender::Asking(name) if !prompt::ask(name, entries)? => {
            Err(io::Error::other("the recipient declined the files"))
        }
        _ => Ok(()),
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Adds the permission to execute for everybody who may read.
fn with_execution(mode: u32) -> u32 {
    mode | (mode & 0o444) >> 2
}

/// Adds the file's name to an error of the system, which has none.
fn named(name: &str, error: io::Error) -> io::Error {
    if error.raw_os_error().is_some() {
        io::Error::new(error.kind(), format!("{name:?}: {error}"))
    } else {
        error
    }
}

fn exists(name: &str) -> io::Error {
    io::Error::other(format!("a different file named {name:?} already exists; rename one of them"))
}

fn known(path: &Path, most: u64) -> io::Result<ExistingPart> {
    let mut file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(ExistingPart::default()),
        Err(error) => return Err(error),
    };
    // On Windows a file can't be read while an interrupted transfer has locked it.
    if cfg!(windows) {
        is_free(&file, path)?;
    }
    let len = file.metadata()?.len().min(most);
    Ok(ExistingPart { len, sha256: hash_start(&mut file, len)?.finalize().into(), refused: None })
}
