//! Accepts the connections of other members, and moves their messages into the mailboxes.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use meetpoint_io::time::timeout;
use meetpoint_proto::access::MAX_ROOM_NAME_BYTES;
use meetpoint_proto::delivery::Inbox;
use meetpoint_proto::wire::{MAX_ROOM_MEMBERS, MAX_ROOMS_PER_NODE};
use meetpoint_proto::{NodeId, SortedMap};
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tokio::io::{AsyncReadExt as _, BufReader};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::mailbox::Mailbox;
use super::wire::{self, CLOSE_NOT_IN_ROOM, Frame};
use super::{MAX_CHANNELS, Message, Messenger, until};
use crate::api::connection::Connection;
use crate::api::dialer::Dialer;
use crate::api::protocol::Protocol;
use crate::quic::{ACCEPT_QUEUE, ROOM_PROTOCOL};

/// How long a peer has to select a room, and to appear in its list of members.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leaving node tries to deliver its last acknowledgements.
const LAST_ACK_TIMEOUT: Duration = Duration::from_secs(1);
/// Acknowledgements are delayed so that each covers several messages, up to `ACK_BYTES`.
const ACK_DELAY: Duration = Duration::from_millis(250);
const ACK_BYTES: usize = 256 << 10;
const READ_BUFFER_BYTES: usize = 2 << 10;

/// The messengers of all rooms that a node is in.
#[derive(Debug)]
pub(crate) struct Messengers {
    all: Mutex<Vec<Weak<Messenger>>>,
    accepting: Once,
}

impl Messengers {
    pub(crate) fn new() -> Self {
        Self { all: Mutex::default(), accepting: Once::new() }
    }

    pub(super) fn add(&self, messenger: &Arc<Messenger>) {
        // The protocol stays registered, so that only an older SDK ever rejects it.
        self.accepting.call_once(|| accept_connections(&messenger.dialer));

        let mut all = self.all.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(messenger));
    }

    /// Waits for the messages of the dropped rooms that entering `room` would displace.
    pub(in crate::api::room) async fn wait_for_displaced(&self, room: &str) {
        let mut all: Vec<_> = self.all.lock().iter().filter_map(Weak::upgrade).collect();
        all.retain(|messenger| !messenger.left.is_cancelled());
        let is_full = all.len() >= MAX_ROOMS_PER_NODE;

        for messenger in all {
            if messenger.leaving.is_cancelled() && (is_full || messenger.room == room) {
                messenger.tasks.wait().await;
            }
        }
    }

    fn find(&self, room: &[u8]) -> Option<Arc<Messenger>> {
        let all = self.all.lock().clone();
        all.iter()
            .filter_map(Weak::upgrade)
            .find(|messenger| messenger.room.as_bytes() == room && !messenger.leaving.is_cancelled())
    }
}

fn accept_connections(dialer: &Dialer) {
    // This cannot fail, because the name is reserved and does not count toward the limit.
    let protocol =
        Protocol::with_filter(ROOM_PROTOCOL, ACCEPT_QUEUE, dialer.clone(), |dialer, connection| {
            dialer.background.spawn("room receiver", serve(dialer.clone(), connection));
            None
        });

    let commands = dialer.commands.clone();
    dialer.background.spawn("room listener", async move {
        commands.closed().await;
        drop(protocol);
    });
}

async fn serve(dialer: Dialer, connection: Connection) {
    let request = timeout(ADMISSION_TIMEOUT, async {
        let (send, mut recv) = connection.accept_bi().await.ok()?;
        Some((send, recv.read_to_end(MAX_ROOM_NAME_BYTES).await.ok()?))
    });
    let (mut response, room) = match dialer.connections.ending.run_until_cancelled(request).await {
        Some(Ok(Some(request))) => request,
        Some(_) => return connection.close(0, ""),
        None => return connection.close(CLOSE_NOT_IN_ROOM, ""),
    };
    let Some(messenger) = dialer.shared.messengers.find(&room) else {
        return connection.close(CLOSE_NOT_IN_ROOM, "");
    };

    let _running = messenger.tasks.token();
    Receiving { messenger: &messenger, connection: &connection }.run(&mut response).await;
    connection.close(if messenger.leaving.is_cancelled() { CLOSE_NOT_IN_ROOM } else { 0 }, "");
}

/// What has arrived from each member. It outlives connections, in order to detect duplicates.
pub(super) type Senders = Mutex<SortedMap<NodeId, Sender>>;

#[derive(Debug, Default)]
pub(super) struct Sender {
    /// Canceled to close the member's connection when it opens a new one.
    replaced: CancellationToken,
    channels: SortedMap<Arc<str>, Arc<ChannelInbox>>,
}

/// The progress of one queue of a sender. If it is forgotten, its successor has another `id`, so
/// the sender reports its unacknowledged messages instead of repeating them.
#[derive(Debug)]
struct ChannelInbox {
    id: u64,
    queue_id: u64,
    inbox: Mutex<Inbox>,
}

/// Decides when a stream sends an acknowledgement.
#[derive(Default)]
struct AckTimer {
    due: Notify,
    urgent: Notify,
}

struct Receiving<'a> {
    messenger: &'a Messenger,
    connection: &'a Connection,
}

impl Receiving<'_> {
    async fn run(&self, response: &mut SendStream) {
        let Self { messenger, connection } = *self;
        let admission = timeout(ADMISSION_TIMEOUT, async {
            until(&messenger.changed, || messenger.member(connection.peer())).await;
            let stay = wire::Stay { id: messenger.stay_id, age: crate::clock::since(messenger.entered_at) };
            response.write_all(&stay.encode()).await
        });
        let Some(Ok(Ok(()))) = messenger.leaving.run_until_cancelled(admission).await else { return };

        let replaced = self.replace_previous_connection();
        let mut streams = FuturesUnordered::new();
        let mut datagrams = std::pin::pin!(self.read_datagrams());
        loop {
            tokio::select! {
                biased;
                () = messenger.leaving.cancelled() => break,
                () = replaced.cancelled() => return,
                Some(_) = streams.next() => return,
                Ok((send, recv)) = connection.accept_bi(), if streams.len() < MAX_CHANNELS => {
                    streams.push(self.run_stream(send, recv));
                }
                () = &mut datagrams => return,
            }
        }

        let _ = timeout(LAST_ACK_TIMEOUT, streams.count()).await;
    }

    fn replace_previous_connection(&self) -> CancellationToken {
        let mut senders = self.messenger.senders.lock();
        if senders.len() >= MAX_ROOM_MEMBERS {
            for (_, former) in senders.remove_where(|id, _| self.messenger.member(*id).is_none()) {
                former.replaced.cancel();
            }
        }

        let sender = senders.get_or_default(self.connection.peer());
        std::mem::take(&mut sender.replaced).cancel();
        sender.replaced.clone()
    }

    /// Returns when the connection has closed.
    async fn read_datagrams(&self) {
        while let Ok(datagram) = self.connection.read_datagram().await {
            if let Some((channel, data)) = wire::decode_datagram(&datagram)
                && let Some(mailbox) = self.messenger.mailbox(channel)
                && let Some(from) = self.messenger.member(self.connection.peer())
            {
                mailbox.push_unreliable(Message { from, data });
            }
            tokio::task::consume_budget().await;
        }
    }

    async fn run_stream(&self, mut send: SendStream, recv: RecvStream) -> io::Result<()> {
        let leaving = &self.messenger.leaving;
        let mut recv = BufReader::with_capacity(READ_BUFFER_BYTES, recv);
        let (queue_id, name) = wire::read_header(&mut recv).await?;

        if self.messenger.mailbox(&name).is_none() {
            send.write_all(&Frame::NotOpen.encode()).await?;
        }
        let opened = until(&self.messenger.changed, || self.messenger.mailbox(&name));
        let Some(mailbox) = leaving.run_until_cancelled(opened).await else { return Ok(()) };

        let channel = self.inbox(&mailbox, queue_id);
        send.write_all(&Frame::Ready { inbox_id: channel.id }.encode()).await?;

        let timer = AckTimer::default();
        let acknowledge = async {
            loop {
                let is_last = leaving.is_cancelled();
                let ack = Frame::Ack(channel.inbox.lock().received());
                send.write_all(&ack.encode()).await?;
                if is_last {
                    break;
                }

                leaving.run_until_cancelled(timer.due.notified()).await;
                leaving.run_until_cancelled(timeout(ACK_DELAY, timer.urgent.notified())).await;
            }

            send.finish()?;
            send.stopped().await?;
            Ok(())
        };

        tokio::select! {
            Err(error) = self.read_messages(&mut recv, &mailbox, &channel, &timer) => Err(error),
            result = acknowledge => result,
        }
    }

    fn inbox(&self, mailbox: &Mailbox, queue_id: u64) -> Arc<ChannelInbox> {
        let new =
            || Arc::new(ChannelInbox { id: self.messenger.new_id(), queue_id, inbox: Mutex::default() });
        let mut senders = self.messenger.senders.lock();
        let sender = senders.get_or_default(self.connection.peer());

        let known = sender.channels.get_or_insert_with(Arc::clone(&mailbox.name), new);
        if known.queue_id != queue_id {
            // The sender has restarted, or has given up on this node for a while.
            *known = new();
            self.report_gap(mailbox);
        }
        Arc::clone(known)
    }

    /// If the sender is not in the room, its departure has already been reported as a gap.
    fn report_gap(&self, mailbox: &Mailbox) {
        if let Some(from) = self.messenger.member(self.connection.peer()) {
            mailbox.report_gap(&from);
        }
    }

    async fn read_messages(
        &self,
        recv: &mut BufReader<RecvStream>,
        mailbox: &Mailbox,
        channel: &ChannelInbox,
        timer: &AckTimer,
    ) -> io::Result<Infallible> {
        let (stream, _) = channel.inbox.lock().connected(channel.queue_id);
        let mut unacknowledged = 0;

        loop {
            let frame = Frame::read(recv).await?;
            if let Frame::Message { number, len, is_text } = frame {
                let content = read_content(recv, len, timer).await?;
                let data = wire::decode_payload(content, is_text).ok_or_else(wire::malformed)?;
                unacknowledged += data.queued_bytes();

                // An absent sender waits without a reservation, which would block the other senders.
                let sender = || self.messenger.member(self.connection.peer());
                let (from, space) = loop {
                    until(&self.messenger.changed, sender).await;
                    let space = mailbox.reserve(&data).await.ok_or(io::ErrorKind::BrokenPipe)?;
                    if let Some(from) = sender() {
                        break (from, space);
                    }
                };
                if number > channel.inbox.lock().received().saturating_add(1) {
                    mailbox.report_gap(&from);
                }
                mailbox.push(Message { from, data }, space, || channel.inbox.lock().receive(stream, number));
            } else if let Frame::AckRequest(last) = frame {
                let has_gap = channel.inbox.lock().receive(stream, last);
                if has_gap {
                    self.report_gap(mailbox);
                }
            } else {
                return Err(wire::malformed());
            }

            timer.due.notify_one();
            if matches!(frame, Frame::AckRequest(_)) || unacknowledged >= ACK_BYTES {
                timer.urgent.notify_one();
                unacknowledged = 0;
            }
        }
    }
}

/// Reads the content of a message, and shows the sender that it is making progress.
async fn read_content(recv: &mut BufReader<RecvStream>, len: usize, timer: &AckTimer) -> io::Result<Vec<u8>> {
    let mut content = Vec::with_capacity(len);
    let mut rest = recv.take(len as u64);

    while content.len() < len {
        if rest.read_buf(&mut content).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        timer.due.notify_one();
    }
    Ok(content)
}
