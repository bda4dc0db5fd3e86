//! Copies between two connections. Each direction ends by itself, as with TCP, and an abort never looks like a regular end.

use std::io;
use std::pin::pin;

use futures_util::FutureExt as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, split};

use crate::wire::ByteStream;

/// The buffer of one direction at first. Most connections carry little.
const MIN_BUFFER_BYTES: usize = 4 * 1024;
/// The buffer after a read has filled the first one.
const MAX_BUFFER_BYTES: usize = 64 * 1024;

/// The end of a direction that has broken off.
enum Broken {
    Source(io::Error),
    Target(io::Error),
}

/// Copies until both directions have ended. If one side stops reading, what it has sent still arrives: that is how a service refuses an
/// upload.
///
/// # Errors
/// Either side has broken off. The caller then aborts both connections.
pub(crate) async fn copy(a: impl ByteStream, b: impl ByteStream) -> io::Result<()> {
    let ((from_a, to_a), (from_b, to_b)) = (split(a), split(b));
    let (mut there, mut back) = (pin!(pass_on(from_a, to_b)), pin!(pass_on(from_b, to_a)));
    let (first, second) = tokio::select! {
        first = &mut there => (first, back.as_mut().left_future()),
        first = &mut back => (first, there.as_mut().right_future()),
    };
    match first {
        Ok(()) => second.await.map_err(|(Broken::Source(error) | Broken::Target(error))| error),
        Err(Broken::Source(error)) => Err(error),
        Err(Broken::Target(error)) => {
            let _ = second.await;
            Err(error)
        }
    }
}

async fn pass_on(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> Result<(), Broken> {
    let mut buffer = Vec::with_capacity(MIN_BUFFER_BYTES);
    while from.read_buf(&mut buffer).await.map_err(Broken::Source)? > 0 {
        to.write_all(&buffer).await.map_err(Broken::Target)?;
        to.flush().await.map_err(Broken::Target)?;
        let was_full = buffer.len() == buffer.capacity();
        buffer.clear();
        if was_full {
            buffer.reserve_exact(MAX_BUFFER_BYTES);
        }
    }
    to.shutdown().await.map_err(Broken::Target)
}
