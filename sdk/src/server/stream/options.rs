//! The settings for connecting to a server, on any platform.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::network::egress::Egress;
use crate::server::secret_trust::SecretTrust;
use crate::server::tls::Pins;
use crate::server::url::ServerUrl;

/// From the name's look-up to the upgraded channel. Two lost packets on a slow link fit in it.
pub(crate) const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The server to connect to, and the requirements for trusting it.
#[derive(Debug, Clone)]
pub(crate) struct OpenOptions {
    /// The server.
    pub(crate) server: ServerUrl,
    /// The name that its certificate has to be for, if not the host in the URL: the host may come from DNS, which proves
    /// nothing.
    pub(crate) tls_name: Option<String>,
    /// Fingerprints of the server's key: the join token's, and others.
    pub(crate) pins: Pins,
    /// Whether plain HTTP may leave this machine.
    pub(crate) insecure_http: bool,
    /// Trust in servers that nothing else vouches for.
    pub(crate) secrets: Arc<SecretTrust>,
    /// The gate that connections pass.
    pub(crate) egress: Arc<Egress>,
}

/// Set once a proxy has closed a connection after one request without saying so. Each request then has a connection of its own.
pub(crate) type ClosesConnections = Arc<AtomicBool>;
