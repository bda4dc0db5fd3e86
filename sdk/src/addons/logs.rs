//! Logs: entries that all nodes of a cluster read in the same order, on the disks of a majority of its servers.
//!
//! ```no_run
//! # async fn example(node: meetpoint::Node) -> Result<(), meetpoint::logs::LogError> {
//! let orders = node.logs().open("orders").await?;
//! let number = orders.append("1 apple").await?;
//! let entry = orders.read_from(number).await?.next().await?;
//!
//! let mut billing = orders.group("billing").await?;
//! let job = billing.next().await?;
//! assert_eq!(job.payload, entry.payload);
//! job.ack().await
//! # }
//! ```
//!
//! All calls of a node share one connection to its server, which is opened by the first of them. While the servers are away, calls wait and
//! are repeated; each change counts once.
//!
//! * `requests`: the open requests. `client`: the task that carries them. `socket`, `ended`: its connection.
//! * `reader`, `group`, `kept`: reading alone, in a group, and the messages that are kept for this node.

mod client;
mod ended;
mod error;
mod group;
#[doc(hidden)]
pub mod kept;
mod reader;
mod requests;
mod settings;
mod socket;

use std::sync::Arc;

use meetpoint_proto::logs::{Change, Operation, Outcome, Reply, check_name};

use client::Client;
pub use error::LogError;
use error::unexpected;
pub use group::{Group, Job};
#[expect(deprecated, reason = "kept for backward compatibility")]
pub use meetpoint_proto::logs::Aside;
pub use meetpoint_proto::logs::{DeadLetter, GroupInfo, Limit, LogInfo, MAX_PAYLOAD_LEN, Refusal, Start};
pub use reader::{Entry, Reader};
pub use settings::{GroupSettings, NewEntry, Settings};
use socket::Opener;

use crate::api::context::NodeContext;

/// The logs of a node's cluster. Cheap to clone; it does not keep the node running.
///
/// A cancelled `open` may still create its log.
#[derive(Debug, Clone)]
pub struct Logs(Client);

impl Logs {
    /// Starts a client that ends with its node.
    pub(crate) fn start(node: &NodeContext) -> Self {
        let NodeContext { dialer, key, cluster, run_id, cancel, .. } = node;
        let opener = Opener::new(
            Arc::clone(&dialer.shared),
            dialer.commands.downgrade(),
            key.clone(),
            cluster.as_str(),
        );
        Self(Client::start(opener, *run_id, &dialer.tasks, cancel.clone()))
    }

    /// Leaves all groups, and waits until the server has all changes and settlements.
    pub(crate) async fn flush(&self) {
        self.0.flush().await;
    }

    /// Opens a log, and creates it with the default settings if it is new. Case makes no difference in its name.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn open(&self, name: &str) -> Result<Log, LogError> {
        Ok(self.open_or_create(name, &Settings::default()).await?.0)
    }

    /// Opens a log, and creates it with these settings if it is new. An existing log keeps its own, and if they differ a warning is logged;
    /// [`Log::configure`] replaces them.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn open_with(&self, name: &str, settings: Settings) -> Result<Log, LogError> {
        let (log, info) = self.open_or_create(name, &settings).await?;
        if info.settings != settings.0 {
            tracing::warn!(
                log = name,
                has = %serde_json::to_string(&info.settings).unwrap_or_default(),
                "log already exists with different settings; call `configure` to change them"
            );
        }
        Ok(log)
    }

    async fn open_or_create(&self, name: &str, settings: &Settings) -> Result<(Log, LogInfo), LogError> {
        check_name("log", name)?;
        let log = Log { client: self.0.clone(), name: name.into() };
        let info = match log.info().await {
            Err(LogError::Refused(Refusal::NoLog(_))) => {
                log.change(|log| Change::Create { log, settings: settings.0.clone() }).await?;
                log.info().await
            }
            info => info,
        };
        info.map(|info| (log, info))
    }

    /// All logs, by name.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn list(&self) -> Result<Vec<LogInfo>, LogError> {
        let mut all: Vec<LogInfo> = Vec::new();
        loop {
            match self.0.ask(Operation::List { after: all.last().map(|last| last.name.clone()) }).await? {
                Reply::Logs(more) if more.is_empty() => return Ok(all),
                Reply::Logs(more) => all.extend(more),
                _ => return Err(unexpected()),
            }
        }
    }
}

/// An entry that a majority of the servers has on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Appended {
    /// The entry's number.
    pub number: u64,
    /// An earlier append with the same [id](NewEntry::id) has stored the entry.
    pub is_repeat: bool,
}

/// One log. Cheap to clone.
///
/// A cancelled query has no effect. A cancelled change may still be made.
#[derive(Debug, Clone)]
pub struct Log {
    client: Client,
    name: Arc<str>,
}

impl Log {
    /// The name with which the log was opened.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Appends bytes, a text or a [`NewEntry`], and returns its number once a majority of the servers has it on disk. Numbers begin at 1 and
    /// have no gaps. If this future is dropped after the entry was sent, the entry may still be appended.
    ///
    /// # Errors
    /// [`LogError`]. Only after [`LogError::Unknown`] and [`LogError::NodeEnded`] can the entry be in the log.
    pub async fn append(&self, entry: impl Into<NewEntry>) -> Result<u64, LogError> {
        let entry = entry.into().0;
        Ok(appended(self.change(|log| Change::Append { log, entry }).await?)?.number)
    }

    /// Queues an entry behind the earlier ones, and returns the future of its outcome. So one task can have many appends on their way, and
    /// they keep their order. This waits while 1,024 changes or 32 MiB are open. The entry is sent even if its future is dropped.
    ///
    /// # Errors
    /// As [`Log::append`].
    pub async fn enqueue<E: Into<NewEntry>>(
        &self,
        entry: E,
    ) -> Result<impl Future<Output = Result<Appended, LogError>> + Send + Unpin + use<E>, LogError> {
        use futures_util::FutureExt as _;
        let change = Change::Append { log: self.name.to_string(), entry: entry.into().0 };
        let answer = self.client.enqueue(change).await?.detach();
        Ok(answer.map(|reply| appended(client::outcome(&reply?)?)))
    }

    /// Reads from the entry with this number on, and then each new one. 0 is the oldest entry that the log has.
    ///
    /// # Errors
    /// [`Refusal::BeyondEnd`] if the number is higher than that of the next entry, and any other [`LogError`].
    pub async fn read_from(&self, number: u64) -> Result<Reader, LogError> {
        Reader::start(self, Some(number)).await
    }

    /// Reads the entries that are appended from now on.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn read_new(&self) -> Result<Reader, LogError> {
        Reader::start(self, None).await
    }

    /// Joins a group of readers, of which one gets each entry. A new group begins with the oldest entry.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn group(&self, name: &str) -> Result<Group, LogError> {
        match Group::join(self, name, None).await {
            Err(LogError::Refused(Refusal::NoGroup(_))) => {
                self.group_with(name, GroupSettings::default()).await
            }
            joined => joined,
        }
    }

    /// Joins a group, and gives it these settings. An existing group keeps its place in the log.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn group_with(&self, name: &str, settings: GroupSettings) -> Result<Group, LogError> {
        Group::join(self, name, Some(settings)).await
    }

    /// The log's length and settings, and how far each group is behind.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn info(&self) -> Result<LogInfo, LogError> {
        match self.client.ask(Operation::Describe { log: self.name.to_string() }).await? {
            Reply::Log(info) => Ok(*info),
            _ => Err(unexpected()),
        }
    }

    /// Replaces the settings. Whether the log is compacted can't change.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn configure(&self, settings: Settings) -> Result<(), LogError> {
        self.change(|log| Change::Configure { log, settings: settings.0 }).await.map(drop)
    }

    /// Removes the entries with a lower number. If they are many, that goes on after this has returned.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn trim_before(&self, before: u64) -> Result<(), LogError> {
        self.change(|log| Change::Trim { log, before }).await.map(drop)
    }

    /// Deletes the log with its entries and groups.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn delete(self) -> Result<(), LogError> {
        self.change(|log| Change::Delete { log }).await.map(drop)
    }

    /// Deletes a group. Its readers get [`Refusal::NoGroup`].
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn delete_group(&self, group: &str) -> Result<(), LogError> {
        self.change(|log| Change::DeleteGroup { log, group: group.to_owned() }).await.map(drop)
    }

    /// A group's dead letters, with the reason of each one's last failure.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn dead_letters(&self, group: &str) -> Result<Vec<DeadLetter>, LogError> {
        let mut all: Vec<DeadLetter> = Vec::new();
        loop {
            let after = all.last().map_or(0, |last| last.number);
            match self
                .client
                .ask(Operation::Aside { log: self.name.to_string(), group: group.to_owned(), after })
                .await?
            {
                Reply::Aside(more) if more.is_empty() => return Ok(all),
                Reply::Aside(more) => all.extend(more),
                _ => return Err(unexpected()),
            }
        }
    }

    /// The former name of [`Log::dead_letters`].
    ///
    /// # Errors
    /// [`LogError`]
    #[deprecated(note = "use dead_letters")]
    pub async fn aside(&self, group: &str) -> Result<Vec<DeadLetter>, LogError> {
        self.dead_letters(group).await
    }

    /// Gives a group's dead letter to its readers again; with `None`, all of them.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn retry(&self, group: &str, number: Option<u64>) -> Result<(), LogError> {
        self.change(|log| Change::Retry { log, group: group.to_owned(), number }).await.map(drop)
    }

    /// Counts a group's dead letter as done; with `None`, all of them.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn dismiss(&self, group: &str, number: Option<u64>) -> Result<(), LogError> {
        self.change(|log| Change::Dismiss { log, group: group.to_owned(), number }).await.map(drop)
    }

    async fn change(&self, of_log: impl FnOnce(String) -> Change) -> Result<Outcome, LogError> {
        self.client.change(of_log(self.name.to_string())).await
    }
}

fn appended(outcome: Outcome) -> Result<Appended, LogError> {
    match outcome {
        Outcome::Appended { number, is_repeat } => Ok(Appended { number, is_repeat }),
        Outcome::Done => Err(unexpected()),
    }
}
