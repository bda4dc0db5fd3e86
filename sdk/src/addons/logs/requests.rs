//! A node's open requests about logs: which of them are sent when, what is repeated in a new session, and when each is given up. No IO.

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_proto::logs::frames::Encoder;
use meetpoint_proto::logs::{
    Change, IDLE_PING_INTERVAL, MAX_OPEN_CHANGES, MAX_PAGE_ENTRIES, Operation, PING_INTERVAL, Read, Refusal,
    Reply, Request, Response, Source, WRITER_LIFETIME,
};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use web_time::{Duration, Instant};

use super::error::LogError;

/// How long a request is repeated, unless it waits for entries or reports on some.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval of pings while only readers wait, after which they notice a server that is gone.
const READER_PING_INTERVAL: Duration = Duration::from_secs(2);
/// A session sends requests until it has this many bytes of payloads, and then looks again.
const SEND_BYTES: usize = 256 << 10;

pub(super) type RequestResult = Result<Reply, LogError>;

/// A moment by both clocks. The monotonic one stands still while the machine sleeps.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    pub(super) instant: Instant,
    pub(super) unix_ms: u64,
}

struct Open {
    ask: Operation,
    answer: oneshot::Sender<RequestResult>,
    /// `None` if the request is never given up.
    began: Option<Now>,
    /// The number of times that the request was sent and may have taken effect.
    unanswered: u32,
    _room: Option<OwnedSemaphorePermit>,
}

impl Open {
    fn is_late(&self, now: Now) -> bool {
        let slept =
            |began: Now| now.unix_ms.saturating_sub(began.unix_ms) > WRITER_LIFETIME.as_secs() * 1_000 / 2;
        self.began.is_some_and(|began| began.instant + REQUEST_TIMEOUT <= now.instant || slept(began))
    }

    /// Whether the node should not leave before the answer.
    fn is_write(&self) -> bool {
        matches!(self.ask, Operation::Change { .. } | Operation::Settle { .. })
    }

    /// Whether the server has to remember the request's outcome.
    fn is_remembered(&self) -> bool {
        self.began.is_some() && matches!(self.ask, Operation::Change { .. })
    }

    fn is_uncertain(&self) -> bool {
        self.unanswered > 0 && matches!(self.ask, Operation::Change { .. })
    }
}

/// A reader of a group.
struct Joined {
    log: String,
    group: String,
    /// The entries whose settlement the server has not confirmed.
    holding: BTreeSet<u64>,
    /// Why a later session could not join again.
    refusal: Option<Refusal>,
    /// The reader leaves the group as soon as its settlements are confirmed.
    is_leaving: bool,
}

/// The open requests and the readers of groups, by id.
pub(super) struct Requests {
    writer: u64,
    last_id: u64,
    open: BTreeMap<u64, Open>,
    readers: BTreeMap<u64, Joined>,
    /// The highest id that the present session has sent. `None` before its first request.
    sent: Option<u64>,
    /// The requests and readers whose end the present session has to tell.
    cancelled: Vec<u64>,
    /// The latest reason why requests have no answer.
    trouble: Option<String>,
    has_ended: bool,
}

impl Requests {
    pub(super) fn new(writer: u64) -> Self {
        let (open, readers) = Default::default();
        Self {
            writer,
            last_id: 0,
            open,
            readers,
            sent: None,
            cancelled: Vec::new(),
            trouble: None,
            has_ended: false,
        }
    }

    /// Adds a request. If the node has ended, the receiver fails.
    pub(super) fn add(
        &mut self,
        now: Now,
        ask: Operation,
        room: Option<OwnedSemaphorePermit>,
    ) -> (u64, oneshot::Receiver<RequestResult>) {
        let (answer, answered) = oneshot::channel();
        let is_endless = matches!(
            ask,
            Operation::Read(Read { waits: true, .. })
                | Operation::Take { .. }
                | Operation::Settle { .. }
                | Operation::Change { change: Change::Taken { .. }, .. }
        );
        self.last_id += 1;
        if !self.has_ended {
            let began = (!is_endless).then_some(now);
            self.open.insert(self.last_id, Open { ask, answer, began, unanswered: 0, _room: room });
        }
        (self.last_id, answered)
    }

    /// Adds the removal of a kept message, to the previous one if that is not sent yet.
    pub(super) fn add_taken(&mut self, now: Now, name: &str, created_ms: u64, number: u64) {
        if let Some(mut last) = self.open.last_entry().filter(|last| Some(*last.key()) > self.sent)
            && let Operation::Change { change: Change::Taken { name: of, created_ms: at, numbers }, .. } =
                &mut last.get_mut().ask
            && (of.as_str(), *at) == (name, created_ms)
            && numbers.len() < MAX_PAGE_ENTRIES
        {
            return numbers.push(number);
        }
        let change = Change::Taken { name: name.to_owned(), created_ms, numbers: vec![number] };
        self.add(now, Operation::Change { change, oldest_open: 0 }, None);
    }

    /// The mailbox's time of creation and the number of the last message of this name whose removal is not confirmed yet.
    pub(super) fn last_taken(&self, name: &str) -> Option<(u64, u64)> {
        self.open.values().rev().find_map(|open| match &open.ask {
            Operation::Change { change: Change::Taken { name: of, created_ms, numbers }, .. }
                if of == name =>
            {
                Some((*created_ms, *numbers.last()?))
            }
            _ => None,
        })
    }

    /// Ends a request or a reader. A change that may have arrived is not repeated.
    pub(super) fn cancel(&mut self, id: u64) {
        if let Some(reader) = self.readers.get_mut(&id) {
            reader.is_leaving = true;
        } else if self.open.remove(&id).is_some_and(|open| !open.is_write()) && Some(id) <= self.sent {
            self.cancelled.push(id);
        }
    }

    /// Has all readers leave their groups.
    pub(super) fn leave_groups(&mut self) {
        self.readers.values_mut().for_each(|reader| reader.is_leaving = true);
    }

    /// Fails all requests, also later ones.
    pub(super) fn end(&mut self) {
        (self.open, self.readers, self.has_ended) = (BTreeMap::new(), BTreeMap::new(), true);
    }

    pub(super) fn needs_session(&self) -> bool {
        !self.open.is_empty() || self.readers.values().any(|reader| !reader.is_leaving)
    }

    /// Whether this node has no writes left for the server.
    pub(super) fn is_flushed(&self) -> bool {
        (self.readers.is_empty() || self.sent.is_none()) && !self.open.values().any(Open::is_write)
    }

    /// The interval of pings, which is also the longest pause between two attempts to connect.
    pub(super) fn ping_interval(&self) -> Duration {
        let of = |open: &Open| match open.ask {
            Operation::Read(Read { waits: true, source: Source::Mailbox(_), .. }) => IDLE_PING_INTERVAL,
            Operation::Read(Read { waits: true, .. }) => READER_PING_INTERVAL,
            _ => PING_INTERVAL,
        };
        let of_groups = if self.readers.is_empty() { IDLE_PING_INTERVAL } else { PING_INTERVAL };
        self.open.values().map(of).fold(of_groups, Duration::min)
    }

    /// The session has ended, or could not begin. The next one repeats all open requests in their order.
    pub(super) fn session_ended(&mut self, reason: String) {
        (self.sent, self.trouble) = (None, Some(reason));
        self.cancelled.clear();
    }

    /// Gives up the requests that are late.
    pub(super) fn handle_timeout(&mut self, now: Now) {
        let trouble = self.trouble.clone().unwrap_or_else(|| "the server is not responding".to_owned());
        self.give_up(|open| open.is_late(now), &trouble, &LogError::Unavailable(trouble.clone()));
    }

    /// Fails the requests that a server without logs would never answer.
    pub(super) fn unsupported(&mut self) {
        let is_mailbox =
            |open: &Open| matches!(open.ask, Operation::Read(Read { source: Source::Mailbox(_), .. }));
        self.give_up(
            |open| open.began.is_some() && !is_mailbox(open),
            "the new leader does not support logs",
            &LogError::Unsupported,
        );
    }

    fn give_up(&mut self, is_over: impl Fn(&Open) -> bool, trouble: &str, if_certain: &LogError) {
        for (id, open) in self.open.extract_if(.., |_, open| is_over(open)) {
            if !open.is_write() && Some(id) <= self.sent {
                self.cancelled.push(id);
            }
            let error =
                if open.is_uncertain() { LogError::Unknown(trouble.to_owned()) } else { if_certain.clone() };
            // The caller may have stopped waiting.
            let _ = open.answer.send(Err(error));
        }
    }

    /// Writes the next requests of the present session, in the order in which they were added.
    pub(super) fn poll_requests(&mut self, out: &mut Encoder) {
        self.drop_left_readers();
        if self.sent.is_none() {
            out.push(&Request { id: 0, ask: Operation::Hello { writer: self.writer } });
            for (&id, Joined { log, group, holding, .. }) in &self.readers {
                let (log, group, holding) = (log.clone(), group.clone(), holding.iter().copied().collect());
                out.push(&Request { id, ask: Operation::Join { log, group, settings: None, holding } });
            }
        }
        let (sent, mut bytes) = (self.sent.get_or_insert(0), 0);
        let oldest = self.open.iter().find(|(_, open)| open.is_remembered()).map_or(0, |(id, _)| *id);
        let mut remembered = self.open.range(..=*sent).filter(|(_, open)| open.is_remembered()).count();
        for (&id, open) in self.open.range_mut(*sent + 1..) {
            remembered += usize::from(open.is_remembered());
            if remembered > MAX_OPEN_CHANGES {
                break;
            }
            if let Operation::Change { change, oldest_open } = &mut open.ask {
                (*oldest_open, bytes) = (oldest, bytes + change.payload_len().unwrap_or(0));
            }
            // A pair is encoded like a `Request`, and needs no copy.
            out.push(&(id, &open.ask));
            (*sent, open.unanswered) = (id, open.unanswered + 1);
            if bytes >= SEND_BYTES {
                break;
            }
        }
        self.cancelled.drain(..).for_each(|id| out.push(&Request { id: 0, ask: Operation::Cancel { id } }));
    }

    fn drop_left_readers(&mut self) {
        let settles = |id: u64| {
            self.open
                .values()
                .any(|open| matches!(open.ask, Operation::Settle { reader, .. } if reader == id))
        };
        let left: Vec<u64> = self
            .readers
            .extract_if(.., |id, reader| reader.is_leaving && !settles(*id))
            .map(|(id, _)| id)
            .collect();
        for id in left {
            let takes = self
                .open
                .extract_if(.., |_, open| matches!(open.ask, Operation::Take { reader, .. } if reader == id));
            self.cancelled.extend(takes.map(|(take, _)| take).chain([id]));
        }
    }

    /// Passes an answer to its caller. True if there may be something new to send.
    pub(super) fn handle_response(&mut self, Response { id, result }: Response) -> bool {
        if let Err(Refusal::Unavailable(reason)) = result {
            // The request stays open. The server ends this session when it is worth repeating.
            self.open.entry(id).and_modify(|open| open.unanswered = open.unanswered.saturating_sub(1));
            self.trouble = Some(reason);
            return false;
        }
        let Some(Open { ask, answer, .. }) = self.open.remove(&id) else {
            self.readers.entry(id).and_modify(|reader| reader.refusal = result.err());
            return false;
        };
        let mut result = result.map_err(LogError::from);
        let reader = match ask {
            Operation::Take { reader, .. } | Operation::Settle { reader, .. } => {
                self.readers.get_mut(&reader)
            }
            _ => None,
        };
        let is_leaving = reader.as_ref().is_some_and(|reader| reader.is_leaving);
        match (ask, &result, reader) {
            (Operation::Join { log, group, .. }, Ok(_), _) => {
                self.readers.insert(
                    id,
                    Joined { log, group, holding: BTreeSet::new(), refusal: None, is_leaving: false },
                );
            }
            (_, Err(_), Some(Joined { refusal: Some(refusal), .. })) => result = Err(refusal.clone().into()),
            (Operation::Settle { number, .. }, _, Some(reader)) => drop(reader.holding.remove(&number)),
            (_, Ok(Reply::Jobs(jobs)), Some(reader)) => {
                reader.holding.extend(jobs.iter().map(|job| job.entry.number));
            }
            _ => {}
        }
        // The caller may have stopped waiting.
        let _ = answer.send(result);
        is_leaving || self.open.keys().next_back().copied() > self.sent
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::logs::frames::Decoder;

    use super::*;

    fn after(start: Instant, seconds: u64, slept_s: u64) -> Now {
        Now { instant: start + Duration::from_secs(seconds), unix_ms: (seconds + slept_s) * 1_000 }
    }

    fn change() -> Operation {
        Operation::Change { change: Change::Delete { log: "orders".to_owned() }, oldest_open: 0 }
    }

    fn sent(requests: &mut Requests) -> Vec<u64> {
        let (mut encoder, mut decoder) = (Encoder::default(), Decoder::default());
        requests.poll_requests(&mut encoder);
        let sent =
            encoder.messages().flat_map(|message| decoder.push::<Request>(&message).expect("requests"));
        sent.map(|request| request.id).filter(|id| *id > 0).collect()
    }

    #[test]
    fn change_is_unknown_only_if_a_session_may_have_made_it() {
        let (start, mut requests) = (crate::clock::now(), Requests::new(7));
        let (_, mut lost) = requests.add(after(start, 0, 0), change(), None);
        assert_eq!(sent(&mut requests), [1]);
        requests.session_ended("reset".to_owned());
        let (_, mut refused) = requests.add(after(start, 0, 0), change(), None);
        assert_eq!(sent(&mut requests), [1, 2], "a new session repeats in order");
        for id in [1, 2] {
            requests.handle_response(Response {
                id,
                result: Err(Refusal::Unavailable("no majority".to_owned())),
            });
        }
        requests.handle_timeout(after(start, 29, 0));
        assert!(lost.try_recv().is_err());
        requests.handle_timeout(after(start, 30, 0));
        assert_eq!(lost.try_recv(), Ok(Err(LogError::Unknown("no majority".to_owned()))));
        assert_eq!(refused.try_recv(), Ok(Err(LogError::Unavailable("no majority".to_owned()))));
    }

    #[test]
    fn no_more_changes_are_sent_than_the_server_remembers() {
        let (start, mut requests) = (crate::clock::now(), Requests::new(7));
        (0..MAX_OPEN_CHANGES + 2).for_each(|_| drop(requests.add(after(start, 0, 0), change(), None)));
        assert_eq!(sent(&mut requests).len(), MAX_OPEN_CHANGES);
        assert!(requests.handle_response(Response { id: 1, result: Ok(Reply::Done) }));
        assert_eq!(sent(&mut requests), [MAX_OPEN_CHANGES as u64 + 1]);
    }

    /// The server has forgotten the writer by then, and would make the change a second time.
    #[test]
    fn change_is_not_repeated_after_the_machine_has_slept() {
        let (start, mut requests) = (crate::clock::now(), Requests::new(7));
        let (_, mut answer) = requests.add(after(start, 0, 0), change(), None);
        sent(&mut requests);
        requests.session_ended("reset".to_owned());
        requests.handle_timeout(after(start, 1, WRITER_LIFETIME.as_secs()));
        assert!(matches!(answer.try_recv(), Ok(Err(LogError::Unknown(_)))));
        assert_eq!(sent(&mut requests), [0; 0]);
    }
}
