//! `meetpoint log append`: one entry by REST, or the lines of standard input by WebSocket.
//!
//! Many lines are on their way at a time. Each has an id, so those without an answer can be sent again on a new connection.

use std::collections::VecDeque;
use std::fmt::Write as _;

use data_encoding::BASE64;
use meetpoint_proto::logs::MAX_PAYLOAD_LEN;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader, Stdin};
use tokio_tungstenite::tungstenite::Utf8Bytes;

use super::answers::Appended;
use super::log_path;
use super::retries::Retries;
use super::socket::{Frame, Socket, failure_of};
use crate::args::AppendArgs;
use crate::commands::operator::answer::parse;
use crate::commands::operator::client::{Access, Client};
use crate::commands::operator::show;
use crate::exit::Failure;
use crate::input::payload;
use crate::os::signals::Stop;
use crate::output;

/// Reading pauses while this many lines await their answers, or their frames reach the byte limit.
const MAX_OPEN_LINES: usize = 512;
const MAX_OPEN_BYTES: usize = 8 << 20;

pub(super) async fn append(args: &AppendArgs) -> Result<(), Failure> {
    let client = Client::new(&args.to.at.server, Access::Change)?;
    let argument = args.payload.as_deref().unwrap_or("-");
    if args.lines {
        return match argument {
            "-" => append_lines(args, &client).await,
            _ => Err(Failure::usage(
                "cannot use a payload argument with --lines, which reads from standard input",
            )),
        };
    }
    let payload = payload::read(argument, MAX_PAYLOAD_LEN)?;
    let entry = entry(args, &payload, args.id.as_deref(), 0);
    let answer = client.post(&format!("{}/entries", log_path(&args.to)), &entry).await?;
    let appended: Appended = parse(&answer)?;
    if appended.repeated && !args.to.at.server.json {
        output::warn("skipped duplicate entry: an earlier append used the same ID");
    }
    show(&args.to.at.server, &answer, || appended.number.to_string())
}

/// The JSON of an entry that follows `before` others of this command. Text with control characters would be longer than base64.
fn entry(args: &AppendArgs, payload: &[u8], id: Option<&str>, before: u64) -> Value {
    let expected = args.expect.map(|first| first.saturating_add(before));
    json!({ "base64": BASE64.encode(payload), "key": args.key, "id": id, "expected": expected })
}

async fn append_lines(args: &AppendArgs, client: &Client) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let id = match &args.id {
        Some(id) => id.clone(),
        None => format!("{:016x}", getrandom::u64().map_err(Failure::failed)?),
    };
    let input = Lines { input: BufReader::new(tokio::io::stdin()), line: Vec::new(), count: 0 };
    let mut writer =
        Writer { args, id, input, open: VecDeque::new(), open_bytes: 0, tally: Tally::default() };
    let outcome = tokio::select! {
        outcome = writer.run(client) => outcome,
        signal = stop.wait() => Err(Failure::stopped(signal, "interrupted")),
    };
    let Writer { tally, open, .. } = writer;
    let Err(failure) = outcome else {
        let Tally { entries, repeated, first, last } = tally;
        let result = json!({ "entries": entries, "repeated": repeated, "first": first, "last": last });
        return show(&args.to.at.server, &result, || tally.sentence());
    };
    match open.len() {
        0 if tally.entries == 0 => {}
        0 => output::warn(tally.sentence()),
        open => output::warn(format_args!(
            "{}; another {open} were not acknowledged but may have been appended",
            tally.sentence()
        )),
    }
    Err(failure)
}

/// The lines of standard input.
struct Lines {
    input: BufReader<Stdin>,
    /// The part of the next line that was read.
    line: Vec<u8>,
    count: u64,
}

impl Lines {
    /// The next line without its LF or CRLF. Cancel safe.
    async fn next(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        let room = (MAX_PAYLOAD_LEN + b"\r\n".len()).saturating_sub(self.line.len());
        let read = (&mut self.input).take(room as u64).read_until(b'\n', &mut self.line).await;
        read.map_err(|error| Failure::failed(format!("failed to read standard input: {error}")))?;
        let mut line = std::mem::take(&mut self.line);
        if line.is_empty() {
            return Ok(None);
        }
        self.count += 1;
        if line.pop_if(|last| *last == b'\n').is_some() {
            line.pop_if(|last| *last == b'\r');
        }
        if line.len() > MAX_PAYLOAD_LEN {
            return Err(Failure::failed(format!(
                "line {} is too long (limit {MAX_PAYLOAD_LEN} bytes)",
                self.count
            )));
        }
        Ok(Some(line))
    }
}

struct Writer<'a> {
    args: &'a AppendArgs,
    /// The start of each line's id.
    id: String,
    input: Lines,
    /// The frames without an answer, oldest first.
    open: VecDeque<Utf8Bytes>,
    open_bytes: usize,
    tally: Tally,
}

impl Writer<'_> {
    /// Fails if the first connection fails; reconnects after later failures.
    async fn run(&mut self, client: &Client) -> Result<(), Failure> {
        let (path, mut retries, mut end) = (log_path(&self.args.to), Retries::limited(), None);
        let mut socket = Ok(Socket::open(client, &path, None).await?);
        loop {
            let carried = match socket {
                Ok(socket) => self.carry(socket, &mut end, &mut retries).await,
                Err(failure) => Err(failure),
            };
            match carried {
                Ok(()) => return end.unwrap_or(Ok(())),
                Err(failure) => retries.pause(failure).await?,
            }
            socket = Socket::open(client, &path, None).await;
        }
    }

    /// Sends lines until each has its answer. `end` is set when the input has ended, or by the first line that has failed.
    async fn carry(
        &mut self,
        mut socket: Socket,
        end: &mut Option<Result<(), Failure>>,
        retries: &mut Retries,
    ) -> Result<(), Failure> {
        if self.open.is_empty() {
            retries.reset();
        }
        for frame in &self.open {
            socket.send(frame.clone()).await?;
        }
        while end.is_none() || !self.open.is_empty() {
            let has_room = self.open.len() < MAX_OPEN_LINES && self.open_bytes < MAX_OPEN_BYTES;
            tokio::select! {
                biased;
                answer = socket.next() => {
                    if let Some(refused) = self.handle_answer(parse(&answer?)?)? && !matches!(end, Some(Err(_))) {
                        *end = Some(Err(refused));
                    }
                    retries.reset();
                }
                line = self.input.next(), if end.is_none() && has_room => match line {
                    Ok(Some(line)) => socket.send(self.add(&line)).await?,
                    ended => *end = Some(ended.map(drop)),
                },
            }
        }
        Ok(())
    }

    /// Returns the frame of the line that was read last.
    fn add(&mut self, line: &[u8]) -> Utf8Bytes {
        let count = self.input.count;
        let mut frame = entry(self.args, line, Some(&format!("{}:{count}", self.id)), count - 1);
        frame["type"] = "append".into();
        let frame = Utf8Bytes::from(frame.to_string());
        self.open_bytes += frame.len();
        self.open.push_back(frame.clone());
        frame
    }

    /// Takes the answer to the oldest open line, and returns why that was refused. Fails if the line has to go to another leader.
    fn handle_answer(&mut self, answer: Frame) -> Result<Option<Failure>, Failure> {
        let refused = match answer {
            Frame::Appended(appended) => {
                self.tally.add(&appended);
                None
            }
            Frame::Refused { problem } if problem.code.as_deref() != Some("not_leading") => {
                Some(failure_of(problem))
            }
            Frame::Refused { problem } | Frame::Ended { problem } => return Err(failure_of(problem)),
            _ => return Ok(None),
        };
        self.open_bytes -= self.open.pop_front().map_or(0, |frame| frame.len());
        let line = self.tally.entries + 1;
        Ok(refused.map(|refused| Failure::failed(format!("line {line} was rejected: {}", refused.message()))))
    }
}

/// The lines that are in the log.
#[derive(Default, Clone, Copy)]
struct Tally {
    entries: u64,
    /// The number of entries that an earlier attempt had already stored.
    repeated: u64,
    first: Option<u64>,
    last: Option<u64>,
}

impl Tally {
    fn add(&mut self, appended: &Appended) {
        self.entries += 1;
        self.repeated += u64::from(appended.repeated);
        self.last = Some(appended.number);
        self.first = self.first.or(self.last);
    }

    fn sentence(&self) -> String {
        let mut sentence = match (self.entries, self.first.zip(self.last)) {
            (_, None) => return "no lines appended".to_owned(),
            (1, Some((number, _))) => format!("appended 1 line as entry {number}"),
            (lines, Some((first, last))) => format!("appended {lines} lines as entries {first} to {last}"),
        };
        if self.repeated > 0 {
            // Writing to a string does not fail.
            let _ = write!(sentence, " ({} already stored by an earlier attempt)", self.repeated);
        }
        sentence
    }
}
