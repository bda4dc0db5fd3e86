//! A sans-I/O TURN client that requests and maintains one allocation (RFC 8656).
//!
//! Each request is a separate transaction with its own retransmission timer, so a lost request
//! never delays another. A response must come from the server, arrive on the socket that sent the
//! request, and be authenticated with the client's key. Challenges cannot be authenticated
//! (RFC 8489, section 9.2.5), so the client limits how many it accepts in a row. [`responses`]
//! handles responses, and `peers` manages permissions and channels.
//!
//! If the server issues mobility tickets (RFC 8016), the allocation can move to the node's new
//! address or to a new stream, and keep its peers, permissions and channels (see [`mobility`]).
//! Otherwise the node requests a new allocation.
//!
//! We evaluated the client in the `turn` crate (0.17.2) and decided against it. A single stray
//! ChannelData message from any address stops that client's read loop, and a lost ChannelBind
//! stalls traffic to all peers. It also does not support IPv6 relaying, and it pulls in 76 crates.
//! The server's tests still use that crate as an independent client implementation.

mod mobility;
mod numbers;
mod peers;
mod responses;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::wire::StunAccess;
use meetpoint_proto::{SortedMap, Timers};
use web_time::{Duration, Instant};

use crate::api::{AllocationId, Socket, StreamId};
use crate::env::Env;
use crate::stun::{Credential, TransactionId, TurnRequest};
use numbers::Numbers;
use peers::Peer;

/// Initial retransmission timeout. It is as short as the one for Binding requests, because a
/// connect call may be waiting for the response.
const FIRST_RTO: Duration = Duration::from_millis(200);
/// Maximum retransmission timeout. The timeout doubles after each attempt (RFC 8489, section
/// 6.2.1).
const MAX_RTO: Duration = Duration::from_millis(1600);
/// Maximum number of times a request is sent (Rc in RFC 8489). The last attempt times out 7.8 s
/// after the first was sent.
const MAX_SENDS: u32 = 7;
/// Timeout for a request on a stream, where the transport handles retransmission. RFC 8489, section
/// 6.2.2 specifies 39.5 s, but that includes opening the connection.
const STREAM_TIMEOUT: Duration = Duration::from_secs(8);
/// The allocation lifetime to request. The server may grant a longer one.
const REQUESTED_LIFETIME: Duration = Duration::from_secs(600);
/// Retry delay after the server was out of capacity or did not respond.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// Retry delay after an allocation's stream has closed. It is short because proxies routinely close
/// connections when they reload, or after a fixed time.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// Retry delay after an error that is likely to recur.
///
/// It also applies after an alternate server has failed. RFC 8489, section 10 requires a client to
/// ignore redirects to the same server for this long, which prevents redirect loops.
const REFUSED_RETRY_DELAY: Duration = Duration::from_secs(300);
/// [`Client::verify`] is skipped if the server has responded within this interval.
const VERIFY_INTERVAL: Duration = Duration::from_secs(1);
/// Used in place of a STUN error code when a request times out.
const TIMED_OUT: u16 = 0;

/// An allocation lifecycle event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientEvent {
    /// The allocation was granted, so its relayed addresses are available.
    Granted,
    /// The allocation has moved to this node's new address, or to a new stream.
    Moved,
    /// A channel was bound and now carries the data to and from this peer.
    Bound { remote: SocketAddr },
    /// This peer was idle or released, so it was removed along with its channel.
    PeerRemoved { remote: SocketAddr },
    /// The server did not respond to [`Client::verify`] in time. Retransmission continues.
    Silent,
    /// The server is responding again.
    Recovered,
    /// The allocation was never granted, or no longer exists on the server. A new one may be
    /// requested after `retry`.
    Failed { retry: Duration },
}

/// The lifecycle state of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Waiting for the response to Allocate.
    Allocating,
    /// Deleting the stale allocation on this socket that caused error 437.
    Clearing,
    Granted,
    /// Waiting for the server to confirm that the allocation is deleted.
    Closing,
    Closed,
}

/// The client's timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Retransmits a request, or fails it after the last attempt.
    Transaction(TransactionId),
    /// Refreshes the allocation.
    Refresh,
    /// Expires if the server does not respond to [`Client::verify`].
    Silence,
    /// Refreshes a peer's permission or channel.
    Peer(SocketAddr),
}

/// A request that is waiting for its response.
#[derive(Debug)]
struct Transaction {
    request: TurnRequest,
    started: Instant,
    /// How many times the request has been sent.
    attempts: u32,
    /// How many consecutive challenges preceded this request.
    challenges: u32,
}

impl Transaction {
    /// Returns whether this is a Refresh request, with or without a mobility ticket.
    fn is_refresh(&self) -> bool {
        matches!(self.request, TurnRequest::Refresh(_) | TurnRequest::Follow { .. })
    }
}

/// The socket, server address and credentials that a client uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Access {
    /// The main socket, or a stream.
    pub(crate) socket: Socket,
    pub(crate) server: SocketAddr,
    /// The server's relay addresses, which distinguish it from other servers.
    pub(crate) relay: Vec<IpAddr>,
    pub(crate) username: String,
    pub(crate) password: String,
    /// The addresses that the server may redirect the client to.
    pub(crate) others: Vec<IpAddr>,
}

/// A TURN client for a single allocation.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: AllocationId,
    access: Access,
    credential: Option<Credential>,
    phase: Phase,
    /// The relayed IPv4 and IPv6 addresses, in that order.
    relayed: [Option<SocketAddr>; 2],
    /// Whether the client has already tried to delete a stale allocation. It only tries once.
    has_cleared: bool,
    is_silent: bool,
    /// When the server last responded.
    last_response: Option<Instant>,
    /// When a response last showed that the stream carries data in both directions.
    last_progress: Option<Instant>,
    /// The shortest round-trip time measured so far.
    round_trip: Option<Duration>,
    /// The error code that closed the allocation, or [`TIMED_OUT`].
    last_error: Option<u16>,
    /// The mobility ticket (RFC 8016).
    ticket: Option<Vec<u8>>,
    /// The stream that the allocation is leaving. Closing it too early would delete the allocation.
    previous_stream: Option<StreamId>,
    /// Servers that have redirected the client.
    redirected_from: Vec<SocketAddr>,
    transactions: SortedMap<TransactionId, Transaction>,
    /// Requests for permissions and channels that are waiting for earlier ones to complete.
    queued: VecDeque<TurnRequest>,
    peers: SortedMap<SocketAddr, Peer>,
    numbers: Numbers,
    timers: Timers<Timer>,
    events: VecDeque<ClientEvent>,
}

impl Client {
    /// Creates a client and sends its Allocate request.
    ///
    /// Passing the `credential` from an earlier exchange with the server on the same socket saves
    /// the round trip for the challenge.
    pub(crate) fn new(
        env: &mut Env,
        now: Instant,
        id: AllocationId,
        access: Access,
        credential: Option<Credential>,
    ) -> Self {
        let mut client = Self {
            id,
            credential: credential.filter(|credential| credential.username() == access.username),
            access,
            phase: Phase::Allocating,
            relayed: [None; 2],
            has_cleared: false,
            is_silent: false,
            last_response: None,
            last_progress: None,
            round_trip: None,
            last_error: None,
            ticket: None,
            previous_stream: None,
            redirected_from: Vec::new(),
            transactions: SortedMap::default(),
            queued: VecDeque::new(),
            peers: SortedMap::new(),
            numbers: Numbers::default(),
            timers: Timers::default(),
            events: VecDeque::new(),
        };

        client.allocate(env, now);
        client
    }

    fn allocate(&mut self, env: &mut Env, now: Instant) {
        self.start_request(env, now, TurnRequest::Allocate { is_mobile: true }, 0);
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    pub(crate) fn is_granted(&self) -> bool {
        self.phase == Phase::Granted
    }

    /// Returns whether the client has closed and can be dropped.
    pub(crate) fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    /// Returns whether the allocation can move with this node to a new address.
    pub(crate) fn is_mobile(&self) -> bool {
        self.is_granted() && (self.ticket.is_some() || self.is_stream())
    }

    /// Returns whether the client is closing or has closed.
    pub(crate) fn is_ending(&self) -> bool {
        matches!(self.phase, Phase::Closing | Phase::Closed)
    }

    /// Returns whether the last [verification](Self::verify) timed out and the server has not
    /// responded since.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Returns whether the allocation works or may be granted soon.
    pub(crate) fn is_alive(&self) -> bool {
        !self.is_ending() && !self.is_silent
    }

    /// Returns whether the allocation was ever granted, even if it has closed since.
    pub(crate) fn was_granted(&self) -> bool {
        self.relayed.iter().any(Option::is_some)
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// Returns the relayed addresses. The iterator is empty if the allocation is not currently
    /// granted.
    pub(crate) fn relayed(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        let relayed = if self.is_granted() { self.relayed } else { [None; 2] };
        relayed.into_iter().flatten()
    }

    /// Returns whether the allocation can send to IPv4 and to IPv6 addresses, in that order.
    pub(crate) fn reaches(&self) -> [bool; 2] {
        self.relayed.map(|relayed| self.is_granted() && relayed.is_some())
    }

    /// Returns whether the allocation can send to `remote`.
    pub(crate) fn can_reach(&self, remote: SocketAddr) -> bool {
        self.reaches()[usize::from(remote.is_ipv6())]
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.timers.next()
    }

    pub(crate) fn poll_event(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// Returns whether `access` is for the same relay and user, ignoring the expiry time in the
    /// username.
    pub(crate) fn matches_user(&self, access: &StunAccess) -> bool {
        let user = |name: &str| name.split_once(':').map(|(_, user)| user.to_owned());
        self.access.relay == access.relay && user(&self.access.username) == user(&access.username)
    }

    /// Uses a new username and password for future requests. The new username must match the old
    /// one except for its expiry time (RFC 8656, section 5).
    pub(crate) fn renew(&mut self, username: &str, password: &str) {
        self.credential = self.credential.as_ref().map(|known| known.of_user(username, password));
        username.clone_into(&mut self.access.username);
        password.clone_into(&mut self.access.password);
    }

    /// Closes the client and deletes the allocation on the server if possible.
    pub(crate) fn end(&mut self, env: &mut Env, now: Instant) {
        if self.is_ending() {
            return;
        }

        self.transactions.clear();
        self.timers = Timers::default();

        // Send nothing to an unresponsive server: a late retransmission could delete the next
        // allocation on this socket.
        if self.is_granted() && !self.is_silent {
            self.phase = Phase::Closing;
            self.start_request(env, now, TurnRequest::Refresh(Duration::ZERO), 0);
        } else {
            self.phase = Phase::Closed;
        }
    }

    /// Handles the loss of the allocation's stream.
    pub(crate) fn on_stream_closed(&mut self) {
        self.fail(if self.is_granted() { RECONNECT_DELAY } else { RETRY_DELAY });
    }

    /// Checks that the allocation still exists on the server. If there is a mobility ticket, this
    /// also moves the allocation to the node's current address.
    pub(crate) fn probe(&mut self, env: &mut Env, now: Instant) {
        if !self.is_granted() || self.transactions.values().any(Transaction::is_refresh) {
            return;
        }

        if !self.try_move(env, now) {
            self.start_request(env, now, TurnRequest::Refresh(REQUESTED_LIFETIME), 0);
        }
    }

    /// Reports [`ClientEvent::Silent`] unless the server responds within `timeout`.
    pub(crate) fn verify(&mut self, env: &mut Env, now: Instant, timeout: Duration) {
        let responded_recently =
            self.is_granted() && self.last_response.is_some_and(|at| now < at + VERIFY_INTERVAL);
        // Opening the stream has just proven that the server is reachable.
        let is_new_stream = self.is_stream() && !self.is_granted();
        if responded_recently
            || is_new_stream
            || !self.is_alive()
            || self.timers.get(&Timer::Silence).is_some()
        {
            return;
        }

        self.timers.set(Timer::Silence, Some(now + timeout));
        if self.is_stream() {
            // Another request would only wait behind one that is already pending.
            self.probe(env, now);
        } else if self.is_granted() {
            self.start_request(env, now, TurnRequest::Refresh(REQUESTED_LIFETIME), 0);
        }
    }

    /// Records a response to a request that was first sent at `started`.
    fn record_response(&mut self, now: Instant, started: Instant) {
        let elapsed = now.saturating_duration_since(started);
        self.round_trip = Some(self.round_trip.map_or(elapsed, |known| known.min(elapsed)));
        self.last_response = Some(now);

        self.record_progress(now);
    }

    /// Records a response from the server or from a peer. On a congested stream, the client's own
    /// requests can wait for seconds while such responses keep arriving.
    pub(crate) fn record_progress(&mut self, now: Instant) {
        self.last_progress = Some(now);

        self.timers.set(Timer::Silence, None);
        if std::mem::take(&mut self.is_silent) {
            self.events.push_back(ClientEvent::Recovered);
        }
    }

    /// Handles expired timers.
    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Transaction(id) => self.send_attempt(env, now, id),
                Timer::Refresh => self.start_request(env, now, TurnRequest::Refresh(REQUESTED_LIFETIME), 0),
                Timer::Silence => self.mark_silent(),
                Timer::Peer(remote) => self.refresh_peer(env, now, remote),
            }
        }

        self.send_queued(env, now);
    }

    fn mark_silent(&mut self) {
        if !std::mem::replace(&mut self.is_silent, true) {
            self.events.push_back(ClientEvent::Silent);
        }
    }

    /// Schedules a refresh halfway through the lifetime, which leaves time to recover from
    /// failures.
    fn schedule_refresh(&mut self, env: &Env, now: Instant, lifetime: Option<Duration>) {
        let lifetime =
            lifetime.unwrap_or(REQUESTED_LIFETIME).clamp(REQUESTED_LIFETIME / 10, 6 * REQUESTED_LIFETIME);
        let due = now + lifetime / 2;

        // An idle node sends the refresh together with a keepalive.
        self.timers.set(Timer::Refresh, env.keepalive.aligned_time(due).or(Some(due)));
    }

    /// Closes the client and reports that a new allocation may be requested after `retry`.
    fn fail(&mut self, retry: Duration) {
        let retry = if self.redirected_from.is_empty() { retry } else { retry.max(REFUSED_RETRY_DELAY) };
        if self.phase != Phase::Closed {
            self.events.push_back(ClientEvent::Failed { retry });
        }

        self.phase = Phase::Closed;
        self.transactions.clear();
        self.timers = Timers::default();
    }

    fn remove_transaction(&mut self, id: TransactionId) -> Option<Transaction> {
        self.timers.set(Timer::Transaction(id), None);
        self.transactions.remove(&id)
    }

    /// Starts a transaction. `challenges` is the number of consecutive challenges that led to it.
    fn start_request(&mut self, env: &mut Env, now: Instant, request: TurnRequest, challenges: u32) {
        let id = env.transaction_id();
        self.transactions.insert(id, Transaction { request, started: now, attempts: 0, challenges });
        self.send_attempt(env, now, id);
    }

    /// Sends or retransmits a request, or fails it if no attempts remain.
    fn send_attempt(&mut self, env: &mut Env, now: Instant, id: TransactionId) {
        if self.transactions.get(&id).is_some_and(|pending| self.is_obsolete(&pending.request)) {
            self.remove_transaction(id);
        }

        let is_stream = self.is_stream();
        let Some(transaction) = self.transactions.get_mut(&id) else { return };

        let max_attempts = if is_stream { 1 } else { MAX_SENDS };
        if transaction.attempts >= max_attempts {
            self.handle_error(env, now, id, TIMED_OUT);
            return;
        }

        let timeout =
            if is_stream { STREAM_TIMEOUT } else { (FIRST_RTO * (1 << transaction.attempts)).min(MAX_RTO) };
        transaction.attempts += 1;
        let payload = transaction.request.write(id, self.credential.as_ref());

        self.timers.set(Timer::Transaction(id), Some(now + timeout));
        self.transmit(env, now, payload);
    }

    pub(super) fn is_stream(&self) -> bool {
        matches!(self.access.socket, Socket::Stream(_))
    }

    fn transmit(&self, env: &mut Env, now: Instant, payload: Vec<u8>) {
        env.transmit(now, self.access.socket, self.access.server, payload, None);
    }
}

#[cfg(test)]
mod tests;
