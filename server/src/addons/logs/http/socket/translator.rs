//! Translates between the JSON frames of a log's WebSocket and the requests and answers of a session. No IO.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use axum::body::Bytes;
use axum::extract::ws::close_code;
use meetpoint_proto::logs::{
    Append, Change, GroupInfo, GroupSettings, Job, MAX_PAGE_ENTRIES, Operation, Page, Read, Reply, Request,
    Response, Source, Verdict,
};
use meetpoint_proto::name::is_same_name;
use serde::{Deserialize, Serialize};

use crate::addons::logs::http::query::SocketQuery;
use crate::addons::logs::http::views::{AppendedView, EntryView, NewEntry};
use crate::http::control::frames::End;
use crate::http::middleware::problem::{Problem, ProblemCode};

/// The id of the request that joins the group, which also names the reader.
const READER: u64 = 1;
/// The id of each request for entries. Only one is open at a time.
const ENTRIES: u64 = 2;

/// A frame from the client. Each gets one answer, in their order.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
enum ClientFrame {
    Append(NewEntry),
    Ack { number: u64 },
    Fail { number: u64, reason: String },
    Later { number: u64, delay_ms: u64 },
}

/// A frame to the client.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum ServerFrame {
    Entry {
        #[serde(flatten)]
        entry: EntryView,
        #[serde(skip_serializing_if = "Option::is_none")]
        failures: Option<u32>,
    },
    Missed {
        first: u64,
        last: u64,
    },
    Appended(AppendedView),
    Settled {
        number: u64,
    },
    Refused {
        problem: Problem,
    },
    Ended {
        problem: Problem,
    },
}

/// What the socket has to do.
pub(super) enum Output {
    Frame(Bytes),
    End(End),
}

/// The answer to a client's frame.
enum PendingResponse {
    /// The session has not answered yet. A settlement has its entry's number.
    Open(Option<u64>),
    Ready(ServerFrame),
}

pub(super) struct Translator {
    log: String,
    /// The next read of a socket that reads alone.
    read: Option<Read>,
    /// The most jobs of a socket that reads in a group.
    prefetch: usize,
    held: BTreeSet<u64>,
    is_asking: bool,
    last_id: u64,
    answers: BTreeMap<u64, PendingResponse>,
    /// The requests for the session. An empty list is a sign of life.
    requests: Option<Vec<Request>>,
    outputs: VecDeque<Output>,
}

impl Translator {
    /// `groups` are those that the log has. They keep their settings.
    pub(super) fn new(
        log: String,
        SocketQuery { from, group, prefetch }: SocketQuery,
        groups: &[GroupInfo],
    ) -> Self {
        let read = |from| Read {
            source: Source::Log(log.clone()),
            created_ms: None,
            from,
            max: MAX_PAGE_ENTRIES as u32,
            waits: true,
        };
        let mut translator = Self {
            read: from.map(read),
            prefetch: group.as_ref().map_or(0, |_| prefetch.unwrap_or(1).max(1) as usize),
            log: log.clone(),
            held: BTreeSet::new(),
            is_asking: false,
            last_id: ENTRIES,
            answers: BTreeMap::new(),
            requests: None,
            outputs: VecDeque::new(),
        };
        if let Some(group) = group {
            let settings =
                (!groups.iter().any(|known| is_same_name(&known.name, &group))).then(GroupSettings::default);
            translator.ask(READER, Operation::Join { log, group, settings, holding: Vec::new() });
        }
        translator.ask_for_entries();
        translator
    }

    /// The requests with which a client that closes its socket leaves its group, without a failure.
    pub(super) fn leave() -> Vec<Request> {
        vec![Request { id: 0, ask: Operation::Cancel { id: READER } }]
    }

    pub(super) fn is_in_group(&self) -> bool {
        self.prefetch > 0
    }

    pub(super) fn has_requests(&self) -> bool {
        self.requests.is_some()
    }

    pub(super) fn take_requests(&mut self) -> Vec<Request> {
        self.requests.take().unwrap_or_default()
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        while let Some(first) =
            self.answers.first_entry().filter(|first| matches!(first.get(), PendingResponse::Ready(_)))
        {
            if let PendingResponse::Ready(frame) = first.remove() {
                self.send(&frame);
            }
        }
        self.outputs.pop_front()
    }

    pub(super) fn handle_ping(&mut self) {
        self.requests.get_or_insert_default();
    }

    pub(super) fn handle_frame(&mut self, text: &str) {
        self.last_id += 1;
        let answer = match self.request_of(text) {
            Ok((ask, number)) => {
                self.ask(self.last_id, ask);
                PendingResponse::Open(number)
            }
            Err(problem) => PendingResponse::Ready(ServerFrame::Refused { problem }),
        };
        self.answers.insert(self.last_id, answer);
        self.ask_for_entries();
    }

    /// The request for a frame, and the number of the entry that it settles.
    fn request_of(&mut self, text: &str) -> Result<(Operation, Option<u64>), Problem> {
        let invalid = |detail| Problem::new(ProblemCode::Invalid, detail);
        let (number, verdict) =
            match serde_json::from_str(text).map_err(|error| invalid(error.to_string()))? {
                ClientFrame::Append(entry) => {
                    let change = Change::Append { log: self.log.clone(), entry: Append::try_from(entry)? };
                    return Ok((Operation::Change { change, oldest_open: 0 }, None));
                }
                ClientFrame::Ack { number } => (number, Verdict::Done),
                ClientFrame::Fail { number, reason } => (number, Verdict::Failed(reason)),
                ClientFrame::Later { number, delay_ms } => (number, Verdict::Later(delay_ms)),
            };
        if !self.held.remove(&number) {
            return Err(invalid(format!("entry {number} is not assigned to this connection")));
        }
        Ok((Operation::Settle { reader: READER, number, verdict }, Some(number)))
    }

    pub(super) fn handle_response(&mut self, Response { id, result }: Response) {
        match (self.answers.get_mut(&id), result.map_err(Problem::from)) {
            (Some(answer), result) => {
                let frame = result.and_then(|reply| match (reply, &*answer) {
                    (Reply::Changed(outcome), _) => outcome.try_into().map(ServerFrame::Appended),
                    (_, PendingResponse::Open(Some(number))) => Ok(ServerFrame::Settled { number: *number }),
                    _ => Err(Problem::new(ProblemCode::Internal, "unexpected response from the log service")),
                });
                *answer =
                    PendingResponse::Ready(frame.unwrap_or_else(|problem| ServerFrame::Refused { problem }));
            }
            (None, Ok(Reply::Page(page))) => self.handle_page(page),
            (None, Ok(Reply::Jobs(jobs))) => self.handle_jobs(jobs),
            (None, Ok(_)) => {}
            (None, Err(problem)) => {
                self.send(&ServerFrame::Ended { problem });
                self.outputs.push_back(Output::End(End::Close(
                    close_code::NORMAL,
                    "cannot continue reading the log",
                )));
            }
        }
    }

    fn handle_page(&mut self, Page { created_ms, entries, missed_below, .. }: Page) {
        let Some(mut read) = self.read.take() else { return };
        for entry in entries {
            let end = entry.number.min(missed_below);
            if (1..end).contains(&read.from) {
                self.send(&ServerFrame::Missed { first: read.from, last: end - 1 });
            }
            read.from = entry.number + 1;
            self.send(&ServerFrame::Entry { entry: entry.into(), failures: None });
        }
        (self.read, self.is_asking) = (Some(Read { created_ms: Some(created_ms), ..read }), false);
        self.ask_for_entries();
    }

    fn handle_jobs(&mut self, jobs: Vec<Job>) {
        for Job { entry, failures } in jobs {
            self.held.insert(entry.number);
            self.send(&ServerFrame::Entry { entry: entry.into(), failures: Some(failures) });
        }
        self.is_asking = false;
        self.ask_for_entries();
    }

    fn ask_for_entries(&mut self) {
        let room = self.prefetch.saturating_sub(self.held.len()) as u32;
        let take = (room > 0).then_some(Operation::Take { reader: READER, max: room });
        if let Some(ask) = self.read.clone().map(Operation::Read).or(take).filter(|_| !self.is_asking) {
            self.is_asking = true;
            self.ask(ENTRIES, ask);
        }
    }

    fn ask(&mut self, id: u64, ask: Operation) {
        self.requests.get_or_insert_default().push(Request { id, ask });
    }

    fn send(&mut self, frame: &ServerFrame) {
        #[allow(clippy::expect_used, reason = "the type contains only plain fields")]
        let text = serde_json::to_vec(frame).expect("serialization cannot fail");
        self.outputs.push_back(Output::Frame(text.into()));
    }
}
