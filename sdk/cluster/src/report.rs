//! Reports this member's view of the others and its own work to the server, for the operator.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use meetpoint::{MemberReport, MemberWork, ServiceWork};
use meetpoint_cluster_machine::{Membership, Standing};

use crate::core::Core;
use crate::health::Health;
use crate::services::{OfferedService, Services};
use crate::sessions::Keeper;

/// Interval between two samples of the members, so the server gets one report a second at most.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(1);
/// The smallest change of the link score that is reported. The score always fluctuates, so every member would otherwise keep
/// reporting.
const LINKS_STEP: u8 = 5;
/// Interval between two samples of this member's work, which changes all the time.
const WORK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until this member ends.
pub(crate) async fn report_to_server(
    core: Weak<Core>,
    services: Arc<Services>,
    keeper: Arc<Keeper>,
    health: Arc<Health>,
) {
    let mut reported = None;
    let mut work = Work::default();
    while let Some(core) = core.upgrade().filter(|core| !core.has_ended()) {
        let others = member_report(&core.machine());
        let seen =
            others.map(|others| MemberReport { work: work.sample(&services, &keeper, &health), ..others });
        if let Some(report) = seen.clone().filter(|_| seen != reported) {
            core.node.report_members(report).await;
            reported = seen;
        }
        drop(core);
        tokio::time::sleep(MEMBERS_INTERVAL).await;
    }
}

/// The work of this member, as it was seen last.
#[derive(Default)]
struct Work {
    seen: Option<(Instant, HashMap<String, OfferedService>)>,
    reported: Option<MemberWork>,
}

impl Work {
    /// Samples this member's work. `None` if there is nothing to report.
    fn sample(&mut self, services: &Services, keeper: &Keeper, health: &Health) -> Option<MemberWork> {
        let now = Instant::now();
        let since = self.seen.as_ref().map(|(at, _)| now.saturating_duration_since(*at));
        if since.is_some_and(|since| since < WORK_INTERVAL) {
            return self.reported.clone();
        }
        let offered = services.offered();
        let before = self.seen.take().map(|(_, services)| services).unwrap_or_default();
        let links = health.all();
        let scores: usize = links.iter().map(|link| usize::from(link.score)).sum();
        let links = scores.checked_div(links.len()).map(|score| score as u8);
        let reported_links = self.reported.as_ref().and_then(|reported| reported.links);
        let is_same =
            links.zip(reported_links).is_some_and(|(now, reported)| now.abs_diff(reported) < LINKS_STEP);
        let sessions = keeper.counters();
        let work = MemberWork {
            services: offered.iter().map(|now| work_since(before.get(&now.name), now, since)).collect(),
            sessions: sessions.owned as u64,
            moved: sessions.migrations,
            links: if is_same { reported_links } else { links },
        };
        let is_idle = work.services.is_empty() && work.sessions == 0 && work.links.is_none();
        self.seen = Some((now, offered.into_iter().map(|service| (service.name.clone(), service)).collect()));
        self.reported = (!is_idle).then_some(work);
        self.reported.clone()
    }
}

/// The work of a service between two samples.
fn work_since(before: Option<&OfferedService>, now: &OfferedService, since: Option<Duration>) -> ServiceWork {
    let (answered, busy) = before.map_or((0, Duration::ZERO), |before| (before.answered, before.busy));
    // A service that is offered anew counts from zero.
    let answers = now.answered.saturating_sub(answered);
    let small = |number: u128| u32::try_from(number).unwrap_or(u32::MAX);
    ServiceWork {
        name: now.name.clone(),
        in_flight: small(now.in_flight as u128),
        limit: small(now.limit as u128),
        per_second: since.map_or(0, |since| (answers as f64 / since.as_secs_f64()).round() as u32),
        took_us: small(now.busy.saturating_sub(busy).as_micros() / u128::from(answers.max(1))),
    }
}

/// This member's report on the others. `None` until it has joined, because members that a report omits count as alive.
fn member_report(machine: &Membership) -> Option<MemberReport> {
    if !machine.has_joined() {
        return None;
    }
    let (mut report, mut dead) = (MemberReport::default(), Vec::new());
    for member in machine.members() {
        match member.standing {
            Standing::Suspect => report.suspect.push(member.id),
            Standing::Dead if machine.is_parted(&member.id) => report.parted.push(member.id),
            Standing::Dead => dead.push((Reverse(member.since), member.id)),
            Standing::Alive | Standing::Left | Standing::Removed => {}
        }
    }
    // If the list is too long for a report the earlier deaths are left out.
    dead.sort_unstable();
    report.dead = dead.into_iter().map(|(_, node)| node).collect();
    Some(report)
}
