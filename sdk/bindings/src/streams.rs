//! Stream halves that can be shared between threads or tasks.
//!
//! Other languages do not enforce exclusive access to an object, so these wrappers synchronize
//! concurrent operations internally.

use std::pin::pin;
use std::slice;
use std::sync::{Arc, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use meetpoint::{Connection, RecvStream, SendStream};
use quinn::{ReadError, VarInt, WriteError};
use tokio::sync::oneshot::error::RecvError;
use tokio::sync::{Mutex, MutexGuard, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::backlog::Backlog;
use crate::failure::{Failure, Kind};

/// The maximum number of chunks of a stream that one read copies.
const MAX_CHUNKS_PER_READ: usize = 50;

/// A stream half that a [`Sender`] can write to.
pub trait SendHalf: Send + 'static {
    /// Writes all of `data`.
    fn send(&mut self, data: Bytes) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Removes what can be written immediately from `data`, and returns `true` if that was all of
    /// it. Errors are left for [`SendHalf::send`] to report.
    fn try_send(&mut self, _data: &mut Bytes) -> bool {
        false
    }

    /// Signals that no more data follows, without waiting for the peer.
    fn send_eof(&mut self) -> Result<(), Failure>;
}

impl SendHalf for SendStream {
    async fn send(&mut self, data: Bytes) -> Result<(), Failure> {
        Ok(self.write_chunk(data).await?)
    }

    fn try_send(&mut self, data: &mut Bytes) -> bool {
        let writing = pin!(self.write_chunks(slice::from_mut(data)));
        let polled = writing.poll(&mut Context::from_waker(Waker::noop()));
        matches!(polled, Poll::Ready(Ok(written)) if written.chunks == 1)
    }

    fn send_eof(&mut self) -> Result<(), Failure> {
        Ok(self.finish()?)
    }
}

/// An operation for the task of a sending half, which runs them in order.
enum Operation<H> {
    Write(Bytes, oneshot::Sender<Result<(), Failure>>),
    Finish(oneshot::Sender<Result<(), Failure>>),
    /// An operation that does not wait.
    Call(Box<dyn FnOnce(&mut H) + Send>),
}

/// The task holds the stream only for an operation. So dropping an idle [`Sender`] finishes it at once, before a `leave` that follows.
type Order<H> = (Arc<Mutex<H>>, Operation<H>, Option<TaskTrackerToken>);

/// The sending half of a stream. It ends regularly once it is dropped and everything is sent.
///
/// The operations run in the order of the calls, also if their futures are dropped or never polled. So a caller that is
/// cancelled does not leave half a message.
#[derive(Debug)]
pub struct Sender<H = SendStream> {
    stream: Arc<Mutex<H>>,
    connection: Connection,
    /// The lock keeps other callers from getting between a partial write and its queued remainder.
    orders: std::sync::Mutex<mpsc::UnboundedSender<Order<H>>>,
    given_up: CancellationToken,
    backlog: Option<Backlog>,
}

impl<H: SendHalf> Sender<H> {
    /// Wraps a stream of this connection. Must be called within the runtime.
    #[must_use]
    pub fn new(stream: H, connection: &Connection) -> Self {
        Self::with_backlog(stream, connection, None)
    }

    /// Like [`Sender::new`], but a flush of `backlog` waits for this sender's operations.
    pub(crate) fn with_backlog(stream: H, connection: &Connection, backlog: Option<Backlog>) -> Self {
        // The queue is bounded in effect, because callers wait until their data is written.
        let (orders, queue) = mpsc::unbounded_channel();
        let given_up = CancellationToken::new();
        tokio::spawn(send(queue, given_up.clone()));
        Self {
            stream: Arc::new(Mutex::new(stream)),
            connection: connection.clone(),
            orders: orders.into(),
            given_up,
            backlog,
        }
    }

    /// Sends `data`, and waits until the stream has taken all of it.
    ///
    /// # Errors
    /// [`Kind::Stream`] or [`Kind::Connection`]; a part may have been sent.
    pub fn write(&self, data: Bytes) -> impl Future<Output = Result<(), Failure>> + Send + use<H> {
        let (done, written) = oneshot::channel();
        self.enqueue(Operation::Write(data, done));
        let connection = self.connection.clone();
        async move { written.await?.map_err(|error| Failure::on(error, &connection)) }
    }

    /// Like [`Sender::write`], but avoids the switch to another thread. The caller must have no
    /// other write pending, and canceling this may leave only a part of `data` in the stream.
    ///
    /// # Errors
    /// As [`Sender::write`].
    pub async fn write_unqueued(&self, data: Bytes) -> Result<(), Failure> {
        let written = self.half().await.send(data).await;
        written.map_err(|error| Failure::on(error, &self.connection))
    }

    /// Ends the stream after what was written.
    ///
    /// # Errors
    /// [`Kind::Stream`] if it has ended before.
    pub fn finish(&self) -> impl Future<Output = Result<(), Failure>> + Send + use<H> {
        let (done, finished) = oneshot::channel();
        self.enqueue(Operation::Finish(done));
        async { finished.await? }
    }

    /// Returns exclusive access to the stream, which delays all queued operations.
    pub(crate) async fn half(&self) -> MutexGuard<'_, H> {
        self.stream.lock().await
    }

    fn enqueue(&self, operation: Operation<H>) {
        let orders = self.orders.lock().unwrap_or_else(PoisonError::into_inner);

        if let Some(operation) = self.run_if_ready(operation) {
            let tracked = self.backlog.as_ref().and_then(Backlog::track);
            let _ = orders.send((Arc::clone(&self.stream), operation, tracked));
        }
    }

    /// Runs an operation on the calling thread if possible. Returns the part that has to wait.
    fn run_if_ready(&self, operation: Operation<H>) -> Option<Operation<H>> {
        // Each queued operation holds a reference to the stream.
        if Arc::strong_count(&self.stream) > 1 {
            return Some(operation);
        }
        let Ok(mut stream) = self.stream.try_lock() else { return Some(operation) };

        match operation {
            Operation::Write(mut data, done) => {
                if !stream.try_send(&mut data) {
                    return Some(Operation::Write(data, done));
                }
                let _ = done.send(Ok(()));
            }
            Operation::Finish(done) => {
                let _ = done.send(stream.send_eof());
            }
            Operation::Call(call) => call(&mut stream),
        }
        None
    }
}

impl Sender {
    /// Waits until the peer has received everything, after [`Sender::finish`].
    ///
    /// # Errors
    /// [`Kind::Stream`] if the peer reads no more, [`Kind::Connection`] if it is not known what it has received.
    pub fn stopped(&self) -> impl Future<Output = Result<(), Failure>> + Send + use<> {
        let stopped = self.call(|stream| stream.stopped());
        let connection = self.connection.clone();
        async move {
            let code = stopped.await?.await.map_err(|error| Failure::on(error, &connection))?;
            code.map_or(Ok(()), |code| Err(WriteError::Stopped(code).into()))
        }
    }

    /// Gives the stream up: what was not sent yet is dropped, and the peer's reader gets the code as an error.
    ///
    /// # Errors
    /// [`Kind::Stream`] if it has ended before.
    pub fn reset(&self, code: u32) -> impl Future<Output = Result<(), Failure>> + Send + use<> {
        self.given_up.cancel();
        let reset = self.call(move |stream| stream.reset(VarInt::from_u32(code)));
        async { Ok(reset.await??) }
    }

    fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut SendStream) -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (done, result) = oneshot::channel();
        let call = Box::new(|stream: &mut SendStream| drop(done.send(call(stream))));
        self.enqueue(Operation::Call(call));
        result
    }
}

/// The task of a sending half ends before its orders only if the process ends.
impl From<RecvError> for Failure {
    fn from(_: RecvError) -> Self {
        Self::new(Kind::Stream, "the process is exiting")
    }
}

async fn send<H: SendHalf>(mut orders: mpsc::UnboundedReceiver<Order<H>>, given_up: CancellationToken) {
    while let Some((stream, operation, _tracked)) = orders.recv().await {
        let mut stream = stream.lock_owned().await;
        match operation {
            Operation::Write(data, done) => {
                let written = tokio::select! {
                    written = stream.send(data) => written,
                    () = given_up.cancelled() => Err(WriteError::ClosedStream.into()),
                };
                drop(stream);
                // The caller may have stopped waiting for the result.
                let _ = done.send(written);
            }
            Operation::Finish(done) => {
                let finished = stream.send_eof();
                drop(stream);
                let _ = done.send(finished);
            }
            Operation::Call(call) => call(&mut stream),
        }
    }
}

/// The receiving half of a stream. If it is dropped before the end, the peer's writer is told to stop.
#[derive(Debug, Clone)]
pub struct Receiver(Arc<Receiving>);

#[derive(Debug)]
struct Receiving {
    stream: Mutex<RecvStream>,
    /// Ends the operation that has the stream, so that the stream can be stopped.
    given_up: CancellationToken,
    connection: Connection,
}

impl Receiver {
    /// Wraps a stream of this connection.
    #[must_use]
    pub fn new(stream: RecvStream, connection: &Connection) -> Self {
        let (stream, given_up) = (Mutex::new(stream), CancellationToken::new());
        Self(Arc::new(Receiving { stream, given_up, connection: connection.clone() }))
    }

    /// Waits for data, and puts as much of it as there is and fits into `buffer`. The number of bytes; 0 at the stream's end.
    /// Cancelling loses nothing.
    ///
    /// # Errors
    /// [`Kind::Stream`] or [`Kind::Connection`].
    pub async fn read(&self, buffer: &mut [u8]) -> Result<usize, Failure> {
        Ok(self.turn(async |stream| stream.read(buffer).await).await?.unwrap_or(0))
    }

    /// Waits for data, and returns what there is of it: some 60 KiB at most, and nothing at the stream's end. Cancelling loses
    /// nothing.
    ///
    /// # Errors
    /// As [`Receiver::read`].
    pub async fn read_some(&self) -> Result<Vec<u8>, Failure> {
        let mut packets = [const { Bytes::new() }; MAX_CHUNKS_PER_READ];
        let count = self.turn(async |stream| stream.read_chunks(&mut packets).await).await?.unwrap_or(0);
        Ok(packets[..count].concat())
    }

    /// Runs a read with exclusive access to the stream. Stopping the stream cancels it.
    async fn turn<T>(
        &self,
        read: impl AsyncFnOnce(&mut RecvStream) -> Result<T, ReadError>,
    ) -> Result<T, Failure> {
        let mut stream = self.0.stream.lock().await;
        let read = tokio::select! {
            read = read(&mut stream) => read,
            () = self.0.given_up.cancelled() => Err(ReadError::ClosedStream),
        };
        read.map_err(|error| Failure::on(error, &self.0.connection))
    }

    /// Reads no more: the peer's writer gets the code as an error.
    ///
    /// # Errors
    /// [`Kind::Stream`] if it has ended before.
    pub async fn stop(&self, code: u32) -> Result<(), Failure> {
        self.0.given_up.cancel();
        Ok(self.0.stream.lock().await.stop(VarInt::from_u32(code))?)
    }
}
