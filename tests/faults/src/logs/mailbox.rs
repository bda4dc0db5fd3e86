//! Numbered messages that one node keeps for another. Each has to arrive once, and in order.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use meetpoint::Node;
use meetpoint_proto::logs::Keep;
use tokio::time::sleep;

use super::user_name;
use super::users::{Users, is_transient, repeat, value};
use meetpoint_test_support::harness::HarnessError;

/// The index of the node for which messages are kept.
pub(super) const RECEIVER: usize = 1;
const NAME: &str = "job";
/// Longer than any run, also with a wrong clock.
const KEEP_MS: u64 = 24 * 60 * 60 * 1_000;

#[derive(Debug, Default)]
pub(super) struct Mailbox {
    acknowledged: AtomicU64,
    taken: AtomicU64,
    /// Messages up to this number may come again, because a restore may have undone their removal.
    repeatable: AtomicU64,
}

impl Mailbox {
    pub(super) async fn send(&self, users: &Users, node: &Node) -> Result<(), HarnessError> {
        loop {
            sleep(users.interval).await;
            let _turn = users.gate.read().await;
            let number = self.acknowledged.load(SeqCst) + 1;
            keep(node, NAME, number).await?;
            self.acknowledged.store(number, SeqCst);
        }
    }

    pub(super) async fn take(&self, users: &Users, node: &Node) -> Result<(), HarnessError> {
        let mut kept = node.logs().kept(NAME);
        loop {
            match kept.next().await {
                Ok(entry) => {
                    self.count(value(&entry.payload)?)?;
                    kept.removal(entry.number).send();
                }
                Err(error) if is_transient(&error) => sleep(users.interval).await,
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn count(&self, number: u64) -> Result<(), HarnessError> {
        let due = self.taken.load(SeqCst) + 1;
        if number == due {
            self.taken.store(number, SeqCst);
        } else if number > self.repeatable.load(SeqCst) {
            return Err(HarnessError::Unexpected(format!("kept message {number} came where {due} was due")));
        }
        Ok(())
    }

    /// The number of messages, if all acknowledged ones have arrived.
    pub(super) fn all_taken(&self) -> Option<u64> {
        let taken = self.taken.load(SeqCst);
        (taken >= self.acknowledged.load(SeqCst)).then_some(taken)
    }

    pub(super) fn expect_restore(&self) {
        self.repeatable.store(self.taken.load(SeqCst), SeqCst);
    }
}

/// Has a message kept for the receiver.
pub(super) async fn keep(node: &Node, name: &str, number: u64) -> Result<(), HarnessError> {
    let logs = node.logs();
    let message = Keep {
        member: user_name(RECEIVER),
        name: name.to_owned(),
        payload: number.to_le_bytes().to_vec().into(),
        id: Some(number.to_string()),
        keep_ms: KEEP_MS,
        details: Bytes::new(),
    };
    repeat(|| logs.keep(message.clone())).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_excuses_a_repeat_but_no_gap() {
        let mailbox = Mailbox::default();
        assert_eq!([1, 1, 3, 2].map(|number| mailbox.count(number).is_ok()), [true, false, false, true]);
        mailbox.expect_restore();
        assert_eq!([2, 4, 3, 3].map(|number| mailbox.count(number).is_ok()), [true, false, true, false]);
    }
}
