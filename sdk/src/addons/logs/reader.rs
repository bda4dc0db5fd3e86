//! Reading a log in order, page by page.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::Stream;
use meetpoint_proto::logs::{self as wire, MAX_PAGE_ENTRIES, Operation, Page, Read, Refusal, Reply, Source};
use web_time::{Duration, SystemTime};

use super::Log;
use super::client::{Client, Pending};
use super::error::{LogError, unexpected};

/// An entry of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The entry's place in its log, from 1.
    pub number: u64,
    /// When it was appended, by the server's clock.
    pub at: SystemTime,
    /// The [key](super::NewEntry::key) that it was appended with.
    pub key: Option<String>,
    /// The content.
    pub payload: Bytes,
}

impl Entry {
    pub(super) fn of(wire::Entry { number, at_ms, key, payload, .. }: wire::Entry) -> Self {
        let at = SystemTime::UNIX_EPOCH
            .checked_add(Duration::from_millis(at_ms))
            .unwrap_or(SystemTime::UNIX_EPOCH);
        Self { number, at, key, payload }
    }
}

/// The pages of a log or a mailbox. The next page is asked for while the caller works on the present one.
#[derive(Debug)]
pub(super) struct Pages {
    pub(super) client: Client,
    /// The request for the next page.
    read: Read,
    requested: Option<Pending>,
}

impl Pages {
    pub(super) fn new(client: Client, source: Source, created_ms: Option<u64>, from: u64) -> Self {
        Self {
            client,
            read: Read { source, created_ms, from, max: MAX_PAGE_ENTRIES as u32, waits: true },
            requested: None,
        }
    }

    /// The next page, which is empty only at the end and if the call does not wait. Cancelling loses nothing.
    pub(super) async fn next(&mut self, waits: bool) -> Result<Page, LogError> {
        if self.read.waits != waits {
            (self.read.waits, self.requested) = (waits, None);
        }
        loop {
            let was_asked_earlier = self.requested.is_some();
            let reply = self
                .requested
                .get_or_insert_with(|| self.client.ask(Operation::Read(self.read.clone())))
                .await;
            self.requested = None;
            let Reply::Page(page) = reply? else { return Err(unexpected()) };
            if !page.entries.is_empty() {
                (self.read.from, self.read.created_ms) = (page.next, Some(page.created_ms));
                self.requested = Some(self.client.ask(Operation::Read(self.read.clone())));
                return Ok(page);
            }
            if !was_asked_earlier && !waits {
                return Ok(page);
            }
        }
    }
}

/// Reads all entries of a log in their order. Made by [`Log::read_from`]. A slow reader delays nobody.
#[derive(Debug)]
pub struct Reader {
    pages: Pages,
    entries: VecDeque<wire::Entry>,
    /// The number that should come next. 0 before the first entry if any will do.
    expected: u64,
    missed_below: u64,
    age: Option<Duration>,
}

impl Reader {
    /// Begins at a number, or at the end.
    pub(super) async fn start(log: &Log, from: Option<u64>) -> Result<Self, LogError> {
        let info = log.info().await?;
        let (next, age) = (info.last + 1, info.age_ms.map(Duration::from_millis));
        let from = from.unwrap_or(next);
        if from > next && age.is_none() {
            return Err(Refusal::BeyondEnd { next }.into());
        }
        let pages =
            Pages::new(log.client.clone(), Source::Log(log.name.to_string()), Some(info.created_ms), from);
        Ok(Self { pages, entries: VecDeque::new(), expected: from, missed_below: 0, age })
    }

    /// Waits for the next entry, also while the servers are away. Cancelling loses nothing.
    ///
    /// # Errors
    /// After [`LogError::Missed`] the reader goes on. It ends with [`LogError::NodeEnded`], or with [`LogError::Refused`] if the log was
    /// deleted or restored from a backup.
    pub async fn next(&mut self) -> Result<Entry, LogError> {
        self.advance(true).await?.ok_or_else(unexpected)
    }

    /// The next entry, or `None` if every entry that was acknowledged before this call has been read. Cancelling loses nothing.
    ///
    /// # Errors
    /// As [`Reader::next`], and [`LogError::Unavailable`].
    pub async fn try_next(&mut self) -> Result<Option<Entry>, LogError> {
        self.advance(false).await
    }

    async fn advance(&mut self, waits: bool) -> Result<Option<Entry>, LogError> {
        if self.entries.is_empty() {
            let Page { entries, missed_below, age_ms, .. } = self.pages.next(waits).await?;
            (self.entries, self.missed_below, self.age) =
                (entries.into(), missed_below, age_ms.map(Duration::from_millis));
        }
        let Some(number) = self.entries.front().map(|entry| entry.number) else { return Ok(None) };
        let (first, end) = (std::mem::replace(&mut self.expected, number), number.min(self.missed_below));
        if (1..end).contains(&first) {
            return Err(LogError::Missed { first, last: end - 1 });
        }
        self.expected = number + 1;
        Ok(self.entries.pop_front().map(Entry::of))
    }

    /// `None` if a majority of the servers was there at the last read. Otherwise the entries came from one server's copy, which had heard of no
    /// change for this long.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.age
    }

    /// The results of [`Reader::next`], as a stream that ends after any error but [`LogError::Missed`].
    pub fn into_stream(self) -> impl Stream<Item = Result<Entry, LogError>> + Send {
        futures_util::stream::unfold(Some(self), async |reader| {
            let mut reader = reader?;
            let result = reader.next().await;
            let goes_on = matches!(result, Ok(_) | Err(LogError::Missed { .. }));
            Some((result, goes_on.then_some(reader)))
        })
    }
}
