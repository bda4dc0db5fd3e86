//! The test server's public interface.

use std::collections::hash_map::{Entry, HashMap};
use std::fmt;
use std::net::Ipv4Addr;
use std::time::Duration;

use meetpoint::{Builder, Node, StartError};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::error::Error;
use crate::link::Link;
use crate::options::Options;
use crate::server_thread::{ServerAccess, ServerThread};

/// The delays between a node's attempts to reconnect, which are much shorter than in production.
const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// A Meetpoint server that runs inside the test's process.
///
/// The server has its own threads, so it works with any Tokio runtime. It ignores `MEETPOINT_*`
/// and proxy environment variables. Dropping it blocks until it has stopped, and deletes its data.
#[must_use = "the server stops when it is dropped"]
pub struct TestServer {
    access: ServerAccess,
    is_relay_only: bool,
    // These are dropped in order: the links run on the server's threads, which use the directory.
    links: Mutex<HashMap<String, Link>>,
    _thread: ServerThread,
    _directory: TempDir,
}

impl TestServer {
    /// The [path loss timeout](Builder::path_loss_timeout) of nodes on a relay-only server.
    ///
    /// It is short so that connections fail soon after a node is disconnected or the server stops.
    pub const RELAYED_PATH_LOSS_TIMEOUT: Duration = Duration::from_secs(1);

    /// Starts a server, and blocks until it is ready. Its nodes connect to each other directly.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Start`] if a socket, thread or temporary directory cannot be created.
    pub fn start() -> Result<Self, Error> {
        Self::start_with(&Options::default())
    }

    /// Starts a server with the given options, and blocks until it is ready.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Start`] if a flag is invalid, and in the same cases as [`Self::start`].
    ///
    /// # Examples
    ///
    /// ```
    /// use meetpoint_testing::{Options, TestServer};
    ///
    /// let options = Options::default().relay_only(true).flags(["--relay-rate", "100k"]);
    /// let server = TestServer::start_with(&options)?;
    /// # Ok::<(), meetpoint_testing::Error>(())
    /// ```
    pub fn start_with(options: &Options) -> Result<Self, Error> {
        let directory = TempDir::with_prefix("meetpoint-test-").map_err(Error::start)?;
        let (thread, access) = ServerThread::start(options.config(&directory.path().join("data"))?)?;

        Ok(Self {
            access,
            is_relay_only: options.is_relay_only,
            links: Mutex::default(),
            _thread: thread,
            _directory: directory,
        })
    }

    /// Starts a node, and waits until it has joined. This is short for `builder(name).start()`.
    ///
    /// # Errors
    ///
    /// See [`Builder::start`].
    pub async fn node(&self, name: &str) -> Result<Node, StartError> {
        self.builder(name).start().await
    }

    /// Returns a builder for a node that is ready to join this server under the given name.
    ///
    /// # Panics
    ///
    /// Panics if no loopback port can be opened.
    pub fn builder(&self, name: &str) -> Builder {
        let url = self.node_url(name).unwrap_or_else(|error| panic!("{error}"));
        let builder = Node::builder(url)
            .name(name)
            .join_token(self.join_token())
            .udp_addr((Ipv4Addr::LOCALHOST, 0).into())
            .proxy("")
            .backoff(MIN_BACKOFF, MAX_BACKOFF);

        if self.is_relay_only {
            builder.relay_only(true).path_loss_timeout(Self::RELAYED_PATH_LOSS_TIMEOUT)
        } else {
            builder
        }
    }

    /// Cuts a node off from the server and the relay until you call [`Self::reconnect`].
    ///
    /// The node receives [`Event::Disconnected`], and its peers receive [`Event::PeerLeft`]. Direct
    /// connections keep working. On a [relay-only](Options::relay_only) server, the node's
    /// connections lose their path, and fail after [`Self::RELAYED_PATH_LOSS_TIMEOUT`].
    ///
    /// # Errors
    ///
    /// Returns [`Error::UnknownNode`] if the name was never passed to [`Self::node`],
    /// [`Self::builder`] or [`Self::node_url`].
    ///
    /// [`Event::Disconnected`]: meetpoint::Event::Disconnected
    /// [`Event::PeerLeft`]: meetpoint::Event::PeerLeft
    pub fn disconnect(&self, name: &str) -> Result<(), Error> {
        self.with_link(name, Link::cut)
    }

    /// Lets a disconnected node reach the server again. The node rejoins in the background.
    ///
    /// # Errors
    ///
    /// See [`Self::disconnect`].
    pub fn reconnect(&self, name: &str) -> Result<(), Error> {
        self.with_link(name, Link::restore)
    }

    /// Returns the server URL for a node that you configure yourself, such as one in a subprocess.
    ///
    /// Each name has its own URL, which is how [`Self::disconnect`] identifies the node. On a
    /// relay-only server, the node must also enable [`Builder::relay_only`].
    ///
    /// # Errors
    ///
    /// Returns [`Error::Bind`] if no loopback port can be opened.
    pub fn node_url(&self, name: &str) -> Result<String, Error> {
        let addr = match self.links.lock().entry(name.to_owned()) {
            Entry::Occupied(entry) => entry.get().addr,
            Entry::Vacant(entry) => {
                let link = Link::open(&self.access.runtime, self.access.addr).map_err(Error::Bind)?;
                entry.insert(link).addr
            }
        };

        Ok(format!("https://{addr}"))
    }

    /// Returns the base URL of the REST API, `http://127.0.0.1:PORT`.
    ///
    /// For nodes, use [`Self::node_url`].
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.access.addr)
    }

    /// Returns the token that nodes use to join.
    #[must_use]
    pub fn join_token(&self) -> &str {
        &self.access.join_token
    }

    /// Returns the bearer token for the REST API.
    #[must_use]
    pub fn admin_token(&self) -> &str {
        &self.access.admin_token
    }

    fn with_link(&self, name: &str, action: fn(&mut Link)) -> Result<(), Error> {
        let mut links = self.links.lock();
        action(links.get_mut(name).ok_or_else(|| Error::UnknownNode(name.to_owned()))?);
        Ok(())
    }
}

impl fmt::Debug for TestServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestServer").field("url", &self.url()).finish_non_exhaustive()
    }
}
