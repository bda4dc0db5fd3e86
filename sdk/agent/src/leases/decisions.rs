//! Batches requests for *decisions*: named, cluster-wide values where the first write wins.
//!
//! While one request is in flight, further decisions are queued and then sent together in the next
//! request. This keeps the message count low even at thousands of decisions per second.

use std::collections::VecDeque;

use meetpoint_proto::wire::{
    ClientMessage, LeaseAnswer, LeaseOperation, LeaseRequest, LeaseState, MAX_DECISIONS_AT_ONCE,
    MAX_FORGOTTEN, Refusal,
};
use meetpoint_proto::{Code, LeaseName};
use web_time::Instant;

use super::{Leases, RETRY_DELAY, ServerSupport, Timer, emit};
use crate::api::LeaseNews;
use crate::env::Env;

/// A decision that the application wants.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) lease: u32,
    pub(super) name: LeaseName,
    pub(super) value: Vec<u8>,
    pub(super) forget: Vec<LeaseName>,
}

#[derive(Debug, Default)]
pub(super) struct Decisions {
    pub(super) waiting: VecDeque<Wanted>,
    /// The unanswered request, and the application's numbers for the decisions in it.
    pub(super) open: Option<(LeaseRequest, Vec<u32>)>,
}

impl Leases {
    /// Sends the waiting decisions, unless a request is open.
    pub(super) fn decide(&mut self, env: &mut Env) {
        if self.server == ServerSupport::Unsupported {
            return self.refuse_decisions(env);
        }
        if self.decisions.open.is_some() || self.decisions.waiting.is_empty() {
            return;
        }
        let (mut numbers, mut wanted, mut forget) = (Vec::new(), Vec::new(), Vec::new());
        while wanted.len() < MAX_DECISIONS_AT_ONCE
            && self
                .decisions
                .waiting
                .front()
                .is_some_and(|next| forget.len() + next.forget.len() <= MAX_FORGOTTEN)
            && let Some(next) = self.decisions.waiting.pop_front()
        {
            numbers.push(next.lease);
            wanted.push((next.name.to_string(), LeaseState(next.value)));
            forget.extend(next.forget.iter().map(ToString::to_string));
        }
        let (name, value) = wanted.remove(0);
        let request = self.number(env);
        let message =
            LeaseRequest { request, name, ask: LeaseOperation::Decide { value, more: wanted, forget } };
        if self.server == ServerSupport::Supported {
            env.send(ClientMessage::Lease(message.clone()));
        }
        self.decisions.open = Some((message, numbers));
    }

    pub(super) fn decided(&mut self, env: &mut Env, now: Instant, answer: LeaseAnswer) {
        let result = match answer {
            LeaseAnswer::Decided { values } => Ok(values),
            // The registry may have another leading server in a moment.
            LeaseAnswer::Refused(refusal) if refusal.code == Code::Storage => {
                return self.timers.set(Timer::Decide, Some(now + RETRY_DELAY));
            }
            LeaseAnswer::Refused(refusal) => Err(refusal),
            _ => Err(Refusal::new(Code::BadMessage)),
        };
        let Some((_, numbers)) = self.decisions.open.take() else { return };
        let mut values = result.as_ref().map(|values| values.iter()).unwrap_or_default();
        for lease in numbers {
            emit(
                env,
                lease,
                match (values.next(), &result) {
                    (Some(value), _) => LeaseNews::Decided(value.0.clone()),
                    (None, Err(refusal)) => LeaseNews::Refused(refusal.clone()),
                    (None, Ok(_)) => LeaseNews::Refused(Refusal::new(Code::BadMessage)),
                },
            );
        }
        self.decide(env);
    }

    /// Refuses all pending decisions, because this server keeps no leases.
    pub(super) fn refuse_decisions(&mut self, env: &mut Env) {
        let open = self.decisions.open.take().map(|(_, numbers)| numbers).unwrap_or_default();
        let waiting = self.decisions.waiting.drain(..).map(|wanted| wanted.lease);
        for lease in open.into_iter().chain(waiting) {
            emit(env, lease, LeaseNews::Refused(Refusal::new(Code::NoLeases)));
        }
    }
}
