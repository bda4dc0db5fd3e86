//! Flow control: how much unread data peers can make a node hold.
//!
//! The design follows three rules, in order of priority.
//!
//! 1. **A stream that the application is reading makes progress.** Streams block each other only if
//!    their connection runs out of credit, so a connection normally gets all the credit that it
//!    wants, and senders are paced by the windows of their [streams]. The default budget can hold a
//!    full window for every stream of a connection. If a reader may be blocked and no memory
//!    becomes free, the connection is closed with a reason.
//! 2. **An idle connection costs other peers nothing.** The [budget] counts unread data. Unused
//!    credit is overcommitted, as in TCP.
//! 3. **Memory is bounded.** As the budget fills up, the [receiver] stops granting credit to the
//!    connections that hold the most. If peers exceed the budget using older credit, their packets
//!    are discarded without an acknowledgement, so they send the data again later.
//!
//! # Measuring and granting
//!
//! The public API exposes quinn's stream types, so this crate does not see the application's reads,
//! and quinn does not report its buffers. However, the [frames] of a connection contain the exact
//! figures, and the [session](super::session) sees them unencrypted. Incoming `STREAM` frames show
//! how much has arrived. An outgoing `MAX_DATA` or `MAX_STREAM_DATA` frame contains the bytes read
//! plus quinn's window, and its value can be lowered before it is encrypted. The peer sees ordinary
//! QUIC, so it can run any version.
//!
//! A connection uses quinn's own flow control until its peer first runs out of credit. From then
//! on, quinn's window is practically unlimited, and this module chooses the value of each
//! `MAX_DATA` frame. To request such a *review*, it enlarges quinn's window by one byte.

mod budget;
mod frames;
#[cfg(test)]
mod model_tests;
mod receiver;
mod streams;

use std::cell::Cell;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::BytesMut;
use meetpoint_io::time::{sleep, timeout};
use parking_lot::Mutex;
use quinn::{Connection, StreamId, VarInt};
use tokio::sync::Notify;
use web_time::Duration;

use super::congestion::Signals;
use super::datagrams::mark::RESUME;
use super::datagrams::{Backlog, nudge};
use super::{KEEP_ALIVE, SessionInfo};
pub(crate) use budget::ReceiveLimits;
pub(super) use budget::{Account, Budget, INITIAL_WINDOW};
use frames::{Frame, Frames};
pub(super) use frames::{contains_crypto, lower_stream_windows};
use receiver::Receiver;

use crate::clock;
pub(super) use streams::BASE_STREAM_WINDOW;

/// The streams of each kind that a peer may open until it is known whether it needs more. quinn
/// allocates memory for every permitted stream, and a dialed connection uses only one.
pub(super) const INITIAL_STREAMS: u32 = 48;
/// How often unread datagrams are moved to the backlog while they keep arriving.
const DATAGRAM_INTERVAL: Duration = Duration::from_millis(10);
/// How often the budget is updated while there is a backlog of datagrams.
const BACKLOG_INTERVAL: Duration = Duration::from_secs(5);
/// The first interval of [`Flow::report_blocked_writes`].
const BLOCKED_WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// The flow control of one connection. It lives as long as quinn's buffers, which stay readable
/// after the connection has closed.
#[derive(Debug)]
pub(crate) struct Flow {
    receiver: Mutex<Receiver>,
    max_streams: u32,
    /// The newest bidirectional and unidirectional stream that this side has opened.
    opened: Mutex<[Option<StreamId>; 2]>,
    rescheduled: Notify,
    datagram_arrived: Notify,
    resume_arrived: Notify,
}

impl Flow {
    pub(super) fn new(stream_window: u32, max_streams: u32) -> Self {
        Self {
            receiver: Mutex::new(Receiver::new(clock::now(), stream_window.into())),
            max_streams,
            opened: Mutex::default(),
            rescheduled: Notify::new(),
            datagram_arrived: Notify::new(),
            resume_arrived: Notify::new(),
        }
    }

    pub(crate) fn of(connection: &Connection) -> Arc<Self> {
        SessionInfo::of(connection).expect("the handshake is complete").flow
    }

    /// Prepares the connection for carrying more than one stream.
    pub(crate) fn multiplex(&self, connection: &Connection) {
        let was_multiplexed = std::mem::replace(&mut self.receiver.lock().is_multiplexed, true);

        if !was_multiplexed {
            connection.set_max_concurrent_bi_streams(self.max_streams.into());
            connection.set_max_concurrent_uni_streams(self.max_streams.into());
        }
    }

    /// Notes that the application is about to get the receiving half of a stream.
    pub(crate) fn on_accept(&self, connection: &Connection, id: StreamId) {
        {
            let mut receiver = self.receiver.lock();
            receiver.streams.on_accept(id.into());
            // The first stream of a dialed connection is not tracked, so it counts as awaited.
            receiver.streams.pending_accepts += u64::from(!receiver.is_multiplexed);
        }

        self.multiplex(connection);
    }

    /// Notes that the application is waiting for a new stream until `accepting` completes.
    pub(crate) async fn watch_accept<T>(&self, accepting: impl Future<Output = T>) -> T {
        self.receiver.lock().streams.pending_accepts += 1;
        let accepted = accepting.await;
        self.receiver.lock().streams.pending_accepts -= 1;
        accepted
    }

    /// Notes that the application has opened a stream.
    pub(crate) fn on_open(&self, id: StreamId) {
        let newest = &mut self.opened.lock()[id.dir() as usize];
        *newest = Some(id).max(*newest);
    }

    /// Accounts for an incoming packet. Returns `false` if it must be discarded.
    pub(super) fn on_received(&self, payload: &mut BytesMut) -> bool {
        let has_stop = Cell::new(false);
        let frames = Frames::new(payload).inspect(|frame| match frame {
            Frame::Datagram => self.datagram_arrived.notify_one(),
            Frame::Resume => self.resume_arrived.notify_one(),
            Frame::Stop(_) => has_stop.set(true),
            _ => {}
        });
        let is_admitted = self.update(|receiver| receiver.on_packet(frames));

        if has_stop.get() {
            frames::unblock_stopped_streams(payload);
        }
        is_admitted
    }

    /// Chooses the credit that an outgoing packet grants.
    pub(super) fn on_send(&self, payload: &mut [u8]) {
        frames::lower_credit(payload, |stream, offered| {
            self.update(|receiver| match stream {
                Some(id) => receiver.on_max_stream_data(id, offered),
                None => receiver.on_max_data(clock::now(), offered),
            })
        });
    }

    fn update<T>(&self, change: impl FnOnce(&mut Receiver) -> T) -> T {
        let mut receiver = self.receiver.lock();
        let delay = receiver.review_delay();
        let result = change(&mut receiver);

        if receiver.review_delay() != delay {
            self.rescheduled.notify_one();
        }
        result
    }

    /// Keeps the connection within `account`. Returns if it must be closed for lack of memory.
    pub(super) async fn run(&self, connection: &Connection, datagrams: &Backlog, account: Account) {
        self.receiver.lock().open(account);
        let _closing = CloseOnDrop(self);

        tokio::select! {
            () = self.request_reviews(connection) => {}
            never = self.resume_sending(connection) => match never {},
            never = self.collect_datagrams(datagrams) => match never {},
            never = self.report_blocked_writes(connection) => match never {},
        }
    }

    async fn request_reviews(&self, connection: &Connection) {
        while !self.receiver.lock().is_stuck() {
            let delay = self.receiver.lock().review_delay();
            let Some(delay) = delay else {
                self.rescheduled.notified().await;
                continue;
            };

            if delay.is_zero() || timeout(delay, self.rescheduled.notified()).await.is_err() {
                let rtt = connection.rtt();
                self.receiver.lock().request_review(rtt);
                let needs_probe = self.receiver.lock().needs_probe();

                self.apply_window(connection);
                if needs_probe {
                    // An error means that the connection has closed.
                    let _ = connection.send_datagram(RESUME.as_slice().into());
                }
            }
        }
    }

    /// Sends a probe when the peer has regained its path or stops discarding packets. Its
    /// acknowledgement reveals the losses long before QUIC's own timer, which has kept doubling.
    ///
    /// It also lists the newest streams, which the peer cannot see if they have had no credit.
    async fn resume_sending(&self, connection: &Connection) -> Infallible {
        loop {
            self.resume_arrived.notified().await;
            self.datagram_arrived.notify_one();

            Signals::of(connection).allow_probe();
            nudge(connection);

            let opened = *self.opened.lock();
            for id in opened.into_iter().flatten() {
                // An error means that the connection has closed.
                let _ = connection.send_datagram(frames::opened(id).into());
            }
        }
    }

    async fn collect_datagrams(&self, datagrams: &Backlog) -> Infallible {
        loop {
            let space = self.receiver.lock().datagram_space();
            let backlog = datagrams.collect(space);
            let is_charged = self.receiver.lock().set_datagram_backlog(backlog);

            if is_charged {
                let _ = timeout(BACKLOG_INTERVAL, self.datagram_arrived.notified()).await;
            } else {
                self.datagram_arrived.notified().await;
            }
            sleep(DATAGRAM_INTERVAL).await;
        }
    }

    /// Wakes quinn's task a few times after the connection has sent stream data.
    ///
    /// Peers of data format 24 enlarge their window only in response to `DATA_BLOCKED`. quinn
    /// queues that frame when a write is blocked, but does not wake the task that sends it.
    async fn report_blocked_writes(&self, connection: &Connection) -> Infallible {
        let signals = Signals::of(connection);
        let sent_frames = || {
            let stats = connection.stats();
            if stats.udp_tx.bytes < INITIAL_WINDOW { 0 } else { stats.frame_tx.stream }
        };
        let mut frames = 0;
        let mut interval = KEEP_ALIVE;

        loop {
            if interval >= KEEP_ALIVE {
                signals.activity().await;
            } else if timeout(interval, signals.activity()).await.is_err() {
                // Setting the same window again has no other effect.
                self.apply_window(connection);
                interval *= 2;
                continue;
            }

            sleep(BLOCKED_WRITE_INTERVAL).await;
            if std::mem::replace(&mut frames, sent_frames()) < frames {
                interval = BLOCKED_WRITE_INTERVAL;
            }
        }
    }

    fn apply_window(&self, connection: &Connection) {
        // quinn calls this module while it holds its own lock, so ours must be released first.
        let window = self.receiver.lock().quinn_window();
        connection.set_receive_window(VarInt::from_u64(window).unwrap_or(VarInt::MAX));
    }
}

struct CloseOnDrop<'a>(&'a Flow);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.receiver.lock().close();
    }
}
