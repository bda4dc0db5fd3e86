//! Reads and writes JSON messages with a two-byte length prefix.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

pub(crate) async fn write(send: &mut (impl AsyncWrite + Unpin), value: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_vec(value)?;
    let len = u16::try_from(text.len()).map_err(|_| {
        io::Error::other(format!("message is too large: {} bytes (limit {})", text.len(), u16::MAX))
    })?;
    send.write_all(&[&len.to_be_bytes()[..], &text].concat()).await?;
    send.flush().await
}

pub(crate) async fn read<T: DeserializeOwned>(recv: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let len = recv.read_u16().await?;
    let mut text = vec![0; len.into()];
    recv.read_exact(&mut text).await?;
    Ok(serde_json::from_slice(&text)?)
}

/// Finishes a stream. Errors are ignored: they mean that the peer has stopped reading.
pub(crate) async fn finish(send: &mut (impl AsyncWrite + Unpin)) {
    let _ = send.shutdown().await;
}
