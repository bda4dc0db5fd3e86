//! Decides what is reported to the operator. Pure: it takes the time and a [`Survey`], and returns
//! [`Report`]s.
//!
//! The machine compares states and not events, so nothing that it misses leaves it wrong for long. Its [`Mark`]s say what has been told,
//! and are stored. How long a node has been absent is not stored: after a restart, a change of leader, a sleep or a jump of the clock,
//! each node gets the whole time to come back.
//!
//! Each report starts a pause for its kind. Conditions that arise meanwhile stay unmarked, and are reported
//! together after the pause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meetpoint_proto::ClusterName;

use super::survey::{Node, Refusal, Survey};
use super::tracked::Tracked;
use crate::addons::notify::config::{NotifyKind, NotifyRules};
use crate::addons::notify::store::Mark;
use crate::net::identity::overdue::OverdueCertificate;
use crate::store::pending::Candidate;
use crate::types::warning::Trouble;
use crate::util::clock::UnixMs;

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A longer time between two surveys means that the server has not been watching.
const MAX_SURVEY_GAP: Duration = Duration::from_secs(120);
/// The least time that nodes get to come back after the server was away: twice the longest backoff of their attempts to connect.
const MIN_RETURN_TIME: Duration = Duration::from_secs(60);
/// The longest pause of a kind, and the longest time that a node has to be present to count as back.
const MAX_SETTLE_TIME: Duration = Duration::from_secs(60);
/// The factor by which the pause of refusals grows, up to a day, while new ones come within an hour of its end. Anybody can cause them.
const FLOOD_FACTOR: u32 = 8;
/// A certificate that ends within this time is reported once more.
const LAST_DAYS: Duration = Duration::from_secs(3 * 24 * 3600);
/// A disk with less than this part of the limit is reported once more.
const NEARLY_FULL_DIVISOR: u64 = 10;
/// The marks of refusals, and as many of machines that wait. Further ones count as new after each pause.
const MAX_MARKS_OF_STRANGERS: usize = 8192;

/// The subject whose mark has the time since which notifications are on. Nodes that are older than that have not just joined.
const ENABLED: &str = "enabled";
/// The prefixes of subjects.
const NODE: &str = "node/";
const PENDING: &str = "pending/";
const REFUSAL: &str = "refusal/";
const CERTIFICATE: &str = "certificate/";
const DISK: &str = "disk/";
/// How long a mark outlives its condition. A condition that returns within that time is not reported again.
const RETENTION: [(&str, Duration); 4] =
    [(PENDING, DAY), (REFUSAL, DAY.saturating_mul(7)), (CERTIFICATE, DAY.saturating_mul(30)), (DISK, DAY)];
/// How often the time of a mark is renewed while its condition lasts.
const RENEW_INTERVAL: Duration = HOUR.saturating_mul(3);

/// The stages of a node: its join is dealt with; it is expected to be present; it has been reported as offline.
const KNOWN: i64 = 0;
const WATCHED: i64 = 1;
const OFFLINE: i64 = 2;

/// A condition to report to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Report {
    /// Nodes, each with the time since which it is absent.
    Offline(Vec<(Node, UnixMs)>),
    /// Nodes, each with the time since which it was absent.
    Online(Vec<(Node, UnixMs)>),
    Joined(Vec<Node>),
    Pending(Vec<(ClusterName, Candidate)>),
    Refused(Vec<Refusal>),
    Certificates(Vec<OverdueCertificate>),
    /// A trouble of the server with this name.
    Server(String, Trouble),
    Disk {
        free_bytes: u64,
    },
}

/// A time during which a node was present, or absent, without a break.
#[derive(Debug, Clone, Copy)]
struct Period {
    is_present: bool,
    /// `None` while a command has the node's key.
    last_seen: Option<UnixMs>,
    since: UnixMs,
}

/// The machine.
#[derive(Debug)]
pub(super) struct Watch {
    /// By subject.
    pub(super) marks: Tracked<String, Mark>,
    /// This server's name. Each of several servers has a disk of its own.
    server: String,
    /// By the node's subject.
    periods: BTreeMap<String, Period>,
    last_survey: Option<UnixMs>,
    /// The time of the first survey after the last gap.
    watching_since: Option<UnixMs>,
}

/// The nodes whose state differs from their marks.
#[derive(Default)]
struct Changes {
    joined: Vec<Node>,
    offline: Vec<(Node, UnixMs)>,
    online: Vec<(Node, UnixMs)>,
}

impl Watch {
    pub(super) fn new(server: String, marks: Vec<(String, Mark)>) -> Self {
        Self {
            marks: Tracked::new(marks),
            server,
            periods: BTreeMap::new(),
            last_survey: None,
            watching_since: None,
        }
    }

    /// Notes that notifications are on since this time, unless they have been before.
    pub(super) fn enable(&mut self, since: UnixMs) {
        if !self.marks.contains_key(ENABLED) {
            self.mark(ENABLED.to_owned(), 0, since);
        }
    }

    /// Compares a survey with the marks, and marks the returned conditions as reported.
    pub(super) fn handle(&mut self, now: UnixMs, rules: &NotifyRules, survey: Survey) -> Vec<Report> {
        let last = self.last_survey.replace(now);
        if !last.is_some_and(|last| is_within(now, last, MAX_SURVEY_GAP)) {
            self.periods.clear();
            self.watching_since = Some(now);
        }
        let settle_time = settle_time(rules);
        let changes = self.compare_nodes(now, rules, survey.nodes);
        let mut reports = self.report_nodes(now, settle_time, changes);
        reports.extend(self.report_pending(now, settle_time, survey.pending));
        reports.extend(self.report_refusals(now, settle_time, survey.refusals));
        reports.extend(self.report_certificates(now, survey.certificates));
        reports.extend(survey.free_bytes.and_then(|free| self.report_disk(now, rules, free)));
        for (server, trouble) in survey.troubles {
            let subject = match &trouble {
                Trouble::DiskHung => format!("{DISK}{server}/hung"),
                Trouble::Diverged { folder, .. } => format!("{DISK}{server}/{folder}"),
            };
            reports.extend(self.escalate(now, subject, 0).then_some(Report::Server(server, trouble)));
        }
        self.marks.retain(|subject, mark| {
            RETENTION.iter().all(|(prefix, time)| !subject.starts_with(prefix) || now < mark.at.plus(*time))
        });
        reports.retain(|report| rules.kinds.contains(&report.kind()));
        reports
    }

    /// Updates the periods, and the marks that change without a report.
    fn compare_nodes(&mut self, now: UnixMs, rules: &NotifyRules, nodes: Vec<Node>) -> Changes {
        let enabled = self.marks.get(ENABLED).map_or(now, |mark| mark.at);
        let before = std::mem::take(&mut self.periods);
        let mut changes = Changes::default();
        for node in nodes {
            let subject = subject_of(&node);
            let is_present = node.is_present && !node.is_command;
            let last_seen = (!node.is_command).then_some(node.last_seen);
            let same =
                before.get(&subject).filter(|old| (old.is_present, old.last_seen) == (is_present, last_seen));
            let since = same.map_or(now, |period| period.since);
            self.periods.insert(subject.clone(), Period { is_present, last_seen, since });
            let lasts = |time| now >= since.plus(time);
            let min_absence =
                if Some(since) == self.watching_since { MIN_RETURN_TIME } else { Duration::ZERO };
            let is_ignored = rules.ignored.iter().any(|pattern| pattern.matches(&node.name));
            match self.marks.get(&subject).map(|mark| (mark.stage, mark.at)) {
                None if node.first_seen >= enabled => changes.joined.push(node),
                Some((WATCHED | OFFLINE, _)) if is_ignored => self.mark(subject, KNOWN, now),
                None | Some((KNOWN, _)) if is_present && !is_ignored => self.mark(subject, WATCHED, now),
                Some((WATCHED, _)) if !is_present && lasts(rules.offline_after.max(min_absence)) => {
                    changes.offline.push((node, since));
                }
                Some((OFFLINE, left)) if is_present && lasts(settle_time(rules)) => {
                    changes.online.push((node, left));
                }
                _ => {}
            }
        }
        // A node that the operator has removed is not offline.
        self.marks.retain(|subject, _| !subject.starts_with(NODE) || self.periods.contains_key(subject));
        changes
    }

    fn report_nodes(&mut self, now: UnixMs, pause: Duration, changes: Changes) -> Vec<Report> {
        let Changes { joined, offline, online } = changes;
        let mut reports = Vec::new();
        if !joined.is_empty() && self.begin_pause(now, "pause/joined", pause) {
            for node in &joined {
                self.mark(subject_of(node), if node.is_command { KNOWN } else { WATCHED }, now);
            }
            reports.push(Report::Joined(joined));
        }
        if !offline.is_empty() && self.begin_pause(now, "pause/offline", pause) {
            offline.iter().for_each(|(node, since)| self.mark(subject_of(node), OFFLINE, *since));
            reports.push(Report::Offline(offline));
        }
        if !online.is_empty() && self.begin_pause(now, "pause/online", pause) {
            online.iter().for_each(|(node, _)| self.mark(subject_of(node), WATCHED, now));
            reports.push(Report::Online(online));
        }
        reports
    }

    /// Begins a pause, unless the last one still lasts. Returns whether it did.
    fn begin_pause(&mut self, now: UnixMs, subject: &str, pause: Duration) -> bool {
        let has_ended = self.marks.get(subject).is_none_or(|last| !is_within(now, last.at, pause));
        if has_ended {
            self.mark(subject.to_owned(), 0, now);
        }
        has_ended
    }

    fn report_pending(
        &mut self,
        now: UnixMs,
        pause: Duration,
        mut new: Vec<(ClusterName, Candidate)>,
    ) -> Option<Report> {
        let subject =
            |(cluster, candidate): &(ClusterName, Candidate)| format!("{PENDING}{cluster}/{}", candidate.id);
        new.retain(|waiting| !self.is_told(now, &subject(waiting), 0));
        if new.is_empty() || !self.begin_pause(now, "pause/pending", pause) {
            return None;
        }
        self.mark_strangers(now, PENDING, new.iter().map(subject));
        Some(Report::Pending(new))
    }

    /// A refusal is known by name and code, because a device that is set up again has a new key.
    fn report_refusals(
        &mut self,
        now: UnixMs,
        first_pause: Duration,
        mut new: Vec<Refusal>,
    ) -> Option<Report> {
        const PAUSE: &str = "pause/refused";
        let mut subjects = BTreeSet::new();
        new.retain(|Refusal { cluster, name, code, .. }| {
            let subject = format!("{REFUSAL}{cluster}/{}/{code}", name.as_str().to_ascii_lowercase());
            !self.is_told(now, &subject, 0) && subjects.insert(subject)
        });
        // The stage counts consecutive reports.
        let last = self.marks.get(PAUSE).copied().unwrap_or(Mark { stage: 0, at: UnixMs(i64::MIN) });
        let factor = FLOOD_FACTOR.saturating_pow(last.stage.try_into().unwrap_or(u32::MAX));
        let pause = first_pause.saturating_mul(factor).min(DAY);
        if new.is_empty() || is_within(now, last.at, pause) {
            return None;
        }
        let is_flood = is_within(now, last.at, pause + HOUR);
        self.mark(PAUSE.to_owned(), if is_flood { last.stage + 1 } else { 0 }, now);
        self.mark_strangers(now, REFUSAL, subjects.into_iter());
        Some(Report::Refused(new))
    }

    /// Marks subjects whose number is not in the operator's hands, as far as there is room under their prefix.
    fn mark_strangers(&mut self, now: UnixMs, prefix: &str, subjects: impl Iterator<Item = String>) {
        let marked = self.marks.keys().filter(|subject| subject.starts_with(prefix)).count();
        for subject in subjects.take(MAX_MARKS_OF_STRANGERS.saturating_sub(marked)) {
            self.mark(subject, 0, now);
        }
    }

    fn report_certificates(
        &mut self,
        now: UnixMs,
        mut certificates: Vec<OverdueCertificate>,
    ) -> Option<Report> {
        certificates.retain(|OverdueCertificate { name, not_after, .. }| {
            let stage =
                not_after.map_or(0, |end| i64::from(now.plus(LAST_DAYS) >= end) + i64::from(now >= end));
            self.escalate(now, format!("{CERTIFICATE}{name}/{}", not_after.map_or(0, |end| end.0)), stage)
        });
        (!certificates.is_empty()).then_some(Report::Certificates(certificates))
    }

    fn report_disk(&mut self, now: UnixMs, rules: &NotifyRules, free_bytes: u64) -> Option<Report> {
        let stage = i64::from(free_bytes < rules.disk_below_bytes / NEARLY_FULL_DIVISOR);
        let is_new = free_bytes < rules.disk_below_bytes
            && self.escalate(now, format!("{DISK}{}", self.server), stage);
        is_new.then_some(Report::Disk { free_bytes })
    }

    /// Marks a condition as reported at `stage`. Returns false if it was already reported at this stage or a
    /// later one.
    fn escalate(&mut self, now: UnixMs, subject: String, stage: i64) -> bool {
        let is_new = !self.is_told(now, &subject, stage);
        if is_new {
            self.mark(subject, stage, now);
        }
        is_new
    }

    /// Whether a condition that still holds was reported at this stage or a later one. Keeps its mark from
    /// expiring.
    fn is_told(&mut self, now: UnixMs, subject: &str, stage: i64) -> bool {
        let Some(mark) = self.marks.get(subject).copied() else { return false };
        if !is_within(now, mark.at, RENEW_INTERVAL) {
            self.mark(subject.to_owned(), mark.stage, now);
        }
        mark.stage >= stage
    }

    fn mark(&mut self, subject: String, stage: i64, at: UnixMs) {
        self.marks.insert(subject, Mark { stage, at });
    }
}

impl Report {
    const fn kind(&self) -> NotifyKind {
        match self {
            Self::Offline(_) => NotifyKind::Offline,
            Self::Online(_) => NotifyKind::Online,
            Self::Joined(_) => NotifyKind::Joined,
            Self::Pending(_) => NotifyKind::Pending,
            Self::Refused(_) => NotifyKind::Refused,
            Self::Certificates(_) => NotifyKind::Certificate,
            Self::Disk { .. } | Self::Server(..) => NotifyKind::Disk,
        }
    }
}

/// The pause of a kind, and the time that a node has to be present to count as back.
fn settle_time(rules: &NotifyRules) -> Duration {
    (rules.offline_after / 10).min(MAX_SETTLE_TIME)
}

fn subject_of(node: &Node) -> String {
    format!("{NODE}{}/{}", node.cluster, node.id)
}

/// Whether less than `time` has passed since `start`. False if the clock was set back to before it.
fn is_within(now: UnixMs, start: UnixMs, time: Duration) -> bool {
    (start..start.plus(time)).contains(&now)
}

#[cfg(test)]
mod tests;
