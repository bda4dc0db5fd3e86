//! Checks what the users of one log have observed against the entries that it has. Pure.
//!
//! Linearizability needs no search here, unlike for registers: the entries' numbers give each operation its place. The history is
//! linearizable if no operation was answered before one with an earlier place was asked.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use thiserror::Error;

/// An entry's content. Only appends with the same id have the same one.
pub(super) type Value = u64;

/// An entry as it was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) number: u64,
    pub(super) value: Value,
}

/// An operation with its result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// An append that was acknowledged.
    Appended(Entry),
    /// An append whose outcome is unknown. It may still take effect in a later round.
    MaybeAppended(Value),
    /// A read of the highest number, or a conflict that tells it.
    End(u64),
}

/// One operation. Times since the history began. An append that was refused is none: its value must not appear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Operation {
    pub(super) asked: Duration,
    pub(super) answered: Duration,
    pub(super) action: Action,
}

/// An entry that a reader of the group got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Job {
    /// When the reader asked for it.
    pub(super) asked: Duration,
    pub(super) entry: Entry,
}

/// What the users have observed since the last check.
#[derive(Debug, Clone, Default)]
pub(super) struct Observed {
    pub(super) operations: Vec<Operation>,
    /// The entries that each reader got.
    pub(super) followed: Vec<Vec<Entry>>,
    pub(super) jobs: Vec<Job>,
    /// The numbers of jobs, each with the time at which its acknowledgement was confirmed.
    pub(super) done: Vec<(u64, Duration)>,
}

/// A promise that the log has broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(super) enum Violation {
    #[error("{0:?} was acknowledged or read, and the log does not have it there")]
    Lost(Entry),
    #[error("{entry:?} is also the log's entry {first}")]
    Twice { entry: Entry, first: u64 },
    #[error("a reader got {entry:?} where number {expected} was due")]
    OutOfOrder { entry: Entry, expected: u64 },
    #[error("the log has {0:?}, whose append was refused")]
    Refused(Entry),
    #[error("{0:?} has seen more entries than the log has")]
    BeyondEnd(Operation),
    #[error("{first:?} was answered before {second:?} was asked, but took effect after it")]
    NotLinearizable { first: Operation, second: Operation },
    #[error("entry {0} has not reached a reader")]
    NotRead(u64),
    #[error("entry {0} has not reached the group")]
    NotGiven(u64),
    #[error("{0:?} was given out after its acknowledgement was confirmed")]
    GivenAgain(Job),
}

/// The log as far as it is checked. Each check costs only as much as is new, or read again.
#[derive(Debug, Default)]
pub(super) struct Checker {
    /// The values by number, from 1.
    values: Vec<Value>,
    numbers: HashMap<Value, u64>,
    /// The values that may appear.
    allowed: HashSet<Value>,
    /// When each job's acknowledgement was first confirmed.
    done: HashMap<u64, Duration>,
}

impl Checker {
    /// The highest number that is checked.
    pub(super) const fn last(&self) -> u64 {
        self.values.len() as u64
    }

    /// Checks a round, after which no append is open and all readers are at the end. `read` is the log from number `from` to its end,
    /// where `from` is at most one above [`Self::last`].
    pub(super) fn check(&mut self, from: u64, read: &[Entry], observed: &Observed) -> Result<(), Violation> {
        let first_new = self.last() + 1;
        self.allowed.extend(observed.operations.iter().filter_map(|operation| match operation.action {
            Action::Appended(Entry { value, .. }) | Action::MaybeAppended(value) => Some(value),
            Action::End(_) => None,
        }));
        self.extend(from, read)?;
        self.check_order(&observed.operations)?;
        for entries in &observed.followed {
            check_numbers(first_new, entries)?;
            entries.iter().try_for_each(|entry| self.check_has(*entry))?;
            let next = first_new + entries.len() as u64;
            if next <= self.last() {
                return Err(Violation::NotRead(next));
            }
        }
        self.check_group(first_new, observed)
    }

    fn extend(&mut self, from: u64, read: &[Entry]) -> Result<(), Violation> {
        check_numbers(from, read)?;
        for (number, value) in (from..).zip(self.values[from as usize - 1..].iter().copied()) {
            let known = Entry { number, value };
            if read.get((number - from) as usize) != Some(&known) {
                return Err(Violation::Lost(known));
            }
        }
        for entry in read.iter().copied().skip((self.last() + 1 - from) as usize) {
            if let Some(first) = self.numbers.insert(entry.value, entry.number) {
                return Err(Violation::Twice { entry, first });
            }
            if !self.allowed.remove(&entry.value) {
                return Err(Violation::Refused(entry));
            }
            self.values.push(entry.value);
        }
        Ok(())
    }

    fn check_has(&self, entry: Entry) -> Result<(), Violation> {
        if self.numbers.get(&entry.value) == Some(&entry.number) {
            Ok(())
        } else {
            Err(Violation::Lost(entry))
        }
    }

    fn check_order(&self, operations: &[Operation]) -> Result<(), Violation> {
        // The place of an append is before the reads that see its number.
        let mut placed = Vec::new();
        for operation in operations.iter().copied() {
            match operation.action {
                Action::Appended(entry) => {
                    self.check_has(entry)?;
                    placed.push(((entry.number, false), operation));
                }
                Action::MaybeAppended(value) => {
                    let open = Operation { answered: Duration::MAX, ..operation };
                    placed.extend(self.numbers.get(&value).map(|number| ((*number, false), open)));
                }
                Action::End(last) if last > self.last() => return Err(Violation::BeyondEnd(operation)),
                Action::End(last) => placed.push(((last, true), operation)),
            }
        }
        // Operations of one place may have any order, so they get that of their requests.
        placed.sort_unstable_by_key(|(place, operation)| (*place, operation.asked));
        let mut last_asked: Option<Operation> = None;
        for (_, operation) in placed {
            match last_asked {
                Some(second) if operation.answered < second.asked => {
                    return Err(Violation::NotLinearizable { first: operation, second });
                }
                Some(second) if second.asked >= operation.asked => {}
                _ => last_asked = Some(operation),
            }
        }
        Ok(())
    }

    fn check_group(&mut self, first_new: u64, observed: &Observed) -> Result<(), Violation> {
        for (number, at) in &observed.done {
            self.done.entry(*number).or_insert(*at);
        }
        for job in &observed.jobs {
            self.check_has(job.entry)?;
            if self.done.get(&job.entry.number).is_some_and(|at| *at < job.asked) {
                return Err(Violation::GivenAgain(*job));
            }
        }
        let given: HashSet<u64> = observed.jobs.iter().map(|job| job.entry.number).collect();
        let missing = (first_new..=self.last()).find(|number| !given.contains(number));
        missing.map_or(Ok(()), |number| Err(Violation::NotGiven(number)))
    }
}

fn check_numbers(from: u64, entries: &[Entry]) -> Result<(), Violation> {
    let wrong = (from..).zip(entries.iter().copied()).find(|(expected, entry)| entry.number != *expected);
    wrong.map_or(Ok(()), |(expected, entry)| Err(Violation::OutOfOrder { entry, expected }))
}

#[cfg(test)]
mod tests {
    use super::Action::{Appended, End, MaybeAppended};
    use super::*;

    const fn entry(number: u64, value: Value) -> Entry {
        Entry { number, value }
    }

    fn log(values: &[Value]) -> Vec<Entry> {
        (1..).zip(values).map(|(number, value)| entry(number, *value)).collect()
    }

    fn operation(asked: u64, answered: u64, action: Action) -> Operation {
        Operation { asked: Duration::from_secs(asked), answered: Duration::from_secs(answered), action }
    }

    /// These operations, with a reader and a group that got the whole log.
    fn observed(values: &[Value], operations: &[Operation]) -> Observed {
        let jobs =
            log(values).into_iter().map(|entry| Job { asked: Duration::from_secs(9), entry }).collect();
        Observed { operations: operations.to_vec(), followed: vec![log(values)], jobs, done: Vec::new() }
    }

    fn two_appends() -> [Operation; 2] {
        [operation(0, 1, Appended(entry(1, 10))), operation(2, 3, Appended(entry(2, 20)))]
    }

    #[test]
    fn lost_doubled_and_reordered_entries_are_found() {
        let check = |values: &[Value], operations: &[Operation], expected: Option<Violation>| {
            let verdict = Checker::default().check(1, &log(values), &observed(values, operations));
            assert_eq!(verdict.err(), expected, "{values:?} after {operations:?}");
        };
        let [a, b] = two_appends();
        check(&[10, 20], &[a, b], None);
        check(&[10], &[a, b], Some(Violation::Lost(entry(2, 20))));
        check(&[20, 10], &[a, b], Some(Violation::Lost(entry(1, 10))));
        check(&[10, 20, 20], &[a, b], Some(Violation::Twice { entry: entry(3, 20), first: 2 }));
        check(&[10, 20], &[a], Some(Violation::Refused(entry(2, 20))));
        let unordered = |first, second| Some(Violation::NotLinearizable { first, second });
        let late = operation(4, 5, a.action);
        check(&[10, 20], &[late, b], unordered(b, late));
        check(&[10, 20], &[operation(0, 5, a.action), b], None);
        let maybe = operation(2, 3, MaybeAppended(20));
        check(&[10], &[a, maybe], None);
        check(&[10, 20], &[a, maybe, operation(4, 5, End(1))], None);
        let (old, early) = (operation(4, 5, End(1)), operation(0, 1, End(2)));
        check(&[10, 20], &[a, b, old], unordered(b, old));
        check(&[10, 20], &[a, b, early], unordered(early, b));
        check(&[10], &[a, early], Some(Violation::BeyondEnd(early)));
    }

    #[test]
    fn readers_and_the_group_get_each_entry() {
        let check = |spoil: fn(&mut Observed), expected: Violation| {
            let mut observed = observed(&[10, 20], &two_appends());
            spoil(&mut observed);
            assert_eq!(Checker::default().check(1, &log(&[10, 20]), &observed), Err(expected));
        };
        check(|all| all.followed[0].reverse(), Violation::OutOfOrder { entry: entry(2, 20), expected: 1 });
        check(|all| all.followed[0] = log(&[20, 10]), Violation::Lost(entry(1, 20)));
        check(|all| all.followed[0].truncate(1), Violation::NotRead(2));
        check(|all| all.jobs.truncate(1), Violation::NotGiven(2));
        let again = Job { asked: Duration::from_secs(9), entry: entry(2, 20) };
        check(|all| all.done.push((2, Duration::from_secs(8))), Violation::GivenAgain(again));
    }

    #[test]
    fn an_entry_of_an_earlier_round_has_to_stay() {
        let mut checker = Checker::default();
        assert_eq!(checker.check(1, &log(&[10, 20]), &observed(&[10, 20], &two_appends())), Ok(()));
        assert_eq!(checker.check(2, &[entry(2, 20)], &Observed::default()), Ok(()));
        assert_eq!(checker.check(1, &log(&[10]), &Observed::default()), Err(Violation::Lost(entry(2, 20))));
    }
}
