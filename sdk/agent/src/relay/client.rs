//! One allocation on a server (RFC 8656): asking for it, keeping it, and its permissions and channels.
//!
//! Each request is a transaction of its own with its own clock, so one that is lost delays no other. An answer counts only from the
//! server, on the socket that was used, and under our key; without a key only a challenge does (RFC 8489, section 9.2.5), and few
//! of those in a row. [`answers`] handles the responses.
//!
//! The allocation follows its client to another address, if the server gives tickets for that (RFC 8016): peers,
//! permissions and channels stay. A server that gives none tells that there is no allocation here, and another one is
//! made.
//!
//! The client of the crate `turn` (0.17.2) was measured and not used: its read loop ends on one stray ChannelData from any
//! address, a lost ChannelBind stalls what is sent to every peer, it has no IPv6 relay, and it brings 76 crates. The
//! server's tests use it as an independent client.

mod answers;
mod peers;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::StunAccess;

use crate::api::{AllocationId, Socket};
use crate::env::Env;
use crate::small::{SmallMap, SmallTimers};
use crate::stun::{Ask, Credential, TransactionId};
use peers::{FIRST_CHANNEL, Peer};

/// First retransmission, as for the observation: a node that connects waits for the answer.
const FIRST_RTO: Duration = Duration::from_millis(200);
/// Longest retransmission timeout. Each wait is twice the one before (RFC 8489, section 6.2.1).
const MAX_RTO: Duration = Duration::from_millis(1600);
/// Transmissions of one request (RFC 8489 calls it Rc): the last wait ends after 7.8 s.
const MAX_SENDS: u32 = 7;
/// Timeout for a request on a stream, which retransmits by itself (RFC 8489, section 6.2.2 has 39.5 s for a stream that is still
/// being opened; ours is open).
const STREAM_TIMEOUT: Duration = Duration::from_secs(8);
/// The lifetime that is asked for. The server may grant more.
const REQUESTED_LIFETIME: Duration = Duration::from_secs(600);
/// Delay after a server had no room, or did not answer.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// Delay after the stream of an allocation has ended. Proxies close connections at a reload, or after a fixed time.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// Delay after an answer that the same request would get again. Also after an alternate server's failure: a client
/// that is sent there again within that time ignores it (RFC 8489, section 10), so that two servers do not send it to
/// and fro.
const REFUSED_RETRY_DELAY: Duration = Duration::from_secs(300);
/// An allocation that has responded this recently is not verified again.
const VERIFY_INTERVAL: Duration = Duration::from_secs(1);

/// Changes of the allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum News {
    /// There are relayed addresses now.
    Granted,
    /// The allocation has followed this node to its new address.
    Followed,
    /// Data to and from this peer goes by this channel from now on.
    Bound { remote: SocketAddr },
    /// This peer has been forgotten, and its channel with it.
    Forgotten { remote: SocketAddr },
    /// The server has not responded to [`Client::verify`] in time. Requests are still repeated.
    Silent,
    /// The server has responded again.
    Recovered,
    /// The allocation is over: it was never granted, or the server no longer has it. Another may be tried after `retry`.
    Over { retry: Duration },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Asking,
    /// An earlier allocation of the same socket (437) is being ended.
    Clearing,
    Granted,
    Ending,
    Over,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Transaction(TransactionId),
    Refresh,
    Silence,
    Peer(SocketAddr),
}

#[derive(Debug)]
struct Transaction {
    ask: Ask,
    started: Instant,
    sent: u32,
    challenges: u32,
}

/// How a client reaches its server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Access {
    /// The main socket, or a stream.
    pub(crate) socket: Socket,
    pub(crate) server: SocketAddr,
    /// The addresses at which the server relays. They tell it from other servers.
    pub(crate) relay: Vec<IpAddr>,
    pub(crate) username: String,
    pub(crate) password: String,
    /// The addresses that the server may redirect the client to.
    pub(crate) others: Vec<IpAddr>,
}

/// The client of one allocation.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: AllocationId,
    access: Access,
    credential: Option<Credential>,
    phase: Phase,
    /// By family: IPv4, IPv6.
    relayed: [Option<SocketAddr>; 2],
    has_cleared: bool,
    /// The allocation has ended because the server was silent.
    pub(crate) is_unanswered: bool,
    is_silent: bool,
    /// When the server last responded.
    heard_at: Option<Instant>,
    /// The shortest time that a request has taken.
    round_trip: Option<Duration>,
    /// The error code with which the relay has refused or ended the allocation.
    last_error: Option<u16>,
    /// The mobility ticket (RFC 8016).
    ticket: Option<Vec<u8>>,
    /// Servers that have redirected the client.
    left: Vec<SocketAddr>,
    transactions: SmallMap<TransactionId, Transaction>,
    peers: SmallMap<SocketAddr, Peer>,
    numbers: SmallMap<u16, SocketAddr>,
    next_number: u16,
    /// Numbers of forgotten peers, the newest first.
    past: VecDeque<(SocketAddr, u16)>,
    due: SmallTimers<Due>,
    news: VecDeque<News>,
}

impl Client {
    /// Asks for an allocation. A credential of an earlier exchange with the server, by the same socket, saves the
    /// challenge.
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
            phase: Phase::Asking,
            relayed: [None; 2],
            has_cleared: false,
            is_unanswered: false,
            is_silent: false,
            heard_at: None,
            round_trip: None,
            last_error: None,
            ticket: None,
            left: Vec::new(),
            transactions: SmallMap::default(),
            peers: SmallMap::default(),
            numbers: SmallMap::default(),
            next_number: FIRST_CHANNEL,
            past: VecDeque::new(),
            due: SmallTimers::default(),
            news: VecDeque::new(),
        };
        client.allocate(env, now);
        client
    }

    /// Sends Allocate. An allocation on a stream ends with the stream, so it can't be mobile.
    fn allocate(&mut self, env: &mut Env, now: Instant) {
        let is_mobile = !self.is_stream();
        self.ask(env, now, Ask::Allocate { is_mobile }, 0);
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    pub(crate) fn is_granted(&self) -> bool {
        self.phase == Phase::Granted
    }

    pub(crate) fn is_over(&self) -> bool {
        self.phase == Phase::Over
    }

    /// Whether the allocation can follow this node to another address.
    pub(crate) fn is_mobile(&self) -> bool {
        self.is_granted() && (self.ticket.is_some() || self.is_stream())
    }

    /// Whether this side has given the allocation up.
    pub(crate) fn is_ending(&self) -> bool {
        matches!(self.phase, Phase::Ending | Phase::Over)
    }

    /// Whether the server has failed the last [verification](Self::verify), and not responded since.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Whether the allocation works, or may be granted soon.
    pub(crate) fn is_alive(&self) -> bool {
        !self.is_ending() && !self.is_silent
    }

    pub(crate) fn was_granted(&self) -> bool {
        self.relayed.iter().any(Option::is_some)
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// The relayed addresses.
    pub(crate) fn relayed(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        let granted = self.relayed.iter().flatten().copied();
        granted.filter(|_| self.is_granted())
    }

    /// Whether the allocation can send to IPv4 addresses, and to IPv6 addresses.
    pub(crate) fn reaches(&self) -> [bool; 2] {
        self.relayed.map(|relayed| self.is_granted() && relayed.is_some())
    }

    /// True if the allocation can send to this address.
    pub(crate) fn reaches_to(&self, remote: SocketAddr) -> bool {
        self.reaches()[usize::from(remote.is_ipv6())]
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.due.next()
    }

    pub(crate) fn poll_news(&mut self) -> Option<News> {
        self.news.pop_front()
    }

    /// Whether this is the same relay and the same user, whenever the credential expires.
    pub(crate) fn is_of(&self, access: &StunAccess) -> bool {
        let user = |name: &str| name.split_once(':').map(|(_, user)| user.to_owned());
        self.access.relay == access.relay && user(&self.access.username) == user(&access.username)
    }

    /// Later requests name this user, who must be the same but for the expiry (RFC 8656, section 5).
    pub(crate) fn renew(&mut self, username: &str, password: &str) {
        self.credential = self.credential.as_ref().map(|known| known.of_user(username, password));
        username.clone_into(&mut self.access.username);
        password.clone_into(&mut self.access.password);
    }

    /// Ends the allocation, and tells the server if possible.
    pub(crate) fn end(&mut self, env: &mut Env, now: Instant) {
        if self.is_ending() {
            return;
        }
        // A late retransmission to a silent server could delete the socket's next allocation.
        let was_known = self.is_granted() && !self.is_silent;
        self.transactions.clear();
        self.due = SmallTimers::default();
        self.phase = if was_known { Phase::Ending } else { Phase::Over };
        if was_known {
            self.ask(env, now, Ask::Refresh(Duration::ZERO), 0);
        }
    }

    /// Handles the loss of the allocation's stream.
    pub(crate) fn broke(&mut self) {
        self.over(if self.is_granted() { RECONNECT_DELAY } else { RETRY_DELAY });
    }

    /// Checks now whether the server still has the allocation, and moves it to this node's current address.
    pub(crate) fn probe(&mut self, env: &mut Env, now: Instant) {
        let is_asked = |ask: &Ask| matches!(ask, Ask::Refresh(_) | Ask::Follow { .. });
        if !self.is_granted() || self.transactions.values().any(|running| is_asked(&running.ask)) {
            return;
        }
        if !self.follow(env, now) {
            self.ask(env, now, Ask::Refresh(REQUESTED_LIFETIME), 0);
        }
    }

    /// Reports [`News::Silent`] unless the server responds within `timeout`.
    pub(crate) fn verify(&mut self, env: &mut Env, now: Instant, timeout: Duration) {
        let is_fresh = self.is_granted() && self.heard_at.is_some_and(|at| now < at + VERIFY_INTERVAL);
        // A stream that has just opened has shown that it reaches the server.
        let is_new_stream = self.is_stream() && !self.is_granted();
        if is_fresh || is_new_stream || !self.is_alive() || self.due.get(&Due::Silence).is_some() {
            return;
        }

        self.due.set(Due::Silence, Some(now + timeout));
        if self.is_granted() {
            self.ask(env, now, Ask::Refresh(REQUESTED_LIFETIME), 0);
        }
    }

    /// Notes a response to a request that was first sent at `started`.
    fn heard(&mut self, now: Instant, started: Instant) {
        let elapsed = now.saturating_duration_since(started);
        self.round_trip = Some(self.round_trip.map_or(elapsed, |known| known.min(elapsed)));
        self.heard_at = Some(now);

        self.due.set(Due::Silence, None);
        if std::mem::take(&mut self.is_silent) {
            self.news.push_back(News::Recovered);
        }
    }

    /// The node's NAT shows it at another address, to which the server has given this challenge. An allocation that no path depends
    /// on does not follow: it would cost an idle node more than it is worth.
    pub(crate) fn moved(
        &mut self,
        env: &mut Env,
        now: Instant,
        challenged: Option<&Credential>,
        is_needed: bool,
    ) {
        self.ticket.take_if(|_| !is_needed);
        if let Some(fresh) = challenged.filter(|_| !self.is_stream()) {
            self.credential = Some(fresh.of_user(&self.access.username, &self.access.password));
        }
        // Requests from the old address are not answered to this one.
        let is_refresh = |running: &Transaction| matches!(running.ask, Ask::Refresh(_) | Ask::Follow { .. });
        let stale: Vec<TransactionId> =
            self.transactions.iter().filter(|(_, running)| is_refresh(running)).map(|(id, _)| *id).collect();
        if self.is_granted() {
            stale.into_iter().for_each(|id| drop(self.take(id)));
        }
        self.probe(env, now);
    }

    /// Moves the allocation to the node's current address, if there is a mobility ticket.
    fn follow(&mut self, env: &mut Env, now: Instant) -> bool {
        let ticket = self.ticket.clone();
        let has_one = ticket.is_some();
        if let Some(ticket) = ticket {
            self.ask(env, now, Ask::Follow { lifetime: REQUESTED_LIFETIME, ticket }, 0);
        }
        has_one
    }

    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) {
        while let Some(due) = self.due.pop_due(now) {
            match due {
                Due::Transaction(id) => self.repeat(env, now, id),
                Due::Refresh => self.ask(env, now, Ask::Refresh(REQUESTED_LIFETIME), 0),
                Due::Silence => {
                    self.is_silent = true;
                    self.news.push_back(News::Silent);
                }
                Due::Peer(remote) => self.refresh_peer(env, now, remote),
            }
        }
    }

    /// Schedules the refresh after half of the lifetime, which leaves the other half for failures.
    fn refresh_in(&mut self, env: &Env, now: Instant, lifetime: Option<Duration>) {
        let lifetime =
            lifetime.unwrap_or(REQUESTED_LIFETIME).clamp(REQUESTED_LIFETIME / 10, 6 * REQUESTED_LIFETIME);
        let due = now + lifetime / 2;
        self.due.set(Due::Refresh, env.keepalive.beat_for(due).or(Some(due)));
    }

    fn over(&mut self, retry: Duration) {
        let retry = if self.left.is_empty() { retry } else { retry.max(REFUSED_RETRY_DELAY) };
        if self.phase != Phase::Over {
            self.news.push_back(News::Over { retry });
        }
        self.phase = Phase::Over;
        self.transactions.clear();
        self.due = SmallTimers::default();
    }

    fn take(&mut self, id: TransactionId) -> Option<Transaction> {
        self.due.set(Due::Transaction(id), None);
        self.transactions.remove(&id)
    }

    fn ask(&mut self, env: &mut Env, now: Instant, ask: Ask, challenges: u32) {
        let id = env.transaction_id();
        self.transactions.insert(id, Transaction { ask, started: now, sent: 0, challenges });
        self.repeat(env, now, id);
    }

    fn repeat(&mut self, env: &mut Env, now: Instant, id: TransactionId) {
        let is_stream = self.is_stream();
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        let most = if is_stream { 1 } else { MAX_SENDS };
        if transaction.sent >= most {
            self.is_unanswered = !matches!(transaction.ask, Ask::Permit(_) | Ask::Bind { .. });
            return self.refused(env, now, id, 0);
        }
        let wait = match is_stream {
            true => STREAM_TIMEOUT,
            false => (FIRST_RTO * (1 << transaction.sent)).min(MAX_RTO),
        };
        transaction.sent += 1;
        let payload = transaction.ask.write(id, self.credential.as_ref());
        self.due.set(Due::Transaction(id), Some(now + wait));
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
