//! Waits for room in a socket's send buffer.
//!
//! The socket itself does not report when it is writable. While its buffer is full, all waiting
//! tasks share a duplicate of it that does.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::UdpSocket;

/// The pause before the next attempt to send if the process has no descriptor for the duplicate.
const RETRY_DELAY: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(super) struct SendBuffer {
    is_full: AtomicBool,
    /// The last task that stops waiting closes the duplicate.
    duplicate: Mutex<Weak<UdpSocket>>,
}

impl SendBuffer {
    /// Returns whether the most recent attempt to send found no room.
    pub(super) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Records the result of an attempt to send.
    pub(super) fn record(&self, result: &io::Result<()>) {
        let is_full = result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        self.is_full.store(is_full, Ordering::Relaxed);
    }

    /// Waits until another attempt is worthwhile. It only fails if the runtime is shutting down.
    pub(super) async fn room(&self, socket: SockRef<'_>) -> io::Result<()> {
        let Ok(duplicate) = self.shared_duplicate(&socket) else {
            tokio::time::sleep(RETRY_DELAY).await;
            return Ok(());
        };
        duplicate.writable().await?;

        // This duplicate stays ready, so tasks that find the buffer full again need a new one.
        let mut shared = self.duplicate.lock();
        if shared.as_ptr() == Arc::as_ptr(&duplicate) {
            *shared = Weak::new();
        }
        Ok(())
    }

    /// Forgets the duplicate, because the socket or its runtime has been replaced.
    pub(super) fn reset(&self) {
        *self.duplicate.lock() = Weak::new();
    }

    fn shared_duplicate(&self, socket: &SockRef<'_>) -> io::Result<Arc<UdpSocket>> {
        let mut shared = self.duplicate.lock();
        if let Some(duplicate) = shared.upgrade() {
            return Ok(duplicate);
        }

        let duplicate = Arc::new(UdpSocket::from_std(duplicate_of(socket)?)?);
        *shared = Arc::downgrade(&duplicate);
        Ok(duplicate)
    }
}

/// Returns a second descriptor of a socket, which a runtime can register independently.
pub(super) fn duplicate_of(socket: &SockRef<'_>) -> io::Result<std::net::UdpSocket> {
    let duplicate = socket.try_clone()?;
    duplicate.set_nonblocking(true)?;
    Ok(duplicate.into())
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::net::UnixDatagram;

    use tokio::task::JoinSet;

    use super::*;

    /// UDP on loopback never blocks, so this uses a pair of Unix sockets.
    #[tokio::test]
    async fn blocked_tasks_share_one_duplicate_and_all_continue() {
        const TASKS: usize = 50;
        const DATAGRAMS: usize = 40;

        let (sender, receiver) = tokio::net::UnixDatagram::pair().unwrap();
        let sender: Arc<UnixDatagram> = Arc::new(sender.into_std().unwrap());
        let buffer = Arc::new(SendBuffer::default());
        let descriptors = || {
            let link = |fd| std::fs::read_link(fd).ok();
            let socket = link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&*sender)).into());
            let all = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
            all.filter(|entry| link(entry.path()) == socket).count()
        };

        let mut tasks = JoinSet::new();
        for _ in 0..TASKS {
            let sender = Arc::clone(&sender);
            let buffer = Arc::clone(&buffer);
            tasks.spawn(async move {
                for _ in 0..DATAGRAMS {
                    while sender.send(&[0; 1200]).is_err() {
                        buffer.room(SockRef::from(&*sender)).await.unwrap();
                    }
                }
            });
        }

        let mut most = 0;
        for _ in 0..TASKS * DATAGRAMS {
            receiver.recv(&mut [0; 1200]).await.unwrap();
            most = most.max(descriptors());
        }
        tasks.join_all().await;

        // The tasks of one round may still hold their duplicate when the next round starts.
        assert!((2..=3).contains(&most), "{most} descriptors");
        assert_eq!(descriptors(), 1);
    }
}
