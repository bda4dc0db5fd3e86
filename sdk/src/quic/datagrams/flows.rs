//! Dispatches each incoming datagram to either the application's queue or the queue of the WebRTC
//! flow it belongs to.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meetpoint_proto::SortedMap;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use super::Backlog;
use super::mark::{APPLICATION, read};
use super::packets::Assembler;
use crate::tasks::catch_panic;

/// Bytes waiting in one queue, as much as QUIC buffers for the whole connection.
const MAX_QUEUED_LEN: usize = 1 << 20;
/// Packets waiting in one queue: each holds on to a little more than its bytes.
const MAX_QUEUED: usize = 4_096;

/// The error returned when a WebRTC flow cannot be opened on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// A flow with this ID is already open on this side of the connection.
    #[error("this flow is already open; close it first, or use a different flow ID")]
    Taken,
    /// The peer does not support QUIC datagrams.
    #[error("the peer does not support datagrams")]
    NoDatagrams,
    /// The call was made outside a Tokio runtime, which is needed to spawn the receiving task.
    #[error("a flow must be opened from within a Tokio runtime")]
    NoRuntime,
}

/// The queues, and the task that fills them, which ends with them.
#[derive(Debug, Default)]
pub(crate) struct Flows {
    queues: Arc<Queues>,
    task: OnceLock<AbortHandle>,
}

#[derive(Debug, Default)]
struct Queues {
    plain: Arc<Queue>,
    flows: Mutex<SortedMap<u8, Flow>>,
}

#[derive(Debug)]
struct Flow {
    assembler: Assembler,
    queue: Arc<Queue>,
}

impl Flows {
    /// The application's messages.
    pub(super) fn plain(&self, backlog: &Arc<Backlog>) -> Result<Arc<Queue>, OpenError> {
        self.read(backlog)?;
        Ok(Arc::clone(&self.queues.plain))
    }

    pub(super) fn open(&self, backlog: &Arc<Backlog>, number: u8) -> Result<Arc<Queue>, OpenError> {
        if backlog.quic.max_datagram_size().is_none() {
            return Err(OpenError::NoDatagrams);
        }
        self.read(backlog)?;
        let mut flows = self.queues.flows.lock();
        if flows.contains_key(&number) {
            return Err(OpenError::Taken);
        }
        let queue = Arc::new(Queue::default());
        flows.insert(number, Flow { assembler: Assembler::default(), queue: Arc::clone(&queue) });
        drop(flows);
        // The task may have seen the connection's end just before.
        if backlog.quic.close_reason().is_some() {
            queue.close();
        }
        Ok(queue)
    }

    pub(super) fn close(&self, number: u8) {
        if let Some(flow) = self.queues.flows.lock().remove(&number) {
            flow.queue.close();
        }
    }

    /// Starts the task that reads the datagrams.
    fn read(&self, backlog: &Arc<Backlog>) -> Result<(), OpenError> {
        let runtime = Handle::try_current().map_err(|_| OpenError::NoRuntime)?;
        self.task
            .get_or_init(|| runtime.spawn(run(Arc::clone(backlog), Arc::clone(&self.queues))).abort_handle());
        Ok(())
    }
}

impl Drop for Flows {
    fn drop(&mut self) {
        // The task must not hold the connection, which is closed when its last user drops it.
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }
}

async fn dispatch(backlog: &Backlog, queues: &Queues) {
    while let Ok(datagram) = backlog.read().await {
        let (number, bytes) = read(datagram);
        if number == APPLICATION {
            queues.plain.push(bytes);
        } else if let Some(flow) = queues.flows.lock().get_mut(&number)
            && let Some(packet) = flow.assembler.take(bytes)
        {
            // Packets of a flow that is not open here are lost, as without a bound socket.
            flow.queue.push(packet);
        }
    }
}

/// Sorts datagrams into the queues, and closes these when the connection ends.
async fn run(backlog: Arc<Backlog>, queues: Arc<Queues>) {
    // Readers must see the end after a panic too.
    let _ = catch_panic("datagram reader", dispatch(&backlog, &queues)).await;
    queues.plain.close();
    for flow in queues.flows.lock().values() {
        flow.queue.close();
    }
}

/// The packets that wait for one owner. Several readers may share it.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    waiting: Mutex<Waiting>,
    news: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    packets: VecDeque<Bytes>,
    len: usize,
    is_closed: bool,
}

impl Queue {
    fn push(&self, packet: Bytes) {
        let mut waiting = self.waiting.lock();
        waiting.len += packet.len();
        waiting.packets.push_back(packet);
        while waiting.len > MAX_QUEUED_LEN || waiting.packets.len() > MAX_QUEUED {
            let oldest = waiting.packets.pop_front().map_or(0, |oldest| oldest.len());
            waiting.len -= oldest;
        }
        drop(waiting);
        self.news.notify_one();
    }

    fn close(&self) {
        self.waiting.lock().is_closed = true;
        self.news.notify_waiters();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.waiting.lock().is_closed
    }

    /// The next packet; `None` once the queue is closed and empty. Cancelling loses nothing.
    pub(crate) async fn next(&self) -> Option<Bytes> {
        loop {
            // Made before the queue is read, so that no notice is missed in between.
            let news = self.news.notified();
            {
                let mut waiting = self.waiting.lock();
                if let Some(packet) = waiting.packets.pop_front() {
                    waiting.len -= packet.len();
                    return Some(packet);
                }
                if waiting.is_closed {
                    return None;
                }
            }
            news.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_test_support::binary::STEP_TIMEOUT;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_queue_loses_the_oldest() {
        let check = async |len: usize, pushed: usize, kept: usize| {
            let queue = Queue::default();
            for number in 0..pushed {
                let mut packet = vec![0; len];
                packet[..8].copy_from_slice(&(number as u64).to_be_bytes());
                queue.push(packet.into());
            }
            queue.close();
            for number in pushed - kept..pushed {
                let packet = queue.next().await.unwrap();
                assert_eq!(packet[..8], (number as u64).to_be_bytes(), "{len} {pushed}");
            }
            assert_eq!(queue.next().await, None);
        };
        check(8, 10, 10).await;
        check(8, MAX_QUEUED + 5, MAX_QUEUED).await;
        check(64 << 10, 20, MAX_QUEUED_LEN / (64 << 10)).await;
    }

    /// Each packet wakes one waiting reader, and the end wakes all.
    #[tokio::test]
    async fn readers_share_a_queue() {
        let queue = Arc::new(Queue::default());
        let readers: Vec<_> = (0..4)
            .map(|_| {
                let queue = Arc::clone(&queue);
                tokio::spawn(async move {
                    let mut read = 0;
                    while queue.next().await.is_some() {
                        read += 1;
                    }
                    read
                })
            })
            .collect();
        for _ in 0..100 {
            queue.push(Bytes::from_static(b"packet"));
            tokio::task::yield_now().await;
        }
        queue.close();
        let mut read = 0;
        for reader in readers {
            read += timeout(STEP_TIMEOUT, reader).await.expect("woken").unwrap();
        }
        assert_eq!((read, queue.is_closed()), (100, true));
    }
}
