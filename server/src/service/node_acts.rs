//! Audits node actions that modify state shared by the whole cluster.
//!
//! Because the audit log may be retained indefinitely, entries are rate limited per node and per
//! action. The server log still records every action.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use meetpoint_broker::Author;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::LeaseState;
use meetpoint_proto::{LeaseName, NodeId};
use parking_lot::Mutex;
use serde_json::Value;
use tracing::info;

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::store::clusters::ClusterId;
use crate::util::clock::UnixMs;

/// Entries of one node and action at once, and the interval between further ones.
const BURST: u32 = 100;
const INTERVAL: Duration = Duration::from_secs(60);
/// Budgets that are remembered. Beyond that, all begin anew.
const MAX_BUDGETS: usize = 4_096;
/// Decisions whose authors are remembered.
const MAX_RECENT_DECISIONS: usize = 16_384;

/// The nodes' budgets of audit entries.
#[derive(Default)]
pub(super) struct Budgets(Mutex<HashMap<(NodeId, Action), TokenBucket>>);

impl Budgets {
    /// The number of acts that were left out since the last entry; `None` if this one is left out too.
    fn pass(&self, node: NodeId, action: Action) -> Option<u64> {
        let mut all = self.0.lock();
        if all.len() >= MAX_BUDGETS {
            all.clear();
        }
        all.entry((node, action)).or_insert_with(|| TokenBucket::new(BURST, INTERVAL)).pass(Instant::now())
    }
}

/// The authors and values of the latest decisions, also of forgotten ones. Each transaction forgets a decision of its own, which is not audited.
#[derive(Default)]
pub(super) struct RecentDecisions {
    by_name: HashMap<(ClusterId, LeaseName), (Option<NodeId>, LeaseState)>,
    /// The oldest first.
    order: VecDeque<(ClusterId, LeaseName)>,
}

impl RecentDecisions {
    pub(super) fn is_by(&self, cluster: ClusterId, name: &LeaseName, node: Option<NodeId>) -> bool {
        self.by_name.get(&(cluster, name.clone())).is_some_and(|(author, _)| *author == node)
    }

    /// Remembers a new decision. Returns the value that its name had before.
    pub(super) fn insert(
        &mut self,
        cluster: ClusterId,
        name: LeaseName,
        node: Option<NodeId>,
        value: LeaseState,
    ) -> Option<LeaseState> {
        let former = self.by_name.insert((cluster, name.clone()), (node, value));
        if former.is_none() {
            self.order.push_back((cluster, name));
        }
        if self.order.len() > MAX_RECENT_DECISIONS
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_name.remove(&oldest);
        }
        former.map(|(_, value)| value)
    }
}

impl Service {
    /// Records a node's act without waiting for the commit: a full disk must not keep a node from deleting a log. `detail` is an object.
    pub(crate) fn note_act(&self, author: &Author, action: Action, target: String, mut detail: Value) {
        let Author { node, name, source } = author;
        info!(%node, %name, action = action.as_str(), subject = ?target, "node modified shared data");
        let Some(left_out) = self.act_budgets.pass(*node, action) else { return };
        detail["by"] = name.as_str().into();
        if left_out > 0 {
            detail["left_out"] = left_out.into();
        }
        let actor = Actor::node(*node, *source);
        self.store.post::<(), ServiceError, _>(move |tx| {
            Box::pin(async move { record(tx, UnixMs::now(), &actor, action, &target, detail).await })
        });
    }
}
