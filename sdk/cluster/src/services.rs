//! Services: calls that any of several members can answer, and their routing.
//!
//! A member that offers a service says so in its metadata, so everybody knows who does. The caller picks one of them; how is
//! decided in `meetpoint_cluster_machine` (`routing`). Each answer reports its member's load.
//!
//! * `offer`: a service of this member. `call`: calls. `learned`: what the calls have shown of each member.

mod call;
mod learned;
mod offer;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use meetpoint::NodeId;
use meetpoint_cluster_machine::{Capacity, History, Nearness, Router, Strategy, Target};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{broadcast, watch};
use tokio::time::{sleep, timeout};

use crate::access::SERVICE_PREFIX;
use crate::core::Core;
use crate::event::Event;
use crate::member::{Member, State};

pub use call::{Call, CallError};
use learned::Histories;
use offer::Dispatcher;
pub(crate) use offer::Offering;
pub use offer::{OfferError, OfferedService};

/// The metadata that names a member's services, with commas between them.
const SERVICES: &str = "services";
/// Services whose members are remembered.
const MAX_ROUTERS: usize = 1_024;
/// How long a key counts as shared by several members after the last answer that said so.
const SHARED_FOR: Duration = Duration::from_secs(10);
const MAX_HOTSPOTS: usize = 1_024;
/// Idle time after which a leaving member stops answering calls.
const CALM_PERIOD: Duration = Duration::from_millis(200);
/// Upper bound of the wait for that idle time.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between a change of the members and the new choice of routes, since members often come or change together.
const SETTLE_DELAY: Duration = Duration::from_millis(20);

/// The message by which a service is called.
fn message_name(service: &str) -> String {
    format!("{SERVICE_PREFIX}{service}")
}

/// Counts of this member's calls since it was started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceCounters {
    /// Calls that were sent to a member, again or for the first time.
    pub queries_routed: u64,
    /// Calls that had no answer in the end.
    pub routing_failures: u64,
    /// Calls sent to a member in the same rack or data center.
    pub locality_hits: u64,
    /// Calls sent elsewhere.
    pub cross_dc_queries: u64,
    /// Keys that had too many calls for this member alone.
    pub hotspots_detected: u64,
    /// Times that such a key was spread over more members.
    pub rebalance_operations: u64,
}

#[derive(Debug, Default)]
struct Counters {
    routed: AtomicU64,
    failed: AtomicU64,
    near: AtomicU64,
    far: AtomicU64,
}

/// The services of this member, and those that it calls.
#[derive(Debug, Default)]
pub(crate) struct Services {
    offered: Mutex<BTreeMap<String, Arc<Dispatcher>>>,
    /// Members that do not answer at the moment.
    silent: watch::Sender<BTreeSet<NodeId>>,
    /// Keys that several members share, and until when.
    hotspots: RwLock<HashMap<(String, Bytes), (u8, Instant)>>,
    /// For each key, the calls that went to other members since its owner got one.
    spilled: Mutex<HashMap<(String, Bytes), u8>>,
    routers: RwLock<HashMap<String, Arc<Router>>>,
    histories: Histories,
    strategy: RwLock<Arc<Strategy>>,
    /// This member is about to leave.
    is_leaving: Arc<AtomicBool>,
    counters: Counters,
}

impl Services {
    /// Adds a service of this member, or removes it. The others hear of it by the next [`Core::describe`].
    fn offer(&self, core: &Core, service: &str, dispatcher: Option<Arc<Dispatcher>>) {
        let mut offered = self.offered.lock();
        match dispatcher {
            Some(dispatcher) => drop(offered.insert(service.to_owned(), dispatcher)),
            None => drop(offered.remove(service)),
        }
        let names: Vec<&str> = offered.keys().map(String::as_str).collect();
        core.set_feature_metadata(SERVICES, (!names.is_empty()).then(|| names.join(",")));
    }

    /// Withdraws this member's services, and keeps answering until calls stop. Callers learn of the withdrawal by gossip or from
    /// an answer.
    pub(crate) async fn leave(&self, core: &Core) {
        let offered = std::mem::take(&mut *self.offered.lock());
        if offered.is_empty() {
            return;
        }
        self.is_leaving.store(true, Relaxed);
        core.set_feature_metadata(SERVICES, None);
        // This can't fail: the metadata gets shorter.
        let _ = core.describe(|details| drop(details.metadata.remove(SERVICES))).await;
        let calls = || offered.values().map(|dispatcher| dispatcher.calls()).sum::<u64>();
        let calm = async {
            let mut before = None;
            while before.replace(calls()) != Some(calls()) {
                sleep(CALM_PERIOD).await;
            }
        };
        // Further calls are refused, and their callers ask others.
        let _ = timeout(LEAVE_TIMEOUT, calm).await;
    }

    /// Waits until a member does not answer. It may be dead.
    async fn is_silent(&self, member: NodeId) {
        // The sender is part of this.
        let _ = self.silent.subscribe().wait_for(|silent| silent.contains(&member)).await;
    }

    /// The number of members that share the calls with this key.
    fn shared_by(&self, service: &str, key: &Bytes) -> u8 {
        let hotspots = self.hotspots.read();
        if hotspots.is_empty() {
            return 1;
        }
        let known = hotspots.get(&(service.to_owned(), key.clone()));
        known.filter(|(_, until)| Instant::now() < *until).map_or(1, |(members, _)| *members)
    }

    /// Returns how many calls with this key the next one stands for. The key's owner detects a hot
    /// key, so it must also count the calls that have spilled over to other members.
    fn weigh(&self, service: &str, key: &Bytes, is_for_owner: bool) -> u8 {
        let mut spilled = self.spilled.lock();
        if is_for_owner && spilled.is_empty() {
            return 1;
        }

        let entry = (service.to_owned(), key.clone());
        if is_for_owner {
            return spilled.remove(&entry).unwrap_or(0).saturating_add(1);
        }

        // A hot key is counted again within milliseconds, so this mostly forgets rare ones.
        if spilled.len() >= MAX_HOTSPOTS {
            spilled.clear();
        }
        let count = spilled.entry(entry).or_default();
        *count = count.saturating_add(1);
        1
    }

    /// Notes that a member wants the calls with this key shared by so many members.
    fn share(&self, service: &str, key: &Bytes, members: u8) {
        let mut hotspots = self.hotspots.write();
        let now = Instant::now();
        if hotspots.len() >= MAX_HOTSPOTS {
            hotspots.retain(|_, (_, until)| now < *until);
        }
        let hotspot = (service.to_owned(), key.clone());
        let known = hotspots.get(&hotspot).filter(|(_, until)| now < *until).map(|(members, _)| *members);
        if known.is_some() || hotspots.len() < MAX_HOTSPOTS {
            hotspots.insert(hotspot, (members.max(known.unwrap_or(1)), now + SHARED_FOR));
        }
    }

    fn strategy(&self) -> Arc<Strategy> {
        self.strategy.read().clone()
    }

    /// The members that offer a service, as they were when it was called first or members changed last.
    fn router(&self, core: &Core, service: &str) -> Arc<Router> {
        if let Some(router) = self.routers.read().get(service) {
            return router.clone();
        }
        let history = |member: &str| self.histories.of(service, member, &core.clock);
        let router = Arc::new(router(&core.members(), core.node.id(), service, None, history));
        let mut routers = self.routers.write();
        if routers.len() >= MAX_ROUTERS {
            routers.clear();
        }
        routers.entry(service.to_owned()).or_insert(router).clone()
    }

    /// Keeps the routers up to date with the members, until this member ends.
    pub(crate) async fn follow(self: Arc<Self>, core: Weak<Core>, mut events: broadcast::Receiver<Event>) {
        loop {
            match events.recv().await {
                Ok(Event::Partition { .. } | Event::Healed | Event::Quorum { .. }) => continue,
                Ok(_) | Err(broadcast::error::RecvError::Lagged(_)) => {}
                Err(broadcast::error::RecvError::Closed) => return,
            }
            sleep(SETTLE_DELAY).await;
            while events.try_recv().is_ok() {}
            let Some(core) = core.upgrade() else { return };
            self.refresh(&core);
        }
    }

    fn refresh(&self, core: &Core) {
        let (members, own) = (&core.members(), core.node.id());
        let is_silent = |member: &&Member| matches!(member.state, State::Suspect | State::Dead);
        let silent = members.iter().filter(is_silent).map(|member| member.id).collect();
        self.silent.send_if_modified(|known| std::mem::replace(known, silent) != *known);
        let known = self.routers.read().clone();
        for (service, before) in known {
            let history = |member: &str| self.histories.of(&service, member, &core.clock);
            let now = Arc::new(router(members, own, &service, Some(&before), history));
            self.routers.write().insert(service, now);
        }
        self.histories.trim();
    }
}

/// The living members that offer a service, with what is known of them from `before`.
fn router(
    members: &[Member],
    own: NodeId,
    service: &str,
    before: Option<&Router>,
    history: impl Fn(&str) -> Arc<History>,
) -> Router {
    let here = members.iter().find(|member| member.id == own);
    let offers = |member: &&Member| {
        let services = member.metadata.get(SERVICES).map(String::as_str).unwrap_or_default();
        matches!(member.state, State::Alive | State::Joining)
            && services.split(',').any(|name| name == service)
    };
    let target = |member: &Member| {
        let capacity = capacity(member, here);
        let known = before.and_then(|router| router.targets().iter().find(|known| known.id == member.id));
        if let Some(known) = known {
            known.set_capacity(capacity);
            return known.clone();
        }
        Arc::new(Target::new(
            Instant::now(),
            member.id,
            &member.name,
            capacity,
            before.is_none(),
            history(&member.name),
        ))
    };
    let seed = u64::from_le_bytes(std::array::from_fn(|at| own.as_bytes()[at]));
    Router::new(members.iter().filter(offers).map(target).collect(), seed)
}

fn capacity(member: &Member, here: Option<&Member>) -> Capacity {
    let is_same =
        |of: fn(&Member) -> &Option<String>| of(member).is_some() && here.map(of) == Some(of(member));
    let near = match (is_same(|member| &member.datacenter), is_same(|member| &member.rack)) {
        _ if here.is_some_and(|here| here.id == member.id) => Nearness::Rack,
        (true, true) => Nearness::Rack,
        (true, false) => Nearness::Datacenter,
        (false, _) => Nearness::Elsewhere,
    };
    let capacity = f64::from(member.capacity.unwrap_or(1).max(1));
    let used = member.capacity.and(member.processes).map_or(0.0, |processes| f64::from(processes) / capacity);
    Capacity { capacity, used, near }
}

/// An answer.
#[derive(Debug, PartialEq)]
enum CallResponse {
    Done {
        /// Calls that the member is working on.
        load: u32,
        /// The number of members that should share the call's key. 0: this member is leaving, and wants no further calls.
        members: u8,
        payload: Bytes,
    },
    Overloaded,
}

/// Length of what an answer has in front of the payload.
const HEAD_LEN: usize = 5;

impl CallResponse {
    fn write(self) -> Bytes {
        let Self::Done { load, members, payload } = self else { return Bytes::new() };
        let mut bytes = BytesMut::with_capacity(HEAD_LEN + payload.len());
        bytes.put_u32_le(load);
        bytes.put_u8(members);
        bytes.put(payload);
        bytes.freeze()
    }

    fn read(mut bytes: Bytes) -> Self {
        if bytes.len() < HEAD_LEN {
            return Self::Overloaded;
        }
        Self::Done { load: bytes.get_u32_le(), members: bytes.get_u8(), payload: bytes }
    }
}
