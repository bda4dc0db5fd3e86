use std::collections::BTreeMap;

use meetpoint_proto::directory::{Heat, Held, Metadata, Rejected};

use super::*;

const POLICY: BatchPolicy = BatchPolicy {
    max_size: 3,
    interval: Duration::from_secs(1),
    retry_attempts: 2,
    retry_delay: Duration::from_secs(5),
};

/// The id of a batch, and its blocks.
type Sent = (String, Vec<String>);
/// The number of a flush, and what was lost.
type Flushed = (u32, Result<(), Loss>);

/// A queue with a clock of its own.
struct Rig {
    queue: Queue,
    now: Now,
}

impl Rig {
    fn new(policy: BatchPolicy) -> Self {
        let now = Now { at: crate::clock::now(), unix_ms: 1_790_000_000_000 };
        Self { queue: Queue::new(policy, 7), now }
    }

    fn say(&mut self, ids: &[&str]) {
        ids.iter().for_each(|id| self.handle(Input::Say(vec![held(id)])));
    }

    fn handle(&mut self, input: Input) {
        self.queue.handle(self.now, input);
    }

    /// Lets time pass, with the timeouts on the way.
    fn pass(&mut self, time: Duration) {
        let end = self.now.at + time;
        while let Some(due) = self.queue.poll_timeout().filter(|due| *due <= end) {
            self.now.at = self.now.at.max(due);
            self.queue.handle_timeout(self.now);
        }
        self.now.at = end;
    }

    /// The batches sent and the flushes finished since the last call.
    fn seen(&mut self) -> (Vec<Sent>, Vec<Flushed>) {
        let (mut sent, mut flushed) = (Vec::new(), Vec::new());
        while let Some(output) = self.queue.poll_output() {
            match output {
                Output::Send(batch) => {
                    let blocks = batch.updates.iter().map(|update| block_of(update).to_string()).collect();
                    sent.push((batch.batch_id.clone(), blocks));
                }
                Output::Flushed { flush, result } => flushed.push((flush, result)),
                Output::Note(_) => {}
            }
        }
        (sent, flushed)
    }

    fn sent(&mut self) -> Vec<String> {
        self.seen().0.into_iter().map(|(_, blocks)| blocks.concat()).collect()
    }
}

fn held(id: &str) -> Update {
    Update::Location { block_id: id.parse().unwrap(), data: Held { held: true } }
}

fn used(id: &str, amount: f64) -> Update {
    Update::Temperature { block_id: id.parse().unwrap(), data: Heat { amount } }
}

fn accepted() -> Input {
    Input::BatchOutcome(BatchOutcome::Accepted(Accepted::default()))
}

#[test]
fn a_batch_goes_when_it_is_full_old_or_awaited() {
    let mut rig = Rig::new(POLICY);
    rig.say(&["a", "b"]);
    assert!(rig.sent().is_empty());
    rig.say(&["c", "d"]);
    assert_eq!(rig.sent(), ["abc"], "full");
    rig.pass(POLICY.interval * 5);
    assert!(rig.sent().is_empty(), "one at a time");
    rig.say(&["e"]);
    rig.handle(accepted());
    assert_eq!(rig.sent(), ["de"], "old");
    rig.handle(accepted());
    rig.say(&["f"]);
    rig.pass(POLICY.interval / 2);
    assert!(rig.sent().is_empty());
    rig.pass(POLICY.interval / 2);
    assert_eq!(rig.sent(), ["f"], "old");
    rig.handle(accepted());
    rig.say(&["g"]);
    rig.handle(Input::Flush(1));
    assert_eq!(rig.seen().0[0].1, ["g"], "awaited");
    rig.handle(accepted());
    assert_eq!(rig.seen().1, [(1, Ok(()))]);
    rig.handle(Input::Flush(2));
    assert_eq!(rig.seen().1, [(2, Ok(()))], "nothing to wait for");
}

#[test]
fn a_batch_is_sent_again_under_its_id_and_in_its_order() {
    let mut rig = Rig::new(POLICY);
    rig.say(&["a", "b", "c", "d", "e", "f"]);
    let (first, _) = rig.seen();
    // A server that is away does not use up the attempts.
    for _ in 0..10 {
        rig.handle(Input::BatchOutcome(BatchOutcome::Away));
        assert!(rig.sent().is_empty());
        rig.pass(POLICY.retry_delay);
        assert_eq!(rig.seen().0, first);
    }
    for delays in [1, 2] {
        rig.handle(Input::BatchOutcome(BatchOutcome::Failed("overloaded".to_owned())));
        rig.pass(POLICY.retry_delay * delays - Duration::from_millis(1));
        assert!(rig.sent().is_empty());
        rig.pass(Duration::from_millis(1));
        assert_eq!(rig.seen().0, first);
    }
    rig.handle(Input::Flush(1));
    rig.handle(Input::BatchOutcome(BatchOutcome::Failed("overloaded".to_owned())));
    assert_eq!(rig.sent(), ["def"], "the first one is given up");
    rig.handle(accepted());
    assert_eq!(rig.seen().1, [(1, Err(Loss { updates: 3, reason: "overloaded".to_owned() }))]);
}

#[test]
fn flush_reports_updates_lost_since_the_last_flush() {
    let mut rig = Rig::new(POLICY);
    rig.say(&["a", "b", "c", "d"]);
    rig.handle(Input::Flush(1));
    let rejected = vec![Rejected { index: 1, reason: "no".to_owned() }];
    rig.handle(Input::BatchOutcome(BatchOutcome::Accepted(Accepted { rejected, ..Accepted::default() })));
    assert!(rig.seen().1.is_empty(), "there is another batch");
    rig.handle(Input::BatchOutcome(BatchOutcome::Refused("never".to_owned())));
    assert_eq!(rig.seen().1, [(1, Err(Loss { updates: 2, reason: "b: no".to_owned() }))]);
    rig.handle(Input::Flush(2));
    assert_eq!(rig.seen().1, [(2, Ok(()))]);
}

#[test]
fn uses_are_summed_and_related_updates_share_a_batch() {
    let mut rig = Rig::new(POLICY);
    for (id, amount) in [("a", 1.0), ("b", 1.0), ("a", 2.5), ("a", MAX_HEAT)] {
        rig.handle(Input::Say(vec![used(id, amount)]));
    }
    let updates = |rig: &mut Rig| {
        std::iter::from_fn(|| rig.queue.poll_output())
            .find_map(|output| if let Output::Send(batch) = output { Some(batch) } else { None })
            .map(|batch| batch.updates.clone())
    };
    assert_eq!(updates(&mut rig), Some(vec![used("a", 3.5), used("b", 1.0), used("a", MAX_HEAT)]));
    rig.handle(accepted());
    rig.say(&["c", "d"]);
    rig.handle(Input::Say(vec![held("e"), used("e", 1.0)]));
    assert_eq!(updates(&mut rig), Some(vec![held("c"), held("d")]));
}

/// Text that JSON has to escape, twice, takes most.
#[test]
fn a_request_stays_within_the_servers_limit() {
    let mut rig = Rig::new(BatchPolicy { max_size: MAX_UPDATES, ..POLICY });
    let fields = BTreeMap::from([("\"\\".to_owned(), "\"\\".repeat(1_000).into())]);
    let data = Box::new(Metadata { fields, ..Metadata::default() });
    for number in 0..200 {
        let block_id: BlockId = format!("\"{number}").parse().unwrap();
        rig.handle(Input::Say(vec![Update::Metadata { block_id, data: data.clone() }]));
    }
    let key = ed25519_dalek::SigningKey::from_bytes(&[7; 32]);
    for batch in &rig.queue.batches {
        let payload = serde_json::to_string(&**batch).unwrap();
        let signed = meetpoint_proto::directory::Signed::new(&key, rig.now.unix_ms, payload);
        let len = serde_json::to_string(&signed).unwrap().len();
        assert!((MAX_BATCH_LEN / 2..64 << 10).contains(&len), "{len}");
    }
    assert!(rig.queue.batches.len() > 10);
}

#[test]
fn the_notes_restore_the_queue_at_any_moment() {
    let mut rig = Rig::new(POLICY);
    let (mut notes, mut sent) = (Vec::new(), None);
    for step in 0..40 {
        match step % 5 {
            4 => rig.handle(accepted()),
            3 => rig.handle(Input::Say(vec![used("hot", 1.0)])),
            _ => rig.say(&[&format!("b{step}")]),
        }
        while let Some(output) = rig.queue.poll_output() {
            match output {
                Output::Note(note) => notes.push(note),
                Output::Send(batch) => sent = Some(batch),
                Output::Flushed { .. } => {}
            }
        }
        for notes in [notes.clone(), rig.queue.notes().collect()] {
            let mut again = Queue::new(POLICY, 8);
            notes.into_iter().for_each(|note| again.restore(rig.now.at, note));
            assert_eq!(again.batches, rig.queue.batches, "{step}");
            assert_eq!(again.open.updates, rig.queue.open.updates, "{step}");
            if rig.queue.sending == Sending::Sent {
                again.handle_timeout(rig.now);
                assert_eq!(again.poll_output(), sent.clone().map(Output::Send), "{step}: under the same id");
            }
        }
    }
}

#[test]
fn waiting_updates_are_bounded() {
    let mut rig = Rig::new(POLICY);
    for number in 0..MAX_WAITING {
        assert!(rig.queue.has_room(), "{number}");
        rig.say(&[&number.to_string()]);
    }
    assert!(!rig.queue.has_room());
    rig.handle(accepted());
    assert!(rig.queue.has_room());
}
