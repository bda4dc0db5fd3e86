//! Transfer of files and folders from one machine into the inbox of another.
//!
//! The sender lists the files, and the receiver answers how much of each it has already, from an interrupted attempt or as a whole. All
//! missing bytes follow in one stream, each file followed by its SHA-256, so many small files take no longer than one large one. A file
//! that can't be read or stored does not stop the others; the first releases transfer all or none. Both sides block, and run on threads of
//! their own.

mod links;
pub(super) mod names;
mod prompt;
mod receive;
pub(super) mod segments;
#[cfg_attr(unix, path = "files/system/unix.rs")]
#[cfg_attr(windows, path = "files/system/windows.rs")]
pub(super) mod system;

use std::io::{self, Read, Write};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub(super) use receive::{Inbox, Sender};

/// Longest list of files, in bytes.
pub(super) const MAX_LIST_LEN: u32 = 16 << 20;
pub(super) const BUFFER_LEN: usize = 256 << 10;
pub(super) type Hash = [u8; 32];

/// Whether a failed file stops the transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransferMode {
    /// All files or none, as in the first releases.
    Together,
    /// Each file succeeds or fails independently.
    Each,
}

/// An entry of the list that has no content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Special {
    /// A folder that no other entry is in.
    Folder,
    /// A symbolic link with this target, whose names are separated by `/`.
    Link(Vec<u8>),
}

/// One file, as the sender has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The file's folders and its name. Bytes that are not UTF-8 are percent-encoded.
    pub(super) path: Vec<String>,
    /// The raw bytes of the path, if it is not UTF-8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) raw_path: Vec<Vec<u8>>,
    pub(super) len: u64,
    pub(super) executable: bool,
    /// The modification time, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) modified_s: Option<u64>,
    /// The permissions of the folders and of the file, unless everybody may read them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) modes: Vec<u32>,
    /// `None` for a regular file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) special: Option<Special>,
}

impl Entry {
    pub(super) fn names(&self) -> Vec<&[u8]> {
        if self.raw_path.is_empty() {
            self.path.iter().map(String::as_bytes).collect()
        } else {
            self.raw_path.iter().map(Vec::as_slice).collect()
        }
    }

    /// The path, for people.
    pub(super) fn label(&self) -> String {
        self.path.join("/")
    }

    /// The permissions of the file, or of the folder of this depth, on the sender's machine. The owner needs to write.
    pub(super) fn allowed(&self, depth: usize) -> u32 {
        self.modes.get(depth).map_or(0o777, |mode| mode & 0o777 | 0o600)
    }
}

/// The part of a file that the receiver has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExistingPart {
    pub(super) len: u64,
    /// The SHA-256 of these bytes.
    pub(super) sha256: Hash,
    /// The reason why the receiver refuses the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) refused: Option<String>,
}

/// The receiver's answers: to the list, and at the end.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Known(Vec<ExistingPart>),
    Received,
    /// All files arrived except these: their indices in the list, with the reasons.
    ReceivedBut(Vec<(usize, String)>),
    Refused(String),
}

pub(super) fn write_json(to: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_vec(value)?;
    let len = u32::try_from(text.len()).ok().filter(|len| *len <= MAX_LIST_LEN);
    let len = len.ok_or_else(|| io::Error::other("too many files for a single transfer"))?;
    to.write_all(&len.to_be_bytes())?;
    to.write_all(&text)?;
    to.flush()
}

pub(super) fn read_json<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    let mut len = [0; 4];
    from.read_exact(&mut len)?;
    let len = u32::from_be_bytes(len);
    if len > MAX_LIST_LEN {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut text = Vec::new();
    from.take(len.into()).read_to_end(&mut text)?;
    Ok(serde_json::from_slice(&text)?)
}

/// Copies an exact number of bytes, and hashes them.
pub(super) fn copy(
    from: &mut impl Read,
    to: &mut impl Write,
    len: u64,
    hasher: &mut Sha256,
    mut copied: impl FnMut(usize),
) -> io::Result<()> {
    let room = |left| BUFFER_LEN.min(usize::try_from(left).unwrap_or(usize::MAX));
    let (mut buffer, mut left) = (vec![0; room(len)], len);
    while left > 0 {
        let room = room(left);
        let count = match from.read(&mut buffer[..room]) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        hasher.update(&buffer[..count]);
        to.write_all(&buffer[..count])?;
        left -= count as u64;
        copied(count);
    }
    Ok(())
}

/// The hasher after the first `len` bytes of a file.
pub(super) fn hash_start(file: &mut impl Read, len: u64) -> io::Result<Sha256> {
    let mut hasher = Sha256::new();
    copy(file, &mut io::sink(), len, &mut hasher, |_| ())?;
    Ok(hasher)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes that the sender of one file writes, with the hash of `hashed`.
    fn sent(text: &[u8], hashed: &[u8]) -> Vec<u8> {
        let mut said = Vec::new();
        let entry = Entry { path: vec!["a.txt".to_owned()], len: text.len() as u64, ..Entry::default() };
        write_json(&mut said, &[entry]).expect("a vector");
        said.extend(0u64.to_be_bytes());
        said.extend(text);
        said.extend(Sha256::digest(hashed));
        said
    }

    #[test]
    fn file_is_published_only_when_complete() {
        let inbox = tempfile::tempdir().expect("a directory");
        let there = || {
            let names = std::fs::read_dir(inbox.path()).expect("a directory").flatten();
            names.map(|entry| entry.file_name().display().to_string()).collect::<Vec<String>>()
        };
        let cut = &sent(b"hello", b"hello")[..];
        for (said, is_whole, left) in [
            (sent(b"hello", b"hallo"), false, &[][..]),
            (cut[..cut.len() - 34].to_vec(), false, &[".a.txt.part"]),
            (sent(b"hello", b"hello"), true, &["a.txt"]),
        ] {
            let files = Inbox { folder: inbox.path().to_owned(), replaces: false };
            assert_eq!(
                files.receive(&Sender::Accepted, TransferMode::Together, &said[..], io::sink()).is_ok(),
                is_whole
            );
            assert_eq!(there(), left);
        }
    }
}
