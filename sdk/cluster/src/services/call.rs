//! Calls of services.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::trace::Span;
use meetpoint_cluster_machine::{Key, Nearness, Outcome, Strategy, Target};
use serde::Serialize;
use thiserror::Error;

use super::{CallResponse, ServiceCounters, Services, message_name};
use crate::core::Core;
use crate::messages::{Message, REQUEST_TIMEOUT, RequestError, SendError, to_bytes};

/// The most members that a call is sent to, one after the other.
const MAX_ATTEMPTS: usize = 4;

/// A call of a service.
#[derive(Debug, Clone)]
pub struct Call {
    service: String,
    payload: Bytes,
    key: Option<Bytes>,
    is_repeatable: bool,
    within: Duration,
}

impl Call {
    /// A call that waits up to ten seconds for its answer.
    #[must_use]
    pub fn new(service: &str, payload: impl Into<Bytes>) -> Self {
        let (service, payload) = (service.to_owned(), payload.into());
        Self { service, payload, key: None, is_repeatable: false, within: REQUEST_TIMEOUT }
    }

    /// A call whose payload is a value that serde encodes.
    ///
    /// # Errors
    /// If the value can't be written.
    pub fn encode<T: Serialize + ?Sized>(service: &str, value: &T) -> Result<Self, RequestError> {
        Ok(Self::new(service, to_bytes(value)?))
    }

    /// Calls with the same key go to the same member, whoever makes them. When members come or go, only a small part of the keys moves.
    #[must_use]
    pub fn key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Marks the call as harmless to handle twice. So if its member is lost or does not answer, another one is asked.
    #[must_use]
    pub fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// Sets the timeout of the call, over all members that are tried.
    #[must_use]
    pub fn within(self, within: Duration) -> Self {
        Self { within, ..self }
    }
}

/// Why a call has no answer.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CallError {
    /// No living member offers it.
    #[error("no member offers the service {0}")]
    NoMember(String),
    /// All members that were tried are overloaded.
    #[error("all members offering the service {0} are overloaded")]
    Overloaded(String),
    /// The last member that was asked has not answered. Unless the call is [repeatable](Call::repeatable), it may have been handled.
    #[error(transparent)]
    Request(#[from] RequestError),
}

/// A call under way. If it is dropped, the caller has given up.
struct Attempt {
    target: Arc<Target>,
    begun: Instant,
    outcome: Outcome,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.target.end(self.begun, Instant::now(), self.outcome);
    }
}

impl Services {
    /// Sends a call to one of the members that offer the service. Another member is asked if the first one surely has not handled the call,
    /// or may handle it twice.
    pub(crate) async fn call(&self, core: &Core, call: &Call) -> Result<Bytes, CallError> {
        let span = Span::client("call");
        span.set("meetpoint.service", &call.service);
        let answer = span.within(self.route(core, call)).await;
        if let Err(error) = &answer {
            span.fail(error);
            self.counters.failed.fetch_add(1, Relaxed);
        }
        answer
    }

    async fn route(&self, core: &Core, call: &Call) -> Result<Bytes, CallError> {
        let until = Instant::now() + call.within;
        let (strategy, name) = (self.strategy(), message_name(&call.service));
        let mut last = CallError::NoMember(call.service.clone());
        let mut tried = Vec::new();
        while tried.len() < MAX_ATTEMPTS {
            let begun = Instant::now();
            let router = self.router(core, &call.service);
            let members = call.key.as_ref().map_or(1, |key| self.shared_by(&call.service, key));
            let key = call.key.as_ref().map(|bytes| Key { bytes, members: members.into() });
            let target = router.choose(begun, &strategy, key, &tried);
            let Some(target) = target.filter(|_| begun < until) else { break };
            self.count(&target);
            target.begin();
            tried.push(target.id);
            let mut attempt = Attempt { target, begun, outcome: Outcome::Cancelled };
            let member = attempt.target.id;
            let mut message = Message::new(&name, call.payload.clone());
            if let Some(key) = &call.key {
                let is_for_owner = || router.owner(key) == Some(member);
                let weight =
                    if members > 1 { members } else { self.weigh(&call.service, key, is_for_owner()) };
                message = message.key(key, weight);
            }
            let answer = tokio::select! {
                answer = core.messenger.request(member, message, until - begun) => answer,
                () = self.is_silent(member), if call.is_repeatable => Err(RequestError::MemberLost),
            };
            last = match answer.map(CallResponse::read) {
                Ok(CallResponse::Done { load, members, payload }) => {
                    if let Some(key) = call.key.as_ref().filter(|_| members > 1) {
                        self.share(&call.service, key, members);
                    }
                    attempt.outcome = Outcome::Answered { load };
                    let target = attempt.target.clone();
                    drop(attempt);
                    if members == 0 {
                        target.leaves(Instant::now());
                    }
                    return Ok(payload);
                }
                Ok(CallResponse::Overloaded) => {
                    attempt.outcome = Outcome::Overloaded;
                    CallError::Overloaded(call.service.clone())
                }
                // An error of the handler is an answer too, so no other member is asked.
                Err(error @ RequestError::Failed(_)) => {
                    attempt.outcome = Outcome::HandlerFailed;
                    return Err(error.into());
                }
                Err(error @ RequestError::TaskFailed(_)) => return Err(error.into()),
                Err(error) => {
                    attempt.outcome = Outcome::Failed;
                    if !call.is_repeatable && !is_unhandled(&error) {
                        return Err(error.into());
                    }
                    error.into()
                }
            };
        }
        Err(last)
    }

    fn count(&self, target: &Target) {
        let counters = &self.counters;
        counters.routed.fetch_add(1, Relaxed);
        match target.capacity().near {
            Nearness::Rack | Nearness::Datacenter => counters.near.fetch_add(1, Relaxed),
            Nearness::Elsewhere => counters.far.fetch_add(1, Relaxed),
        };
    }

    /// Sets how the target of a call is picked.
    pub(crate) fn set_strategy(&self, strategy: Strategy) {
        *self.strategy.write() = Arc::new(strategy);
    }

    /// Counters of this member's calls.
    pub(crate) fn counters(&self) -> ServiceCounters {
        let Services { counters, offered, .. } = self;
        let offered = offered.lock();
        let (hotspots, spread) = offered
            .values()
            .map(|dispatcher| dispatcher.hotspots())
            .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        ServiceCounters {
            hotspots_detected: hotspots,
            rebalance_operations: spread,
            queries_routed: counters.routed.load(Relaxed),
            routing_failures: counters.failed.load(Relaxed),
            locality_hits: counters.near.load(Relaxed),
            cross_dc_queries: counters.far.load(Relaxed),
        }
    }
}

/// The member has not begun to handle the call, and never will.
const fn is_unhandled(error: &RequestError) -> bool {
    matches!(error, RequestError::Send(SendError::NotSent(_) | SendError::Refused(_)))
}
