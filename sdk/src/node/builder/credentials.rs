//! Builder methods for in-memory keys and for passes (JWTs).

use std::fmt::Display;
use std::sync::Arc;

use data_encoding::BASE64URL_NOPAD;
use futures_util::FutureExt as _;
use meetpoint_io::time::{sleep, timeout};
use meetpoint_proto::NodeId;
use meetpoint_proto::wire::Pass;
use serde_json::Value;

use super::Builder;
use crate::api::pass::{self, Backend, NO_ANSWER};
use crate::key::{KeyError, NodeKey};
use crate::node::start_error::StartError;

/// The configuration of a node that joins with a pass.
#[derive(Clone)]
pub(super) struct PassSource {
    backend: Backend,
    /// A function pointer, so that the parser is linked only into programs that use passes.
    cluster_of: fn(&Pass) -> Option<String>,
}

impl Builder {
    /// Sets the node's private key directly, instead of loading it from a file.
    ///
    /// Use this to keep the key in a keychain or a database. [`NodeKey::to_pem`] and
    /// [`NodeKey::from_pem`] convert a key to and from text. This setting takes precedence over
    /// [`Builder::key_file`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String, stored_pem: String)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{Node, NodeKey};
    ///
    /// let key = NodeKey::from_pem(&stored_pem)?;
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .key(key)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn key(mut self, key: NodeKey) -> Self {
        self.key = Some(key);
        self
    }

    /// Authenticates the node with a *pass*, which is a JWT that your application's backend signs
    /// for this node's key.
    ///
    /// The `fetch` callback receives the node's ID and returns a new pass. The node calls it at
    /// startup, whenever the current pass is about to expire, and when it enters a
    /// [room](crate::Node::room) that the current pass does not cover. The callback is cloned for
    /// each call. If a call fails or takes longer than 20 seconds, the error is logged and the call
    /// is retried with [backoff](Builder::backoff). The [start timeout](Builder::start_timeout)
    /// applies separately to fetching the first pass and to joining the cluster.
    ///
    /// The pass determines the node's name. The cluster name comes from the JWT's audience
    /// (`meetpoint:CLUSTER`), which you can override with [`Builder::cluster`]. If the server's
    /// certificate is not signed by a public certificate authority, you also need to set
    /// [`Builder::fingerprint`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # #[derive(Clone)]
    /// # struct Backend;
    /// # impl Backend {
    /// #     async fn pass_for(&self, _: meetpoint::NodeId) -> std::io::Result<String> {
    /// #         Ok(String::new())
    /// #     }
    /// # }
    /// # async fn example(backend: Backend) -> Result<(), Box<dyn std::error::Error>> {
    /// // `backend` is a client for your own API, and implements `Clone`.
    /// let node = meetpoint::Node::builder("https://rendezvous.example:8080")
    ///     .pass(move |id| async move { backend.pass_for(id).await })
    ///     .start()
    ///     .await?;
    ///
    /// let mut room = node.room("game-7").await?;
    /// let opponent = room.next_joined().await?;
    /// let connection = node.connect(&opponent).await?;
    /// println!("playing against {:?}", connection.peer_owner());
    /// # Ok(())
    /// # }
    /// ```
    pub fn pass<F, E>(mut self, fetch: impl FnOnce(NodeId) -> F + Clone + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send + 'static,
        E: Display + 'static,
    {
        let call = move |key: NodeId| {
            fetch.clone()(key).map(|answer| answer.map_err(|error| error.to_string())).boxed()
        };
        self.pass_source = Some(PassSource { backend: Arc::new(call), cluster_of });
        self
    }

    pub(super) fn node_key(&self) -> Result<NodeKey, KeyError> {
        match &self.key {
            Some(key) => Ok(key.clone()),
            None => self.key_file.as_deref().map_or_else(NodeKey::ephemeral, NodeKey::load_or_create),
        }
    }

    /// Fetches the first pass, if passes are configured, and fills in the settings that depend on
    /// it.
    pub(super) async fn fetch_first_pass(&mut self) -> Result<(), StartError> {
        let Some(source) = self.pass_source.take() else { return Ok(()) };
        let key = self.node_key()?;
        let backoff = self.backoff;
        let mut last = NO_ANSWER.to_owned();
        let attempts = async {
            let mut delay = backoff.base;
            loop {
                match pass::fetch(&source.backend, key.id()).await {
                    Ok(pass) => return pass,
                    Err(error) => last = error,
                }
                sleep(delay).await;
                delay = delay.saturating_mul(2).min(backoff.max);
            }
        };
        let outcome = timeout(backoff.give_up_after.unwrap_or(self.start_timeout), attempts).await;
        let pass = outcome.map_err(|_| StartError::NoPass { last })?;
        if let Some(cluster) = (source.cluster_of)(&pass).filter(|_| !self.is_cluster_set) {
            self.cluster = cluster;
        }
        // The `hello` message requires a name. The server replaces this placeholder.
        self.name = format!("node-{:.16}", key.id().to_string().as_str());
        self.key = Some(key);
        self.pass = Some((source.backend, pass));
        Ok(())
    }
}

/// Extracts the cluster name from the audience of a pass. Verifying the pass is left to the server.
fn cluster_of(pass: &Pass) -> Option<String> {
    let claims = BASE64URL_NOPAD.decode(pass.0.split('.').nth(1)?.as_bytes()).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let audience = claims.get("aud")?;
    let all = audience.as_array().map_or(std::slice::from_ref(audience), Vec::as_slice);
    all.iter().find_map(|audience| audience.as_str()?.strip_prefix("meetpoint:")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn the_first_pass_is_retried_and_names_the_cluster() {
        let pass = format!("a.{}.c\n", BASE64URL_NOPAD.encode(br#"{"aud":["web","meetpoint:games"]}"#));
        let is_up = Arc::new(AtomicBool::new(false));
        let builder = Builder::default()
            .backoff(Duration::ZERO, Duration::ZERO)
            .pass(move |_| ready(is_up.swap(true, Relaxed).then_some(pass).ok_or("down")));
        for (mut builder, cluster) in [(builder.clone(), "games"), (builder.cluster("default"), "default")] {
            builder.fetch_first_pass().await.unwrap();
            assert_eq!(builder.cluster, cluster);
            assert!(builder.name.parse::<meetpoint_proto::NodeName>().is_ok());
        }
    }

    #[tokio::test]
    async fn unlimited_timeouts_do_not_overflow() {
        let builder = Builder::default().seed("not a seed");

        for builder in [builder.clone().start_timeout(Duration::MAX), builder.give_up_after(Duration::MAX)] {
            assert!(builder.start().await.is_err());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_error_names_the_failure_of_the_backend() {
        let quick = || Builder::default().start_timeout(Duration::from_millis(20));
        for (mut builder, cause) in [
            (quick().pass(|_| ready(Err("not signed in"))), "not signed in"),
            (quick().pass(|_| ready(Ok::<_, String>("<html>".to_owned()))), "bare JWT"),
            (quick().pass(|_| pending::<Result<String, String>>()), NO_ANSWER),
        ] {
            let error = builder.fetch_first_pass().await.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
