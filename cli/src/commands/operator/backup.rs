//! Implements `meetpoint backup` and `meetpoint restore`.

use std::io::{self, IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use data_encoding::BASE64;
use meetpoint_io::date;
use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_io::http::Method;
use meetpoint_server::{
    BackupError, BackupInfo, Origin, Setting, is_of_server, locate_data, restore, verify_backup,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::io::AsyncReadExt as _;

use super::client::{Access, Client};
use super::{print, show, size};
use crate::args::{BackupArgs, RestoreArgs};
use crate::commands::config;
use crate::commands::local_server::container;
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output::plural;
use crate::output::progress::Progress;
use crate::output::table::LabeledList;

/// The name of standard input and output.
const PIPE: &str = "-";
/// Bytes that are read at once from standard input.
const CHUNK_BYTES: usize = 64 * 1024;
/// Timeout for the head of the response. The server creates the whole backup before it; its own limit is the same.
const HEAD_TIMEOUT: Duration = Duration::from_secs(600);
/// Timeout between two pieces of the body. The server's own limit is shorter.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// `meetpoint backup`.
pub(crate) async fn backup(args: BackupArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let is_piped = args.file == Path::new(PIPE);
    let target = match is_piped {
        true if io::stdout().is_terminal() => {
            return Err(Failure::usage(
                "refusing to write a binary backup to a terminal; specify a FILE or redirect stdout",
            ));
        }
        true => args.file.clone(),
        false => target(&args.file, args.force)?,
    };
    let client = Client::new(&args.server, Access::Change)?;
    let (info, bytes) = tokio::select! {
        outcome = fetch(&client, &target) => outcome?,
        signal = stop.wait() => return Err(Failure::stopped(signal, "interrupted; no backup was saved")),
    };
    if is_piped {
        return Ok(());
    }
    let file = args.file.display().to_string();
    let mut result = describe(&info);
    (result["file"], result["bytes"]) = (json!(file), json!(bytes));
    show(&args.server, &result, || {
        format!(
            "Wrote and verified backup {file} ({}).\n\n\
             {}\n\
             Anyone with this file can impersonate the server and its clusters. Protect it like \
             a private key.",
            size(bytes),
            text(&info)
        )
    })
}

/// The path to write the backup to, with a link resolved, since it may lead to another disk. Only a regular file is replaced, and never one
/// of a server's own.
fn target(file: &Path, force: bool) -> Result<PathBuf, Failure> {
    let target = if file.is_symlink() { file.canonicalize() } else { Ok(file.to_owned()) };
    let why = match (&target, std::fs::metadata(file)) {
        (Err(_), _) => "is a broken symbolic link; check that the target disk is mounted",
        (_, Ok(meta)) if meta.is_dir() => "is a directory; specify a file path",
        (_, Ok(meta)) if !meta.is_file() => "is not a regular file; use - to write to stdout",
        (Ok(target), _) if is_of_server(target) => {
            "is reserved for a server's own data; choose a different path"
        }
        (_, Ok(_)) if !force => "already exists; use --force to overwrite it, or choose a different path",
        (Ok(target), _) => return Ok(target.clone()),
    };
    Err(Failure::usage(format!("{} {why}", file.display())))
}

/// A temporary file for a backup that passes through a pipe, since a backup is verified as a whole. It is never committed.
fn piped_part() -> io::Result<AtomicFile> {
    let target = std::env::temp_dir().join(format!("meetpoint-{}.backup", std::process::id()));
    AtomicFile::create(&target, "part", Mode::Private)
}

/// Downloads and verifies the backup, and then gives the file its name, or writes it to standard output.
async fn fetch(client: &Client, file: &Path) -> Result<(BackupInfo, u64), Failure> {
    let progress = Progress::new();
    progress.tell("waiting for the server", 0, 0);
    let at = |error: io::Error| {
        Failure::failed(format!("failed to write {}: {error}; no backup was saved", file.display()))
    };
    let is_piped = file == Path::new(PIPE);
    let mut part =
        if is_piped { piped_part() } else { AtomicFile::create(file, "part", Mode::Private) }.map_err(at)?;
    let mut answer = client.open(Method::POST, "/v1/backup", &[], HEAD_TIMEOUT).await?;
    let total = answer.header("content-length").and_then(|text| text.parse().ok()).unwrap_or(0);
    let digest = answer.header("repr-digest").map(str::to_owned);
    let (mut hasher, mut done) = (Sha256::new(), 0);
    loop {
        let piece = tokio::time::timeout(PIECE_TIMEOUT, answer.chunk()).await;
        let piece = piece.map_err(|_| Failure::failed("the download timed out; no backup was saved"))?;
        let broken =
            |error| Failure::failed(format!("the download was interrupted: {error}; no backup was saved"));
        let Some(piece) = piece.map_err(broken)? else { break };
        hasher.update(&piece);
        part.write_all(&piece).map_err(at)?;
        done += piece.len() as u64;
        progress.tell("downloading", done, total);
    }
    let expected = format!("sha-256=:{}:", BASE64.encode(&hasher.finalize()));
    if digest.as_deref() != Some(&*expected) || done != total {
        return Err(Failure::failed("the backup was corrupted in transit; no backup was saved"));
    }
    progress.tell("verifying", 0, 0);
    let info = verify_backup(part.path()).await.map_err(Failure::failed)?;
    if is_piped {
        let copied =
            std::fs::File::open(part.path()).and_then(|mut part| io::copy(&mut part, &mut io::stdout()));
        copied
            .and_then(|_| io::stdout().flush())
            .map_err(|error| Failure::failed(format!("failed to write to stdout: {error}")))?;
    } else {
        part.commit().map_err(at)?;
    }
    Ok((info, done))
}

/// `meetpoint restore`.
pub(crate) async fn restore_file(mut args: RestoreArgs, settings: &[Setting]) -> Result<(), Failure> {
    if !args.verify {
        let is_flag = settings.iter().any(|setting| setting.name == "data" && setting.origin == Origin::Flag);
        args.data = destination(&args.data, is_flag)?;
    }

    let mut stop = Stop::new()?;
    let mut piped = None;
    if args.file == Path::new(PIPE) {
        let part = tokio::select! {
            part = read_pipe() => part,
            signal = stop.wait() => return Err(Failure::stopped(signal, "interrupted; nothing was changed")),
        };
        let part =
            part.map_err(|error| Failure::failed(format!("failed to read the backup from stdin: {error}")))?;
        args.file = part.path().to_owned();
        piped = Some(part);
    }
    let outcome = restore_from(&args, &mut stop).await;
    drop(piped);
    outcome
}

/// Returns the directory in which the server will look for the restored data.
fn destination(data: &Path, is_flag: bool) -> Result<PathBuf, Failure> {
    // Outside the image, the settings of the server may not be those of this command.
    let Some(volume) = container::volume() else { return Ok(locate_data(data)) };
    if is_flag && !data.canonicalize().is_ok_and(|data| data == volume) {
        return Ok(locate_data(data));
    }

    if let Some(server) = container::Server::find() {
        return Ok(server.data);
    }

    let settings = config::of_environment().map_err(Failure::usage)?;
    let configured =
        settings.iter().find(|setting| setting.name == "data").and_then(|data| data.values.first());
    Ok(locate_data(configured.map_or(data, Path::new)))
}

async fn read_pipe() -> io::Result<AtomicFile> {
    let (mut part, mut input, mut chunk) = (piped_part()?, tokio::io::stdin(), vec![0; CHUNK_BYTES]);
    loop {
        match input.read(&mut chunk).await? {
            0 => return Ok(part),
            len => part.write_all(&chunk[..len])?,
        }
    }
}

async fn restore_from(args: &RestoreArgs, stop: &mut Stop) -> Result<(), Failure> {
    let progress = Progress::new();
    if args.verify {
        progress.tell("verifying", 0, 0);
        let info = tokio::select! {
            outcome = verify_backup(&args.file) => outcome.map_err(Failure::failed)?,
            signal = stop.wait() => return Err(Failure::stopped(signal, "interrupted before verification finished")),
        };
        drop(progress);
        return print(args.json, &describe(&info), || {
            format!("Backup {} is intact.\n\n{}", args.file.display(), text(&info))
        });
    }
    let work =
        restore(&args.file, &args.data, args.force, |stage, done, total| progress.tell(stage, done, total));
    let restored = tokio::select! {
        outcome = work => outcome.map_err(refused)?,
        signal = stop.wait() => return Err(Failure::stopped(signal, "interrupted; nothing was changed")),
    };
    drop(progress);
    let absolute = std::path::absolute(&args.data).unwrap_or_else(|_| args.data.clone());
    let data = absolute.display();
    let info = &restored.info;
    let mut result = describe(info);
    result["data"] = json!(args.data.display().to_string());
    result["kept"] = json!(restored.kept.as_ref().map(|kept| kept.display().to_string()));
    print(args.json, &result, || {
        let further = match &restored.kept {
            Some(kept) => format!("The previous files were moved to {}.", kept.display()),
            None => "If the original server is still running, stop it before starting the restored \
                 server. The two share the same keys and serve the same nodes."
                .to_owned(),
        };
        format!("Restored the backup to {data}.\n\n{}\n{further}", text(info))
    })
}

fn refused(error: BackupError) -> Failure {
    match error {
        BackupError::Occupied { .. } => Failure::usage(error),
        error => Failure::failed(error),
    }
}

fn describe(info: &BackupInfo) -> Value {
    let counts: serde_json::Map<_, _> =
        info.counts.iter().map(|(what, count)| ((*what).to_owned(), json!(count))).collect();
    json!({
        "made_unix_ms": info.made_unix_ms,
        "server_version": info.server_version,
        "schema": info.schema,
        "fingerprint": info.fingerprint,
        "audit_head": info.audit_head.to_string(),
        "files": info.files,
        "counts": counts,
        "entries": info.entries,
    })
}

fn text(info: &BackupInfo) -> String {
    let counts = info.counts.iter().filter(|(_, count)| *count > 0);
    let counted = |(what, count): &(&str, i64)| {
        let what = what.replace('_', " ");
        format!("{count} {}", if *count == 1 { what.trim_end_matches('s') } else { &what })
    };
    let entries = (info.entries > 0)
        .then(|| plural(info.entries, "log entry or stored message", "log entries and stored messages"));
    let counts: Vec<String> = counts.map(counted).chain(entries).collect();

    let mut list = LabeledList::default();
    list.add("Created", [format!("{} by meetpoint {}", date::utc(info.made_unix_ms), info.server_version)]);
    list.add("Contents", [counts.join(", ")]);
    list.add("Fingerprint", [info.fingerprint.clone()]);
    list.add("Audit log head", [info.audit_head.to_string()]);
    list.to_string()
}
