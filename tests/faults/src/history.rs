//! Histories of operations on registers, and a check whether they are linearizable. Pure.
//!
//! A history is linearizable if each operation can be given one moment between its request and its answer, such that all
//! answers are those of a single register which does one after the other. The search is that of Wing and Gong, as a sweep
//! over time: it keeps every state that the register may be in, together with the operations under way that have already
//! taken effect there. Equal ones are kept once. A read takes effect as soon as it can: that changes nothing for others.
//!
//! Each value is written once. So an unanswered write, which may have taken effect or not, matters only if its value was
//! seen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A register's value. No value is written twice.
pub type Value = u32;

/// An answer that is staler than this counts as wrong.
const MAX_AGE: Duration = Duration::from_secs(16);
/// The precision to which staleness is determined.
const PRECISION: Duration = Duration::from_millis(1);

/// An operation with its result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Put(Value),
    /// A deletion that found this value.
    Delete(Value),
    /// A read, or a deletion that found nothing.
    Read(Option<Value>),
    /// A write whose outcome is unknown.
    MaybePut(Value),
    /// A deletion whose outcome is unknown.
    MaybeDelete,
}

/// One operation on one register. Times since the history began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operation {
    pub asked: Duration,
    /// Meaningless if the operation's outcome is unknown.
    pub answered: Duration,
    pub action: Action,
}

/// The operation whose answer fits no linearization.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotLinearizable(pub Operation);

/// Operations under way that have taken effect, and what the register holds.
type State = (BTreeSet<usize>, Option<Value>);

/// All possible states, each with the least number of unanswered deletions that lead to it. Which deletions does not matter, and
/// a state that has used fewer can do all that the others can.
type States = BTreeMap<State, usize>;

/// Checks the operations on one register, which is empty at first.
///
/// # Errors
/// [`NotLinearizable`] names the first answer that fits no order.
pub fn check(operations: &[Operation]) -> Result<(), NotLinearizable> {
    explain(operations, Duration::ZERO)
}

/// Like [`check`], but the answer to a read may be stale by up to `age`.
fn explain(operations: &[Operation], age: Duration) -> Result<(), NotLinearizable> {
    let operations = settle(operations);
    let mut moments: Vec<(Duration, bool, usize)> = Vec::new();
    for (at, operation) in operations.iter().enumerate() {
        let age = if matches!(operation.action, Action::Read(_)) { age } else { Duration::ZERO };
        moments.push((operation.asked.saturating_sub(age), false, at));
        if operation.action != Action::MaybeDelete {
            moments.push((operation.answered, true, at));
        }
    }
    // A request at the same moment as an answer may have come before it.
    moments.sort_unstable();
    let (mut under_way, mut deletions) = (BTreeSet::new(), 0);
    let mut states = States::from([((BTreeSet::new(), None), 0)]);
    for (_, is_answer, at) in moments {
        if is_answer {
            states = answer(at, &operations, &under_way, deletions, states);
            under_way.remove(&at);
            if states.is_empty() {
                return Err(NotLinearizable(operations[at]));
            }
        } else if operations[at].action == Action::MaybeDelete {
            deletions += 1;
        } else {
            under_way.insert(at);
            let settle = |((done, held), used)| ((read(done, held, &operations, &[at]), held), used);
            states = states.into_iter().map(settle).collect();
        }
    }
    Ok(())
}

/// The greatest staleness of the answers to reads: zero if the history is linearizable.
///
/// # Errors
/// [`NotLinearizable`] if no age explains them.
pub fn age(operations: &[Operation]) -> Result<Duration, NotLinearizable> {
    if check(operations).is_ok() {
        return Ok(Duration::ZERO);
    }
    // From below, because the search takes the longer the more reads are under way at the same time.
    let (mut less, mut enough) = (Duration::ZERO, PRECISION);
    while let Err(unexplained) = explain(operations, enough) {
        if enough >= MAX_AGE {
            return Err(unexplained);
        }
        (less, enough) = (enough, enough * 2);
    }
    while enough - less > PRECISION {
        let middle = less + (enough - less) / 2;
        match explain(operations, middle) {
            Ok(()) => enough = middle,
            Err(_) => less = middle,
        }
    }
    Ok(enough)
}

/// An unanswered write whose value was seen had taken effect before the first answer that shows it. Others are left out: if
/// an order with them explains all answers, it does so without them.
fn settle(operations: &[Operation]) -> Vec<Operation> {
    let mut seen: BTreeMap<Value, Duration> = BTreeMap::new();
    for operation in operations {
        if let Action::Read(Some(value)) | Action::Delete(value) = operation.action {
            let first = seen.entry(value).or_insert(operation.answered);
            *first = operation.answered.min(*first);
        }
    }
    let settled = operations.iter().filter_map(|operation| {
        let Action::MaybePut(value) = operation.action else { return Some(*operation) };
        let answered = operation.asked.max(*seen.get(&value)?);
        Some(Operation { answered, action: Action::Put(value), ..*operation })
    });
    settled.collect()
}

/// The states after an operation was answered, which has taken effect in all of them.
fn answer(
    answered: usize,
    operations: &[Operation],
    under_way: &BTreeSet<usize>,
    deletions: usize,
    before: States,
) -> States {
    let (mut after, mut known) = (States::new(), States::new());
    let mut left: Vec<(State, usize)> = before.into_iter().collect();
    while let Some(((mut done, held), used)) = left.pop() {
        if !is_better(&mut known, (done.clone(), held), used) {
            continue;
        }
        if done.remove(&answered) {
            is_better(&mut after, (done, held), used);
            continue;
        }
        for at in under_way.difference(&done) {
            if let Some(held) = take_effect(held, operations[*at].action) {
                let done = done.iter().copied().chain([*at]).collect();
                left.push(((read(done, held, operations, under_way), held), used));
            }
        }
        if held.is_some() && used < deletions {
            left.push(((read(done, None, operations, under_way), None), used + 1));
        }
    }
    after
}

/// Adds the reads under way that see what the register holds.
fn read<'a>(
    mut done: BTreeSet<usize>,
    held: Option<Value>,
    operations: &[Operation],
    under_way: impl IntoIterator<Item = &'a usize>,
) -> BTreeSet<usize> {
    done.extend(under_way.into_iter().filter(|at| operations[**at].action == Action::Read(held)));
    done
}

/// Notes a state, unless it is known with as few deletions.
fn is_better(states: &mut States, state: State, used: usize) -> bool {
    let known = states.entry(state).or_insert(usize::MAX);
    let is_better = used < *known;
    *known = used.min(*known);
    is_better
}

/// The register's value after an operation, if its answer fits the value before.
fn take_effect(held: Option<Value>, action: Action) -> Option<Option<Value>> {
    match action {
        Action::Put(value) | Action::MaybePut(value) => Some(Some(value)),
        Action::Delete(found) => (held == Some(found)).then_some(None),
        Action::Read(found) => (held == found).then_some(held),
        Action::MaybeDelete => Some(None),
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_test_support::rng::SeededRng;

    use super::Action::{Delete, MaybeDelete, MaybePut, Put, Read};
    use super::*;

    fn operation((asked, answered, action): (u64, u64, Action)) -> Operation {
        Operation { asked: Duration::from_secs(asked), answered: Duration::from_secs(answered), action }
    }

    #[test]
    fn known_histories_get_the_expected_verdict() {
        let check = |what: &str, history: &[(u64, u64, Action)], unexplained: Option<usize>| {
            let history: Vec<Operation> = history.iter().copied().map(operation).collect();
            let expected = unexplained.map_or(Ok(()), |at| Err(NotLinearizable(history[at])));
            assert_eq!(check(&history), expected, "{what}");
        };
        check("nothing", &[], None);
        check("one after the other", &[(0, 1, Put(1)), (2, 3, Read(Some(1))), (4, 5, Delete(1))], None);
        check("an old value", &[(0, 1, Put(1)), (2, 3, Put(2)), (4, 5, Read(Some(1)))], Some(2));
        check("a lost write", &[(0, 1, Put(1)), (2, 3, Read(None))], Some(1));
        check("a value from nowhere", &[(0, 1, Put(1)), (2, 3, Read(Some(7)))], Some(1));
        check("a read during a write sees it", &[(0, 9, Put(1)), (1, 2, Read(Some(1)))], None);
        check("or does not", &[(0, 9, Put(1)), (1, 2, Read(None))], None);
        check("but all later ones do", &[(0, 9, Put(1)), (1, 2, Read(Some(1))), (3, 4, Read(None))], Some(2));
        check("two deletions of one value", &[(0, 1, Put(1)), (2, 5, Delete(1)), (3, 6, Delete(1))], Some(2));
        check("a maybe that was", &[(0, 0, MaybePut(1)), (5, 6, Read(Some(1))), (7, 8, Read(None))], Some(2));
        check(
            "a maybe that comes late",
            &[(0, 0, MaybePut(1)), (1, 2, Read(None)), (3, 4, Read(Some(1)))],
            None,
        );
        check("a maybe before it was asked", &[(0, 1, Read(Some(1))), (2, 2, MaybePut(1))], Some(0));
        let late = [(0, 1, Put(1)), (2, 2, MaybeDelete), (3, 4, Read(Some(1))), (5, 6, Read(None))];
        check("a deletion that comes late", &late, None);
        let twice = [&late[..], &[(7, 8, Put(2)), (9, 10, Read(None))]].concat();
        check("it comes only once", &twice, Some(5));
    }

    #[test]
    fn staleness_of_a_read_is_measured() {
        let age = |history: &[(u64, u64, Action)]| {
            age(&history.iter().copied().map(operation).collect::<Vec<_>>()).map(|age| age.as_millis())
        };
        assert_eq!(age(&[(0, 1, Put(1)), (2, 3, Read(Some(1)))]), Ok(0));
        // The second write may have taken effect as late as its answer came.
        assert_eq!(age(&[(0, 1, Put(1)), (2, 3, Put(2)), (5, 6, Read(Some(1)))]), Ok(2000));
        let lost = [(0, 1, Put(1)), (2, 3, Read(Some(7)))];
        assert_eq!(age(&lost), Err(NotLinearizable(operation(lost[1]))));
    }

    /// Tries all orders, and for each unanswered operation whether it was done.
    fn has_order(left: &[Operation], held: Option<Value>) -> bool {
        let is_maybe = |operation: &Operation| matches!(operation.action, MaybePut(_) | MaybeDelete);
        let must = || left.iter().filter(|operation| !is_maybe(operation));
        let Some(first_answer) = must().map(|operation| operation.answered).min() else { return true };
        (0..left.len()).any(|at| {
            let mut rest = left.to_vec();
            let next = rest.remove(at);
            next.asked <= first_answer
                && take_effect(held, next.action).is_some_and(|held| has_order(&rest, held))
        })
    }

    #[test]
    fn checker_agrees_with_exhaustive_search() {
        let (mut rng, mut refused) = (SeededRng::new(1), 0);
        for case in 0..5000 {
            let history: Vec<Operation> = (0..6)
                .map(|number| {
                    let asked = rng.below(12);
                    let seen = rng.below(6) as Value;
                    let action = match rng.below(8) {
                        0 | 1 => Put(number),
                        2 => MaybePut(number),
                        3 => MaybeDelete,
                        4 => Delete(seen),
                        5 => Read(None),
                        _ => Read(Some(seen)),
                    };
                    operation((asked, asked + rng.below(8), action))
                })
                .collect();
            let expected = has_order(&history, None);
            refused += usize::from(!expected);
            assert_eq!(check(&history).is_ok(), expected, "case {case}: {history:?}");
        }
        assert!((500..4500).contains(&refused), "{refused} of 5000 are refused");
    }
}
