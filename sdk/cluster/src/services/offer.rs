//! A service of this member.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_cluster_machine::{Hotspot, Hotspots};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{Semaphore, broadcast};
use tokio::time::timeout_at;

use super::{CallResponse, SERVICES, Services, message_name};
use crate::core::Core;
use crate::details::MetadataError;
use crate::event::Event;
use crate::messages::{Messenger, NameInUse, Received};

/// A service to be offered, and its limits.
#[derive(Debug)]
pub(crate) struct Offering {
    pub(crate) name: String,
    /// Calls at the same time. Further ones are refused.
    pub(crate) limit: usize,
    /// The calls per second above which a key is spread over more members.
    pub(crate) hot: u32,
}

/// The load of a service that a member offers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OfferedService {
    /// The service's name.
    pub name: String,
    /// Calls that the member is working on.
    pub in_flight: usize,
    /// Calls that it takes at the same time.
    pub limit: usize,
    /// Calls that it has answered so far.
    pub answered: u64,
    /// Calls that were refused because of overload.
    pub refused: u64,
    /// The time that all the answers have taken together.
    pub busy: Duration,
}

/// Runs the handler of one service, and counts its calls.
#[derive(Debug)]
pub(super) struct Dispatcher {
    name: String,
    limit: usize,
    permits: Arc<Semaphore>,
    answered: AtomicU64,
    refused: AtomicU64,
    busy_us: AtomicU64,
    /// Keys that became hot, and how often one was spread over more members.
    hot: AtomicU64,
    spread: AtomicU64,
    hotspots: Mutex<Hotspots>,
    events: broadcast::WeakSender<Event>,
    is_leaving: Arc<AtomicBool>,
}

/// Why a member does not offer a service.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OfferError {
    /// The name is empty, or has a comma.
    #[error("invalid service name: must not be empty or contain a comma")]
    Name,
    /// This member offers it already.
    #[error(transparent)]
    InUse(#[from] NameInUse),
    /// The names of all its services are too long.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

impl Services {
    /// The services that this member offers.
    pub(crate) fn offered(&self) -> Vec<OfferedService> {
        self.offered.lock().values().map(|dispatcher| dispatcher.snapshot()).collect()
    }

    /// Offers a service: has its calls handled as long as this member runs.
    pub(crate) async fn serve<F, Done, Reply, Error>(
        &self,
        core: &Core,
        offering: Offering,
        handler: F,
    ) -> Result<(), OfferError>
    where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = Result<Reply, Error>> + Send + 'static,
        Reply: Into<Bytes>,
        Error: Display,
    {
        let Offering { name, limit, hot } = offering;
        if name.is_empty() || name.contains(',') {
            return Err(OfferError::Name);
        }
        let mut calls = core.messenger.receive(&message_name(&name))?;
        let dispatcher = Arc::new(Dispatcher {
            name,
            limit,
            permits: Arc::new(Semaphore::new(limit)),
            answered: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            busy_us: AtomicU64::new(0),
            hot: AtomicU64::new(0),
            spread: AtomicU64::new(0),
            hotspots: Mutex::new(Hotspots::new(hot)),
            events: core.event_sender(),
            is_leaving: self.is_leaving.clone(),
        });
        if let Err(error) = self.announce(core, &dispatcher.name, Some(dispatcher.clone())).await {
            // The others never hear of it.
            let _ = self.announce(core, &dispatcher.name, None).await;
            return Err(error.into());
        }
        let (messenger, handler) = (core.messenger.clone(), Arc::new(handler));
        core.messenger.tasks().spawn("service dispatcher", async move {
            while let Some(call) = calls.next().await {
                dispatcher.take(&messenger, call, &handler);
            }
        });
        Ok(())
    }

    /// Announces or withdraws a service of this member.
    async fn announce(
        &self,
        core: &Core,
        service: &str,
        dispatcher: Option<Arc<Dispatcher>>,
    ) -> Result<(), MetadataError> {
        self.offer(core, service, dispatcher);
        // The core adds the services to the program's metadata.
        core.describe(|details| drop(details.metadata.remove(SERVICES))).await
    }
}

impl Dispatcher {
    /// Has a call handled, or refuses it.
    fn take<F, Done, Reply, Error>(
        self: &Arc<Self>,
        messenger: &Messenger,
        mut call: Received,
        handler: &Arc<F>,
    ) where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = Result<Reply, Error>> + Send + 'static,
        Reply: Into<Bytes>,
        Error: Display,
    {
        let reply = call.take_reply();
        let Ok(permit) = self.permits.clone().try_acquire_owned() else {
            self.refused.fetch_add(1, Relaxed);
            return reply.answer(CallResponse::Overloaded.write());
        };
        let members = call.key.as_ref().map_or(1, |key| self.members_for(key, call.shared_by));
        let (cancelled, deadline) = (reply.cancelled(), reply.deadline());
        let (dispatcher, handler, begun) = (self.clone(), handler.clone(), Instant::now());
        messenger.tasks().spawn_isolated("service handler", async move {
            let handled = reply.trace.clone().carry(|| handler(call));
            let handled = cancelled.run_until_cancelled(handled);
            let handled = match deadline {
                Some(deadline) => timeout_at(deadline.into(), handled).await.ok().flatten(),
                None => handled.await,
            };
            drop(permit);
            if let Some(handled) = handled {
                dispatcher.answered.fetch_add(1, Relaxed);
                let took = u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX);
                dispatcher.busy_us.fetch_add(took, Relaxed);
                match handled {
                    Ok(payload) => reply.answer(dispatcher.answer(members, payload.into())),
                    Err(error) => reply.fail(error),
                }
            }
        });
    }

    /// Encodes an answer, with this member's load and the number of members that should share the key.
    fn answer(&self, members: u8, payload: Bytes) -> Bytes {
        let load = u32::try_from(self.in_flight()).unwrap_or(u32::MAX);
        let members = if self.is_leaving.load(Relaxed) { 0 } else { members };
        CallResponse::Done { load, members, payload }.write()
    }

    /// How many members should share the calls with this key.
    fn members_for(&self, key: &Bytes, shared_by: u8) -> u8 {
        let hotspots = &mut self.hotspots.lock();
        let was_hot = hotspots.is_hot(key);
        let Some(hotspot) = hotspots.count(Instant::now(), key, shared_by) else { return 1 };
        let Hotspot { calls_per_second, members, is_news } = hotspot;
        if is_news {
            self.spread.fetch_add(1, Relaxed);
            self.hot.fetch_add(u64::from(!was_hot), Relaxed);
        }
        if is_news && let Some(events) = self.events.upgrade() {
            let (service, key) = (self.name.clone(), key.clone());
            // Nobody may be listening.
            let _ = events.send(Event::Hotspot { service, key, calls_per_second, members });
        }
        members
    }

    pub(super) fn hotspots(&self) -> (u64, u64) {
        (self.hot.load(Relaxed), self.spread.load(Relaxed))
    }

    /// Calls that have come so far.
    pub(super) fn calls(&self) -> u64 {
        self.answered.load(Relaxed) + self.refused.load(Relaxed) + self.in_flight() as u64
    }

    fn in_flight(&self) -> usize {
        self.limit.saturating_sub(self.permits.available_permits())
    }

    fn snapshot(&self) -> OfferedService {
        OfferedService {
            name: self.name.clone(),
            in_flight: self.in_flight(),
            limit: self.limit,
            answered: self.answered.load(Relaxed),
            refused: self.refused.load(Relaxed),
            busy: Duration::from_micros(self.busy_us.load(Relaxed)),
        }
    }
}
