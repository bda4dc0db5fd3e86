//! Parses the output of a member, which `tests/messages/README.md` describes.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) name: String,
    /// The member list just before each broadcast. The first broadcast has the number 1.
    pub(super) sent: Vec<BTreeSet<String>>,
    /// The numbers of each sender's messages, in ascending order.
    pub(super) received: BTreeMap<String, Vec<usize>>,
    /// The number of missed messages for each recipient and reason.
    reports: BTreeMap<String, BTreeMap<String, usize>>,
    pub(super) is_removed: bool,
    pub(super) rejected_broadcasts: usize,
    /// The number of bulk messages that were accepted, once the flood has finished.
    pub(super) bulk_sent: Option<usize>,
    pub(super) bulk_received: usize,
}

impl History {
    /// Panics if a message was duplicated, reordered, or attributed to the wrong sender.
    pub(super) fn parse(name: &str, log: &str) -> Self {
        let mut history = Self { name: name.to_owned(), ..Self::default() };
        for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            history.apply(&line.split_whitespace().collect::<Vec<_>>());
        }
        history
    }

    pub(super) fn last_sent(&self) -> usize {
        self.sent.len()
    }

    pub(super) fn received_from(&self, sender: &str) -> &[usize] {
        self.received.get(sender).map_or(&[], Vec::as_slice)
    }

    pub(super) fn reports_about(&self, recipient: &str) -> BTreeMap<String, usize> {
        self.reports.get(recipient).cloned().unwrap_or_default()
    }

    fn apply(&mut self, words: &[&str]) {
        let name = &self.name;
        let parse = |word: &str| word.parse::<usize>().expect("a number");

        match *words {
            ["sent", number, ref members @ ..] => {
                assert_eq!(self.rejected_broadcasts, 0, "{name} sent a message after its removal");
                self.sent.push(members.iter().map(|&member| member.to_owned()).collect());
                assert_eq!(parse(number), self.sent.len(), "the log of {name} is incomplete");
            }
            ["received", sender, author, number] => {
                assert_eq!(sender, author, "{name} attributed a message to the wrong sender");
                let numbers = self.received.entry(sender.to_owned()).or_default();
                let previous = numbers.last().copied().unwrap_or(0);
                assert!(parse(number) > previous, "{name} received {number} from {sender} after {previous}");
                numbers.push(parse(number));
            }
            // The sender keeps trying after this warning, so it does not excuse a loss.
            ["missed" | "bulk-missed", .., "unreachable"] => {}
            ["missed", recipient, count, reason] => {
                let reasons = self.reports.entry(recipient.to_owned()).or_default();
                *reasons.entry(reason.to_owned()).or_default() += parse(count);
            }
            ["removed"] => self.is_removed = true,
            ["rejected"] => self.rejected_broadcasts += 1,
            ["bulk-sent", count] => self.bulk_sent = Some(parse(count)),
            ["bulk-received"] => self.bulk_received += 1,
            ["bulk-missed", count, reason] => panic!("{name} abandoned {count} bulk messages: {reason}"),
            // The SDK logs to the same file.
            _ => {}
        }
    }
}
