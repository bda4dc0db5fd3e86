//! Serves blocks to other nodes.
//!
//! A peer opens a stream and sends a block's id. It gets the length (8 bytes, the highest first) and the content. If the node can't send
//! it, the stream is reset.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::directory::{BlockId, MAX_BLOCK_ID_LEN};
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream, VarInt};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::part::{CHUNK_LEN, blocking};
use super::work::Work;
use crate::api::connection::Connection;
use crate::api::dialer::Dialer;
use crate::api::protocol::Protocol;
use crate::quic::ProtocolError;
use crate::tasks::Tasks;

/// The protocol's name. Names of this kind are the node's own, so no application has it.
pub(super) const PROTOCOL: &str = "meetpoint-blocks/1";
/// The stream is reset with this if the block is not served here, or can't be read.
const NOT_HERE: VarInt = VarInt::from_u32(1);
/// Blocks that are sent at a time; each has an open file and a chunk in memory. More wait.
const MAX_SENDING: usize = 64;
/// How long a peer may take no chunk until it counts as gone.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// The content of a block, opened for one reader.
pub struct Content {
    len: u64,
    reader: Box<dyn Read + Send>,
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Content({} bytes)", self.len)
    }
}

impl Content {
    /// The first `len` bytes of a reader, which is read on a thread that may block.
    pub fn new(len: u64, reader: impl Read + Send + 'static) -> Self {
        Self { len, reader: Box::new(reader) }
    }

    /// A whole file.
    ///
    /// # Errors
    /// If it can't be opened.
    pub fn file(path: impl AsRef<Path>) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self::new(file.metadata()?.len(), file))
    }
}

pub(super) type Open = dyn Fn() -> io::Result<Content> + Send + Sync;

/// The blocks that this node serves.
pub(super) struct Serving {
    blocks: Mutex<BTreeMap<BlockId, Arc<Open>>>,
    is_started: Mutex<bool>,
    sending: Semaphore,
    work: Arc<Work>,
}

impl Serving {
    pub(super) fn new(work: Arc<Work>) -> Self {
        let sending = Semaphore::new(MAX_SENDING);
        Self { blocks: Mutex::default(), is_started: Mutex::default(), sending, work }
    }

    pub(super) fn add(&self, id: BlockId, open: Arc<Open>) {
        self.blocks.lock().insert(id, open);
    }

    pub(super) fn remove(&self, id: &BlockId) {
        self.blocks.lock().remove(id);
    }

    /// Accepts the protocol from now on.
    pub(super) fn start(
        self: &Arc<Self>,
        dialer: &Dialer,
        tasks: &Tasks,
        cancel: &CancellationToken,
    ) -> Result<(), ProtocolError> {
        let mut is_started = self.is_started.lock();
        if !*is_started {
            let protocol = Protocol::new(PROTOCOL, dialer.clone())?;
            let accepting = accept(Arc::clone(self), protocol, tasks.clone(), cancel.clone());
            tasks.spawn_essential("block acceptor", accepting);
            *is_started = true;
        }
        Ok(())
    }

    async fn answer(&self, mut send: SendStream, mut recv: RecvStream) {
        let outcome = self.send(&mut send, &mut recv).await;
        self.work.count(outcome.is_ok().into(), outcome.is_err().into());
        if let Err(error) = outcome {
            tracing::debug!(%error, "failed to send block");
            // An error means that the stream has ended already.
            let _ = send.reset(NOT_HERE);
        }
    }

    async fn send(&self, send: &mut SendStream, recv: &mut RecvStream) -> io::Result<()> {
        let id =
            timeout(SEND_TIMEOUT, recv.read_to_end(MAX_BLOCK_ID_LEN)).await?.map_err(io::Error::other)?;
        let id: BlockId =
            String::from_utf8(id).map_err(io::Error::other)?.parse().map_err(io::Error::other)?;
        let _permit = self.sending.acquire().await.map_err(io::Error::other)?;
        let open = self.blocks.lock().get(&id).cloned().ok_or(io::ErrorKind::NotFound)?;
        let Content { len, mut reader } = blocking(move || open()).await?;
        send.write_all(&len.to_be_bytes()).await?;
        let mut rest = len;
        while rest > 0 {
            let chunk;
            (reader, chunk) = blocking(move || {
                let mut chunk = Vec::with_capacity(CHUNK_LEN);
                reader.by_ref().take(rest.min(CHUNK_LEN as u64)).read_to_end(&mut chunk)?;
                Ok((reader, chunk))
            })
            .await?;
            if chunk.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            rest -= chunk.len() as u64;
            timeout(SEND_TIMEOUT, send.write_all(&chunk)).await??;
            self.work.sent(chunk.len());
        }
        send.finish().map_err(io::Error::other)
    }
}

/// Runs until the node ends.
async fn accept(serving: Arc<Serving>, protocol: Protocol, tasks: Tasks, cancel: CancellationToken) {
    while let Some(connection) = protocol.accept().await {
        let (serving, cancel) = (Arc::clone(&serving), cancel.clone());
        let answers = answer_all(serving, connection, tasks.clone());
        tasks.spawn_isolated("block connection", async move {
            cancel.run_until_cancelled(answers).await;
        });
    }
}

/// Answers a peer until it closes the connection.
async fn answer_all(serving: Arc<Serving>, connection: Connection, tasks: Tasks) {
    while let Ok((send, recv)) = connection.accept_bi().await {
        let serving = Arc::clone(&serving);
        let connection = connection.clone();
        tasks.spawn_isolated("block request", async move {
            tokio::select! {
                () = serving.answer(send, recv) => {}
                _ = connection.closed() => {}
            }
        });
    }
}
