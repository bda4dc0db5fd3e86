//! Streams a file as a response body.

use std::io;

use axum::body::Body;
use futures_util::stream::try_unfold;
use tokio::fs::File;
use tokio::io::AsyncReadExt as _;

/// The size of each chunk of the body.
const CHUNK_BYTES: usize = 64 * 1024;

/// Streams a file, and holds `permit` until its end. An error aborts the connection, so the client notices the missing bytes.
pub(crate) fn file_body(file: File, permit: impl Send + 'static) -> Body {
    Body::from_stream(try_unfold((file, permit), |(mut file, permit)| async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        let len = file.read(&mut chunk).await?;
        chunk.truncate(len);
        Ok::<_, io::Error>((len > 0).then_some((chunk, (file, permit))))
    }))
}
