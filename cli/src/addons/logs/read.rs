//! `meetpoint log read`: up to the log's present end by REST, or without end by WebSocket.

use std::time::Duration;

use data_encoding::BASE64;
use meetpoint_proto::logs::{MAX_PAGE_ENTRIES, Refusal};
use serde_json::Value;
use tokio::time::{MissedTickBehavior, interval};

use super::answers::{Entry, EntryPage, Log};
use super::retries::Retries;
use super::socket::{Frame, Socket, failure_of};
use super::{log_path, warn_if_old};
use crate::args::ReadArgs;
use crate::commands::operator::answer::parse;
use crate::commands::operator::client::{Access, Client};
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output;

/// The shortest time between two requests for pages. It leaves half of the default `--limit-rest` to other callers with this token.
const PAGE_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn read(args: &ReadArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    tokio::select! {
        outcome = run(args) => outcome,
        signal = stop.wait() => match args.follow {
            true => Ok(()),
            false => Err(Failure::stopped(signal, "interrupted before the end of the log")),
        },
    }
}

async fn run(args: &ReadArgs) -> Result<(), Failure> {
    let client = Client::new(&args.of.at.server, Access::Change)?;
    let path = log_path(&args.of);
    let log: Log = parse(&client.get(&path).await?)?;
    warn_if_old(&log);
    let end = log.last + 1;
    let next = args.from.unwrap_or(if args.new { end } else { 0 });
    let mut reader = Reader { args, client, path, log, next, left: args.count.unwrap_or(u64::MAX) };
    reader.check(&reader.log)?;
    let mut retries = if args.follow { Retries::endless() } else { Retries::limited() };
    loop {
        let outcome = if args.follow {
            reader.follow(&mut retries).await
        } else {
            reader.until(end, &mut retries).await
        };
        match outcome {
            Ok(()) => return Ok(()),
            Err(failure) => retries.pause(failure).await?,
        }
        // Opening the socket would create a log that was deleted meanwhile.
        while let Err(failure) = reader.check_again().await {
            retries.pause(failure).await?;
        }
    }
}

struct Reader<'a> {
    args: &'a ReadArgs,
    client: Client,
    path: String,
    /// The log's state at the start.
    log: Log,
    /// The number that should come next. 0 before the first entry if any will do.
    next: u64,
    /// The entries that `--count` still allows.
    left: u64,
}

impl Reader<'_> {
    /// Fails unless this is the same log as at the start, and has not been set back behind the reader.
    fn check(&self, log: &Log) -> Result<(), Failure> {
        let next = log.last + 1;
        if log.created_unix_ms != self.log.created_unix_ms {
            Err(Failure::failed(Refusal::Replaced))
        } else if self.next > next && log.age_ms.is_none() {
            Err(Failure::failed(Refusal::BeyondEnd { next }))
        } else {
            Ok(())
        }
    }

    async fn check_again(&self) -> Result<(), Failure> {
        let log: Log = parse(&self.client.get(&self.path).await?)?;
        warn_if_old(&log);
        self.check(&log)
    }

    /// Prints the entries below `end`.
    async fn until(&mut self, end: u64, retries: &mut Retries) -> Result<(), Failure> {
        let mut pace = interval(PAGE_INTERVAL);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.next < end && self.left > 0 {
            pace.tick().await;
            let limit = self.left.min(MAX_PAGE_ENTRIES as u64);
            let page =
                self.client.get(&format!("{}/entries?from={}&limit={limit}", self.path, self.next)).await?;
            retries.reset();
            let page: EntryPage = parse(&page)?;
            let missed_below = page.missed_below.min(end);
            if page.items.is_empty() {
                self.skip_to(missed_below);
                break;
            }
            for json in &page.items {
                let entry: Entry<'_> = parse(json)?;
                self.skip_to(entry.number.min(missed_below));
                if entry.number >= end {
                    return Ok(());
                }
                self.print(&entry, json)?;
            }
        }
        Ok(())
    }

    async fn follow(&mut self, retries: &mut Retries) -> Result<(), Failure> {
        let mut socket = Socket::open(&self.client, &self.path, Some(self.next)).await?;
        retries.reset();
        while self.left > 0 {
            let mut frame = socket.next().await?;
            match parse(&frame)? {
                Frame::Entry => {
                    // `--json` prints an entry in the form that the REST interface has.
                    if let Some(fields) = frame.as_object_mut() {
                        fields.remove("type");
                    }
                    self.print(&parse(&frame)?, &frame)?;
                }
                Frame::Missed { last } => self.skip_to(last + 1),
                Frame::Ended { problem } => return Err(failure_of(problem)),
                _ => {}
            }
        }
        Ok(())
    }

    /// Says on stderr if retention has removed the entries between the reader and this number.
    fn skip_to(&mut self, number: u64) {
        if (1..number).contains(&self.next) {
            let (first, last) = (std::mem::replace(&mut self.next, number), number - 1);
            output::warn(meetpoint::logs::LogError::Missed { first, last });
        }
    }

    fn print(&mut self, entry: &Entry<'_>, json: &Value) -> Result<(), Failure> {
        self.next = entry.number + 1;
        self.left = self.left.saturating_sub(1);
        if self.args.of.at.server.json {
            return output::print(json);
        }
        let payload = match entry.text {
            Some(text) => text.as_bytes().to_vec(),
            None => BASE64.decode(entry.base64.unwrap_or_default().as_bytes()).map_err(|error| {
                Failure::failed(format!("failed to decode entry {}: {error}", entry.number))
            })?,
        };
        if self.args.raw { output::print_bytes(&payload, b"") } else { output::print_payload(&payload) }
    }
}
