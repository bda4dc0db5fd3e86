//! The task that monitors a connection, lets it linger, and closes it.
//!
//! The steps for closing are boxed, so that an open connection uses no memory for them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use meetpoint_io::time::sleep;
use meetpoint_proto::access::Permit;
use quinn::{ConnectionError, StreamId};

use super::lifetime::{State, is_node_end};
use super::permit::{Direction, allows, denied};
use super::shared::{PeerUse, Shared};
use super::undelivered::Undelivered;
use crate::quic::close_reason::CloseReason;
use crate::quic::phrases::{DENIED, LAPSED, LINGER_EXPIRED, NODE_DROPPED, NODE_FAILED, PATH_LOST, STALLED};
use crate::quic::{CLOSE_LOST, Quic, is_turned_away, linger};

/// How long a graceful close waits for an unresponsive peer. This is long enough to repair a path.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection lingers by default while none of its data is acknowledged.
pub(super) const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// The supervisor of one connection.
pub(super) struct Supervisor {
    pub(super) state: Arc<State>,
    pub(super) path: Arc<PeerUse>,
    pub(super) direction: Direction,
    pub(super) endpoint: Quic,
    pub(super) shared: Arc<Shared>,
}

/// The outcome of supervising a connection.
enum End<'a> {
    /// The connection was closed by the peer, the application or the driver.
    Closed,
    /// The peer acknowledged all data that was written.
    Flushed(&'a str),
    Lost(&'a str),
}

impl Supervisor {
    /// Runs until the connection is closed. `lost` must complete when the peer is lost.
    pub(super) fn run(self, lost: impl Future<Output = &'static str>) -> impl Future<Output = ()> {
        let running = self.state.node.supervisors.token();
        self.state.node.add(&self.state);

        async move {
            let State { quic, permit, protocol, outgoing, blocked_opens, identity, node, .. } = &*self.state;
            let is_allowed = |permit: &Permit| allows(permit, self.direction, protocol);
            let limits = self.endpoint.limit_log();
            let end = tokio::select! {
                biased;
                _ = quic.closed() => End::Closed,
                () = node.aborting.cancelled() => End::Lost(node.end_reason().unwrap_or_default()),
                () = denied(permit.clone(), is_allowed) => {
                    End::Lost(if self.endpoint.paths().has_lapsed(&self.state.peer) { LAPSED } else { DENIED })
                }
                never = outgoing.run() => match never {},
                never = blocked_opens.warn_if_stuck(&identity.name, protocol, limits) => match never {},
                reason = lost => self.explain_loss(reason),
                end = self.linger_when_unused() => end,
            };

            Box::pin(self.finish(&end)).await;
            drop(running);
        }
    }

    /// Adds what this node knows about its own situation to the reason for a lost peer.
    fn explain_loss(&self, reason: &'static str) -> End<'_> {
        let reason = self.state.node.cause_of_loss(reason);
        if let Some(problem) = self.shared.server_problem().filter(|_| reason == PATH_LOST) {
            self.state.server_problem.get_or_init(|| problem.into());
        }

        End::Lost(reason)
    }

    async fn linger_when_unused(&self) -> End<'_> {
        let State { quic, streams, released, closing, node, .. } = &*self.state;
        let dropped = async {
            released.cancelled().await;
            Box::pin(streams.dropped(quic)).await;
            // No caller is waiting, so the connection can use the full linger time to ride out an
            // outage.
            Box::pin(self.linger(node.settings.linger.unwrap_or(PROGRESS_TIMEOUT), "")).await
        };

        let reason = tokio::select! {
            biased;
            () = node.ending_of(&self.state.protocol).cancelled() => node.end_reason().unwrap_or_default(),
            () = closing.cancelled() => "",
            end = dropped => return end,
        };

        // Giving up early is only worth it if there may be nothing left to deliver.
        let has_data = self.state.delivery.unacknowledged() > 0;
        Box::pin(self.linger(if has_data { PROGRESS_TIMEOUT } else { STALL_TIMEOUT }, reason)).await
    }

    async fn linger<'a>(&self, stall_timeout: Duration, reason: &'a str) -> End<'a> {
        let State { quic, streams, outgoing, delivery, node, .. } = &*self.state;
        self.state.is_lingering.store(true, Relaxed);

        let flushing = async {
            outgoing.drain_to(0).await;
            linger::flush(quic, streams, stall_timeout).await
        };
        let expiry = async {
            match node.settings.linger {
                Some(limit) => sleep(limit).await,
                None => linger::no_progress(delivery, PROGRESS_TIMEOUT).await,
            }
        };

        tokio::select! {
            biased;
            is_flushed = flushing => if is_flushed { End::Flushed(reason) } else { End::Lost(STALLED) },
            () = expiry => End::Lost(LINGER_EXPIRED),
        }
    }

    async fn finish(&self, end: &End<'_>) {
        let state = &*self.state;
        match *end {
            End::Closed => {}
            End::Flushed(reason) => state.close(state.regular_close_code(), reason),
            End::Lost(reason) => {
                state.close_reason.get_or_init(|| reason.to_owned());
                self.endpoint.abort(&state.quic, reason).await;
            }
        }

        let error = state.quic.close_reason().unwrap_or(ConnectionError::LocallyClosed);
        let is_regular =
            matches!(error, ConnectionError::LocallyClosed | ConnectionError::ApplicationClosed(_));
        self.path.set_reusable(is_regular && !is_node_end(&error) && !matches!(end, End::Lost(_)));

        let is_idle = !state.is_lingering() && state.delivery.unacknowledged() == 0;
        let cut_off = match end {
            // Rooms retransmit their messages, and have their own reports.
            _ if state.is_for_room() => None,
            _ if is_turned_away(&error) => Some(Vec::new()),
            End::Flushed(_) => None,
            _ if state.is_dialed() && (is_idle || state.has_peer_read_all(&error)) => None,
            End::Closed | End::Lost(_) => state.streams.cut_off(),
        };
        if let Some(streams) = cut_off {
            self.report(streams, &error);
        }
    }

    fn report(&self, streams: Vec<StreamId>, error: &ConnectionError) {
        let state = &*self.state;
        let delivery = &state.delivery;
        let bytes = if is_turned_away(error) { delivery.submitted() } else { delivery.unacknowledged() };
        let report = Undelivered {
            peer: state.peer,
            peer_name: state.identity.name.to_string(),
            protocol: state.protocol.clone(),
            streams,
            bytes: state.is_dialed().then_some(bytes),
            reason: state.describe(error),
        };

        // For a `Connection`, it is unknown whether anything was lost. Only warn if the application
        // has no handle left that could return the error.
        let is_dropped = state.released.is_cancelled() || state.node.end_reason() == Some(NODE_DROPPED);
        let is_notable = report.bytes.map_or(state.is_lingering() && is_dropped, |bytes| bytes > 0);
        let is_deliberate = is_node_end(error)
            || matches!(state.reason(error), CloseReason::Closed | CloseReason::ClosedByPeer { .. });
        if is_notable && !is_deliberate {
            tracing::warn!("{report}");
        } else {
            tracing::debug!("{report}");
        }

        state.node.report(report);
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // If the task has panicked, the application's calls must not wait forever.
        self.state.close(CLOSE_LOST, NODE_FAILED);
        self.state.ended.cancel();
    }
}
