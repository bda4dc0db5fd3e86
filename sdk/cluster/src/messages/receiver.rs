//! Receives one stream of another member's messages: delivers each to the mailbox of its name, and reports the outcome to the
//! sender.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::{Connection, NodeId, RecvStream, SendStream};
use meetpoint_cluster_machine::Inbox;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::answer::ReplySlot;
use super::connections::Shared;
use super::frame::{
    FrameError, Head, Hello, MAX_FRAME_LEN, Notice, REVISION, Reader, SharedKey, TRANSFER, Welcome,
    read_message, write,
};
use super::mailbox::{Delivery, Outcomes, Receipt};
use super::message::{Lane, Priority, Received, Refusal, RequestError};
use super::trace::Trace;
use super::{Messenger, transfer};
use crate::access::{MESSAGES, operation};
use crate::member::Member;

/// The maximum number of outcomes in one notice.
const MAX_OUTCOMES_PER_NOTICE: usize = 1_024;

pub(super) async fn receive(messenger: Messenger, shared: Arc<Shared>, stream: (SendStream, RecvStream)) {
    let peer = shared.connection.peer();
    if let Err(error) = serve(&messenger, shared, stream).await {
        tracing::debug!(%peer, %error, "message stream closed");
    }
}

async fn serve(
    messenger: &Messenger,
    shared: Arc<Shared>,
    (mut send, recv): (SendStream, RecvStream),
) -> Result<(), FrameError> {
    // Confirmations are short, and the peer's messages wait for them whatever their priority is.
    let _ = send.set_priority(i32::MAX);

    let mut reader = Reader::new(recv);
    let hello: Hello = reader.next_as().await?;
    if hello.lane == TRANSFER {
        return transfer::receive(messenger.streams(), shared, (send, reader)).await;
    }
    let connection = &shared.connection;
    let lane = Lane::of(hello.lane);
    let inbox = messenger.inbox(connection.peer(), lane);
    let (stream, taken) = {
        let mut inbox = inbox.lock();
        let (stream, taken) = inbox.connected(hello.series);
        (stream, taken.ranges().collect())
    };
    write(&mut send, &Welcome { revision: REVISION, process: messenger.process(), taken }).await?;
    let (outcomes, told) = mpsc::unbounded_channel();
    let from = IncomingLane {
        messenger,
        connection,
        priority: lane.priority,
        series: hello.series,
        stream,
        inbox,
        outcomes,
    };
    tokio::select! {
        ended = from.read_messages(&mut reader) => ended,
        ended = send_outcomes(&mut send, told) => ended,
    }
}

struct IncomingLane<'a> {
    messenger: &'a Messenger,
    connection: &'a Connection,
    priority: Priority,
    series: u64,
    /// The inbox takes messages of its newest stream only.
    stream: u64,
    inbox: Arc<Mutex<Inbox>>,
    outcomes: Outcomes,
}

impl IncomingLane<'_> {
    async fn read_messages(&self, reader: &mut Reader) -> Result<(), FrameError> {
        loop {
            let frame = match reader.next(MAX_FRAME_LEN).await {
                // The sender had nothing more to say.
                Err(FrameError::Ended) => return Ok(()),
                frame => frame?,
            };
            let (number, head, payload) = read_message(frame)?;
            if self.inbox.lock().receive(self.stream, number) {
                let receipt = Receipt::new(self.inbox.clone(), self.series, number, self.outcomes.clone());
                self.take(receipt, head, payload).await;
            }
        }
    }

    async fn take(&self, receipt: Receipt, head: Option<(Head, Trace)>, payload: Bytes) {
        let peer: NodeId = self.connection.peer();
        let (head, trace) = head.unzip();
        match head {
            Some(Head::Message { name }) => self.deliver(receipt, name, payload, None).await,
            Some(Head::Request { id, name, within_ms, key }) => {
                let deadline = Instant::now() + Duration::from_millis(within_ms.into());
                let answer = ReplySlot::new(self.messenger, (peer, id), self.priority, deadline);
                let request = Some((answer, trace.unwrap_or_default(), key));
                self.deliver(receipt, name, payload, request).await;
            }
            Some(Head::Cancel { id }) => {
                self.messenger.inbound_requests().cancel(peer, id);
                receipt.taken();
            }
            Some(Head::Answer { id }) => {
                self.messenger.waiting().answered(peer, id, Ok(payload));
                receipt.taken();
            }
            Some(Head::Dropped { id }) => {
                self.messenger.waiting().answered(peer, id, Err(RequestError::Dropped));
                receipt.taken();
            }
            Some(Head::Failed { id }) => {
                self.messenger.waiting().answered(peer, id, Err(RequestError::failed(&payload)));
                receipt.taken();
            }
            Some(Head::Gossip) if self.connection.peer_may(MESSAGES) => {
                self.messenger.topics().heard(self.messenger, peer, &payload, receipt);
            }
            Some(Head::Gossip) => receipt.taken(),
            None => receipt.refuse(Refusal::Unsupported),
        }
    }

    async fn deliver(
        &self,
        receipt: Receipt,
        name: String,
        payload: Bytes,
        request: Option<(ReplySlot, Trace, Option<SharedKey>)>,
    ) {
        let (from, from_name) = (self.connection.peer(), self.connection.peer_name().to_owned());
        if self.messenger.is_leaving() {
            return receipt.refuse(Refusal::Leaving);
        }
        let sender =
            || self.messenger.members().lock().member(&from).map(|known| Member::new(Instant::now(), known));
        if !self.connection.peer_may(operation(&name)) || !self.messenger.rules().allow(&name, sender) {
            return receipt.refuse(Refusal::NotAllowed);
        }
        self.messenger.counters().received(self.priority, payload.len());
        // While there is no room, the stream stops, and so does its sender.
        let Some(room) = self.messenger.room_for(payload.len()).await else { return };
        let (answer, trace, key) = match request {
            Some((answer, trace, key)) => (Some(answer), trace, key),
            None => (None, Trace::default(), None),
        };
        let (key, shared_by) = key.unzip();
        let shared_by = shared_by.unwrap_or(1);
        let received = Received { from, from_name, name, payload, key, shared_by, answer, kept: None, trace };
        let name = received.name.clone();
        self.messenger.mailboxes().put(&name, Delivery { received, receipt, _room: room }).await;
    }
}

/// Reports the outcomes of messages to their sender, in batches.
async fn send_outcomes(
    stream: &mut SendStream,
    mut outcomes: mpsc::UnboundedReceiver<(u64, Result<(), Refusal>)>,
) -> Result<(), FrameError> {
    let mut told = Vec::with_capacity(MAX_OUTCOMES_PER_NOTICE);
    while outcomes.recv_many(&mut told, MAX_OUTCOMES_PER_NOTICE).await > 0 {
        let mut taken = Vec::new();
        for (number, outcome) in told.drain(..) {
            match outcome {
                Ok(()) => taken.push(number),
                Err(refusal) => write(stream, &Notice::Refused { number, refusal }).await?,
            }
        }
        if !taken.is_empty() {
            write(stream, &Notice::Taken(taken)).await?;
        }
    }
    Ok(())
}
