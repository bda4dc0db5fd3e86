//! A distributed file store, in which each node shares a directory and downloads files from any
//! node that has them.
//!
//! ```text
//! export MEETPOINT_URL=https://203.0.113.10:8080 MEETPOINT_JOIN_TOKEN=mpj1...
//! cargo run --example store -- alice films
//! cargo run --example store -- bob copies holiday.mp4
//! cargo run --example store -- --keep-copies carol backup
//! ```
//!
//! Here, `alice` shares the directory `films`. Next, `bob` downloads `holiday.mp4` into `copies`,
//! after which other nodes can download it from either of them. Finally, `carol` downloads every
//! under-replicated file.
//!
//! Each node saves its key in a file next to its directory, so it keeps its identity across
//! restarts.

use std::error::Error;
use std::ffi::OsStr;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use meetpoint::directory::{Content, Directory, RareBlock, Rarity};
use meetpoint::{Node, ServerState};

/// Nodes that hear of a rare file wait for up to this time, each for another one, so that not all of them copy it.
const MAX_PAUSE_MS: u64 = 3_000;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args: Vec<String> = env::args().skip(1).collect();
    let is_keeping = args.first().is_some_and(|arg| arg == "--keep-copies");
    args.drain(..usize::from(is_keeping));
    let [name, folder, wanted @ ..] = &args[..] else {
        return Err("usage: store [--keep-copies] NAME FOLDER [FILE]...".into());
    };
    let (url, token) = (env::var("MEETPOINT_URL")?, env::var("MEETPOINT_JOIN_TOKEN")?);
    let key = Path::new(folder).with_added_extension("key");
    let node = Node::builder(&url).name(name).join_token(token.trim()).key_file(key).start().await?;
    let directory = node.directory();
    for file in wanted {
        let holder = directory.fetch(file, Path::new(folder).join(file)).await?;
        directory.touch(file, 1.0).await?;
        println!("{file} from {}", holder.name);
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            directory.share(&entry.file_name().to_string_lossy(), entry.path()).await?;
        }
    }
    directory.flush().await?;
    println!("sharing {folder}; press Ctrl-C to stop");
    tokio::select! {
        biased;
        () = node.ended() => {}
        ended = tokio::signal::ctrl_c() => ended?,
        failed = keep_copies(&directory, Path::new(folder)), if is_keeping => failed?,
    }

    if let ServerState::Ended { reason } = &node.state().borrow().server {
        return Err(reason.as_str().into());
    }
    node.leave().await;
    Ok(())
}

/// Copies what is rare, until the node ends.
async fn keep_copies(directory: &Directory, folder: &Path) -> Result<(), Box<dyn Error>> {
    let mut missing = directory.watch_missing();
    loop {
        let Rarity::Rare(file) = missing.next().await? else { continue };
        let name = file.block_id.as_str();
        // Others choose the names: none may lead out of the folder.
        if Path::new(name).file_name() != Some(OsStr::new(name)) || folder.join(name).exists() {
            continue;
        }
        if let Err(error) = copy(directory, &file, folder.join(name)).await {
            eprintln!("{name}: {error}");
        }
    }
}

/// Gets a file and serves it, unless enough other nodes have done so.
async fn copy(directory: &Directory, file: &RareBlock, path: PathBuf) -> Result<(), Box<dyn Error>> {
    let name = file.block_id.as_str();
    tokio::time::sleep(Duration::from_millis(RandomState::new().hash_one(name) % MAX_PAUSE_MS)).await;
    if directory.holders(name).await?.len() >= file.redundancy as usize {
        return Ok(());
    }
    let holder = directory.fetch(name, &path).await?;
    directory.serve(name, move || Content::file(&path))?;
    // The file's metadata stays as it is.
    directory.announce(name, None).await?;
    directory.flush().await?;
    println!("a copy of {name} from {}", holder.name);
    Ok(())
}
