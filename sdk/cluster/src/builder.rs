//! Forms a cluster from the user's settings: starts a node and, on a seed, a server.
//!
//! A member **founds** the cluster if it names no other seed, or itself as the first one while no other seed is a founder. It then runs the cluster's server,
//! which needs the feature `seed`. All others join by any of the seeds that they name. With that feature each member that has a
//! port is a seed too. A member that names neither seed nor port joins the seed at the default port of its machine, if there is one.
//!
//! By default a member has a new key at each start, so it has no claim to its name once it is gone. A member that returns in a
//! new container or from another address therefore gets the name at once.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use meetpoint::{Code, Event as NodeEvent, Node};
use meetpoint_cluster_machine::Config;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::seed::Host;
use meetpoint_proto::text::trim;
use meetpoint_proto::{ClusterSecret, SeedAddr};
use tokio::time::{Instant, timeout, timeout_at};

use crate::cluster::{Cluster, Setup};
use crate::core::RECONNECT_DELAYS;
use crate::driver::NewFounder;
use crate::error::StartError;
use crate::secrets::{Secrets, parse_secrets};
#[cfg(feature = "seed")]
use crate::seed as embedded;

mod environment;
mod handlers;
mod network;
#[cfg(feature = "seed")]
mod seed;

use handlers::Handlers;
use network::Network;

/// The port of a seed, for TCP and UDP.
pub const DEFAULT_PORT: u16 = 4369;
/// How long a new member tries to get its name. If the name's previous holder has crashed with its machine, the server needs 3 s
/// to find that out.
const NAME_TIMEOUT: Duration = Duration::from_secs(5);
const NAME_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for the server to name its nodes, which it does right after the welcome.
const PEERS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a founder that has just started to join its own server.
const FOUNDER_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for the first answer of another member. It takes about a second if any member is reachable.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a path through a third member has to be quicker before it is taken.
const DETOUR_AFTER: Duration = Duration::from_secs(60);

/// The settings of a member. Made by [`Cluster::builder`]; [`Builder::start`] checks them.
#[derive(Debug, Clone)]
#[must_use = "a builder does nothing until you call `start`"]
pub struct Builder {
    pub(crate) name: String,
    pub(crate) host: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) secrets: Secrets,
    has_token: bool,
    pub(crate) seeds: Vec<String>,
    has_sources: bool,
    network: Network,
    node: meetpoint::Builder,
    config: Option<Config>,
    new_founder: Option<NewFounder>,
    keeps_sessions: bool,
    handlers: Handlers,
    #[cfg(feature = "seed")]
    pub(crate) server: embedded::Settings,
}

impl Builder {
    pub(crate) fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            host: None,
            port: None,
            secrets: Secrets::default(),
            has_token: false,
            seeds: Vec::new(),
            has_sources: false,
            network: Network::default(),
            node: meetpoint::Builder::default()
                .detours(DETOUR_AFTER)
                .backoff(RECONNECT_DELAYS.0, RECONNECT_DELAYS.1),
            config: None,
            new_founder: None,
            keeps_sessions: true,
            handlers: Handlers::default(),
            #[cfg(feature = "seed")]
            server: embedded::Settings::default(),
        }
    }

    /// The port, so that several members can run on one machine. A seed answers there by TCP and UDP. If it is not set, it has the
    /// port that the list of seeds has for its name, or 4369.
    /// So does any other member that has a port and a secret, with the feature `seed`. Without the feature it is the port of the
    /// member's own UDP socket, and any free one if it is not set.
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// The IP address of the interface to use. All of them if it is not set.
    #[allow(clippy::needless_pass_by_value, reason = "accepts both strings and addresses")]
    pub fn host(mut self, host: impl ToString) -> Self {
        self.host = Some(host.to_string());
        self
    }

    /// The secret that all members share. It admits a member, and proves the seed to it. `meetpoint secrets create` makes one
    /// (`mps1...`); any other text works too, and is as hard to guess as it is.
    pub fn secret(self, secret: impl Into<String>) -> Self {
        self.secrets([secret])
    }

    /// Two secrets, the newer one first, while one replaces the other. Start the members one after the other with both, and
    /// then again with the new one alone; or use [`Cluster::set_secrets`].
    pub fn secrets<S: Into<String>>(mut self, secrets: impl IntoIterator<Item = S>) -> Self {
        self.secrets = Secrets(secrets.into_iter().map(Into::into).collect());
        self
    }

    /// The secrets from the text of a file that has one a line.
    ///
    /// # Errors
    /// [`StartError::BrokenSecret`], [`StartError::ShortSecret`], [`StartError::EmptySecret`].
    pub fn secret_file_text(mut self, text: &str) -> Result<Self, StartError> {
        self.secrets = Secrets::of_file(text)?;
        Ok(self)
    }

    /// A join token of a `meetpoint serve`, instead of a secret.
    pub fn join_token(mut self, token: impl Into<String>) -> Self {
        self.has_token = true;
        self.node = self.node.join_token(token);
        self
    }

    /// One more seed, as `name@host:port`.
    #[allow(clippy::needless_pass_by_value, reason = "accepts both strings and addresses")]
    pub fn seed(mut self, seed: impl ToString) -> Self {
        self.seeds.push(seed.to_string());
        self
    }

    /// More seeds. The member joins by any that answers.
    pub fn seeds<S: ToString>(self, seeds: impl IntoIterator<Item = S>) -> Self {
        seeds.into_iter().fold(self, Self::seed)
    }

    /// Whether a seed or a source of seeds is set. If so, this member founds the cluster only if it is the first seed.
    #[must_use]
    pub fn has_seeds(&self) -> bool {
        !self.seeds.is_empty() || self.has_sources
    }

    /// A source that tells of seeds, such as mDNS or a domain: see [`meetpoint::sources`].
    pub fn source(mut self, source: impl meetpoint::sources::SeedSource + 'static) -> Self {
        self.has_sources = true;
        self.node = self.node.source(source);
        self
    }

    /// First and longest delay between attempts to reach a seed: 1 s and 3 s if not set. Each is
    /// varied at random. A restarted founder only waits five seconds for its members.
    pub fn reconnect(mut self, first: Duration, longest: Duration) -> Self {
        self.node = self.node.backoff(first, longest);
        self
    }

    /// The failure detector's settings. All members should have the same.
    pub fn config(mut self, config: Config) -> Self {
        self.config = Some(config);
        self
    }

    /// Sets what this member does when the founder returns without its data folder and founds a new cluster. By default it joins
    /// the new cluster; a member that joined with a token continues without the founder.
    pub fn new_founder(mut self, does: NewFounder) -> Self {
        self.new_founder = Some(does);
        self
    }

    /// Whether this member stores [sessions](Cluster::sessions) for other members; on by default. A member that uses sessions
    /// itself always does.
    pub fn keeps_sessions(mut self, keeps: bool) -> Self {
        self.keeps_sessions = keeps;
        self
    }

    /// Changes any other setting of the underlying node, as in `.node(|node| node.datacenter("north"))`. A member's node takes
    /// detours by default ([`meetpoint::Builder::detours`]); `.node(|node| node.detours(None))` turns them off.
    pub fn node(mut self, set: impl FnOnce(meetpoint::Builder) -> meetpoint::Builder) -> Self {
        self.node = set(self.node);
        self
    }

    /// Founds or joins the cluster, and returns when this member knows the others, has their shared state, and can send to them. If none of them is
    /// reachable, it returns after ten seconds and keeps trying in the background.
    ///
    /// # Errors
    /// [`StartError`]; nothing is left behind.
    pub async fn start(mut self) -> Result<Cluster, StartError> {
        let seeds = parse_seeds(&self.seeds)?;
        let secrets = parse_secrets(&self.secrets.0)?;
        let ip = self.ip()?;
        let (known, handlers) = (secrets.clone(), std::mem::take(&mut self.handlers));
        #[cfg(feature = "seed")]
        let listed = self.listed_seeds(&seeds);

        let cluster = match seeds.first() {
            None if !self.has_sources => self.start_without_seed(ip, secrets).await,
            Some(first) if is_same_name(first.name.as_str(), &self.name) => {
                self.start_as_first_seed(ip, &seeds, secrets).await
            }
            _ => self.join(ip, &seeds, &secrets).await,
        }?;

        #[cfg(feature = "seed")]
        cluster.watch_for_founders(listed);
        cluster.remember(&known);
        if let Err(error) = handlers.register(&cluster).await {
            cluster.stop().await;
            return Err(error.into());
        }
        cluster.state().keep_first_changes();
        if timeout(JOIN_TIMEOUT, cluster.core().contacted()).await.is_ok() {
            cluster.core().catch_up().await;
        } else {
            tracing::warn!("no other member has responded yet; retrying (check that the network allows UDP)");
        }
        Ok(cluster)
    }

    /// The settings that outlive the start. By its secret a member can tell the founder from a stranger; without a secret it trusts any
    /// server.
    fn setup(&self) -> Setup {
        let follows = (!self.has_token).then(NewFounder::default);
        Setup {
            config: self.config.clone().unwrap_or_default(),
            new_founder: self.new_founder.or(follows),
            keeps_sessions: self.keeps_sessions,
            ..Setup::default()
        }
    }

    fn ip(&self) -> Result<IpAddr, StartError> {
        match &self.host {
            Some(host) => host.parse().map_err(|_| StartError::Host(host.clone())),
            None => Ok(Ipv4Addr::UNSPECIFIED.into()),
        }
    }

    /// Founds the cluster, or joins the seed that has the default port. Founding comes first, so that the port decides between two members
    /// that start together.
    #[cfg(feature = "seed")]
    async fn start_without_seed(
        self,
        ip: IpAddr,
        secrets: Vec<ClusterSecret>,
    ) -> Result<Cluster, StartError> {
        let founded = self.clone().found(ip, DEFAULT_PORT, secrets.clone()).await;
        if self.port.is_none()
            && matches!(founded, Err(StartError::Server(_)))
            && let Some(seed) =
                embedded::local_listener(SocketAddr::new(ip, DEFAULT_PORT), &self.server).await
        {
            return self.join_local(ip, seed, &secrets).await;
        }
        founded
    }

    #[cfg(not(feature = "seed"))]
    async fn start_without_seed(
        self,
        ip: IpAddr,
        secrets: Vec<ClusterSecret>,
    ) -> Result<Cluster, StartError> {
        let host = if ip.is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { ip };
        self.join_local(ip, SocketAddr::new(host, DEFAULT_PORT), &secrets).await
    }

    async fn join_local(
        self,
        ip: IpAddr,
        seed: SocketAddr,
        secrets: &[ClusterSecret],
    ) -> Result<Cluster, StartError> {
        tracing::warn!("no seed configured; trying the default seed on this machine at {seed}");
        // A seed of the member's own name would stand for the member itself.
        let name = if is_same_name(&self.name, "default") { "local" } else { "default" };
        self.join(ip, &parse_seeds(&[format!("{name}@{seed}")])?, secrets).await
    }

    #[cfg(feature = "seed")]
    async fn found(self, ip: IpAddr, port: u16, secrets: Vec<ClusterSecret>) -> Result<Cluster, StartError> {
        let addr = SocketAddr::new(ip, self.port.unwrap_or(port));
        let server = embedded::Server::start(&self.name, addr, &secrets, &self.server, None).await?;
        let setup = self.setup();
        let mut node = with_secrets(self.bound_node(ip, Some(addr.port()), true), &secrets)
            .server(server.url())
            .name(&self.name);
        if let Some(token) = server.join_token() {
            node = node.join_token(token);
        }
        match join(node).await {
            Ok(node) => Cluster::assemble(node, Setup { server: Some(server), ..setup }),
            Err(error) => {
                // The server's port is free again when this returns.
                server.stop().await;
                Err(error)
            }
        }
    }

    #[cfg(not(feature = "seed"))]
    #[allow(clippy::unused_async, reason = "matches the signature used when the feature is enabled")]
    async fn start_as_first_seed(
        self,
        _: IpAddr,
        _: &[SeedAddr],
        _: Vec<ClusterSecret>,
    ) -> Result<Cluster, StartError> {
        Err(StartError::NoSeed)
    }

    async fn join(
        self,
        ip: IpAddr,
        seeds: &[SeedAddr],
        secrets: &[ClusterSecret],
    ) -> Result<Cluster, StartError> {
        let setup = self.setup();
        // All members may have the same list of seeds.
        let listed =
            seeds.iter().find(|seed| is_same_name(seed.name.as_str(), &self.name)).map(|own| own.port);
        let port = self.port.or(listed);
        let is_seed = cfg!(feature = "seed") && port.is_some() && !secrets.is_empty();
        let mut node = with_secrets(self.bound_node(ip, port, is_seed), secrets).name(&self.name);
        if secrets.is_empty() && !self.has_token {
            if !seeds.iter().all(is_here) {
                tracing::warn!(
                    "NO CLUSTER SECRET IS SET: ANYONE CAN JOIN THIS CLUSTER OR IMPERSONATE ITS SEED"
                );
            }
            node = node.insecure_http(true);
        }
        for seed in seeds.iter().filter(|seed| !is_same_name(seed.name.as_str(), &self.name)) {
            // Use TLS even on this machine, so that the seed has to prove the secret.
            node = if secrets.is_empty() {
                node.seed(seed)
            } else {
                node.server(format!("https://{}:{}", seed.host, seed.port))
            };
        }
        let node = join(node).await?;
        wait_for_peers(&node).await;
        #[cfg(feature = "seed")]
        if let (true, Some(port), Some(membership)) = (is_seed, port, node.membership()) {
            let key = membership.split(' ').next().unwrap_or_default();
            let home = embedded::Home { cluster: node.cluster(), key, seeds };
            let addr = SocketAddr::new(ip, port);
            let server = embedded::Server::start(&self.name, addr, secrets, &self.server, Some(home)).await?;
            // The member's node uses its own server while the founder is away.
            node.add_server(server.url()).await;
            return Cluster::assemble(node, Setup { server: Some(server), ..setup });
        }
        Cluster::assemble(node, setup)
    }
}

impl Cluster {
    /// The settings of a member with this name, which no other living member has.
    pub fn builder(name: impl Into<String>) -> Builder {
        Builder::new(name)
    }
}

/// The seed is on this machine.
fn is_here(seed: &SeedAddr) -> bool {
    match &seed.host {
        Host::Ip(ip) => ip.to_canonical().is_loopback(),
        Host::Dns(name) => name == "localhost",
    }
}

fn with_secrets(node: meetpoint::Builder, secrets: &[ClusterSecret]) -> meetpoint::Builder {
    secrets.iter().fold(node, |node, secret| node.cluster_secret(secret.reveal()))
}

/// Starts the node. If its name is taken it tries again for a while: the holder may have crashed.
async fn join(node: meetpoint::Builder) -> Result<Node, StartError> {
    let deadline = Instant::now() + NAME_TIMEOUT;
    loop {
        match node.clone().start().await {
            Err(meetpoint::StartError::Rejected(refusal))
                if refusal.code == Code::NameTaken && Instant::now() < deadline =>
            {
                tokio::time::sleep(NAME_RETRY_INTERVAL).await;
            }
            Err(meetpoint::StartError::Rejected(refusal)) if refusal.code == Code::NameTaken => {
                return Err(StartError::NameTaken(refusal.detail.unwrap_or(refusal.hint)));
            }
            started => return Ok(started?),
        }
    }
}

/// Waits until the server has listed the present nodes, because a member that knows none would found its own cluster. The server
/// sends the list before this node's classification.
async fn wait_for_peers(node: &Node) {
    let mut events = node.events();
    let mut until = Instant::now() + PEERS_TIMEOUT;
    while node.peers().is_empty() {
        match timeout_at(until, events.next()).await {
            Ok(Some(NodeEvent::Classified(_))) => until = until.min(Instant::now() + FOUNDER_TIMEOUT),
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => return,
        }
    }
}

fn parse_seeds(texts: &[String]) -> Result<Vec<SeedAddr>, StartError> {
    let parse = |text: &String| {
        let seed = trim(text).parse();
        seed.map_err(|source| StartError::Seed { given: text.clone(), source })
    };
    texts.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn refusal(builder: Builder) -> String {
        builder.start().await.expect_err("it is refused").to_string()
    }

    #[tokio::test]
    async fn invalid_settings_are_reported_with_the_right_form() {
        for (seed, says) in [
            ("192.168.1.10:4369", "use NAME@192.168.1.10:4369"),
            ("seed1@192.168.1.10", "use seed1@192.168.1.10:PORT"),
            ("seed1:192.168.1.10:4369", "use seed1@192.168.1.10:4369"),
        ] {
            let why = refusal(Cluster::builder("worker1").secret("x").seed(seed)).await;
            assert!(why.contains(seed) && why.contains(says), "{why}");
            assert!(why.contains("for example seed1@192.168.1.10:4369"), "{why}");
        }
        let builder = || Cluster::builder("worker1").seed("seed1@127.0.0.1:1");
        assert!(refusal(builder().host("eth0")).await.contains("eth0"));
        assert!(refusal(builder().secret(" ")).await.contains("empty"));
        assert!(refusal(builder().secret("mps1abc")).await.contains("mistyped"));
        assert!(refusal(builder().secrets(["a", "b", "c"])).await.contains("at most 2"));
    }

    /// Compiles only if a program can start a member in a task of its own.
    #[test]
    fn a_start_can_be_spawned() {
        fn spawnable<T: Send>(_: T) {}
        spawnable(Cluster::builder("a").start());
    }

    #[test]
    fn secrets_do_not_print() {
        let builder = Cluster::builder("a").secret("correct horse").join_token("mpj1abc");
        let shown = format!("{builder:?}");
        assert!(!shown.contains("horse") && !shown.contains("mpj1"), "{shown}");
    }
}
