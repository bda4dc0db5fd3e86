//! The journal of a queue of updates, which survives a restart: one note per line.
//!
//! The file is written on a thread of the runtime, without waiting for the disk. So notes survive a crash of the program, but not always one
//! of the machine. The file is locked by one program at a time.

use std::fs::{File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use meetpoint_io::file::{AtomicFile, Mode, open_private};

use super::queue::Note;

/// The first line. A file that begins differently was named by mistake.
const HEADER: &str = "meetpoint directory 1\n";
/// A shorter file is not compacted.
const MIN_LIMIT_LEN: usize = 1 << 20;

/// The open file of a queue.
#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    file: File,
    len: usize,
    /// The length above which the file is rewritten without the completed notes.
    limit_len: usize,
    /// Whether the file has all notes so far.
    is_whole: bool,
}

impl Journal {
    /// Opens or creates the file, and returns the notes in it.
    pub(super) fn open(path: &Path) -> io::Result<(Self, Vec<Note>)> {
        let mut file = open_private(path)?;
        lock(&file)?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        let notes = parse(&text)?;
        // The last line may have been cut off by a crash, so the file is rewritten before it grows.
        let journal = Self { path: path.to_owned(), file, len: text.len(), limit_len: 0, is_whole: false };
        Ok((journal, notes))
    }

    /// Adds a note.
    pub(super) fn add(&mut self, note: &Note) {
        // A gap would change the meaning of the following notes.
        if self.is_whole {
            let line = line(note);
            let outcome = self.file.write_all(line.as_bytes());
            self.len += line.len();
            self.record_outcome(&outcome);
        }
    }

    /// Rewrites the file if it lacks notes, or is much longer than the notes that still count.
    pub(super) fn tidy(&mut self, notes: impl Iterator<Item = Note>) {
        if self.is_whole && self.len <= self.limit_len {
            return;
        }
        let outcome = self.write_anew(notes);
        self.record_outcome(&outcome);
    }

    fn write_anew(&mut self, notes: impl Iterator<Item = Note>) -> io::Result<()> {
        let text: String = std::iter::once(HEADER.to_owned()).chain(notes.map(|note| line(&note))).collect();
        let mut new = AtomicFile::create(&self.path, "new", Mode::Private)?;
        // The lock is taken before the rename, and lasts as long as this handle.
        let file = new.as_file().try_clone()?;
        lock(&file)?;
        new.write_all(text.as_bytes())?;
        new.commit_unsynced()?;
        (self.file, self.len) = (file, text.len());
        self.limit_len = MIN_LIMIT_LEN.max(4 * text.len());
        Ok(())
    }

    fn record_outcome(&mut self, outcome: &io::Result<()>) {
        if let Err(error) = outcome
            && self.is_whole
        {
            let path = self.path.display();
            tracing::error!(%path, %error, "failed to write directory journal; pending updates \
                will be lost on restart (check free disk space)");
        }
        self.is_whole = outcome.is_ok();
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        // Closing is not enough: a child process that is just being started shares the lock until its `exec`.
        let _ = self.file.unlock();
    }
}

fn lock(file: &File) -> io::Result<()> {
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(io::Error::other("file is in use by another node")),
        // Some network file systems have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(()),
    }
}

fn line(note: &Note) -> String {
    // Notes consist of texts, numbers and lists, which always serialise.
    serde_json::to_string(note).unwrap_or_default() + "\n"
}

fn parse(text: &str) -> io::Result<Vec<Note>> {
    if text.is_empty() || (text.len() < HEADER.len() && HEADER.starts_with(text)) {
        return Ok(Vec::new());
    }
    let other =
        || io::Error::other("file is not a directory journal; specify a path that does not exist yet");
    let lines = text.strip_prefix(HEADER).ok_or_else(other)?.split_inclusive('\n');
    let whole = lines.take_while(|line| line.ends_with('\n'));
    whole.map(|line| serde_json::from_str(line).map_err(io::Error::other)).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn notes_survive_a_restart_and_a_cut_off_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("updates");
        let note = |id: &str| Note::Batch { id: id.to_owned(), timestamp: 1 };
        let (mut journal, notes) = Journal::open(&path).unwrap();
        assert_eq!(notes, []);
        journal.tidy(std::iter::once(note("a")));
        journal.add(&note("b"));
        assert!(Journal::open(&path).unwrap_err().to_string().contains("another node"));
        drop(journal);
        fs::OpenOptions::new().append(true).open(&path).unwrap().write_all(b"{\"batch\":{\"id").unwrap();
        let (mut journal, notes) = Journal::open(&path).unwrap();
        assert_eq!(notes, [note("a"), note("b")]);

        journal.tidy(notes.into_iter());
        let long = note(&"x".repeat(MIN_LIMIT_LEN));
        journal.add(&long);
        journal.tidy([note("c")].into_iter());
        drop(journal);
        assert_eq!(Journal::open(&path).unwrap().1, [note("c")], "it is written anew when it is long");
    }

    #[test]
    fn foreign_file_is_left_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("letter");
        fs::write(&path, "Dear").unwrap();
        assert!(Journal::open(&path).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"Dear");
    }
}
