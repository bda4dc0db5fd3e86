//! The methods of stream halves, which are the same for QUIC streams and for byte streams.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_bindings::{ByteStream, Receiver, Sender};

use crate::call::{Call, Object, Outcome, Output, value};

/// One of the two references to a byte stream, which closes when both have been released.
pub(super) struct Half(pub(super) Arc<ByteStream>);

impl Object for Half {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "read" => return chunk(self.0.read_some().await?),
                "write" => self.0.write(call.data).await?,
                "finish" => self.0.shutdown().await?,
                "reset" => self.0.abort(),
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
                "write" => self.write(call.data).await?,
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
