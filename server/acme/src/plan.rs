//! Decides when the certificate of each name is ordered. Times are seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::CertificateStatus;
use crate::name::HostName;
use crate::order::{Issued, OrderError, OrderErrorKind, PendingOrder};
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
/// Let's Encrypt advises renewing certificates with a shorter lifetime after half of it.
const SHORT_LIFETIME_S: u64 = 10 * 24 * HOUR_S;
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
    /// The order that the next attempt resumes.
    #[serde(default)]
    pending: Option<PendingOrder>,
}

/// An attempt to obtain a certificate.
pub(crate) struct Attempt {
    pub(crate) name: HostName,
    /// Whether to validate on the other port, because the preferred one was unreachable.
    pub(crate) is_fallback: bool,
    pub(crate) pending: Option<PendingOrder>,
}

#[derive(Debug, Default)]
struct Entry {
    record: Record,
    not_before_s: u64,
    /// The time of renewal that the authority advises.
    advised_s: Option<u64>,
    next_query_s: u64,
    is_ordering: bool,
    /// The error of the last attempt, if that did not reach the preferred port. It is not stored,
    /// so the first order after a restart always uses the preferred port.
    unreachable: Option<String>,
}

pub(crate) struct Plan {
    directory: Option<String>,
    names: BTreeSet<HostName>,
    /// Also has names that are no longer wanted, until their certificates expire: they may come back.
    entries: BTreeMap<HostName, Entry>,
    is_querying: bool,
}

impl Entry {
    /// A certificate is renewed after two thirds of its lifetime, or after half of a short one. It
    /// is renewed sooner on the authority's advice, and immediately if the authority has changed.
    fn due_s(&self, directory: &str) -> u64 {
        let issued = self.record.issued.as_ref().filter(|issued| issued.directory == directory);
        let renewal_s = issued.map_or(0, |issued| {
            let lifetime_s = issued.not_after_s.saturating_sub(issued.not_before_s);
            issued.not_after_s - lifetime_s / if lifetime_s < SHORT_LIFETIME_S { 2 } else { 3 }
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
            entry.record.attempts.pending.take_if(|pending| pending.key.is_some());
        }
    }

    /// Records the order that an attempt has placed.
    pub(crate) fn placed(&mut self, name: &HostName, order: PendingOrder) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.record.attempts.pending = Some(order);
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

    /// Begins the next order that is due, unless `max_at_once` are running.
    pub(crate) fn start_next(&mut self, now_s: u64, max_at_once: usize) -> Option<Attempt> {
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
                let pending = attempts.pending.clone();
                return Some(Attempt { name, is_fallback: entry.unreachable.is_some(), pending });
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

    /// Schedules the next attempt. If the preferred port was unreachable, the other one is tried
    /// soon. Only then does the full delay apply, so a closed port never postpones the open one.
    pub(crate) fn failed(&mut self, now_s: u64, name: &HostName, error: OrderError) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let attempts = &mut entry.record.attempts;
        let OrderError { mut text, retry_after_s, kind } = error;

        let mut delay_s = RETRY_DELAYS_S[attempts.failures.min(RETRY_DELAYS_S.len() - 1)];
        if kind != OrderErrorKind::Interrupted {
            attempts.pending = None;
            match (entry.unreachable.take(), kind) {
                (None, OrderErrorKind::Unreachable) => {
                    entry.unreachable = Some(text.clone());
                    delay_s = RETRY_DELAYS_S[0];
                }
                (Some(preferred), OrderErrorKind::Unreachable) => {
                    text = format!("{preferred}. The other port also failed: {text}");
                }
                _ => {}
            }
        }

        if let Some(delay_s) = retry_after_s {
            let delay_s = delay_s.clamp(RETRY_DELAYS_S[0], WEEK_S);
            attempts.retry_s = now_s + delay_s;
            text = format!("{text}; the certificate authority requested a retry in {delay_s} s");
        } else {
            entry.not_before_s = now_s + delay_s;
        }

        attempts.error = Some(text);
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
mod tests;
