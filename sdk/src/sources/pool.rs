//! The pool of servers known to a node, along with the most recent failure for each.

use std::fmt;
use std::sync::Arc;

use meetpoint_agent::ServerRank;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{ClusterSecret, Code, SeedAddr, SortedMap};

#[cfg(feature = "dns")]
use super::{Dns, Watched};
use super::{FoundSeed, SeedChange, SeedSource, ServerError, SourceEvent};
use crate::network::egress::Egress;
use crate::server::secret_trust::SecretTrust;
use crate::server::stream::{OpenError, OpenOptions};
use crate::server::tls::Pins;
use crate::server::url::{MAX_SERVERS, ServerUrl};

/// A server as the user named it.
#[derive(Debug, Clone)]
pub(crate) enum ConfiguredServer {
    /// A URL.
    Url(String),
    /// `name@host:port`.
    Seed(String),
    /// A domain whose SRV records name them.
    #[cfg(feature = "dns")]
    Domain(String),
}

/// One server.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// The server's name in messages.
    pub(crate) label: String,
    pub(crate) url: ServerUrl,
    pub(crate) rank: ServerRank,
    /// As in `OpenOptions`.
    tls_name: Option<String>,
    /// The server's own fingerprint, besides those that any server may have.
    fingerprint: Option<Fingerprint>,
    /// The label of the source that names it; `None`: the user does.
    source: Option<String>,
}

/// The servers that a node starts with.
#[derive(Debug, Default)]
pub(crate) struct InitialServers {
    /// The servers, each once. Those that need no name server come first.
    pub(crate) servers: Vec<Server>,
    /// The domains that could not be looked up, each with the reason.
    pub(crate) failures: Vec<String>,
    /// The domains, to be looked up again while the node runs.
    pub(crate) domains: Vec<Arc<dyn SeedSource>>,
}

/// Reads what the user named, and looks domains up.
///
/// # Errors
/// [`ServerError`] if a text is not what it should be, before anything is looked up.
pub(crate) async fn all(
    given: &[ConfiguredServer],
    insecure_http: bool,
    egress: &Egress,
) -> Result<InitialServers, ServerError> {
    let mut known = InitialServers::default();
    #[cfg_attr(not(feature = "dns"), allow(unused_mut, reason = "only mutated with the dns feature"))]
    let mut domains = Vec::new();
    for one in given {
        match one {
            ConfiguredServer::Url(text) => {
                let url = text.parse().map_err(|source| ServerError::Url { given: text.clone(), source })?;
                known.servers.push(Server::of_user(url, None));
            }
            ConfiguredServer::Seed(text) => {
                let seed: SeedAddr =
                    text.parse().map_err(|source| ServerError::Seed { given: text.clone(), source })?;
                let url = ServerUrl::of_seed(&seed, insecure_http);
                known.servers.push(Server::of_user(url, Some(seed.to_string())));
            }
            #[cfg(feature = "dns")]
            ConfiguredServer::Domain(text) => domains.push(Dns::new(text)?.insecure_http(insecure_http)),
        }
    }
    known.look_up(domains, insecure_http, egress).await;
    let mut once: Vec<Server> = Vec::new();
    for server in known.servers {
        if !once.iter().any(|known| known.url == server.url) {
            once.push(server);
        }
    }
    if once.len() > MAX_SERVERS {
        Err(ServerError::TooMany)
    } else {
        Ok(InitialServers { servers: once, ..known })
    }
}

/// Adds the servers that an earlier run has learnt of, as far as there is room.
pub(crate) fn add_known(servers: &mut Vec<Server>, urls: &[String], insecure_http: bool) {
    let events = urls.iter().cloned().map(SourceEvent::of_welcome);
    for known in events.filter_map(|event| Server::of_event(&event, insecure_http)) {
        if servers.len() < MAX_SERVERS && !servers.iter().any(|server| server.url == known.url) {
            servers.push(known);
        }
    }
}

impl InitialServers {
    #[cfg(feature = "dns")]
    async fn look_up(&mut self, domains: Vec<Dns>, insecure_http: bool, egress: &Egress) {
        for dns in domains {
            let answer = dns.look_up(egress).await;
            match &answer {
                Ok(named) => {
                    let servers = named.iter().filter_map(|(seed, weight)| {
                        Server::of_source(&dns.label(), seed, *weight, insecure_http)
                    });
                    self.servers.extend(servers);
                }
                Err(error) => {
                    // The source asks again at once, and says so if that fails too.
                    tracing::debug!(domain = dns.domain(), %error, "DNS server discovery failed");
                    self.failures.push(format!("failed to look up seeds for {}: {error}", dns.domain()));
                }
            }
            self.domains.push(Arc::new(Watched::new(dns, answer.ok())));
        }
    }

    #[cfg(not(feature = "dns"))]
    #[allow(clippy::unused_async, clippy::needless_pass_by_value, reason = "mirrors the real implementation")]
    async fn look_up(&mut self, _: Vec<std::convert::Infallible>, _: bool, _: &Egress) {}
}

impl Server {
    fn of_user(url: ServerUrl, label: Option<String>) -> Self {
        let label = label.unwrap_or_else(|| url.to_string());
        Self { label, url, rank: ServerRank::default(), tls_name: None, fingerprint: None, source: None }
    }

    /// A server that a source names; `None` if the address is invalid.
    fn of_source(source: &str, seed: &FoundSeed, weight: u16, insecure_http: bool) -> Option<Self> {
        let FoundSeed { address, fingerprint, priority, tls_name } = seed;
        Some(Self {
            label: format!("{address} ({source})"),
            url: url_of(address, insecure_http && fingerprint.is_none())?,
            rank: ServerRank { priority: *priority, weight },
            tls_name: tls_name.clone(),
            fingerprint: *fingerprint,
            source: Some(source.to_owned()),
        })
    }

    /// The server that a source tells of, if it tells of one.
    pub(crate) fn of_event(event: &SourceEvent, insecure_http: bool) -> Option<Self> {
        match &event.change {
            SeedChange::Found { seed, weight } => {
                Self::of_source(&event.source, seed, *weight, insecure_http)
            }
            SeedChange::Withdrawn { .. } => None,
        }
    }
}

/// The URL of a server that a source names, by a seed or a URL.
fn url_of(address: &str, insecure_http: bool) -> Option<ServerUrl> {
    match address.parse::<SeedAddr>() {
        Ok(seed) => Some(ServerUrl::of_seed(&seed, insecure_http)),
        Err(_) => address.parse().ok(),
    }
}

/// The servers that a node knows, as the agent numbers them: how to open a channel to each.
pub(crate) struct Pool {
    servers: Vec<Member>,
    pins: Pins,
    secrets: Arc<SecretTrust>,
    insecure_http: bool,
    egress: Arc<Egress>,
}

/// One server of a [`Pool`].
struct Member {
    options: OpenOptions,
    /// The server's rank at each that names it: the user (`None`), or a source by its label. Empty once it was withdrawn.
    named_by: SortedMap<Option<String>, ServerRank>,
}

impl Member {
    /// The best of the ranks that it has; `None` once it was withdrawn.
    fn rank(&self) -> Option<ServerRank> {
        self.named_by.values().min_by_key(|rank| rank.priority).copied()
    }
}

/// A change of the pool, for the agent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PoolChange {
    pub(crate) server: usize,
    /// `None`: it was withdrawn.
    pub(crate) rank: Option<ServerRank>,
    /// The label of a new server, which may have the number of a withdrawn one.
    pub(crate) label: Option<String>,
}

impl Pool {
    pub(crate) fn new(
        servers: &[Server],
        (pins, secrets): (Pins, SecretTrust),
        insecure_http: bool,
        egress: Arc<Egress>,
    ) -> Self {
        let secrets = Arc::new(secrets);
        let mut pool = Self { servers: Vec::new(), pins, secrets, insecure_http, egress };
        pool.servers = servers.iter().map(|server| pool.member(server)).collect();
        pool
    }

    /// The cluster secrets that servers are trusted by from now on.
    pub(crate) fn set_secrets(&self, secrets: &[ClusterSecret]) {
        self.secrets.set(secrets);
    }

    /// The pins that all servers share.
    pub(crate) const fn pins(&self) -> &Pins {
        &self.pins
    }

    pub(crate) fn get(&self, server: usize) -> Option<&OpenOptions> {
        self.servers.get(server).map(|member| &member.options)
    }

    /// True if nobody names this server any more.
    pub(crate) fn is_withdrawn(&self, server: usize) -> bool {
        self.servers.get(server).is_none_or(|member| member.named_by.is_empty())
    }

    /// Takes note of what a source tells. The place of a withdrawn server may be given to a new one, except for that of
    /// `current`, where the node still may be a member.
    pub(crate) fn apply(&mut self, event: &SourceEvent, current: usize) -> Option<PoolChange> {
        let SeedChange::Withdrawn { address } = &event.change else {
            return self.found(&Server::of_event(event, self.insecure_http)?, current);
        };
        // Match the address both with and without TLS: the scheme does not distinguish a source's servers.
        let urls = [false, true].map(|insecure_http| url_of(address, insecure_http));
        let is_it = |member: &Member| urls.iter().flatten().any(|url| *url == member.options.server);
        let server = self.servers.iter().position(is_it)?;
        let member = &mut self.servers[server];
        let before = member.rank();
        member.named_by.remove(&Some(event.source.clone()));
        tracing::info!(source = %event.source, %address, "server is no longer listed by its source");
        let rank = member.rank();
        (rank != before).then_some(PoolChange { server, rank, label: None })
    }

    fn found(&mut self, found: &Server, current: usize) -> Option<PoolChange> {
        if let Some(server) = self.servers.iter().position(|known| known.options.server == found.url) {
            let was_withdrawn = self.is_withdrawn(server);
            if was_withdrawn {
                self.servers[server] = self.member(found);
            }
            let member = &mut self.servers[server];
            let before = member.rank().filter(|_| !was_withdrawn);
            member.named_by.insert(found.source.clone(), found.rank);
            let rank = member.rank();
            return (rank != before).then_some(PoolChange { server, rank, label: None });
        }
        let free = (0..self.servers.len()).find(|server| *server != current && self.is_withdrawn(*server));
        let server = free.unwrap_or(self.servers.len());
        if server >= MAX_SERVERS {
            tracing::warn!(server = %found.label, "too many servers (limit {MAX_SERVERS}); ignoring server");
            return None;
        }
        tracing::info!(server = %found.label, "discovered server");
        let member = self.member(found);
        match free {
            Some(server) => self.servers[server] = member,
            None => self.servers.push(member),
        }
        Some(PoolChange { server, rank: Some(found.rank), label: Some(found.label.clone()) })
    }

    fn member(&self, server: &Server) -> Member {
        let options = OpenOptions {
            server: server.url.clone(),
            tls_name: server.tls_name.clone(),
            pins: server.fingerprint.map_or_else(|| self.pins.clone(), |print| self.pins.with(print)),
            insecure_http: self.insecure_http,
            secrets: Arc::clone(&self.secrets),
            egress: Arc::clone(&self.egress),
        };
        let mut named_by = SortedMap::new();
        named_by.insert(server.source.clone(), server.rank);
        Member { options, named_by }
    }
}

/// Why a server did not take the node.
#[derive(Debug, Clone)]
pub(crate) enum ConnectFailure {
    /// There was no control channel.
    Open(Arc<OpenError>),
    /// The server said so.
    Refused(Refusal),
    /// The channel broke.
    Broke,
    /// The server was not tried, because nobody names it any more.
    Withdrawn,
}

impl ConnectFailure {
    /// Returns whether the failure will recur until somebody changes a setting or the network.
    pub(crate) fn is_permanent(&self) -> bool {
        match self {
            Self::Open(error) => error.is_permanent(),
            Self::Refused(refusal) => !refusal.code.is_transient(),
            Self::Broke | Self::Withdrawn => false,
        }
    }
}

impl fmt::Display for ConnectFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            // The agent also uses this code when it stops hearing from the server.
            Self::Refused(refusal) if refusal.code == Code::TooSlow => {
                f.write_str("connection timed out (the network is down, or one side stopped responding)")
            }
            Self::Refused(refusal) => write!(f, "{}: {}", refusal.code, refusal.hint),
            Self::Broke => f.write_str("connection lost"),
            Self::Withdrawn => f.write_str("no longer listed by its source"),
        }
    }
}

/// Why each server has not admitted the node, when last tried.
#[derive(Debug, Clone)]
pub(crate) struct ConnectFailures {
    servers: Vec<(String, Option<ConnectFailure>)>,
    /// Sources may tell of more servers.
    may_grow: bool,
    has_joined: bool,
}

impl ConnectFailures {
    pub(crate) fn new(servers: &[Server], may_grow: bool) -> Self {
        let servers = servers.iter().map(|server| (server.label.clone(), None)).collect();
        Self { servers, may_grow, has_joined: false }
    }

    /// A new server, which may have the number of a former one.
    pub(crate) fn add(&mut self, server: usize, label: String) {
        match self.servers.get_mut(server) {
            Some(former) => *former = (label, None),
            None => self.servers.push((label, None)),
        }
    }

    /// A server's name in messages.
    pub(crate) fn label(&self, server: usize) -> &str {
        self.servers.get(server).map_or("", |(label, _)| label)
    }

    /// Sets a server's newest failure; `None` once it has admitted the node.
    pub(crate) fn set(&mut self, server: usize, failure: Option<ConnectFailure>) {
        if let Some((_, newest)) = self.servers.get_mut(server) {
            *newest = failure;
        }
    }

    /// Forgets the failures of all servers, because they say nothing about the next outage.
    pub(crate) fn note_join(&mut self) {
        self.has_joined = true;
        for (_, failure) in &mut self.servers {
            *failure = None;
        }
    }

    /// No server runs at any of the addresses, as far as can be seen now, and there will be no others.
    pub(crate) fn all_connections_refused(&self) -> bool {
        let is_refusal = |(_, failure): &(String, Option<ConnectFailure>)| match failure {
            Some(ConnectFailure::Open(error)) => error.is_refusal(),
            _ => false,
        };
        !self.may_grow && self.servers.iter().all(is_refusal)
    }

    /// Whether some server has neither admitted the node nor failed.
    pub(crate) fn is_pending(&self) -> bool {
        self.servers.iter().any(|(_, failure)| failure.is_none())
    }

    /// A server's refusal with this code.
    pub(crate) fn refusal_with(&self, code: Code) -> Option<&Refusal> {
        self.servers.iter().find_map(|(_, failure)| match failure {
            Some(ConnectFailure::Refused(refusal)) if refusal.code == code => Some(refusal),
            _ => None,
        })
    }

    /// Whether a captive portal stands before some server.
    pub(crate) fn has_portal(&self) -> bool {
        self.servers.iter().any(|(_, failure)| {
            matches!(failure, Some(ConnectFailure::Open(error)) if matches!(**error, OpenError::CaptivePortal { .. }))
        })
    }

    /// The error, if waiting does not help with any server and there will be no others: then the user has to change something.
    pub(crate) fn permanent_failure(&self) -> Option<Arc<OpenError>> {
        let hopeless = |(_, failure): &(String, Option<ConnectFailure>)| match failure {
            Some(ConnectFailure::Open(error)) if error.is_permanent() => Some(Arc::clone(error)),
            _ => None,
        };
        if self.may_grow {
            return None;
        }
        let all: Option<Vec<_>> = self.servers.iter().map(hopeless).collect();
        all?.into_iter().next()
    }
}

impl fmt::Display for ConnectFailures {
    /// Lists each server's label with its failure.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listed = self.servers.iter().filter(|(_, failure)| failure.is_some() || !self.has_joined);

        for (at, (label, failure)) in listed.enumerate() {
            f.write_str(if at > 0 { "; " } else { "" })?;
            match failure {
                Some(failure) => write!(f, "{label}: {failure}")?,
                None => write!(f, "{label}: first join attempt still in progress")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_does_not_repeat_the_failures_of_an_earlier_one() {
        let mut failures = ConnectFailures::new(&[], false);
        for (server, label) in ["a", "b"].into_iter().enumerate() {
            failures.add(server, label.to_owned());
            failures.set(server, Some(ConnectFailure::Broke));
        }

        failures.note_join();
        failures.set(1, Some(ConnectFailure::Broke));
        assert_eq!(failures.to_string(), "b: connection lost");
    }

    fn event(source: &str, change: SeedChange) -> SourceEvent {
        SourceEvent { source: source.to_owned(), change }
    }

    fn found(host: &str, priority: u16) -> SeedChange {
        let seed = FoundSeed { priority, ..FoundSeed::new(format!("https://{host}.example:443")) };
        SeedChange::Found { seed, weight: 7 }
    }

    fn withdrawn(host: &str) -> SeedChange {
        SeedChange::Withdrawn { address: format!("https://{host}.example:443") }
    }

    #[test]
    fn a_silent_link_is_reported_as_a_timeout() {
        let failure = ConnectFailure::Refused(Refusal::new(Code::TooSlow));
        assert!(failure.to_string().starts_with("connection timed out"));
    }

    #[tokio::test]
    async fn sources_add_rank_and_withdraw_servers() {
        let given = [ConfiguredServer::Url("https://user.example".to_owned())];
        let known = all(&given, false, &Egress::default()).await.unwrap();
        let mut pool = Pool::new(&known.servers, Default::default(), false, Arc::default());
        let rank = |priority| Some(ServerRank { priority, weight: 7 });
        let current = 2;
        for (source, change, expect) in [
            ("a", found("one", 5), Some((1, rank(5), true))),
            ("a", found("two", 5), Some((2, rank(5), true))),
            ("a", found("two", 5), None),
            ("b", found("two", 9), None),
            ("b", found("two", 3), Some((2, rank(3), false))),
            // The other source still names it.
            ("b", withdrawn("two"), Some((2, rank(5), false))),
            ("a", withdrawn("two"), Some((2, None, false))),
            ("a", withdrawn("two"), None),
            // A server that the user has named stays, whichever source withdraws it.
            ("a", found("user", 1), None),
            ("a", withdrawn("user"), None),
            // The node may be a member at the second one, so only the first one's number is free.
            ("a", withdrawn("one"), Some((1, None, false))),
            ("a", found("three", 0), Some((1, rank(0), true))),
            ("a", found("four", 0), Some((3, rank(0), true))),
            ("a", found("two", 4), Some((2, rank(4), false))),
            ("a", withdrawn("five"), None),
        ] {
            let case = format!("{source}: {change:?}");
            let change = pool.apply(&event(source, change), current);
            assert_eq!(
                change.map(|change| (change.server, change.rank, change.label.is_some())),
                expect,
                "{case}"
            );
        }
        assert!((0..4).all(|server| !pool.is_withdrawn(server)));
    }

    /// A domain that names other servers every day fills nothing up.
    #[test]
    fn many_servers_come_and_go() {
        let mut pool = Pool::new(&[], Default::default(), false, Arc::default());
        for number in 0..3 * MAX_SERVERS {
            let host = format!("host{number}");
            assert!(pool.apply(&event("a", found(&host, 1)), 0).is_some(), "{number}");
            assert!(pool.apply(&event("a", withdrawn(&host)), 0).is_some(), "{number}");
        }
        assert_eq!(pool.servers.len(), 2);
    }
}
