//! The payloads of the messages, and the count of those that arrive wrongly. Pure.

use std::fmt;

/// The payload of a sender's message with this number.
pub(super) fn payload(sender: u64, number: u64) -> Vec<u8> {
    [sender.to_le_bytes(), number.to_le_bytes()].concat()
}

/// The messages that the member has taken.
#[derive(Debug)]
pub(super) struct Tally {
    senders: Vec<Series>,
    taken: u64,
    errors: Errors,
}

/// The messages of one sender.
#[derive(Debug, Clone)]
struct Series {
    is_taken: Vec<bool>,
    highest: usize,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Errors {
    lost: u64,
    twice: u64,
    /// Messages that came after a later one of their sender.
    out_of_order: u64,
}

impl Errors {
    pub(super) fn is_none(self) -> bool {
        self == Self::default()
    }
}

impl fmt::Display for Errors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} lost, {} twice, {} out of order", self.lost, self.twice, self.out_of_order)
    }
}

impl Tally {
    /// All messages are lost until they are added.
    pub(super) fn new(senders: u64, each: u64) -> Self {
        let series = Series { is_taken: vec![false; each as usize], highest: 0 };
        let errors = Errors { lost: senders * each, ..Errors::default() };
        Self { senders: vec![series; senders as usize], taken: 0, errors }
    }

    /// Counts a message. `None` if no sender has this payload.
    pub(super) fn add(&mut self, payload: &[u8]) -> Option<()> {
        let ([sender, number], []) = payload.as_chunks() else { return None };
        let [sender, number] = [sender, number].map(|bytes| u64::from_le_bytes(*bytes) as usize);
        let series = self.senders.get_mut(sender)?;
        if std::mem::replace(series.is_taken.get_mut(number)?, true) {
            self.errors.twice += 1;
        } else {
            self.errors.lost -= 1;
            self.errors.out_of_order += u64::from(number < series.highest);
        }
        series.highest = series.highest.max(number);
        self.taken += 1;
        Some(())
    }

    pub(super) const fn taken(&self) -> u64 {
        self.taken
    }

    pub(super) const fn errors(&self) -> Errors {
        self.errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_doubled_and_reordered_messages_are_counted() {
        let check = |messages: &[(u64, u64)], (lost, twice, out_of_order)| {
            let mut tally = Tally::new(2, 2);
            for (sender, number) in messages {
                tally.add(&payload(*sender, *number)).expect("a known message");
            }
            assert_eq!(tally.errors(), Errors { lost, twice, out_of_order }, "{messages:?}");
        };
        check(&[(0, 0), (1, 0), (1, 1), (0, 1)], (0, 0, 0));
        check(&[(0, 0), (1, 1), (0, 1)], (1, 0, 0));
        check(&[(0, 0), (0, 1), (0, 0), (1, 0), (1, 1)], (0, 1, 0));
        check(&[(0, 1), (0, 0), (1, 0), (1, 1)], (0, 0, 1));
    }
}
