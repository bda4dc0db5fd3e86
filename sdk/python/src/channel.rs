//! Python bindings for the message channels of a room.

use std::sync::Arc;

use meetpoint::Node;
use meetpoint::messages::Payload;
use meetpoint_bindings::{self as bindings, runtime};
use pyo3::prelude::*;

use crate::futures::make;
use crate::operation::{Operation, drop_in_runtime};
use crate::room::fields;

/// A channel, which keeps its room open and its node running.
#[pyclass(frozen)]
pub(crate) struct Channel {
    channel: bindings::Channel,
    node: Option<Arc<Node>>,
}

impl Channel {
    pub(crate) fn new(channel: bindings::Channel, node: Option<Arc<Node>>) -> Self {
        Self { channel, node }
    }

    /// Queues the message immediately. The operation returns any error, and applies backpressure.
    fn send(&self, to: Option<&str>, data: &Payload) -> Operation {
        let queued = runtime().and_then(|runtime| {
            let _context = runtime.enter();
            self.channel.send(to, data)
        });

        Operation::new(async move {
            queued?.await;
            Ok(None::<()>)
        })
    }
}

#[pymethods]
impl Channel {
    fn send_text(&self, to: Option<&str>, text: String) -> Operation {
        self.send(to, &text.into())
    }

    fn send_bytes(&self, to: Option<&str>, data: &[u8]) -> Operation {
        self.send(to, &data.into())
    }

    fn receive(&self) -> Operation {
        let channel = self.channel.clone();
        Operation::with_conversion(async move {
            let message = channel.recv().await?;
            let sender = fields(Arc::unwrap_or_clone(message.from));

            Ok(match message.data.as_text() {
                Some(text) => make((sender, text.to_owned())),
                None => make((sender, message.data.to_vec())),
            })
        })
    }

    fn missed(&self) -> Operation {
        let channel = self.channel.clone();
        Operation::new(async move {
            Ok(channel.missed().await.map(|missed| {
                let text = missed.to_string();
                (
                    fields(Arc::unwrap_or_clone(missed.member)),
                    missed.count,
                    missed.reason.as_str().to_owned(),
                    text,
                )
            }))
        })
    }

    fn next_gap(&self) -> Operation {
        let channel = self.channel.clone();
        Operation::new(async move { Ok(channel.next_gap().await.map(Arc::unwrap_or_clone).map(fields)) })
    }

    fn flush(&self) -> Operation {
        let channel = self.channel.clone();
        Operation::new(async move {
            let members = channel.flush().await;
            Ok(members.into_iter().map(Arc::unwrap_or_clone).map(fields).collect::<Vec<_>>())
        })
    }
}

impl Drop for Channel {
    /// Dropping a node blocks while it delivers its messages, which must not stall the event loop.
    fn drop(&mut self) {
        let Some(node) = self.node.take().and_then(Arc::into_inner) else { return };

        if let Ok(runtime) = runtime() {
            runtime.spawn(async move { drop(node) });
        } else {
            drop_in_runtime(node);
        }
    }
}
