//! Reading in a group: each entry goes to one reader, until one of them acknowledges it.

use std::collections::VecDeque;
use std::fmt::Display;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use meetpoint_proto::logs::{self as wire, MAX_TEXT_LEN, Operation, Reply, Verdict};

use super::client::{Client, Pending};
use super::error::{LogError, unexpected};
use super::settings::millis;
use super::{Entry, GroupSettings, Log};

/// A reader's place in its group. The reader leaves when the [`Group`] and all its [`Job`]s are dropped.
#[derive(Debug)]
struct Membership {
    client: Client,
    reader: u64,
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.client.cancel(self.reader);
    }
}

/// One reader of a group. Made by [`Log::group`]. Readers get entries in the order in which they ask.
///
/// A reader's jobs go to the others when its node ends, or is silent for a second and a half. So keep its runtime free of blocking work.
#[derive(Debug)]
pub struct Group {
    membership: Arc<Membership>,
    prefetch: u32,
    jobs: VecDeque<wire::Job>,
    requested: Option<Pending>,
}

impl Group {
    pub(super) async fn join(
        log: &Log,
        group: &str,
        settings: Option<GroupSettings>,
    ) -> Result<Self, LogError> {
        let (client, group, settings) =
            (log.client.clone(), group.to_owned(), settings.map(|settings| settings.0));
        let joined =
            client.ask(Operation::Join { log: log.name.to_string(), group, settings, holding: Vec::new() });
        let membership = Arc::new(Membership { client, reader: joined.id });
        joined.await?;
        Ok(Self { membership, prefetch: 1, jobs: VecDeque::new(), requested: None })
    }

    /// Fetches up to this many entries at a time instead of one. That saves round trips, but entries may wait here while another reader is
    /// idle.
    #[must_use]
    pub fn prefetch(mut self, entries: u32) -> Self {
        self.prefetch = entries;
        self
    }

    /// Waits for the next job, also while the servers are away. If this is cancelled, the next call gets the job that it would have got.
    ///
    /// # Errors
    /// [`LogError::NodeEnded`], and [`LogError::Refused`] if the group or its log was deleted.
    pub async fn next(&mut self) -> Result<Job, LogError> {
        let Membership { client, reader } = &*self.membership;
        loop {
            if let Some(wire::Job { entry, failures }) = self.jobs.pop_front() {
                return Ok(Job {
                    entry: Entry::of(entry),
                    failures,
                    membership: self.membership.clone(),
                    is_settled: false,
                });
            }
            let reply = self
                .requested
                .get_or_insert_with(|| client.ask(Operation::Take { reader: *reader, max: self.prefetch }))
                .await;
            self.requested = None;
            let Reply::Jobs(jobs) = reply? else { return Err(unexpected()) };
            self.jobs = jobs.into();
        }
    }
}

/// An [`Entry`] that this reader has to work on. Dropping it counts as a failure.
#[derive(Debug)]
#[must_use = "unacknowledged jobs are redelivered"]
pub struct Job {
    entry: Entry,
    failures: u32,
    membership: Arc<Membership>,
    is_settled: bool,
}

impl Job {
    /// How often the group has failed on this entry before.
    #[must_use]
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Tells the group that the entry is done. That is sent at once; the future ends when a majority of the servers has stored it, and need
    /// not be awaited.
    ///
    /// # Errors
    /// As [`Group::next`].
    pub fn ack(mut self) -> impl Future<Output = Result<(), LogError>> + Send + use<> {
        self.settle(Verdict::Done)
    }

    /// Counts a failure. The entry is given out again after a delay, or becomes a dead letter with this reason after the fifth one.
    /// Sent as [`Job::ack`] is.
    ///
    /// # Errors
    /// As [`Group::next`].
    pub fn fail<R: Display>(
        mut self,
        reason: R,
    ) -> impl Future<Output = Result<(), LogError>> + Send + use<R> {
        let mut reason = reason.to_string();
        reason.truncate(reason.floor_char_boundary(MAX_TEXT_LEN));
        self.settle(Verdict::Failed(reason))
    }

    /// Has the entry given out again after a delay, or earlier if another server leads by then. No failure is counted. Sent as [`Job::ack`]
    /// is.
    ///
    /// # Errors
    /// As [`Group::next`].
    pub fn retry_after(
        mut self,
        delay: Duration,
    ) -> impl Future<Output = Result<(), LogError>> + Send + use<> {
        self.settle(Verdict::Later(millis(delay)))
    }

    fn settle(&mut self, verdict: Verdict) -> impl Future<Output = Result<(), LogError>> + Send + use<> {
        self.is_settled = true;
        let Membership { client, reader } = &*self.membership;
        client
            .ask(Operation::Settle { reader: *reader, number: self.entry.number, verdict })
            .detach()
            .map(|reply| reply.map(drop))
    }
}

impl Deref for Job {
    type Target = Entry;

    fn deref(&self) -> &Entry {
        &self.entry
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if !self.is_settled {
            let reason = if std::thread::panicking() {
                "the reader panicked"
            } else {
                "the reader dropped the job without acknowledging it"
            };
            drop(self.settle(Verdict::Failed(reason.to_owned())));
        }
    }
}
