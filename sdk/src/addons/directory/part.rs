//! The temporary file that a block is fetched into, and checksums of files. The file gets its name when it is complete.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_proto::directory::Metadata;
use sha2::{Digest, Sha256};
use tokio::task::spawn_blocking;

/// Bytes that are read, sent and written at once.
pub(super) const CHUNK_LEN: usize = 64 << 10;
/// The prefix of a checksum.
const SHA256: &str = "sha256:";

/// The digest in a checksum.
pub(super) fn digest(checksum: &str) -> Option<[u8; 32]> {
    let digits = checksum.strip_prefix(SHA256)?;
    HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()?.try_into().ok()
}

/// Runs file I/O on a blocking thread.
pub(super) async fn blocking<T: Send + 'static>(
    act: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(act).await.map_err(io::Error::other)?
}

/// Size and checksum of a file.
pub(super) async fn describe(path: PathBuf) -> io::Result<Metadata> {
    blocking(move || {
        let (mut file, mut hash, mut size) = (File::open(path)?, Sha256::new(), 0);
        let mut chunk = vec![0; CHUNK_LEN];
        loop {
            let len = file.read(&mut chunk)?;
            if len == 0 {
                break;
            }
            hash.update(&chunk[..len]);
            size += len as u64;
        }
        let checksum = format!("{SHA256}{}", HEXLOWER.encode(&hash.finalize()));
        Ok(Metadata { size: Some(size), checksum: Some(checksum), ..Metadata::default() })
    })
    .await
}

/// Fails if the path exists, also as a broken link.
pub(super) fn check_absent(target: &Path) -> io::Result<()> {
    match fs::symlink_metadata(target) {
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(_) => Ok(()),
    }
}

/// An incomplete file. Dropping this removes it.
#[derive(Debug)]
pub(super) struct Part {
    file: AtomicFile,
    /// A second handle of the file, and the hash of its content. `None` while a blocking thread has them.
    content: Option<(File, Sha256)>,
}

impl Part {
    /// Creates an empty file beside the target, which must not exist.
    pub(super) fn create(target: &Path) -> io::Result<Self> {
        check_absent(target)?;
        let file = AtomicFile::create_unique(target, "part", Mode::Private)?;
        let content = Some((file.as_file().try_clone()?, Sha256::new()));
        Ok(Self { file, content })
    }

    pub(super) async fn write(&mut self, chunk: Vec<u8>) -> io::Result<()> {
        let (mut file, mut hash) = self.content.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let content = blocking(move || {
            file.write_all(&chunk)?;
            hash.update(&chunk);
            Ok((file, hash))
        });
        self.content = Some(content.await?);
        Ok(())
    }

    /// The digest of the written content.
    pub(super) fn digest(&self) -> Option<[u8; 32]> {
        self.content.as_ref().map(|(_, hash)| hash.clone().finalize().into())
    }

    /// Gives the file its name, once it is on the disk.
    pub(super) async fn publish(self) -> io::Result<()> {
        let Self { file, content } = self;
        let (handle, _) = content.ok_or(io::ErrorKind::BrokenPipe)?;
        // The slow step runs apart from the commit, so that a fetch that is cancelled during it leaves no file.
        blocking(move || handle.sync_all()).await?;
        blocking(move || file.commit_new()).await
    }
}
