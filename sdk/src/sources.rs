//! Server discovery from files, HTTP, DNS, the LAN, Consul, etcd and the environment.
//!
//! A *source* supplies a node with servers in addition to those you configure directly. Add one
//! with [`Builder::source`](crate::Builder::source), or implement [`SeedSource`] to write your own.
//!
//! | Source | Finds servers in | Cargo feature |
//! |---|---|---|
//! | [`Environment`] | The `MEETPOINT_SEEDS` variable | |
//! | `SeedFile` | A local file | |
//! | `HttpList` | A list on a web server | |
//! | `Multicast` | Multicast announcements on the LAN | |
//! | `Mdns` | mDNS announcements on the LAN | `mdns` |
//! | `Dns` | DNS SRV records | `dns` |
//! | `Consul`, `Etcd` | Consul or etcd | `directories` |
//!
//! All sources run concurrently for the lifetime of the node. The node connects to the first server
//! that is discovered and remembers the others. While it is disconnected, it uses whichever server
//! responds first. A source that fails is restarted with exponential backoff.
//!
//! # Security
//!
//! Discovered servers are not trusted automatically. Like any other server, they must authenticate,
//! for example with a key that matches a pinned fingerprint or with a certificate from a public CA.
//!
//! To supply fingerprints, a source must be safe from tampering by third parties. Files, the
//! environment and lists fetched over HTTPS meet this requirement. LAN discovery does not, because
//! any machine on the LAN can send an announcement.

use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::ServerRank;
use meetpoint_io::time::{Instant, sleep, timeout};
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::{SortedMap, SortedSet};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::network::egress::{Blocked, Egress};
use crate::tasks::catch_panic;

#[cfg(not(target_family = "wasm"))]
mod announcement;
#[cfg(not(target_family = "wasm"))]
mod announcer;
#[cfg(feature = "directories")]
mod directories;
#[cfg(feature = "dns")]
mod dns;
mod error;
#[cfg(not(target_family = "wasm"))]
mod file;
#[cfg(not(target_family = "wasm"))]
mod http_list;
mod list;
#[cfg(feature = "mdns")]
mod mdns;
#[cfg(not(target_family = "wasm"))]
mod multicast;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod nearest;
pub(crate) mod pool;
mod text;

#[cfg(not(target_family = "wasm"))]
pub use announcement::Announcement;
#[cfg(not(target_family = "wasm"))]
pub use announcer::{Announcer, AnnouncerError};
#[cfg(feature = "directories")]
pub use directories::{Consul, DirectoryError, Etcd};
#[cfg(feature = "dns")]
pub use dns::Dns;
#[cfg(feature = "dns")]
pub(crate) use dns::Watched;
pub use error::ServerError;
#[cfg(not(target_family = "wasm"))]
pub use file::SeedFile;
#[cfg(not(target_family = "wasm"))]
pub use http_list::{HttpList, HttpListError};
pub use list::{Environment, FixedSeeds};
#[cfg(feature = "mdns")]
pub use mdns::Mdns;
#[cfg(not(target_family = "wasm"))]
pub use multicast::{Multicast, MulticastGroup, ParseGroupError};
pub use text::SeedTextError;

/// A deprecated alias for [`HttpList`].
#[deprecated(note = "renamed to `HttpList`")]
#[cfg(not(target_family = "wasm"))]
pub type Registry = HttpList;

/// A deprecated alias for [`HttpListError`].
#[deprecated(note = "renamed to `HttpListError`")]
#[cfg(not(target_family = "wasm"))]
pub type RegistryError = HttpListError;

#[cfg(all(feature = "fuzzing", feature = "mdns"))]
pub(crate) use mdns::resolved;

/// The server that an announcement from this address names.
#[cfg(feature = "fuzzing")]
pub(crate) fn announced(datagram: &[u8], source: std::net::IpAddr) -> Option<FoundSeed> {
    Announcement::parse(datagram)?.seed(source)
}

/// The servers of a list.
#[cfg(feature = "fuzzing")]
pub(crate) fn listed(text: &str) -> Option<Vec<FoundSeed>> {
    text::any(text.as_bytes()).ok()
}

/// The name of the environment variable that the [`Environment`] source reads.
pub const SEEDS_VARIABLE: &str = "MEETPOINT_SEEDS";
/// Sources of one node.
pub(crate) const MAX_SOURCES: usize = 32;
/// Events of sources waiting for the node. A source that is quicker waits.
const EVENT_QUEUE: usize = 32;
/// Servers of one source that are remembered, so that repeating them costs nothing. A node knows fewer.
const MAX_SEEDS_PER_SOURCE: usize = 1_024;
/// How often a list is read while the node has no server: what it knows may have moved.
const URGENT_INTERVAL: Duration = Duration::from_secs(15);
/// Delay before a source that has failed is started again: the first one, and the limit up to which it doubles.
const RETRY_DELAY_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// A server that was discovered by a [`SeedSource`].
///
/// The server has not been verified yet, and may not belong to the node's cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoundSeed {
    /// The server's address, in the form `http://HOST:PORT`, `https://HOST:PORT` or
    /// `NAME@HOST:PORT`.
    pub address: String,
    /// The fingerprint of the public key in the server's certificate.
    ///
    /// The node trusts a server that holds this key, so only set it if third parties cannot tamper
    /// with the source.
    pub fingerprint: Option<Fingerprint>,
    /// The server's priority. Lower values are preferred.
    ///
    /// Servers that are configured directly on the builder have priority 0.
    pub priority: u16,
    /// The name to verify the server's certificate against. If `None`, the host in `address` is
    /// used.
    pub tls_name: Option<String>,
}

impl FoundSeed {
    /// Creates an entry for the server at `address`, with priority 0 and no fingerprint.
    #[must_use]
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into(), fingerprint: None, priority: 0, tls_name: None }
    }
}

/// An error returned by [`SeedSource::search`].
///
/// The node logs the error and restarts the search after a delay.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct SourceError(Box<dyn std::error::Error + Send + Sync>);

impl SourceError {
    /// Creates a `SourceError` from any error type or from a message.
    pub fn new(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self(error.into())
    }
}

impl From<Blocked> for SourceError {
    fn from(blocked: Blocked) -> Self {
        Self::new(blocked)
    }
}

impl From<std::io::Error> for SourceError {
    fn from(error: std::io::Error) -> Self {
        Self::new(error)
    }
}

/// The boxed future returned by [`SeedSource::search`].
pub type Search<'a> = Pin<Box<dyn Future<Output = Result<(), SourceError>> + Send + 'a>>;

/// A way for a node to discover servers.
///
/// The [`sources`](self) module provides several implementations. Implement this trait to integrate
/// another discovery system, and add the source to a node with
/// [`Builder::source`](crate::Builder::source).
///
/// # Examples
///
/// ```
/// use meetpoint::sources::{FoundSeed, Search, SeedSource, Seeds};
///
/// #[derive(Debug)]
/// struct Inventory;
///
/// impl SeedSource for Inventory {
///     fn label(&self) -> String {
///         "inventory".to_owned()
///     }
///
///     fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
///         Box::pin(async move {
///             seeds.tell(FoundSeed::new("https://rendezvous.example:8080")).await;
///             Ok(())
///         })
///     }
/// }
/// ```
pub trait SeedSource: fmt::Debug + Send + Sync {
    /// Returns the name that identifies this source in logs and error messages.
    fn label(&self) -> String;

    /// Searches for servers, and reports each one by calling [`Seeds::tell`].
    ///
    /// The returned future should keep running for as long as it may find more servers. Once it
    /// returns `Ok(())`, this method is not called again. The future is dropped when the node shuts
    /// down.
    ///
    /// # Errors
    ///
    /// If the future returns an error or panics, the node calls this method again after a delay.
    /// The delay starts at one second and doubles with each consecutive failure, up to one minute.
    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a>;
}

/// The handle through which a [`SeedSource`] reports the servers that it discovers.
#[derive(Debug)]
pub struct Seeds {
    label: String,
    events: mpsc::Sender<SourceEvent>,
    /// The servers that were reported, with their weights.
    /// Wrapped so that `Seeds` is `RefUnwindSafe`, which is part of its released interface.
    known: AssertUnwindSafe<Mutex<SortedSet<(FoundSeed, u16)>>>,
    egress: Arc<Egress>,
    /// No panic can leave it half changed.
    has_server: AssertUnwindSafe<watch::Receiver<bool>>,
}

impl Seeds {
    /// Reports a discovered server to the node.
    ///
    /// Duplicate reports are ignored, so a source can safely report its full list every time it
    /// polls. A source can report up to 1,024 distinct entries, and any further ones are ignored.
    /// If the node has a backlog of reports, this method waits until there is room.
    pub async fn tell(&self, seed: FoundSeed) {
        self.tell_weighted(seed, ServerRank::default().weight).await;
    }

    async fn tell_weighted(&self, seed: FoundSeed, weight: u16) {
        let is_new = {
            let mut known = self.known.lock();
            known.len() < MAX_SEEDS_PER_SOURCE && known.insert((seed.clone(), weight))
        };
        if is_new {
            self.send(SeedChange::Found { seed, weight }).await;
        }
    }

    /// All servers that this source names now, with their weights among those of one priority (RFC 2782). Those that it
    /// has named before and does not name any more are withdrawn.
    #[cfg(any(feature = "dns", feature = "directories"))]
    pub(crate) async fn replace(&self, seeds: Vec<(FoundSeed, u16)>) {
        let mut withdrawn = SortedSet::new();
        self.known.lock().retain(|known| {
            if !seeds.iter().any(|(seed, _)| seed.address == known.0.address) {
                withdrawn.insert(known.0.address.clone());
            }
            seeds.contains(known)
        });
        for address in withdrawn {
            self.send(SeedChange::Withdrawn { address }).await;
        }
        for (seed, weight) in seeds {
            self.tell_weighted(seed, weight).await;
        }
    }

    async fn send(&self, change: SeedChange) {
        // The node may be gone.
        let _ = self.events.send(SourceEvent { source: self.label.clone(), change }).await;
    }

    /// Waits until a list is to be read again: for the interval, or less if the node has no server.
    pub(crate) async fn pause(&self, interval: Duration) {
        let mut has_server = self.has_server.0.clone();
        let urgent = async {
            sleep(URGENT_INTERVAL).await;
            // If the node is gone, so is its source.
            let _ = has_server.wait_for(|has_server| !has_server).await;
        };
        // The interval may be over first.
        let _ = timeout(interval, urgent).await;
    }

    /// The gate, for sources that send something.
    pub(crate) fn egress(&self) -> &Arc<Egress> {
        &self.egress
    }
}

/// The label of the servers that welcomes name.
const WELCOME_SOURCE: &str = "a seed of the cluster";

/// A change that a source reports.
#[derive(Debug)]
pub(crate) struct SourceEvent {
    /// The source's label.
    pub(crate) source: String,
    pub(crate) change: SeedChange,
}

impl SourceEvent {
    /// A server that a seed or another member names. Those that the user names are preferred.
    pub(crate) fn of_seed(url: String) -> Self {
        Self::fallback("the cluster", url)
    }

    /// A server that a welcome names.
    pub(crate) fn of_welcome(url: String) -> Self {
        Self::fallback(WELCOME_SOURCE, url)
    }

    /// A server that an earlier welcome has named, and the newest does not.
    pub(crate) fn left_out_of_welcome(address: String) -> Self {
        Self { source: WELCOME_SOURCE.to_owned(), change: SeedChange::Withdrawn { address } }
    }

    fn fallback(source: &str, url: String) -> Self {
        let seed = FoundSeed { priority: 1, ..FoundSeed::new(url) };
        Self {
            source: source.to_owned(),
            change: SeedChange::Found { seed, weight: ServerRank::default().weight },
        }
    }
}

/// A change of what a source knows of a server.
#[derive(Debug)]
pub(crate) enum SeedChange {
    /// There is one, or what is known of it has changed.
    Found {
        seed: FoundSeed,
        /// Among servers of one priority.
        weight: u16,
    },
    /// The source does not name it any more.
    #[cfg_attr(
        not(any(feature = "dns", feature = "directories")),
        allow(dead_code, reason = "only domains and directories withdraw servers")
    )]
    Withdrawn { address: String },
}

/// The last failure of each source, by its label.
type Failures = Arc<Mutex<SortedMap<String, String>>>;

/// The running sources of a node. They end when this is dropped.
#[derive(Debug)]
pub(crate) struct Sources {
    _tasks: JoinSet<()>,
    events: mpsc::Receiver<SourceEvent>,
    failures: Failures,
    has_server: watch::Sender<bool>,
}

impl Sources {
    /// Starts all sources. To be called within a runtime.
    pub(crate) fn start(sources: &[Arc<dyn SeedSource>], egress: &Arc<Egress>) -> Self {
        let (sender, events) = mpsc::channel(EVENT_QUEUE);
        let mut tasks = JoinSet::new();
        let failures = Failures::default();
        let has_server = watch::Sender::new(false);
        for source in sources {
            let source = Arc::clone(source);
            let (events, egress) = (sender.clone(), Arc::clone(egress));
            let has_server = AssertUnwindSafe(has_server.subscribe());
            let seeds = Seeds {
                label: source.label(),
                events,
                known: AssertUnwindSafe::default(),
                egress,
                has_server,
            };
            tasks.spawn(ask(source, seeds, Arc::clone(&failures)));
        }
        Self { _tasks: tasks, events, failures, has_server }
    }

    /// Tells the sources whether the node is present at a server.
    pub(crate) fn set_has_server(&self, has_server: bool) {
        self.has_server.send_replace(has_server);
    }

    /// The next event of a source; `None` if all have finished. Cancelling loses nothing.
    pub(crate) async fn next(&mut self) -> Option<SourceEvent> {
        self.events.recv().await
    }

    /// The failures, as texts.
    pub(crate) fn failures(&self) -> Vec<String> {
        self.failures.lock().iter().map(|(label, error)| format!("{label}: {error}")).collect()
    }
}

/// Returns the hosts of the servers that a source finds within `duration`, or why it has failed.
#[doc(hidden)]
#[cfg(not(target_family = "wasm"))]
pub async fn find_hosts(source: Arc<dyn SeedSource>, duration: Duration) -> Result<Vec<String>, String> {
    let mut sources = Sources::start(&[source], &Arc::default());
    let mut hosts = Vec::new();

    let _ = timeout(duration, async {
        while let Some(event) = sources.next().await {
            let SeedChange::Found { seed, .. } = event.change else { continue };
            let url = seed.address.parse::<crate::ServerUrl>().ok().map(|url| url.host);
            let named = seed.address.parse::<meetpoint_proto::SeedAddr>().ok();
            hosts.extend(named.map(|seed| seed.host.to_string()).or(url));
        }
    })
    .await;

    match sources.failures().pop() {
        Some(failure) if hosts.is_empty() => Err(failure),
        _ => Ok(hosts),
    }
}

/// Runs a source once. It may be the application's code, so a panic counts as its error.
async fn search(source: &dyn SeedSource, seeds: &Seeds) -> Result<(), String> {
    let searched = catch_panic("server source", async { source.search(seeds).await }).await;
    searched.map_err(|failure| failure.reason)?.map_err(|error| error.to_string())
}

async fn ask(source: Arc<dyn SeedSource>, seeds: Seeds, failures: Failures) {
    let mut wait = RETRY_DELAY_RANGE.0;
    let mut begun = Instant::now();
    while let Err(error) = search(&*source, &seeds).await {
        if begun.elapsed() > RETRY_DELAY_RANGE.1 {
            // The source has worked for a while, so this is another failure.
            wait = RETRY_DELAY_RANGE.0;
        }
        let known = failures.lock().insert(seeds.label.clone(), error.clone());
        if known.as_ref() == Some(&error) {
            tracing::debug!(source = %seeds.label, error, "server discovery failed");
        } else {
            tracing::info!(source = %seeds.label, error, "server discovery failed; retrying");
        }
        sleep(wait).await;
        begun = Instant::now();
        wait = (wait * 2).min(RETRY_DELAY_RANGE.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the node has a server at first, when it loses it, and after how many seconds a list is read again that is usually
    /// read every 300 seconds.
    #[tokio::test(start_paused = true)]
    async fn a_node_without_a_server_asks_sooner() {
        for (at_first, lost_after_s, expect_s) in
            [(true, None, 300), (false, None, 15), (true, Some(5), 15), (true, Some(60), 60)]
        {
            let (events, _) = mpsc::channel(1);
            let has_server = watch::Sender::new(at_first);
            let (known, egress) = (AssertUnwindSafe::default(), Arc::default());
            let watched = AssertUnwindSafe(has_server.subscribe());
            let seeds = Seeds { label: String::new(), events, known, egress, has_server: watched };
            let start = Instant::now();
            let lose = async {
                if let Some(lost_after_s) = lost_after_s {
                    sleep(Duration::from_secs(lost_after_s)).await;
                    has_server.send_replace(false);
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = seeds.pause(Duration::from_secs(300)) => {}
                () = lose => {}
            }
            assert_eq!(start.elapsed().as_secs(), expect_s, "{at_first} {lost_after_s:?}");
        }
    }
}
