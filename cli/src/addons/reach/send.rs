//! `meetpoint send`: the sending side of a file transfer.

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Seek as _, SeekFrom, Write};
use std::path::{Path, PathBuf, is_separator};
use std::time::{Instant, UNIX_EPOCH};

use sha2::{Digest as _, Sha256};
use tokio_util::io::SyncIoBridge;

use super::access::Access;
use super::files::names::spell;
use super::files::segments::ContentWriter;
use super::files::{
    BUFFER_LEN, Entry, ExistingPart, Hash, MAX_LIST_LEN, Reply, Special, TransferMode, copy, hash_start,
    read_json, system, write_json,
};
use super::local::StreamOutcome;
use super::stream::Stream;
use super::wire::{self, Ask};
use crate::args::SendFilesArgs;
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output;
use crate::output::progress::Progress;

/// Most files in one list, so that the answer stays within the limit of a list: it has a SHA-256 for each, in decimal numbers.
const MAX_FILES: usize = 90_000;
/// A receiver of the first releases gives a file a temporary name with six bytes more.
const MAX_FORMER_NAME_LEN: usize = 249;

/// Sends files and folders to the inbox of a node.
pub(crate) async fn send(args: SendFilesArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let stopped = |signal| Failure::stopped(signal, "interrupted; run the same command again to resume");
    let List { files, mut left_out } = list(&args.paths);
    let count = files.len() + left_out;
    if files.is_empty() {
        return Err(Failure::usage("no files to send"));
    }
    let access = tokio::select! {
        access = Access::as_machine(&args.temporary, "send", &args.node) => access?,
        signal = stop.wait() => return Err(stopped(signal)),
    };
    let begun = Instant::now();
    let outcome = tokio::select! {
        outcome = deliver_all(&access, &args.node, files) => outcome,
        signal = stop.wait() => Err(stopped(signal)),
    };
    // Also after an interruption: the receiver has to release the file before the transfer can be resumed.
    access.leave().await;
    let sent = outcome?;
    left_out += sent.left_out;
    if left_out < count {
        let (size, seconds) = (sent.bytes as f64 / 1e6, begun.elapsed().as_secs_f64());
        let sent_count = count - left_out;
        let noun = if sent_count == 1 { "file" } else { "files" };
        output::print(format_args!(
            "sent {sent_count} {noun} ({size:.1} MB) in {seconds:.1} s, {:.1} MB/s",
            size / seconds
        ))?;
    }
    if left_out > 0 {
        Err(Failure::failed(format!("failed to send {left_out} of {count} files")))
    } else {
        Ok(())
    }
}

/// Files with their paths on this machine, and the number of skipped ones.
#[derive(Default)]
struct List {
    files: Vec<(PathBuf, Entry)>,
    left_out: usize,
}

/// The outcome of a list.
#[derive(Default)]
struct Sent {
    bytes: u64,
    left_out: usize,
}

/// The reason why a transfer ended early.
enum Stopped {
    /// This file could not be read to its end, and nothing can follow it.
    At(usize, io::Error),
    Failed(io::Error),
}

impl From<io::Error> for Stopped {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

fn leave_out(count: &mut usize, name: impl Display, why: impl Display) {
    *count += 1;
    output::warn(format_args!("failed to send {name}: {why}"));
}

/// Sends the files in as many lists as necessary.
async fn deliver_all(access: &Access, node: &str, mut files: Vec<(PathBuf, Entry)>) -> Result<Sent, Failure> {
    let mut all = Sent::default();
    while !files.is_empty() {
        let rest = files.split_off(fitting(&files));
        let sent = deliver(access, node, files).await?;
        all = Sent { bytes: all.bytes + sent.bytes, left_out: all.left_out + sent.left_out };
        files = rest;
    }
    Ok(all)
}

/// How many files fit into one list.
fn fitting(files: &[(PathBuf, Entry)]) -> usize {
    let mut len = 0;
    let fits = |(_, entry): &&(PathBuf, Entry)| {
        len += serde_json::to_vec(entry).map_or(0, |text| text.len()) + ",".len();
        len < MAX_LIST_LEN as usize
    };
    files.iter().take(MAX_FILES).take_while(fits).count().max(1)
}

/// Sends one list. For a node of the first releases, it is repeated without the files that fail.
async fn deliver(access: &Access, node: &str, mut files: Vec<(PathBuf, Entry)>) -> Result<Sent, Failure> {
    let mut left_out = 0;
    loop {
        let has_special = files.iter().any(|(_, entry)| entry.special.is_some());
        let (stream, verdict, accepted) = ask(access, node, has_special).await?;
        let transfer_mode = if accepted == Ask::Files { TransferMode::Together } else { TransferMode::Each };
        files.retain(|(path, entry)| {
            let Some(why) = unsupported(&accepted, path, entry) else { return true };
            leave_out(&mut left_out, path.display(), why);
            false
        });
        let (to, from) = (SyncIoBridge::new(stream.send), SyncIoBridge::new(stream.recv));
        let sending = tokio::task::spawn_blocking(move || {
            let outcome = transfer(&files, transfer_mode, to, from);
            (files, outcome)
        });
        let (sent, outcome) = sending.await.map_err(Failure::failed)?;
        drop(verdict);
        files = sent;
        match outcome {
            Ok(sent) => return Ok(Sent { left_out: sent.left_out + left_out, ..sent }),
            Err(Stopped::Failed(error)) => return Err(Failure::failed(error)),
            Err(Stopped::At(at, error)) => {
                let (path, _) = files.remove(at);
                leave_out(&mut left_out, path.display(), error);
            }
        }
    }
}

/// The reason why a node that has accepted this request can't take an entry.
fn unsupported(accepted: &Ask, path: &Path, entry: &Entry) -> Option<&'static str> {
    if entry.special.is_some() && *accepted != Ask::Tree {
        return Some(
            "the receiving machine runs a Meetpoint version that does not support symlinks or \
             empty directories; upgrade it",
        );
    }
    let is_long = path.file_name().is_some_and(|name| name.len() > MAX_FORMER_NAME_LEN);
    (is_long && *accepted == Ask::Files).then_some(
        "the file name is too long for the receiving machine's version of Meetpoint; upgrade \
             that machine",
    )
}

/// Opens a stream for files, and returns it with the request that the other node has accepted.
async fn ask(
    access: &Access,
    node: &str,
    has_special: bool,
) -> Result<(Stream, Option<StreamOutcome>, Ask), Failure> {
    let mut ask = if has_special { Ask::Tree } else { Ask::EachFile };
    loop {
        let (mut stream, verdict) = access.stream(node).await?;
        let opened = async {
            wire::write(&mut stream.send, &ask).await?;
            wire::opened(&mut stream.recv).await
        };
        let Err(error) = opened.await else { return Ok((stream, verdict, ask)) };
        // A release that does not know a request breaks the stream off; the first releases end it.
        ask = match ask {
            Ask::Tree if error.kind() != ErrorKind::ConnectionRefused => Ask::EachFile,
            Ask::EachFile if error.kind() == ErrorKind::UnexpectedEof => Ask::Files,
            _ => return Err(Failure::failed(error)),
        };
    }
}

/// All files, links and empty folders that can be read, with their names at the other side.
fn list(paths: &[PathBuf]) -> List {
    let mut list = List::default();
    for path in paths.iter().flat_map(|path| system::expand(path)) {
        let found = path.canonicalize().and_then(|whole| {
            // Prefer the name as given, so that a link keeps its own. `.` and `..` get the name of the
            // resolved path.
            let name = path.file_name().or(whole.file_name()).map(OsStr::to_owned);
            Ok((name.ok_or_else(|| io::Error::other("the path has no file name"))?, whole))
        });
        match found {
            Ok((name, whole)) => list.add(&whole, &[], name),
            Err(error) => leave_out(&mut list.left_out, path.display(), error),
        }
    }
    list
}

impl List {
    /// Adds a file, or the content of a folder. `folders` has the names and permissions of its parents.
    fn add(&mut self, path: &Path, folders: &[(OsString, u32)], name: OsString) {
        if let Err(error) = self.try_add(path, folders, name) {
            leave_out(&mut self.left_out, path.display(), error);
        }
    }

    fn try_add(&mut self, path: &Path, folders: &[(OsString, u32)], name: OsString) -> io::Result<()> {
        let found = fs::symlink_metadata(path)?;
        let names = [folders, &[(name, system::mode(&found) & 0o777)]].concat();
        let special = |special| (path.to_owned(), Entry { special: Some(special), ..entry(&names, 0) });
        if found.is_dir() {
            let mut inside: Vec<_> = fs::read_dir(path)?.collect::<Result<_, _>>()?;
            inside.sort_by_key(fs::DirEntry::file_name);
            let count = self.files.len();
            for entry in inside {
                self.add(&entry.path(), &names, entry.file_name());
            }
            if self.files.len() == count {
                self.files.push(special(Special::Folder));
            }
        } else if found.is_symlink() {
            self.files.push(special(link(path)?));
        } else if found.is_file() {
            File::open(path)?;
            let modified = found.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
            let entry = Entry { modified_s: modified.map(|at| at.as_secs()), ..entry(&names, found.len()) };
            self.files.push((path.to_owned(), entry));
        } else {
            return Err(io::Error::other("not a regular file, directory or symlink"));
        }
        Ok(())
    }
}

/// Reads a link. Absolute paths differ between systems, so the receiver could not recognise all of them.
fn link(path: &Path) -> io::Result<Special> {
    let target = path.read_link()?;
    if target.has_root() {
        return Err(io::Error::other(
            "the symlink has an absolute target; only relative symlinks can be sent",
        ));
    }
    let portable = |byte: &u8| if is_separator(char::from(*byte)) { b'/' } else { *byte };
    Ok(Special::Link(target.as_os_str().as_encoded_bytes().iter().map(portable).collect()))
}

/// The entry of a file. `names` has its folders, and last its own name.
fn entry(names: &[(OsString, u32)], len: u64) -> Entry {
    let is_text = names.iter().all(|(name, _)| name.to_str().is_some());
    let modes: Vec<u32> = names.iter().map(|(_, mode)| *mode).collect();
    let (file, folders) = modes.split_last().unwrap_or((&0, &[]));
    let is_open = file & 0o044 == 0o044 && folders.iter().all(|mode| mode & 0o055 == 0o055);
    Entry {
        path: names.iter().map(|(name, _)| spell(name.as_encoded_bytes())).collect(),
        raw_path: names
            .iter()
            .filter(|_| !is_text)
            .map(|(name, _)| name.as_encoded_bytes().to_owned())
            .collect(),
        len,
        executable: file & 0o100 != 0,
        modes: if is_open { Vec::new() } else { modes },
        modified_s: None,
        special: None,
    }
}

/// Sends files, and tells the user of those that fail.
fn transfer(
    files: &[(PathBuf, Entry)],
    transfer_mode: TransferMode,
    to: impl Write,
    mut from: impl Read,
) -> Result<Sent, Stopped> {
    let mut to = BufWriter::with_capacity(BUFFER_LEN, to);
    let entries: Vec<&Entry> = files.iter().map(|(_, entry)| entry).collect();
    write_json(&mut to, &entries)?;
    let known = match read_json(&mut from)? {
        Reply::Known(known) if known.len() == files.len() => known,
        reply => return Err(refusal(reply).into()),
    };
    let mut sent = Sent::default();
    match send_all(files, known, transfer_mode, &mut to, &mut sent) {
        // The receiver may have sent the reason why it stopped reading.
        Err(Stopped::Failed(error)) => return Err(read_json(&mut from).map_or(error, refusal).into()),
        sending => sending?,
    }
    match read_json(&mut from)? {
        Reply::Received => {}
        Reply::ReceivedBut(failed) => {
            for (at, reason) in failed {
                let (path, _) = files.get(at).ok_or_else(|| io::Error::from(ErrorKind::InvalidData))?;
                leave_out(&mut sent.left_out, path.display(), reason);
            }
        }
        reply => return Err(refusal(reply).into()),
    }
    Ok(sent)
}

fn refusal(reply: Reply) -> io::Error {
    match reply {
        Reply::Refused(reason) => io::Error::other(reason),
        Reply::Known(_) | Reply::Received | Reply::ReceivedBut(_) => ErrorKind::InvalidData.into(),
    }
}

fn send_all(
    files: &[(PathBuf, Entry)],
    known: Vec<ExistingPart>,
    transfer_mode: TransferMode,
    to: &mut impl Write,
    sent: &mut Sent,
) -> Result<(), Stopped> {
    let (mut progress, mut done) = (Progress::new(), 0);
    let total = files.iter().map(|(_, entry)| entry.len).sum();
    for (at, ((path, entry), known)) in files.iter().zip(known).enumerate() {
        let mut outlet = ContentWriter::new(to, transfer_mode);
        let written = match &known.refused {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None if entry.special.is_some() => Ok(()),
            None => send_file(path, entry, &known, &mut outlet, |start, count| {
                done += start + count as u64;
                sent.bytes += count as u64;
                progress.tell("sending", done, total);
            }),
        };
        let is_whole = written.is_ok();
        if let Err(error) = written {
            // Dropping the old progress bar clears its line.
            progress = Progress::new();
            match transfer_mode {
                _ if outlet.is_broken => return Err(error.into()),
                TransferMode::Together => return Err(Stopped::At(at, error)),
                TransferMode::Each => leave_out(&mut sent.left_out, path.display(), error),
            }
        }
        if known.refused.is_none() {
            outlet.end(is_whole)?;
        }
    }
    Ok(to.flush()?)
}

/// Sends the part of a file that the receiver lacks. `told` gets the number of bytes skipped, and of each piece sent.
fn send_file(
    path: &Path,
    entry: &Entry,
    known: &ExistingPart,
    to: &mut impl Write,
    mut told: impl FnMut(u64, usize),
) -> io::Result<()> {
    let mut file = File::open(path)?;
    let mut hasher = hash_start(&mut BufReader::new(&mut file), known.len).map_err(shorter)?;
    let is_same = known.len > 0 && Hash::from(hasher.clone().finalize()) == known.sha256;
    let start = if is_same { known.len } else { 0 };
    if !is_same {
        hasher = Sha256::new();
    }
    file.seek(SeekFrom::Start(start))?;
    told(start, 0);
    to.write_all(&start.to_be_bytes())?;
    copy(&mut file, to, entry.len - start, &mut hasher, |count| told(0, count)).map_err(shorter)?;
    to.write_all(&Hash::from(hasher.finalize()))
}

/// Explains the error of a file that has become shorter since it was listed.
fn shorter(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::UnexpectedEof => io::Error::other("the file was truncated during the transfer"),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_and_its_answer_are_never_too_long() {
        let files = |count, name_len| {
            let entry = Entry { path: vec!["x".repeat(name_len)], len: u64::MAX, ..Entry::default() };
            vec![(PathBuf::new(), entry); count]
        };
        for (count, name_len, expect) in [(100_000, 10, MAX_FILES), (20_000, 1_000, 15_000)] {
            let files = files(count, name_len);
            let count = fitting(&files);
            assert!(count >= expect, "{count} files fit");
            let entries: Vec<&Entry> = files[..count].iter().map(|(_, entry)| entry).collect();
            write_json(&mut io::sink(), &entries).expect("a list");
            let known = ExistingPart { len: u64::MAX, sha256: [255; 32], refused: None };
            write_json(&mut io::sink(), &Reply::Known(vec![known; count])).expect("an answer");
        }
    }
}
