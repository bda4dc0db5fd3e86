//! The methods of stream halves, which are the same for QUIC streams and for byte streams.
//!
//! A `WritableStream` has its own queue, and starts only one write at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use futures_util::future::BoxFuture;
use meetpoint_bindings::{ByteStream, Receiver, Sender};

use crate::call::{Call, Object, Outcome, Output, value};

/// Reads grow while they fill their buffer, because each chunk has a fixed cost in JavaScript.
const MIN_READ_BYTES: usize = 16 * 1024;
const MAX_READ_BYTES: usize = 256 * 1024;

/// One of the two references to a byte stream, which closes when both have been released.
pub(super) struct Half {
    stream: Arc<ByteStream>,
    last_read_bytes: AtomicUsize,
}

impl Half {
    pub(super) fn new(stream: Arc<ByteStream>) -> Self {
        Self { stream, last_read_bytes: AtomicUsize::new(0) }
    }

    async fn read(&self) -> Outcome {
        let max_bytes = (4 * self.last_read_bytes.load(Relaxed)).clamp(MIN_READ_BYTES, MAX_READ_BYTES);
        let data = self.stream.read_up_to(max_bytes).await?;

        self.last_read_bytes.store(data.len(), Relaxed);
        chunk(data)
    }
}

impl Object for Half {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "read" => return self.read().await,
                "write" => self.stream.write_unqueued(call.data).await?,
                "finish" => self.stream.shutdown().await?,
                "reset" => self.stream.abort(),
                "discard_incoming" => self.stream.discard_incoming().await,
                _ => return Err(call.unknown_method()),
            }
            value(())
        })
    }
}

impl Object for Sender {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "write" => self.write_unqueued(call.data).await?,
                "finish" => self.finish().await?,
                "reset" => self.reset(0).await?,
                _ => return Err(call.unknown_method()),
            }
            value(())
        })
    }
}

impl Object for Receiver {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "read" => chunk(self.read_some().await?),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

/// Returns the data, or null at EOF.
fn chunk(data: Vec<u8>) -> Outcome {
    if data.is_empty() { value(()) } else { Ok(Output::Data(data.into())) }
}
