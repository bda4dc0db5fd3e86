//! Lists and terminates allocations across all relays.
//!
//! In the API, allocations are called sessions. The high bits of a session ID identify the relay,
//! and the low bits identify the allocation on that relay. This keeps IDs and pagination cursors
//! valid across leader changes, and keeps IDs small on a standalone server.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::member::{Fault, MAX_FIGURE, Relay};
use super::messages::{Part, Request, Session};
use super::{Fleet, RelayName};
use crate::util::page::Page;

/// How long an operator's request waits for a relay.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Shown for a user that a seed has made up. No user has a space.
pub(super) const UNKNOWN_USER: &str = "unknown user";

/// A session with its relay.
pub(crate) struct Listed {
    pub(crate) id: u128,
    pub(crate) relay: RelayName,
    pub(crate) session: Session,
}

/// A relay that has not answered.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Missing {
    pub(crate) relay: RelayName,
    pub(crate) fault: Fault,
}

/// The numbers of a session's relay, and of the session there.
const fn halves(id: u128) -> (u64, u64) {
    ((id >> 64) as u64, id as u64)
}

impl RelayName {
    pub(crate) fn has_session(&self, id: u128) -> bool {
        self.number() == halves(id).0
    }
}

impl Fleet {
    pub(crate) fn has(&self, relay: &RelayName) -> bool {
        self.relay(relay.number()).is_some()
    }

    /// At most `limit` sessions behind `after`, and the relays whose sessions this page lacks. The relays are asked at the same time.
    pub(crate) async fn sessions(&self, after: Option<u128>, limit: u32) -> (Page<Listed>, Vec<Missing>) {
        let (first, behind) = after.map(halves).unzip();
        let mut parts = FuturesOrdered::new();
        for (number, relay) in self.0.relays.lock().range(first.unwrap_or(0)..) {
            parts.push_back(Arc::clone(relay).sessions(behind.filter(|_| first == Some(*number)), limit));
        }
        let mut items: Vec<Listed> = Vec::new();
        let mut missing = Vec::new();
        let mut has_more = false;
        while !has_more && let Some(part) = parts.next().await {
            match part {
                Ok(part) => {
                    items.extend(part.items);
                    has_more = part.has_more || items.len() > limit as usize;
                }
                Err(relay) => missing.push(relay),
            }
        }
        items.truncate(limit as usize);
        let next = items.last().filter(|_| has_more).map(|last| last.id.to_string());
        (Page { items, next }, missing)
    }

    pub(crate) async fn session(&self, id: u128) -> Result<Option<Listed>, Missing> {
        let (relay, number) = halves(id);
        let Some(relay) = self.relay(relay) else { return Ok(None) };
        let part = relay.sessions(number.checked_sub(1), 1).await?;
        Ok(part.items.into_iter().find(|listed| listed.id == id))
    }

    /// Ends a session, and returns whether it existed.
    pub(crate) async fn end_session(&self, listed: Listed) -> Result<bool, Missing> {
        let relay = self.relay(listed.relay.number());
        let relay = relay.ok_or(Missing { relay: listed.relay, fault: Fault::Silent })?;
        relay.ask_in_time(Request::End { number: listed.session.number }).await
    }
}

impl Relay {
    pub(super) async fn ask_in_time<T: DeserializeOwned>(&self, request: Request) -> Result<T, Missing> {
        let missing = |fault| Missing { relay: self.name.clone(), fault };
        let is_responsive = self.report.lock().is_responsive;
        if !is_responsive {
            return Err(missing(Fault::Silent));
        }
        timeout(ANSWER_TIMEOUT, self.ask(request)).await.unwrap_or(Err(Fault::Silent)).map_err(missing)
    }

    /// The sessions ascend behind `after` whatever the relay says, so that paging moves on.
    async fn sessions(self: Arc<Self>, after: Option<u64>, limit: u32) -> Result<Part<Listed>, Missing> {
        let part: Part<Session> = self.ask_in_time(Request::Sessions { after, limit }).await?;
        let base = u128::from(self.name.number()) << 64;
        let mut last = after;
        let mut items = Vec::new();
        for session in part.items {
            if Some(session.number) > last {
                last = Some(session.number);
                let id = base | u128::from(session.number);
                items.push(Listed { id, relay: self.name.clone(), session: self.checked(session) });
            }
        }
        Ok(Part { has_more: part.has_more && !items.is_empty(), items })
    }

    fn checked(&self, mut session: Session) -> Session {
        if let Some(users) = &self.users {
            session.user = String::from(users.verify(&session.user).unwrap_or(UNKNOWN_USER));
        }
        session.relayed.truncate(2);
        for figure in session.to_peer.iter_mut().chain(&mut session.to_client) {
            *figure = MAX_FIGURE.min(*figure);
        }
        session
    }
}
