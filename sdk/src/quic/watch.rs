//! Detects when the peer at the other end of a connection is gone.
//!
//! Connections should survive interruptions just as TCP connections do, for example when a laptop
//! sleeps, a router restarts or an address changes. QUIC's idle timeout cannot distinguish such an
//! interruption from a lost peer, because QUIC knows nothing about the path. The idle timeout is
//! deliberately longer than any of the timeouts in this module, so it never fires first. A
//! connection is considered lost:
//!
//! * When there has been no path for longer than the node's path loss timeout.
//! * Shortly after the server reports that the peer has shut down, or immediately if the peer has
//!   restarted.
//! * When a path exists but none of the connection's packets arrive on it, which means that the
//!   peer has dropped the connection.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;

use meetpoint_io::time::{sleep, timeout};
use meetpoint_proto::NodeId;
use quinn::Connection;
use web_time::Duration;

use super::congestion::Signals;
use super::datagrams::mark::{NUDGE, RESUME};
use super::datagrams::nudge;
use super::{SessionInfo, phrases};
use crate::clock;
use crate::socket::mux::Mux;
use crate::socket::paths::{PathTable, Route, Symptom};

/// How long a connection waits for a new path, unless the node is set to something else. That is enough to punch one a few times.
pub(crate) const PATH_LOSS_TIMEOUT: Duration = Duration::from_secs(40);

/// How long a connection waits for a new path after the peer's node has ended, which may come back to another server.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(40);

/// How long a peer may take to answer after its node has left the server. It answers if it has only gone to another server.
const GOODBYE_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection that has a path may receive nothing. Two keepalives fall within this time.
pub(super) const UNHEARD_TIMEOUT: Duration = Duration::from_secs(240);

/// The bounds of the wait for the acknowledgement of a probe. The wait doubles after each loss.
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(100);
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two copies of a handshake's last flight. After a longer silence, the agent
/// would suspect that a firewall blocks QUIC.
const FLIGHT_INTERVAL: Duration = Duration::from_millis(750);

/// How long a handshake may take before the path is suspected of dropping large packets.
const HANDSHAKE_STALL_TIME: Duration = Duration::from_secs(2);

/// The most probes on one path. Correcting the estimate after an outage of a day takes about 90.
const MAX_PROBES: usize = 128;

/// QUIC's own limit, which comes last.
pub(super) fn idle_timeout(path_loss_timeout: Duration) -> Duration {
    path_loss_timeout.max(PATH_LOSS_TIMEOUT) + UNHEARD_TIMEOUT
}

/// Waits until the peer of a connection is lost, and returns the reason. Changes count from this call on.
pub(super) fn lost(
    mux: Arc<Mux>,
    peer: NodeId,
    connection: Arc<Connection>,
    path_loss_timeout: Duration,
) -> impl Future<Output = &'static str> + Send {
    let route = mux.paths().route_to(&peer);
    let process = mux.paths().process(&peer);

    async move {
        let paths = mux.paths();
        tokio::select! {
            never = complete_handshake(&mux, &peer, &connection) => match never {},
            never = follow(paths, &peer, &connection, route) => match never {},
            never = report_symptoms(paths, peer, &connection) => match never {},
            () = paths.wait_for_sustained_path_loss(&peer, path_loss_timeout) => phrases::PATH_LOST,
            () = paths.wait_for_sustained_departure(&peer, DEPARTURE_TIMEOUT.min(path_loss_timeout)) => phrases::PEER_LEFT,
            () = unanswered_goodbye(paths, &peer, &connection) => phrases::PEER_LEFT,
            () = paths.wait_for_restart(&peer, process) => phrases::PEER_RESTARTED,
            () = paths.wait_for_removal(&peer) => phrases::PEER_REMOVED,
            () = paths.wait_for_expiry(&peer) => phrases::PASS_EXPIRED,
            () = unheard(paths, &peer, &connection) => phrases::UNHEARD,
        }
    }
}

/// Repeats the [last flight](super::last_flight) of a client's handshake until the peer has
/// confirmed it.
async fn complete_handshake(mux: &Mux, peer: &NodeId, connection: &Connection) -> Infallible {
    if let Some(flight) = SessionInfo::of(connection).and_then(|session| session.last_flight) {
        loop {
            // The box keeps the timer out of the tasks of established connections.
            Box::pin(sleep(FLIGHT_INTERVAL)).await;
            mux.paths().wait_for_path(peer).await;

            if connection.stats().frame_rx.handshake_done > 0 {
                break;
            }
            flight.repeat(mux, connection.remote_address());
        }
        flight.discard();
    }

    std::future::pending().await
}

/// Restarts the flow of data after each change of the path, each outage and each pause.
async fn follow(
    paths: &PathTable,
    peer: &NodeId,
    connection: &Connection,
    mut route: Option<Route>,
) -> Infallible {
    let mut last_used = route;
    // The traffic up to the last time the path was known to work, or `None` after an outage.
    let mut settled = route.map(|_| Traffic { stream_frames: 0, ..Traffic::of(connection) });
    let mut has_changed = false;

    loop {
        if let Some(new) = route
            && last_used.replace(new).is_some_and(|old| !is_same_path(old, new))
        {
            Signals::of(connection).reset_for_new_path();
        }

        let resuming = async {
            if route.is_none() {
                settled = None;
                return std::future::pending().await;
            }

            if has_changed && settled.is_none_or(|before| Traffic::of(connection).has_data_since(before)) {
                // Idle connections are skipped, because hundreds of probes would slow down the new
                // path enough to cause yet another change.
                let traffic = Traffic::of(connection);
                Signals::of(connection).reopen();
                resume(connection, &RESUME).await;
                settled = Some(traffic);
            }

            resume_after_pauses(connection).await
        };

        let changed = async {
            let change = paths.next_change(peer);
            if paths.route_to(peer) == route {
                change.await;
            }
        };
        tokio::select! {
            biased;
            () = changed => {}
            never = resuming => match never {},
        }

        route = paths.route_to(peer);
        has_changed = true;
    }
}

/// Corrects the round-trip estimate whenever either process, or a relay, has been frozen. QUIC
/// counts the whole pause as one round trip, and would wait several times as long after any loss.
async fn resume_after_pauses(connection: &Connection) -> Infallible {
    let signals = Signals::of(connection);
    loop {
        signals.rtt_inflated().await;
        resume(connection, &NUDGE).await;
    }
}

/// A connection's counters for both directions.
#[derive(Clone, Copy)]
struct Traffic {
    stream_frames: u64,
    bytes: u64,
}

impl Traffic {
    /// Fewer bytes cannot fill a congestion window, even if all of them were lost.
    const MAX_IDLE_BYTES: u64 = 2_000;

    fn of(connection: &Connection) -> Self {
        let stats = connection.stats();
        Self {
            stream_frames: stats.frame_tx.stream + stats.frame_rx.stream,
            bytes: stats.udp_tx.bytes + stats.udp_rx.bytes,
        }
    }

    fn has_data_since(self, before: Self) -> bool {
        self.stream_frames > before.stream_frames || self.bytes > before.bytes + Self::MAX_IDLE_BYTES
    }
}

/// Returns whether two routes use the same links. A new port usually means that a NAT has changed
/// its mapping (RFC 9000, section 9.4).
fn is_same_path(old: Route, new: Route) -> bool {
    match (old, new) {
        (Route::Direct(old), Route::Direct(new)) => old.ip() == new.ip(),
        _ => old == new,
    }
}

/// Probes the path until QUIC has recovered from an outage.
///
/// An acknowledged probe shows QUIC which packets were lost. The first probes may be lost too,
/// because the peer finds its end of the path a little later. Further probes give QUIC the samples
/// that correct its round-trip estimate.
///
/// `probe` is sent until the first acknowledgement. [`RESUME`] makes the peer send a probe too,
/// because its timer has also backed off, and it may not have noticed the outage.
async fn resume(connection: &Connection, mut probe: &'static [u8]) {
    let signals = Signals::of(connection);
    let mut acknowledged = signals.acknowledged();
    let mut interval = (connection.min_rtt() * 2).clamp(MIN_PROBE_INTERVAL, MAX_PROBE_INTERVAL);

    for _ in 0..MAX_PROBES {
        signals.allow_probe();
        let sent = Some(clock::now());
        if connection.send_datagram(probe.into()).is_err() {
            return;
        }

        if timeout(interval, acknowledged.wait_for(|newest| *newest >= sent)).await.is_err() {
            interval = (interval * 2).min(MAX_PROBE_INTERVAL);
        } else if signals.is_rtt_inflated() {
            probe = &NUDGE;
        } else {
            return;
        }
    }
}

async fn report_symptoms(paths: &PathTable, peer: NodeId, connection: &Connection) -> Infallible {
    let signals = Signals::of(connection);
    loop {
        paths.report(peer, signals.symptom().await);
    }
}

/// Runs a handshake, and reports a stall while it is overdue. Its packets are large, and quinn does
/// not expose a connection's signals until the handshake is complete.
pub(super) async fn handshake<T>(paths: &PathTable, peer: NodeId, handshake: impl Future<Output = T>) -> T {
    let mut handshake = pin!(handshake);
    loop {
        match timeout(HANDSHAKE_STALL_TIME, &mut handshake).await {
            Ok(outcome) => return outcome,
            Err(_) => paths.report(peer, Symptom::Stall),
        }
    }
}

/// Waits until the peer's node has left its server and no longer answers. The packet that closes the connection may have been
/// lost.
async fn unanswered_goodbye(paths: &PathTable, peer: &NodeId, connection: &Connection) {
    loop {
        paths.wait_for_leave(peer).await;
        // The first probe may seem answered by packets that the peer sent before its goodbye.
        let is_silent =
            async { is_probe_unanswered(connection).await || is_probe_unanswered(connection).await };
        // Without a path nobody can answer, and the peer may be on its way to another network.
        tokio::select! {
            is_silent = is_silent => if is_silent { return },
            () = paths.wait_for_path_loss(peer) => {}
            () = paths.wait_for_rejoin(peer) => {}
        }
        paths.wait_for_rejoin(peer).await;
    }
}

/// Sends a datagram, and returns whether nothing has arrived within [`GOODBYE_ANSWER_TIMEOUT`].
async fn is_probe_unanswered(connection: &Connection) -> bool {
    let heard = connection.stats().udp_rx.datagrams;
    // A peer that takes no datagrams has nothing to answer.
    let is_asked = nudge(connection);

    // If this process is frozen during one half, it can still read the response during the other.
    sleep(GOODBYE_ANSWER_TIMEOUT / 2).await;
    sleep(GOODBYE_ANSWER_TIMEOUT / 2).await;

    is_asked && connection.stats().udp_rx.datagrams == heard
}

/// Waits until the connection has received nothing for a long time, although it had a path.
async fn unheard(paths: &PathTable, peer: &NodeId, connection: &Connection) {
    loop {
        paths.wait_for_path(peer).await;
        let heard = connection.stats().udp_rx.datagrams;
        let is_routed = timeout(UNHEARD_TIMEOUT, paths.wait_for_path_loss(peer)).await.is_err();
        if is_routed && connection.stats().udp_rx.datagrams == heard {
            return;
        }
    }
}
