//! Interprocess connections between processes running as the same user, addressed by file path.
//!
//! On Unix, the file is a Unix domain socket with mode 0600. On Windows, it is a private file that
//! contains a loopback port number and two secrets. Named pipes are not used because they do not
//! support half-close, which is needed to forward streams to other machines.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

#[cfg_attr(unix, path = "local/unix.rs")]
#[cfg_attr(windows, path = "local/windows.rs")]
mod system;

#[cfg(unix)]
use system::Acceptor;
#[cfg(windows)]
pub use system::{Acceptor, Address};
pub use system::{OwnedReadHalf, OwnedWriteHalf, Stream};

/// Accepts local connections. Dropping this removes its file.
#[derive(Debug)]
pub struct Listener {
    acceptor: Acceptor,
    path: PathBuf,
}

impl Listener {
    /// Creates the file. One that a killed process has left behind is replaced.
    ///
    /// # Errors
    /// [`ErrorKind::AddrInUse`] if another process answers there, or the file can't be created.
    pub async fn bind(path: PathBuf) -> io::Result<Self> {
        if connect(&path).await.is_ok() {
            return Err(io::Error::new(
                ErrorKind::AddrInUse,
                "another process is already listening on this socket",
            ));
        }
        if system::is_socket_file(&path) {
            std::fs::remove_file(&path)?;
        } else if path.exists() {
            return Err(io::Error::new(ErrorKind::AlreadyExists, "path already exists and is not a socket"));
        }
        Ok(Self { acceptor: system::bind(&path)?, path })
    }

    /// The path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Waits for the next connection. Cancelling loses nothing.
    ///
    /// # Errors
    /// The system can't accept one now, for example because too many files are open.
    pub async fn accept(&self) -> io::Result<Stream> {
        self.acceptor.accept().await
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // If the file stays, the next listener replaces it.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Connects to the listener of this file.
///
/// # Errors
/// There is no such file, or no listener.
pub async fn connect(path: &Path) -> io::Result<Stream> {
    system::connect(path).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_path_has_one_listener_and_is_free_after_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let listener = Listener::bind(path.clone()).await.unwrap();
        let (second, accepted) = tokio::join!(Listener::bind(path.clone()), listener.accept());
        accepted.unwrap();
        assert_eq!(second.unwrap_err().kind(), ErrorKind::AddrInUse);
        drop(listener);
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn another_kind_of_file_is_not_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notes");
        std::fs::write(&path, "mine").unwrap();
        assert_eq!(Listener::bind(path.clone()).await.unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "mine");
    }
}
