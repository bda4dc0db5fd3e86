//! Acquires, renews and releases leases for the application, and saves the state associated with
//! each lease on the server.
//!
//! The same mechanism handles *decisions*, which are cluster-wide, write-once values (see
//! `decisions`).
//!
//! The node always considers a lease lost before the server can expire it. It measures the TTL from
//! the moment it *sent* the last acknowledged renewal, whereas the server's timer starts later. The
//! node also subtracts a tenth of the TTL to give the application time to stop any work protected
//! by the lease.
//!
//! Requests survive the loss of the control connection. Pending requests are resent after the node
//! rejoins, even if it joins a different server. A repeated acquire request keeps its request ID,
//! so the server returns the same grant.

mod decisions;

use meetpoint_proto::wire::{
    ClientMessage, LeaseAnswer, LeaseOperation, LeaseRequest, LeaseState, MAX_LEASE_REQUESTS, Refusal,
};
use meetpoint_proto::{Code, LeaseName, SortedMap, Timers};
use web_time::{Duration, Instant};

use crate::api::{LeaseNews, LeaseWish, Output};
use crate::env::{Env, millis};
use decisions::{Decisions, Wanted};

/// A lease is renewed after its TTL divided by this, so two renewals may get lost.
const RENEW_TTL_DIVISOR: u32 = 3;
/// The application has the TTL divided by this to stop its work.
const MARGIN_TTL_DIVISOR: u32 = 10;
/// A grant older than the TTL divided by this is renewed before the application gets it: the
/// request had to wait.
const STALE_TTL_DIVISOR: u32 = 2;
/// Delay before a request is repeated that the server could not carry out.
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Renew the lease, or ask for it again.
    Ask(u32),
    /// The lease counts as lost.
    Lost(u32),
    /// Ask again for decisions.
    Decide,
}

#[derive(Debug)]
struct Lease {
    name: LeaseName,
    ttl: Duration,
    waits: bool,
    /// The number of the request that takes the lease.
    take: u32,
    grant: Option<Grant>,
    write: WriteState,
    /// The application has released the lease.
    is_ending: bool,
}

/// The progress of saving a lease's state. Only one write is in flight at a time.
#[derive(Debug)]
enum WriteState {
    Idle,
    /// A write is in flight. `next` is the latest state that the application has written since.
    InFlight {
        next: Option<Vec<u8>>,
    },
}

#[derive(Debug)]
struct Grant {
    token: u64,
    state: GrantState,
    is_renewing: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum GrantState {
    /// The application gets the lease with this state, once the grant is renewed.
    Stale(Vec<u8>),
    Held,
    Lost,
}

/// A request that is waiting for its response.
#[derive(Debug)]
struct Open {
    lease: u32,
    message: LeaseRequest,
    sent: Instant,
}

/// Whether the current server can handle lease requests.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum ServerSupport {
    /// The node has no server, so requests wait for the next one.
    #[default]
    Offline,
    Supported,
    /// The server does not store leases, so new requests are rejected.
    Unsupported,
}

/// The leases that the application has or waits for.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    server: ServerSupport,
    /// The number of the last request. It starts at a random value, so that it differs from the
    /// numbers that earlier processes of this node have used.
    last: Option<u32>,
    leases: SortedMap<u32, Lease>,
    open: SortedMap<u32, Open>,
    decisions: Decisions,
    timers: Timers<Timer>,
}

impl Leases {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    pub(crate) fn request(&mut self, env: &mut Env, now: Instant, lease: u32, request: LeaseWish) {
        match request {
            LeaseWish::Take { .. } if self.leases.len() >= MAX_LEASE_REQUESTS => {
                emit(env, lease, LeaseNews::Refused(Refusal::new(Code::TooManyLeases)));
            }
            LeaseWish::Take { name, ttl, wait } => {
                let take = self.number(env);
                let new = Lease {
                    name,
                    ttl,
                    waits: wait,
                    take,
                    grant: None,
                    write: WriteState::Idle,
                    is_ending: false,
                };
                self.leases.insert(lease, new);
                self.take(env, now, lease);
            }
            LeaseWish::Decide { name, value, forget } => {
                self.decisions.waiting.push_back(Wanted { lease, name, value, forget });
                self.decide(env);
            }
            LeaseWish::Write(state) => self.write(env, now, lease, state),
            LeaseWish::End => self.end(env, now, lease),
        }
    }

    /// Handles a join by resending all pending requests.
    pub(crate) fn joined(&mut self, env: &mut Env, now: Instant, is_served: bool) {
        self.server = if is_served { ServerSupport::Supported } else { ServerSupport::Unsupported };
        if !is_served {
            return self.refuse_all(env, now);
        }

        for open in self.open.values_mut() {
            open.sent = now;
            env.send(ClientMessage::Lease(open.message.clone()));
        }
        if let Some((message, _)) = &self.decisions.open {
            env.send(ClientMessage::Lease(message.clone()));
        }
    }

    /// The connection to the server is lost.
    pub(crate) fn server_lost(&mut self) {
        self.server = ServerSupport::Offline;
    }

    /// Rejects the requests that need a server that stores leases. The leases that the node holds
    /// remain until they expire, because it may return to its home server.
    fn refuse_all(&mut self, env: &mut Env, now: Instant) {
        let is_for_others =
            |ask: &LeaseOperation| matches!(ask, LeaseOperation::Renew { .. } | LeaseOperation::End { .. });

        for (_, open) in self.open.remove_where(|_, open| !is_for_others(&open.message.ask)) {
            self.settle(env, now, open, Err(Refusal::new(Code::NoLeases)));
        }
        self.refuse_decisions(env);
    }

    pub(crate) fn handle_timeout(&mut self, env: &mut Env, now: Instant) {
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Ask(lease) => match self.leases.get_mut(&lease).map(|known| &mut known.grant) {
                    Some(Some(grant)) if !grant.is_renewing && grant.state != GrantState::Lost => {
                        grant.is_renewing = true;
                        let token = grant.token;
                        self.ask(env, now, lease, LeaseOperation::Renew { token });
                    }
                    Some(None) => self.take(env, now, lease),
                    Some(Some(_)) | None => {}
                },
                Timer::Lost(lease) => self.lose(env, now, lease),
                Timer::Decide => {
                    if self.server == ServerSupport::Supported
                        && let Some((message, _)) = &self.decisions.open
                    {
                        env.send(ClientMessage::Lease(message.clone()));
                    }
                }
            }
        }
    }

    /// Handles the server's response to a request.
    pub(crate) fn answered(&mut self, env: &mut Env, now: Instant, request: u32, answer: LeaseAnswer) {
        if self.decisions.open.as_ref().is_some_and(|open| open.0.request == request) {
            return self.decided(env, now, answer);
        }
        let Some(open) = self.open.remove(&request) else { return };

        let result = match (&open.message.ask, answer) {
            (LeaseOperation::Take { .. }, LeaseAnswer::Taken { token, state }) => {
                return self.granted(env, now, &open, token, state);
            }
            (LeaseOperation::Take { .. }, LeaseAnswer::Held { id, name }) => {
                self.forget(open.lease);
                return emit(env, open.lease, LeaseNews::Held { id, name });
            }
            (LeaseOperation::Take { .. }, LeaseAnswer::Done) => Err(Refusal::new(Code::BadMessage)),
            (_, LeaseAnswer::Done) => Ok(()),
            (_, LeaseAnswer::Refused(refusal)) => Err(refusal),
            (
                _,
                LeaseAnswer::Taken { .. }
                | LeaseAnswer::Held { .. }
                | LeaseAnswer::Decided { .. }
                | LeaseAnswer::Unknown,
            ) => Err(Refusal::new(Code::BadMessage)),
        };

        self.settle(env, now, open, result);
    }

    /// Handles a grant that the server has revoked.
    pub(crate) fn ended(&mut self, env: &mut Env, now: Instant, name: &str, token: u64) {
        let is_it = |lease: &Lease| {
            lease.name.as_str() == name && lease.grant.as_ref().is_some_and(|grant| grant.token == token)
        };
        let lease = self.leases.iter().find(|(_, lease)| is_it(lease)).map(|(lease, _)| *lease);
        if let Some(lease) = lease {
            self.lose(env, now, lease);
        }
    }

    fn number(&mut self, env: &mut Env) -> u32 {
        let next = match self.last {
            Some(last) => last.wrapping_add(1),
            None => u32::from_be_bytes(env.random()),
        };
        self.last = Some(next);
        next
    }

    fn take(&mut self, env: &mut Env, now: Instant, lease: u32) {
        let Some(Lease { take, ttl, waits, .. }) = self.leases.get(&lease) else { return };
        let take = *take;
        let ask = LeaseOperation::Take { ttl_ms: millis(*ttl), wait: *waits };
        self.ask_by(env, now, lease, take, ask);
    }

    fn ask(&mut self, env: &mut Env, now: Instant, lease: u32, ask: LeaseOperation) {
        let request = self.number(env);
        self.ask_by(env, now, lease, request, ask);
    }

    fn ask_by(&mut self, env: &mut Env, now: Instant, lease: u32, request: u32, ask: LeaseOperation) {
        let Some(known) = self.leases.get(&lease) else { return };
        let message = LeaseRequest { request, name: known.name.to_string(), ask };
        if self.server == ServerSupport::Supported {
            env.send(ClientMessage::Lease(message.clone()));
        }

        self.open.insert(request, Open { lease, message, sent: now });
        if self.server == ServerSupport::Unsupported {
            self.refuse_all(env, now);
        }
    }

    fn write(&mut self, env: &mut Env, now: Instant, lease: u32, state: Vec<u8>) {
        let Some(known) = self.leases.get_mut(&lease) else { return };
        let Some(grant) = &known.grant else { return };
        if let WriteState::InFlight { next } = &mut known.write {
            *next = Some(state);
            return;
        }

        known.write = WriteState::InFlight { next: None };
        let ask = LeaseOperation::Write { token: grant.token, state: LeaseState(state) };
        self.ask(env, now, lease, ask);
    }

    fn end(&mut self, env: &mut Env, now: Instant, lease: u32) {
        let Some(known) = self.leases.get_mut(&lease) else { return };
        known.is_ending = true;
        let Lease { take, ttl, .. } = *known;

        self.open.retain(|_, open| open.lease != lease);
        self.timers.set(Timer::Ask(lease), None);

        // Without an answer the lease ends by itself.
        let until = self.timers.get(&Timer::Lost(lease)).unwrap_or(now + ttl);
        self.timers.set(Timer::Lost(lease), Some(until));
        self.ask(env, now, lease, LeaseOperation::End { take });
    }

    fn granted(&mut self, env: &mut Env, now: Instant, open: &Open, token: u64, state: LeaseState) {
        let Some(lease) = self.leases.get_mut(&open.lease) else { return };
        lease.grant = Some(Grant { token, state: GrantState::Stale(state.0), is_renewing: false });
        self.timers.set(Timer::Lost(open.lease), Some(now + lease.ttl));

        if now < open.sent + lease.ttl / STALE_TTL_DIVISOR {
            self.hold(env, open.lease, open.sent);
        } else {
            self.timers.set(Timer::Ask(open.lease), Some(now));
        }
    }

    /// Schedules the renewal and the loss of a grant. Both count from `sent`, which is before the
    /// server began its TTL.
    fn hold(&mut self, env: &mut Env, lease: u32, sent: Instant) {
        let Some(Lease { ttl, grant: Some(grant), .. }) = self.leases.get_mut(&lease) else { return };
        if grant.state == GrantState::Lost {
            return;
        }

        grant.is_renewing = false;
        self.timers.set(Timer::Ask(lease), Some(sent + *ttl / RENEW_TTL_DIVISOR));
        self.timers.set(Timer::Lost(lease), Some(sent + *ttl - *ttl / MARGIN_TTL_DIVISOR));
        if let GrantState::Stale(state) = std::mem::replace(&mut grant.state, GrantState::Held) {
            emit(env, lease, LeaseNews::Taken { token: grant.token, state });
        }
    }

    /// A request has ended without a grant.
    fn settle(&mut self, env: &mut Env, now: Instant, open: Open, result: Result<(), Refusal>) {
        let Open { lease, message, sent } = open;
        let Some(known) = self.leases.get_mut(&lease) else { return };
        match (message.ask, result) {
            (LeaseOperation::Renew { .. }, Ok(())) => self.hold(env, lease, sent),
            (LeaseOperation::Renew { .. }, Err(refusal)) if refusal.code == Code::LeaseLost => {
                self.lose(env, now, lease);
            }
            (LeaseOperation::Renew { .. }, Err(_)) => {
                if let Some(grant) = &mut known.grant {
                    grant.is_renewing = false;
                }
                self.timers
                    .set(Timer::Ask(lease), Some(now + RETRY_DELAY.min(known.ttl / MARGIN_TTL_DIVISOR)));
            }
            (LeaseOperation::Write { .. }, result) => {
                match std::mem::replace(&mut known.write, WriteState::Idle) {
                    WriteState::InFlight { next: Some(state) } => self.write(env, now, lease, state),
                    WriteState::InFlight { next: None } | WriteState::Idle => {
                        emit(env, lease, LeaseNews::Written(result));
                    }
                }
            }
            // The registry may have another leading server in a moment.
            (LeaseOperation::Take { wait: true, .. }, Err(refusal)) if refusal.code == Code::Storage => {
                self.timers.set(Timer::Ask(lease), Some(now + RETRY_DELAY));
            }
            (LeaseOperation::Take { .. }, result) => {
                self.forget(lease);
                let refusal = result.err().unwrap_or_else(|| Refusal::new(Code::BadMessage));
                emit(env, lease, LeaseNews::Refused(refusal));
            }
            (LeaseOperation::End { .. } | LeaseOperation::Decide { .. } | LeaseOperation::Unknown, _) => {
                self.forget(lease);
                emit(env, lease, LeaseNews::Ended);
            }
        }
    }

    /// Handles the expiry of a grant, or the timeout of its release.
    fn lose(&mut self, env: &mut Env, now: Instant, lease: u32) {
        let Some(known) = self.leases.get_mut(&lease) else { return };
        self.timers.set(Timer::Ask(lease), None);
        self.timers.set(Timer::Lost(lease), None);

        if known.is_ending {
            self.forget(lease);
            return emit(env, lease, LeaseNews::Ended);
        }

        let Some(grant) = &mut known.grant else { return };
        match std::mem::replace(&mut grant.state, GrantState::Lost) {
            // The server answers too slowly for this TTL.
            GrantState::Stale(_) => {
                let take = known.take;
                self.ask(env, now, lease, LeaseOperation::End { take });
                self.forget(lease);
                emit(env, lease, LeaseNews::Refused(Refusal::new(Code::LeaseLost)));
            }
            GrantState::Held => emit(env, lease, LeaseNews::Lost),
            GrantState::Lost => {}
        }
    }

    fn forget(&mut self, lease: u32) {
        self.leases.remove(&lease);
        self.open.retain(|_, open| open.lease != lease);
        self.timers.set(Timer::Ask(lease), None);
        self.timers.set(Timer::Lost(lease), None);
    }
}

fn emit(env: &mut Env, lease: u32, update: LeaseNews) {
    env.push(Output::Lease { lease, news: update });
}
