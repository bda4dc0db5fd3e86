//! Decides when the certificate of each name is ordered. Times are seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::CertificateStatus;
use crate::name::HostName;
use crate::order::{Issued, OrderError};
use crate::renewal::Advice;

/// The delays after failed orders; the last one is repeated.
const RETRY_DELAYS_S: [u64; 9] = [10, 60, 300, 900, 2_400, 3_600, 3_600, 7_200, 21_600];
/// Failures in a row after which a name needs its operator.
const REPEATED_FAILURES: usize = 3;
/// The least time between two attempts with a restart between them.
const RESTART_DELAY_S: u64 = 60;
/// The least time from a certificate's issue to its renewal, in case the clock is far ahead.
const MIN_RENEWAL_DELAY_S: u64 = 3_600;
/// Names that get their first certificate in one week. Let's Encrypt allows 50 for a domain.
const MAX_NEW_NAMES_PER_WEEK: usize = 40;
/// Let's Encrypt allows five failures an hour for a name.
const MAX_ATTEMPTS_PER_HOUR: usize = 5;
/// The limits of the time between two queries for a certificate's renewal information.
const MIN_QUERY_DELAY_S: u64 = 60;
const MAX_QUERY_DELAY_S: u64 = 6 * HOUR_S;
const HOUR_S: u64 = 3_600;
const WEEK_S: u64 = 7 * 24 * HOUR_S;

/// What is stored about a name.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) issued: Option<Issued>,
    first_issued_s: Option<u64>,
    tried_s: u64,
    #[serde(default)]
    attempts: Attempts,
}

/// The orders at one authority since the last success.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Attempts {
    directory: Option<String>,
    /// When the latest ones began, the newest first.
    started_s: Vec<u64>,
    failures: usize,
    error: Option<String>,
    /// The end of the delay that the authority has asked for.
    retry_s: u64,
}

#[derive(Debug, Default)]
struct Entry {
    record: Record,
    not_before_s: u64,
    /// The time of renewal that the authority advises.
    advised_s: Option<u64>,
    next_query_s: u64,
    is_ordering: bool,
}

pub(crate) struct Plan {
    directory: Option<String>,
    names: BTreeSet<HostName>,
    /// Also has names that are no longer wanted, until their certificates expire: they may come back.
    entries: BTreeMap<HostName, Entry>,
    is_querying: bool,
}

impl Entry {
    /// A certificate is renewed after two thirds of its lifetime, sooner on the authority's advice, and at once if another authority is
    /// configured.
    fn due_s(&self, directory: &str) -> u64 {
        let issued = self.record.issued.as_ref().filter(|issued| issued.directory == directory);
        let renewal_s = issued.map_or(0, |issued| {
            issued.not_after_s - issued.not_after_s.saturating_sub(issued.not_before_s) / 3
        });
        renewal_s.min(self.advised_s.unwrap_or(u64::MAX)).max(self.allowed_s())
    }

    /// The earliest time of the next order.
    fn allowed_s(&self) -> u64 {
        let Attempts { started_s, retry_s, .. } = &self.record.attempts;
        let hour_end_s = started_s.get(MAX_ATTEMPTS_PER_HOUR - 1).map_or(0, |at_s| at_s + HOUR_S);
        self.not_before_s.max(*retry_s).max(hour_end_s)
    }
}

impl Plan {
    pub(crate) fn new(directory: Option<String>) -> Self {
        Self { directory, names: BTreeSet::new(), entries: BTreeMap::new(), is_querying: false }
    }

    pub(crate) fn restore(&mut self, now_s: u64, name: HostName, mut record: Record) {
        let attempts = &mut record.attempts;
        if attempts.directory != self.directory {
            *attempts = Attempts::default();
        }
        // The clock may have been set back.
        attempts.started_s.retain(|at_s| *at_s <= now_s + HOUR_S);
        attempts.retry_s = attempts.retry_s.min(now_s + WEEK_S);
        let not_before_s = record.tried_s.min(now_s) + RESTART_DELAY_S;
        self.entries.insert(name, Entry { record, not_before_s, ..Entry::default() });
    }

    /// Sets the wanted names. False if they are the same as before.
    pub(crate) fn set_names(&mut self, names: BTreeSet<HostName>) -> bool {
        for name in &names {
            self.entries.entry(name.clone()).or_default();
        }
        std::mem::replace(&mut self.names, names) != self.names
    }

    /// Discards a name's certificate if it has a separate key, so that a new one is ordered.
    pub(crate) fn require_fixed_key(&mut self, name: &HostName) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.record.issued.take_if(|issued| issued.key.is_some());
        }
    }

    pub(crate) fn record(&self, name: &HostName) -> Option<&Record> {
        self.entries.get(name).map(|entry| &entry.record)
    }

    /// A name's certificate, if that is from the configured authority.
    pub(crate) fn issued(&self, name: &HostName) -> Option<&Issued> {
        self.record(name)?.issued.as_ref().filter(|issued| Some(&issued.directory) == self.directory.as_ref())
    }

    /// Begins the next query for renewal information, unless one is running. Returns the name and its chain.
    pub(crate) fn start_query(&mut self, now_s: u64) -> Option<(HostName, String)> {
        if self.is_querying {
            return None;
        }
        let query = self.names.iter().find_map(|name| {
            let issued = self.issued(name)?;
            let is_due = (self.entries.get(name)?.next_query_s..issued.not_after_s).contains(&now_s);
            is_due.then(|| (name.clone(), issued.chain.clone()))
        });
        self.is_querying = query.is_some();
        query
    }

    /// Ends a query. Advice about a certificate that was replaced meanwhile is ignored.
    pub(crate) fn advised(&mut self, now_s: u64, name: &HostName, chain: &str, advice: Option<Advice>) {
        self.is_querying = false;
        let is_current = self.issued(name).is_some_and(|issued| issued.chain == chain);
        let Some(entry) = self.entries.get_mut(name).filter(|_| is_current) else { return };
        let delay_s = advice.as_ref().and_then(|advice| advice.retry_after_s).unwrap_or(MAX_QUERY_DELAY_S);
        entry.next_query_s = now_s + delay_s.clamp(MIN_QUERY_DELAY_S, MAX_QUERY_DELAY_S);
        entry.advised_s = advice.map(|advice| advice.renewal_s).or(entry.advised_s);
    }

    pub(crate) fn status(&self, now_s: u64, name: &HostName) -> CertificateStatus {
        let entry = self.entries.get(name);
        let not_after_s =
            entry.and_then(|entry| entry.record.issued.as_ref()).map(|issued| issued.not_after_s);
        let error = match self.directory {
            Some(_) => entry.and_then(|entry| entry.record.attempts.error.clone()),
            None => Some(
                "no configured certificate covers this name, and automatic certificates are \
                 disabled (--acme-directory is set to `off`)"
                    .to_owned(),
            ),
        };
        let keeps_failing = self.names.contains(name)
            && entry.is_some_and(|entry| entry.record.attempts.failures >= REPEATED_FAILURES);
        CertificateStatus {
            is_ready: not_after_s.is_some_and(|end_s| now_s < end_s),
            not_after_s,
            error,
            keeps_failing,
        }
    }

    /// Whether a name waits for its first order, or that is under way.
    pub(crate) fn is_first_order(&self, name: &HostName) -> bool {
        let is_new = |entry: &Entry| entry.record.issued.is_none() && entry.record.attempts.error.is_none();
        self.directory.is_some() && self.names.contains(name) && self.entries.get(name).is_some_and(is_new)
    }

    /// The wanted names without a running order, each with the time at which it is due.
    fn waiting(&self) -> impl Iterator<Item = (u64, &HostName)> {
        self.names.iter().filter_map(|name| {
            let entry = self.entries.get(name).filter(|entry| !entry.is_ordering)?;
            Some((entry.due_s(self.directory.as_deref()?), name))
        })
    }

    pub(crate) fn next_due_s(&self, now_s: u64) -> Option<u64> {
        self.waiting().map(|(due_s, _)| due_s).filter(|due_s| *due_s > now_s).min()
    }

    /// Begins the next order that is due, unless `max_at_once` are running. Returns its name, and how often that has failed.
    pub(crate) fn start_next(&mut self, now_s: u64, max_at_once: usize) -> Option<(HostName, usize)> {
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
                let attempts = &mut entry.record.attempts;
                attempts.directory.clone_from(&self.directory);
                attempts.started_s.insert(0, now_s);
                attempts.started_s.truncate(MAX_ATTEMPTS_PER_HOUR);
                return Some((name, attempts.failures));
            }
            let error = format!(
                "reached the limit of {MAX_NEW_NAMES_PER_WEEK} new host names per week for \
                 automatic certificates; use a wildcard certificate to avoid this limit"
            );
            self.failed(now_s, &name, error.into());
        }
    }

    pub(crate) fn succeeded(&mut self, now_s: u64, name: &HostName, issued: Issued) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let lifetime_s = issued.not_after_s.saturating_sub(issued.not_before_s);
        let first_issued_s = entry.record.first_issued_s.or(Some(now_s));
        let record = Record { issued: Some(issued), first_issued_s, tried_s: now_s, ..Record::default() };
        *entry = Entry {
            record,
            not_before_s: now_s + MIN_RENEWAL_DELAY_S.min(lifetime_s / 2),
            ..Entry::default()
        };
    }

    pub(crate) fn failed(&mut self, now_s: u64, name: &HostName, error: OrderError) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let attempts = &mut entry.record.attempts;
        if let Some(delay_s) = error.retry_after_s {
            let delay_s = delay_s.clamp(RETRY_DELAYS_S[0], WEEK_S);
            attempts.retry_s = now_s + delay_s;
            attempts.error =
                Some(format!("{}; the certificate authority requested a retry in {delay_s} s", error.text));
        } else {
            entry.not_before_s = now_s + RETRY_DELAYS_S[attempts.failures.min(RETRY_DELAYS_S.len() - 1)];
            attempts.error = Some(error.text);
        }
        attempts.failures += 1;
        entry.is_ordering = false;
    }

    /// Forgets the names that are not wanted and have no valid certificate, and returns them.
    pub(crate) fn take_expired(&mut self, now_s: u64) -> Vec<HostName> {
        let is_expired = |name: &HostName, entry: &mut Entry| {
            let end_s = entry.record.issued.as_ref().map_or(entry.allowed_s(), |issued| issued.not_after_s);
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
                plan.failed(now_s, &name, "no such host".to_owned().into());
                attempts += 1;
            }
        }
        assert_eq!(attempts, 5);
        assert!(plan.status(START_S, &name(0)).keeps_failing);
        plan.restore(START_S + 1, name(0), Record { tried_s: START_S, ..Record::default() });
        assert_eq!(plan.next_due_s(START_S + 1), Some(START_S + RESTART_DELAY_S));
    }

    fn restart(plan: &mut Plan, now_s: u64) {
        let stored = serde_json::to_string(plan.record(&name(0)).unwrap()).unwrap();
        plan.restore(now_s, name(0), serde_json::from_str(&stored).unwrap());
    }

    #[test]
    fn failures_count_across_restarts() {
        let mut plan = plan(1);
        let of_earlier_release = r#"{"issued":null,"first_issued_s":null,"tried_s":0}"#;
        plan.restore(START_S, name(0), serde_json::from_str(of_earlier_release).unwrap());
        let mut attempts = Vec::new();
        for now_s in (START_S..START_S + HOUR_S).step_by(60) {
            restart(&mut plan, now_s);
            if let Some((name, attempt)) = plan.start_next(now_s, 1) {
                plan.failed(now_s, &name, "no such host".to_owned().into());
                attempts.push(attempt);
            }
        }
        assert_eq!(attempts, [0, 1, 2, 3, 4]);
        assert!(plan.status(START_S, &name(0)).keeps_failing);
    }

    #[test]
    fn delay_of_the_authority_replaces_shorter_and_longer_ones() {
        let mut plan = plan(1);
        let mut now_s = START_S;
        for _ in RETRY_DELAYS_S {
            now_s += HOUR_S;
            plan.start_next(now_s, 1).unwrap();
            plan.failed(now_s, &name(0), OrderError { text: String::new(), retry_after_s: Some(HOUR_S) });
            assert_eq!(plan.next_due_s(now_s), Some(now_s + HOUR_S));
        }
        restart(&mut plan, now_s);
        assert_eq!(plan.next_due_s(now_s), Some(now_s + HOUR_S));
        plan.directory = Some("another".to_owned());
        restart(&mut plan, now_s);
        assert_eq!(plan.next_due_s(now_s), Some(now_s + RESTART_DELAY_S));
    }

    #[test]
    fn advice_about_the_current_certificate_brings_its_renewal_forward() {
        let mut plan = plan(1);
        issue(&mut plan, START_S);
        let advice = || Some(Advice { renewal_s: START_S + DAY_S, retry_after_s: Some(u64::MAX) });
        for (chain, days) in [("replaced", 60), ("", 1)] {
            assert!(plan.start_query(START_S).is_some());
            assert!(plan.start_query(START_S).is_none());
            plan.advised(START_S, &name(0), chain, advice());
            assert_eq!(plan.next_due_s(START_S), Some(START_S + days * DAY_S));
        }
        assert!(plan.start_query(START_S + MAX_QUERY_DELAY_S - 1).is_none());
        assert!(plan.start_query(START_S + MAX_QUERY_DELAY_S).is_some());
    }

    #[test]
    fn new_names_are_limited_each_week() {
        let mut plan = plan(MAX_NEW_NAMES_PER_WEEK + 5);
        assert_eq!(issue(&mut plan, START_S), MAX_NEW_NAMES_PER_WEEK);
        assert!(plan.status(START_S, &name(MAX_NEW_NAMES_PER_WEEK)).error.unwrap().contains("per week"));
        assert_eq!(issue(&mut plan, START_S + WEEK_S), 5);
    }
}
