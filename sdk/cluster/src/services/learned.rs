//! What this member has learned of those that it calls, and the same in words.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint::NodeId;
use meetpoint_cluster_machine::{Assessment, History, Strategy};
use parking_lot::Mutex;

use super::Services;
use crate::clock::Clock;

/// The number of histories above which those of absent members are dropped. Each takes up to 4 KB.
const MAX_HISTORIES: usize = 4_096;

/// The histories by service and name of the member. They outlast a suspicion or a restart of that member.
#[derive(Debug, Default)]
pub(super) struct Histories(Mutex<HashMap<(String, String), Arc<History>>>);

impl Histories {
    pub(super) fn of(&self, service: &str, member: &str, clock: &Clock) -> Arc<History> {
        let new = || Arc::new(History::new(Instant::now(), Duration::from_millis(clock.unix_ms())));
        self.0.lock().entry((service.to_owned(), member.to_owned())).or_insert_with(new).clone()
    }

    pub(super) fn trim(&self) {
        let mut histories = self.0.lock();
        if histories.len() > MAX_HISTORIES {
            histories.retain(|_, history| Arc::strong_count(history) > 1);
        }
    }
}

impl Services {
    /// A sentence for each service that this member has called at that one: the learned weight, and its reasons.
    pub(crate) fn explain(&self, member: &NodeId) -> Vec<String> {
        let (now, is_used) = (Instant::now(), matches!(*self.strategy(), Strategy::Adaptive));
        let routers = self.routers.read();
        let assessed =
            routers.iter().filter_map(|(service, router)| Some((service, router.assess(now, member)?)));
        let mut lines: Vec<String> = assessed.map(|(service, it)| sentence(service, &it, is_used)).collect();
        lines.sort();
        lines
    }
}

fn sentence(service: &str, assessment: &Assessment, is_used: bool) -> String {
    let Assessment { weight, slowdown, excess_errors, latency, errors, load, is_from_earlier_days, .. } =
        *assessment;
    let mut reasons = Vec::new();
    if slowdown > 1.0 {
        reasons.push(format!("it is at least {slowdown:.1} times as slow as the best member"));
    }
    if excess_errors > 0.0 {
        reasons.push(format!(
            "its error rate is at least {:.0} percentage points higher than the best member's",
            excess_errors * 100.0
        ));
    }
    let mut text = if reasons.is_empty() {
        format!("service {service}: full routing weight")
    } else {
        format!("service {service}: routing weight {weight:.2} out of 1, because {}", reasons.join(", and "))
    };
    let when = if is_from_earlier_days { "At this time of day on previous days" } else { "Recently" };
    // Writing to a string does not fail.
    let _ = write!(text, ". {when}, {:.0}% of calls failed", errors * 100.0);
    if let Some(latency) = latency {
        let ms = latency.as_secs_f64() * 1e3;
        let _ = write!(
            text,
            ", and the response time was {ms:.1} ms with {load:.1} concurrent calls from other members"
        );
    }
    if !is_used {
        text.push_str(". This member's routing strategy ignores the weight");
    }
    text
}
