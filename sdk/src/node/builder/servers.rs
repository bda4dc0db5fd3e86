//! Builder methods that select and authenticate the servers.

use std::sync::Arc;

use meetpoint_proto::id::Fingerprint;

use super::Builder;
#[cfg(doc)]
use crate::node::Node;
use crate::sources::SeedSource;
use crate::sources::pool::ConfiguredServer;

impl Builder {
    /// Adds a server by URL, in the form `https://HOST:PORT` or `http://HOST:PORT`.
    ///
    /// You can add up to 32 servers for the same cluster. The node is connected to one of them at a
    /// time. If it loses that connection, it retries the last server that worked before trying the
    /// others in random order.
    ///
    /// At startup, the node measures how long it takes to open a TCP connection to each server, and
    /// prefers those that take at most twice as long as the fastest one, plus 5 ms. For example, if
    /// the fastest server takes 10 ms, any server that connects within 25 ms counts as nearby.
    ///
    /// If the join token does not contain a server's fingerprint, pass it to
    /// [`Builder::fingerprint`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .server("https://backup.example:8080")
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn server(mut self, url: impl Into<String>) -> Self {
        self.servers.push(ConfiguredServer::Url(url.into()));
        self
    }

    /// Adds a server by its *seed* address, in the form `name@host:port`.
    ///
    /// The node normally connects over HTTPS. It uses plain HTTP in two cases: when the seed is on
    /// the local machine, and when [`Builder::insecure_http`] is enabled and no certificate
    /// fingerprint is known.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Builder::default()
    ///     .seed("main@203.0.113.10:8080")
    ///     .seed("backup@203.0.113.20:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    #[allow(clippy::needless_pass_by_value, reason = "accepts both strings and addresses")]
    pub fn seed(mut self, seed: impl ToString) -> Self {
        self.servers.push(ConfiguredServer::Seed(seed.to_string()));
        self
    }

    /// Sets fallback servers that were saved from [`Node::known_servers`] in a previous run.
    ///
    /// This lets the node start even if its configured server is unavailable. The fallback servers
    /// are tried after all others and are discarded once the cluster no longer lists them. Invalid
    /// URLs are ignored.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let saved = std::fs::read_to_string("servers.txt").unwrap_or_default();
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .known_servers(saved.lines())
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn known_servers(mut self, urls: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.known_servers = urls.into_iter().map(Into::into).collect();
        self
    }

    /// Discovers servers using the DNS SRV records at `_meetpoint._tcp.DOMAIN`.
    ///
    /// The servers are tried in order of priority and weight (RFC 2782). The records are looked up
    /// at startup and then every five minutes, and servers that are no longer listed are not tried
    /// again. Each server's certificate must be valid for `domain` or match a known
    /// [fingerprint](Builder::fingerprint).
    ///
    /// Requires the `dns` feature.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Builder::default()
    ///     .seeds_of("example.com")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "dns")]
    pub fn seeds_of(mut self, domain: impl Into<String>) -> Self {
        self.servers.push(ConfiguredServer::Domain(domain.into()));
        self
    }

    /// Adds a source that discovers servers for as long as the node is running.
    ///
    /// You can add up to 32 sources. The [`sources`](crate::sources) module contains the built-in
    /// ones.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::sources::SeedFile;
    ///
    /// let node = meetpoint::Builder::default()
    ///     .source(SeedFile::new("/etc/meetpoint/seeds"))
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn source(mut self, source: impl SeedSource + 'static) -> Self {
        self.sources.push(Arc::new(source));
        self
    }

    /// Trusts servers whose TLS certificate has the given fingerprint.
    ///
    /// Use this when the server's certificate is not signed by a public CA. You do not need it if
    /// the node has a cluster secret, or if its join token already contains the fingerprint. If you
    /// add several fingerprints, each server may match any of them.
    ///
    /// A host with another key, such as a reverse proxy, needs a trusted certificate. The pinned
    /// server must also confirm that the host is not a seed, which the node checks automatically.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{Fingerprint, Node};
    ///
    /// // The server prints its fingerprint when it starts.
    /// let fingerprint: Fingerprint = std::env::var("FINGERPRINT")?.parse()?;
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .fingerprint(fingerprint)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn fingerprint(mut self, fingerprint: Fingerprint) -> Self {
        self.fingerprints.push(fingerprint);
        self
    }

    /// Trusts the certificate authorities in a PEM bundle instead of the system's trust store.
    ///
    /// Use this for a private CA, or on a system whose trust store cannot be read, such as Android.
    /// The certificates apply to the node's TLS connections to servers, relays and seed sources.
    /// You can call this method repeatedly to add several bundles. A server that matches a
    /// [fingerprint](Builder::fingerprint) or proves that it knows the
    /// [cluster secret](Builder::cluster_secret) is still trusted.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .root_certificates(std::fs::read_to_string("ca.pem")?)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn root_certificates(mut self, pem: impl Into<String>) -> Self {
        self.root_certificates.push(pem.into());
        self
    }

    /// Sets whether the node may use unencrypted HTTP to connect to a remote server.
    ///
    /// Defaults to `false`, which allows plain HTTP only for servers on the local machine.
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.insecure_http = allow;
        self
    }
}
