//! The task that connects to one member and delivers its messages.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use meetpoint_io::time::{sleep, timeout};
use meetpoint_proto::wire::ROOM_RETURN_TIMEOUT;
use meetpoint_proto::{Code, NodeId};
use quinn::{ConnectionError, RecvStream, SendStream};
use web_time::Duration;

use super::latecomers::CatchUp;
use super::queue::STALL_TIMEOUT;
use super::recipient::{Recipient, State};
use super::wire::{self, CLOSE_NOT_IN_ROOM, Frame};
use super::{Messenger, MissedReason, until};
use crate::api::connect_error::ConnectError;
use crate::api::connection::Connection;
use crate::api::dialer::Wait;
use crate::api::lifetime::is_node_end;
use crate::api::room::RoomMember;
use crate::clock;
use crate::quic::close_reason::CloseReason;
use crate::quic::datagrams::nudge;
use crate::quic::{ConnectError as HandshakeError, ROOM_PROTOCOL};

const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(3);
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Denials are ignored for this long after a reconnect, because `same-room` rules only apply once
/// both nodes are back in the room.
const RECOVERY_TIME: Duration = ROOM_RETURN_TIMEOUT.saturating_add(Duration::from_secs(5));
/// How long a rejection is remembered. The rules may change, or the member may be upgraded.
const REJECTION_LIFETIME: Duration = Duration::from_secs(10);
/// How long a connection that is in use may be silent, in addition to four round trips.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);
/// Caps those round trips. If this process was suspended, the estimate includes the whole pause.
const MAX_SILENCE_RTT: Duration = Duration::from_secs(1);

/// Creates the recipient for a member, and starts its task.
pub(super) fn start(messenger: &Arc<Messenger>, member: &Arc<RoomMember>) -> Arc<Recipient> {
    start_with(messenger, member, CatchUp::default())
}

/// Like [`start`], for a member that has missed earlier broadcasts.
pub(super) fn start_with(
    messenger: &Arc<Messenger>,
    member: &Arc<RoomMember>,
    catch_up: CatchUp,
) -> Arc<Recipient> {
    // If the node is leaving, the task only waits for what has been queued before its start.
    let recipient = Arc::new(Recipient::new(Arc::clone(member)));
    recipient.catch_up(messenger, catch_up);

    let task = Sending { messenger: Arc::clone(messenger), recipient: Arc::clone(&recipient), id: member.id };

    // Both the room and the node wait for this task when they leave.
    let running = [messenger.tasks.token(), messenger.dialer.connections.supervisors.token()];
    messenger.dialer.background.spawn("room sender", async move {
        task.run().await;
        drop(running);
    });
    recipient
}

struct Sending {
    messenger: Arc<Messenger>,
    recipient: Arc<Recipient>,
    id: NodeId,
}

impl Sending {
    async fn run(&self) {
        let reason = tokio::select! {
            biased;
            () = self.messenger.left.cancelled() => MissedReason::SenderLeft,
            () = self.recipient.removed.cancelled() => MissedReason::MemberLeft,
            reason = self.deliver_across_absences() => reason,
            () = self.expire() => MissedReason::MemberLeft,
            () = self.drain_when_leaving() => MissedReason::SenderLeft,
        };

        self.messenger.recipients.lock().retain(|_, known| !Arc::ptr_eq(known, &self.recipient));
        self.recipient.update(|state| state.fail(reason));
    }

    /// Abandons expired messages, and returns once the member has been absent for too long.
    async fn expire(&self) {
        loop {
            self.recipient.wait_for(|state| state.has_queued() || state.is_absent()).await;
            let started = clock::now();
            sleep(EXPIRY_CHECK_INTERVAL).await;

            // If this process was suspended, the member has had no chance to respond.
            if clock::since(started) > STALL_TIMEOUT {
                for (_, queue) in &mut self.recipient.state.lock().queues {
                    queue.restart_timeouts(clock::now());
                }
            }

            let is_leaving = self.messenger.leaving.is_cancelled();
            if self.recipient.update(|state| state.expire(clock::now(), is_leaving)) {
                return;
            }
        }
    }

    async fn drain_when_leaving(&self) {
        self.messenger.leaving.cancelled().await;
        self.recipient.update(|state| {
            for (_, queue) in &mut state.queues {
                queue.request_ack();
            }
        });

        let drained = self.recipient.wait_for(|state| !state.has_queued());
        match self.messenger.dialer.connections.settings.linger {
            Some(limit) => timeout(limit, drained).await.unwrap_or_default(),
            None => drained.await,
        }
    }

    /// Reconnects whenever the member returns, because it may be a different process by then.
    async fn deliver_across_absences(&self) -> MissedReason {
        loop {
            let returns = self.recipient.state.lock().returns;
            tokio::select! {
                biased;
                () = self.recipient.wait_for(|state| state.returns != returns) => {}
                reason = self.deliver(returns) => return reason,
            }
            self.recipient.update(State::disconnect);
        }
    }

    async fn deliver(&self, returns: u64) -> MissedReason {
        loop {
            let connection = match self.connect().await {
                Ok(connection) => connection,
                Err(reason) => {
                    self.recipient.update(|state| state.fail(reason));
                    sleep(REJECTION_LIFETIME).await;
                    return reason;
                }
            };

            self.recipient.update(|state| state.set_connection(&connection));
            if let Err(error) = self.transmit(&connection, returns).await {
                tracing::debug!(member = %self.id, %error, "failed to start sending room messages");
            }
            self.recipient.update(State::disconnect);

            if connection.close_reason().is_some_and(|error| is_departure(&error)) {
                return MissedReason::MemberLeft;
            }
            if self.messenger.leaving.is_cancelled() && connection.reason() == Some(CloseReason::PathLost) {
                return MissedReason::SenderLeft;
            }
            sleep(MIN_RETRY_DELAY).await;
        }
    }

    /// Waits until a connection is needed, and then retries until it connects or is rejected.
    async fn connect(&self) -> Result<Connection, MissedReason> {
        let mut delay = MIN_RETRY_DELAY;
        let mut denied_since = None;

        loop {
            self.recipient.wait_for(State::needs_connection).await;
            let error =
                match self.messenger.dialer.connect(ROOM_PROTOCOL, self.id.into(), Wait::ForServer).await {
                    Ok(connection) => return Ok(connection),
                    Err(error) => error,
                };
            tracing::debug!(member = %self.id, %error, "failed to connect for room messages");
            self.recipient.state.lock().connect_error = Some(error.to_string());

            match &error {
                _ if self.recipient.state.lock().is_absent() => denied_since = None,
                ConnectError::Handshake(
                    HandshakeError::ProtocolNotAccepted | HandshakeError::KeyExchange,
                ) => {
                    return Err(MissedReason::Unsupported);
                }
                // Two nodes that are shutting down reject each other, and would both keep waiting.
                ConnectError::Handshake(HandshakeError::Refused)
                    if self.messenger.leaving.is_cancelled() && delay > 4 * MIN_RETRY_DELAY =>
                {
                    return Err(MissedReason::SenderLeft);
                }
                // The server hides the peers that no rule links to this node.
                ConnectError::Refused(refusal)
                    if matches!(
                        refusal.code,
                        Code::AccessDenied | Code::UnknownPeer | Code::UntrustedPeer
                    ) =>
                {
                    let rejoined_at = self.messenger.dialer.shared.rejoined_at();
                    if rejoined_at.is_none_or(|at| clock::since(at) > RECOVERY_TIME)
                        && clock::since(*denied_since.get_or_insert_with(clock::now)) >= MAX_RETRY_DELAY
                    {
                        return Err(MissedReason::AccessDenied);
                    }
                }
                _ => denied_since = None,
            }

            if delay < MAX_RETRY_DELAY && 2 * delay >= MAX_RETRY_DELAY {
                tracing::info!(member = %self.id, %error, "cannot deliver room messages yet; still retrying");
            }
            sleep(delay).await;
            delay = MAX_RETRY_DELAY.min(2 * delay);
        }
    }

    /// Runs a stream for each queue until the connection fails.
    async fn transmit(&self, connection: &Connection, returns: u64) -> io::Result<()> {
        let (mut send, mut recv) = connection.open_bi().await?;
        send.write_all(self.messenger.room.as_bytes()).await?;
        send.finish()?;

        let requested_at = clock::now();
        let stay = timeout(STALL_TIMEOUT, wire::Stay::read(&mut recv))
            .await
            .map_err(|_| io::ErrorKind::TimedOut)??;
        self.recipient.update(|state| state.set_stay(stay, requested_at));

        let mut streams = FuturesUnordered::new();
        let mut silence = std::pin::pin!(self.detect_silence(connection));
        let mut count = 0;
        loop {
            tokio::select! {
                () = self.recipient.wait_for(move |state| state.queues.len() > count) => {
                    streams.push(self.run_stream(connection, count, returns));
                    count += 1;
                }
                // A leaving member finishes each stream before it closes the connection.
                Some(_) = streams.next() => {}
                () = &mut silence => return Ok(()),
                _ = connection.closed() => break,
            }
        }

        // The last acknowledgements can still be read.
        while streams.next().await.is_some() {}
        Ok(())
    }

    /// Returns if the member stops responding. It may have dropped the connection while this node
    /// was suspended, which the connection itself only notices after minutes.
    async fn detect_silence(&self, connection: &Connection) {
        loop {
            self.recipient.used.notified().await;
            let before = connection.stats();

            for _ in 0..2 {
                nudge(&connection.state().quic);
                sleep(SILENCE_TIMEOUT / 2 + 2 * before.rtt.min(MAX_SILENCE_RTT)).await;
            }

            // Without a path, a new connection would fare no better.
            if connection.stats().received_bytes == before.received_bytes && connection.has_path() {
                return;
            }
            if self.recipient.state.lock().has_queued() {
                self.recipient.used.notify_one();
            }
        }
    }

    async fn run_stream(
        &self,
        connection: &Connection,
        index: usize,
        returns: u64,
    ) -> io::Result<Infallible> {
        let (mut send, mut recv) = connection.open_bi().await?;
        let header = {
            let (mailbox, queue) = &self.recipient.state.lock().queues[index];
            wire::encode_header(queue.id, &mailbox.name)
        };
        send.write_all(&header).await?;

        let inbox_id = loop {
            match Frame::read(&mut recv).await? {
                Frame::NotOpen => self.recipient.state.lock().queue(index).on_not_open(clock::now()),
                Frame::Ready { inbox_id } => break inbox_id,
                _ => return Err(wire::malformed()),
            }
        };
        self.recipient.update(|state| {
            let count = state.queue(index).on_ready(inbox_id);
            state.report(index, count, MissedReason::MemberLeft);
        });

        tokio::select! {
            biased;
            error = self.read_acks(&mut recv, index) => error,
            never = self.write_messages(&mut send, index, returns) => Ok(never),
        }
    }

    async fn read_acks(&self, recv: &mut RecvStream, index: usize) -> io::Result<Infallible> {
        while let Frame::Ack(number) = Frame::read(recv).await? {
            self.recipient.update(|state| {
                let (mailbox, queue) = &mut state.queues[index];
                queue.on_ack(clock::now(), number);
                mailbox.settled.notify_waiters();
            });
        }
        Err(wire::malformed())
    }

    async fn write_messages(&self, send: &mut SendStream, index: usize, returns: u64) -> Infallible {
        let next_batch = || {
            let mut state = self.recipient.state.lock();
            if state.is_absent() || state.returns != returns { None } else { state.queue(index).next_batch() }
        };

        loop {
            let mut chunks = until(&self.recipient.changed, next_batch).await;
            let count = if chunks[1].is_empty() { 1 } else { 2 };
            if send.write_all_chunks(&mut chunks[..count]).await.is_err() {
                // The reader fails too, after it has processed the remaining acknowledgements.
                pending::<!>().await;
            }
        }
    }
}

/// Returns whether the member closed the connection because it is no longer in the room.
fn is_departure(error: &ConnectionError) -> bool {
    is_node_end(error)
        || matches!(error, ConnectionError::ApplicationClosed(close) if close.error_code == CLOSE_NOT_IN_ROOM.into())
}
