//! OpenTelemetry spans, created with the application's global tracer.
//!
//! This module is shared with `meetpoint-cluster` and is not part of the public API.
//!
//! If the `opentelemetry` feature is disabled, [`Span`] is empty and its methods do nothing, so
//! callers need no conditional compilation.

#[cfg_attr(not(feature = "opentelemetry"), path = "trace/none.rs")]
mod span;

use std::collections::HashMap;
use std::hash::Hash;

use meetpoint_proto::NodeId;
use parking_lot::Mutex;
pub use span::{Span, resume};
use web_time::{Duration, SystemTime};

/// Traced introductions that wait for the peer's connection.
const MAX_INTRODUCTIONS: usize = 256;
/// A connection that is accepted later than this is not counted to an introduction.
const INTRODUCTION_LIFETIME: Duration = Duration::from_secs(60);

/// The sampled operations in progress, keyed by the peer that each one is waiting for.
///
/// The task that does the work for an operation looks up its parent span here.
#[derive(Debug)]
pub struct Causes<Peer>(Mutex<HashMap<Peer, String>>);

/// A guard that removes an operation from its [`Causes`] when dropped.
#[derive(Debug)]
pub struct CauseGuard<'a, Peer: Hash + Eq> {
    causes: &'a Causes<Peer>,
    peer: Peer,
}

impl<Peer> Default for Causes<Peer> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Peer: Hash + Eq + Clone> Causes<Peer> {
    /// Records `span` as the operation that is waiting for `peer`, until the guard is dropped.
    ///
    /// Returns `None` if the span is not sampled, or if the peer already has an operation.
    pub fn note(&self, peer: &Peer, span: &Span) -> Option<CauseGuard<'_, Peer>> {
        let traceparent = span.traceparent()?;
        let mut causes = self.0.lock();
        if causes.contains_key(peer) {
            return None;
        }
        causes.insert(peer.clone(), traceparent);
        Some(CauseGuard { causes: self, peer: peer.clone() })
    }

    /// Returns the `traceparent` of the operation that is waiting for `peer`.
    pub fn of(&self, peer: &Peer) -> Option<String> {
        self.0.lock().get(peer).cloned()
    }
}

impl<Peer: Hash + Eq> Drop for CauseGuard<'_, Peer> {
    fn drop(&mut self) {
        self.causes.0.lock().remove(&self.peer);
    }
}

/// The traced introductions that peers have asked for: each one's `traceparent`, and when it arrived.
#[derive(Debug, Default)]
pub(crate) struct Introductions(Mutex<HashMap<NodeId, (String, SystemTime)>>);

impl Introductions {
    pub(crate) fn note(&self, peer: NodeId, traceparent: &str) {
        if !span::is_parent(traceparent) {
            return;
        }
        let mut introductions = self.0.lock();
        introductions.retain(|_, (_, at)| is_recent(*at));
        if introductions.len() < MAX_INTRODUCTIONS {
            introductions.insert(peer, (traceparent.to_owned(), crate::clock::wall()));
        }
    }

    /// The span from a peer's traced introduction until its first connection, which is accepted now.
    pub(crate) fn accepted(&self, peer: &NodeId) -> Option<Span> {
        let (traceparent, at) = self.0.lock().remove(peer).filter(|(_, at)| is_recent(*at))?;
        Span::server("accept", &traceparent, at)
    }
}

fn is_recent(at: SystemTime) -> bool {
    crate::clock::wall().duration_since(at).is_ok_and(|age| age < INTRODUCTION_LIFETIME)
}
