//! Decides when the certificate of each name is ordered. Times are seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::CertificateStatus;
use super::acme::Issued;
use crate::address::HostName;

/// The delays after failed orders; the last one is repeated. Let's Encrypt allows five failures an hour for a name.
const RETRY_DELAYS_S: [u64; 9] = [10, 60, 300, 900, 2_400, 3_600, 3_600, 7_200, 21_600];
/// Failures in a row after which a name needs its operator.
const REPEATED_FAILURES: usize = 3;
/// The least time between two attempts with a restart between them.
const RESTART_DELAY_S: u64 = 60;
/// The least time from a certificate's issue to its renewal, in case the clock is far ahead.
const MIN_RENEWAL_DELAY_S: u64 = 3_600;
/// Names that get their first certificate in one week. Let's Encrypt allows 50 for a domain.
const MAX_NEW_NAMES_PER_WEEK: usize = 40;
const WEEK_S: u64 = 7 * 24 * 3_600;

/// What is stored about a name.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) issued: Option<Issued>,
    first_issued_s: Option<u64>,
    tried_s: u64,
}

#[derive(Debug, Default)]
struct Entry {
    record: Record,
    not_before_s: u64,
    failures: usize,
    error: Option<String>,
    is_ordering: bool,
}

pub(super) struct Plan {
    directory: Option<String>,
    names: BTreeSet<HostName>,
    /// Also has names that are no longer wanted, until their certificates expire: they may come back.
    entries: BTreeMap<HostName, Entry>,
}

impl Entry {
    /// A certificate is renewed after two thirds of its lifetime, or at once if another authority is configured.
    fn due_s(&self, directory: &str) -> u64 {
        let issued = self.record.issued.as_ref().filter(|issued| issued.directory == directory);
        let renewal_s = issued.map_or(0, |issued| {
            issued.not_after_s - issued.not_after_s.saturating_sub(issued.not_before_s) / 3
        });
        renewal_s.max(self.not_before_s)
    }
}

impl Plan {
    pub(super) fn new(directory: Option<String>) -> Self {
        Self { directory, names: BTreeSet::new(), entries: BTreeMap::new() }
    }

    pub(super) fn restore(&mut self, now_s: u64, name: HostName, record: Record) {
        let not_before_s = record.tried_s.min(now_s) + RESTART_DELAY_S;
        self.entries.insert(name, Entry { record, not_before_s, ..Entry::default() });
    }

    /// Sets the wanted names. False if they are the same as before.
    pub(super) fn set_names(&mut self, names: BTreeSet<HostName>) -> bool {
        for name in &names {
            self.entries.entry(name.clone()).or_default();
        }
        std::mem::replace(&mut self.names, names) != self.names
    }

    pub(super) fn record(&self, name: &HostName) -> Option<&Record> {
        self.entries.get(name).map(|entry| &entry.record)
    }

    pub(super) fn status(&self, now_s: u64, name: &HostName) -> CertificateStatus {
        let entry = self.entries.get(name);
        let not_after_s =
            entry.and_then(|entry| entry.record.issued.as_ref()).map(|issued| issued.not_after_s);
        let error = match self.directory {
            Some(_) => entry.and_then(|entry| entry.error.clone()),
            None => Some("--acme-directory is off, and no given certificate covers this name".to_owned()),
        };
        let keeps_failing = entry.is_some_and(|entry| entry.failures >= REPEATED_FAILURES);
        CertificateStatus {
            is_ready: not_after_s.is_some_and(|end_s| now_s < end_s),
            not_after_s,
            error,
            keeps_failing,
        }
    }

    /// Whether a name waits for its first order, or that is under way.
    pub(super) fn is_first_order(&self, name: &HostName) -> bool {
        let is_new = |entry: &Entry| entry.record.issued.is_none() && entry.error.is_none();
        self.directory.is_some() && self.names.contains(name) && self.entries.get(name).is_some_and(is_new)
    }

    /// The wanted names without a running order, each with the time at which it is due.
    fn waiting(&self) -> impl Iterator<Item = (u64, &HostName)> {
        self.names.iter().filter_map(|name| {
            let entry = self.entries.get(name).filter(|entry| !entry.is_ordering)?;
            Some((entry.due_s(self.directory.as_deref()?), name))
        })
    }

    pub(super) fn next_due_s(&self, now_s: u64) -> Option<u64> {
        self.waiting().map(|(due_s, _)| due_s).filter(|due_s| *due_s > now_s).min()
    }

    /// Begins the next order that is due, unless `max_at_once` are running. Returns its name, and how often that has failed.
    pub(super) fn start_next(&mut self, now_s: u64, max_at_once: usize) -> Option<(HostName, usize)> {
        if self.entries.values().filter(|entry| entry.is_ordering).count() >= max_at_once {
            return None;
        }
        let is_new = |entry: &&Entry| {
            entry.record.first_issued_s.map_or(entry.is_ordering, |at_s| now_s < at_s + WEEK_S)
        };
        let is_week_full = self.entries.values().filter(is_new).count() >= MAX_NEW_NAMES_PER_WEEK;
        loop {
            let name = self.waiting().min().filter(|(due_s, _)| *due_s <= now_s)?.1.clone();
            let entry = self.entries.get_mut(&name)?;
            if entry.record.first_issued_s.is_some() || !is_week_full {
                (entry.is_ordering, entry.record.tried_s) = (true, now_s);
                return Some((name, entry.failures));
            }
            let error = format!(
                "{MAX_NEW_NAMES_PER_WEEK} new names have got one within a week; a wildcard certificate has no such limit"
            );
            self.failed(now_s, &name, error);
        }
    }

    pub(super) fn succeeded(&mut self, now_s: u64, name: &HostName, issued: Issued) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let lifetime_s = issued.not_after_s.saturating_sub(issued.not_before_s);
        let first_issued_s = entry.record.first_issued_s.or(Some(now_s));
        let record = Record { issued: Some(issued), first_issued_s, tried_s: now_s };
        *entry = Entry {
            record,
            not_before_s: now_s + MIN_RENEWAL_DELAY_S.min(lifetime_s / 2),
            ..Entry::default()
        };
    }

    pub(super) fn failed(&mut self, now_s: u64, name: &HostName, error: String) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        entry.not_before_s = now_s + RETRY_DELAYS_S[entry.failures.min(RETRY_DELAYS_S.len() - 1)];
        (entry.failures, entry.error, entry.is_ordering) = (entry.failures + 1, Some(error), false);
    }

    /// Forgets the names that are not wanted and have no valid certificate, and returns them.
    pub(super) fn take_expired(&mut self, now_s: u64) -> Vec<HostName> {
        let is_expired = |name: &HostName, entry: &mut Entry| {
            let end_s = entry.record.issued.as_ref().map_or(entry.not_before_s, |issued| issued.not_after_s);
            end_s <= now_s && !entry.is_ordering && !self.names.contains(name)
        };
        self.entries.extract_if(.., is_expired).map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_S: u64 = 24 * 3_600;
    const START_S: u64 = 1_000 * DAY_S;

    fn name(number: usize) -> HostName {
        format!("n{number:02}.test").parse().unwrap()
    }

    fn plan(names: usize) -> Plan {
        let mut plan = Plan::new(Some("ca".to_owned()));
        plan.set_names((0..names).map(name).collect());
        plan
    }

    /// Lets all due orders succeed with certificates of 90 days, and returns their number.
    fn issue(plan: &mut Plan, now_s: u64) -> usize {
        std::iter::from_fn(|| {
            let (name, _) = plan.start_next(now_s, 1)?;
            let (chain, key, directory) = (String::new(), None, "ca".to_owned());
            plan.succeeded(
                now_s,
                &name,
                Issued { chain, key, directory, not_before_s: now_s, not_after_s: now_s + 90 * DAY_S },
            );
            Some(())
        })
        .count()
    }

    #[test]
    fn certificate_is_renewed_after_two_thirds_while_its_name_is_published() {
        let mut plan = plan(2);
        assert_eq!(issue(&mut plan, START_S), 2);
        plan.set_names([name(0)].into());
        assert_eq!(plan.next_due_s(START_S), Some(START_S + 60 * DAY_S));
        assert_eq!(issue(&mut plan, START_S + 60 * DAY_S), 1);
        assert_eq!(plan.take_expired(START_S + 89 * DAY_S), []);
        assert_eq!(plan.take_expired(START_S + 90 * DAY_S), [name(1)]);
        plan.directory = Some("another".to_owned());
        assert!(plan.start_next(START_S + 61 * DAY_S, 1).is_some());
    }

    #[test]
    fn failing_name_is_tried_five_times_in_an_hour_and_not_sooner_after_a_restart() {
        let (mut plan, mut attempts) = (plan(1), 0);
        for now_s in START_S..START_S + 3_600 {
            if let Some((name, _)) = plan.start_next(now_s, 1) {
                plan.failed(now_s, &name, "no such host".to_owned());
                attempts += 1;
            }
        }
        assert_eq!(attempts, 5);
        assert!(plan.status(START_S, &name(0)).keeps_failing);
        plan.restore(START_S + 1, name(0), Record { tried_s: START_S, ..Record::default() });
        assert_eq!(plan.next_due_s(START_S + 1), Some(START_S + RESTART_DELAY_S));
    }

    #[test]
    fn new_names_are_limited_each_week() {
        let mut plan = plan(MAX_NEW_NAMES_PER_WEEK + 5);
        assert_eq!(issue(&mut plan, START_S), MAX_NEW_NAMES_PER_WEEK);
        assert!(plan.status(START_S, &name(MAX_NEW_NAMES_PER_WEEK)).error.unwrap().contains("within a week"));
        assert_eq!(issue(&mut plan, START_S + WEEK_S), 5);
    }
}
