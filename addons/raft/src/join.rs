//! Founding a service, or joining the other servers (`--join`).
//!
//! All servers may be given the same list. A new one joins the service that any of the others belongs to. If all of them answer that
//! they are new as well, the first server of the list founds the service, and the others join it. In all other cases it waits, for
//! example with an empty disk while nobody answers. So a list never leads to a second service. Without a list a server founds at
//! once.
//!
//! A list may also contain sources of [`Discovery`](crate::Discovery). They cannot show that no service exists, so such
//! a list never founds one.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_io::http;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::channel::Channel;
use crate::codec::failed;
use crate::handle::state;
use crate::rpc::{Ballot, Request, Response};
use crate::types::{Address, Metrics, Vote};
use crate::{Consensus, RETRY_INTERVAL, membership};

/// The time limit for resolving a name, and for probing whether an address speaks HTTP.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The answer of a server that was asked to add this one.
enum JoinAnswer {
    Joined,
    /// The other server belongs to no service either.
    New,
}

/// The next step of a new server.
enum NextStep {
    Found,
    /// This server belongs to a service now.
    Follow,
    Wait,
}

/// The addresses that `--join` resolves to.
struct ResolvedList {
    others: BTreeSet<SocketAddr>,
    /// The list begins with this server, and with it alone.
    is_first: bool,
    /// Each entry could be resolved.
    is_whole: bool,
}

impl Consensus {
    /// Founds the service, or joins it. Does nothing if this server belongs to one.
    pub async fn join(&self) {
        if self.raft.is_initialized().await.unwrap_or(false) {
            return;
        }

        loop {
            match self.try_list().await {
                NextStep::Found => {
                    let first = BTreeMap::from([(self.id, self.address())]);
                    match self.raft.initialize(first).await {
                        Ok(()) => {
                            return info!(
                                addr = self.address().raft,
                                "initialized as the first replicated server"
                            );
                        }
                        Err(error) => warn!(%error, "failed to initialize replication; retrying"),
                    }
                }
                NextStep::Follow => return,
                NextStep::Wait => {}
            }

            // A request can fail after the leader has added this server as a learner.
            // `correct_entry` then makes it a voter.
            sleep(RETRY_INTERVAL * 4).await;
            if self.raft.is_initialized().await.unwrap_or(false) {
                return info!("joined the replicated servers");
            }
        }
    }

    /// The entry by which the other servers should know this one, also after its address has changed.
    fn address(&self) -> Address {
        let Some(raft) = self.advertise.clone() else { return self.address.clone() };
        let has_name = self.address.name != self.address.raft;
        let name = if has_name { self.address.name.clone() } else { raft.clone() };
        Address { name, raft, ..self.address.clone() }
    }

    /// Keeps this server's entry in the membership up to date. The server may have another address than before, or vote no longer, or not
    /// vote yet because another server has joined at the same time.
    pub(crate) async fn correct_entry(&self) -> Infallible {
        let address = self.address();
        loop {
            let now = state(&self.raft);
            let votes = now.membership_config.voter_ids().any(|voter| voter == self.id);
            let is_right = |known: &Address| *known == address && votes != address.is_edge;
            if now.membership_config.get_node(&self.id).is_some_and(|known| !is_right(known)) {
                let corrected = if now.current_leader == Some(self.id) {
                    membership::add_or_update(&self.raft, self.id, address.clone()).await.map_err(failed)
                } else {
                    self.rejoin(&now).await
                };
                match corrected {
                    Ok(()) => info!(addr = address.raft, "updated this server's membership entry"),
                    Err(error) => {
                        warn!(%error, "failed to update this server's membership entry; retrying");
                    }
                }
            }
            sleep(RETRY_INTERVAL * 4).await;
        }
    }

    /// Asks one server after the other until one has updated this server's entry.
    async fn rejoin(&self, now: &Metrics) -> io::Result<()> {
        let mut last = failed("no other servers are known");
        for (_, other) in now.membership_config.nodes().filter(|(id, _)| **id != self.id) {
            match self.ask_to_join(other.clone()).await {
                Ok(_) => return Ok(()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Asks the servers of the list until one has added this one.
    async fn try_list(&self) -> NextStep {
        if self.join.is_empty() {
            return NextStep::Found;
        }
        let ResolvedList { others, is_first, is_whole } = self.resolve_list().await;
        if others.is_empty() {
            warn!("--join does not resolve to any other server; waiting");
            return NextStep::Wait;
        }
        let mut are_new = is_whole;
        for addr in others {
            let other = Address { raft: addr.to_string(), ..Address::default() };
            match self.ask_to_join(other).await {
                Ok(JoinAnswer::Joined) => {
                    info!(by = %addr, "joined the replicated servers");
                    return NextStep::Follow;
                }
                Ok(JoinAnswer::New) => {}
                Err(error) => {
                    warn!(by = %addr, %error, "failed to join the replicated servers; retrying");
                    are_new = false;
                }
            }
        }
        match (are_new, is_first) {
            // An edge server has no vote, so it can't found a service.
            (true, true) if !self.address.is_edge => NextStep::Found,
            (true, _) => {
                info!(
                    first = self.join.first(),
                    "no server is initialized yet; waiting for the first server in --join to \
                     initialize replication. Every server must use the same --join list, which \
                     must include its own address"
                );
                NextStep::Wait
            }
            (false, _) => NextStep::Wait,
        }
    }

    async fn resolve_list(&self) -> ResolvedList {
        let mut listed = ResolvedList { others: BTreeSet::new(), is_first: false, is_whole: true };
        for (index, entry) in self.join.iter().enumerate() {
            if let Some(hosts) = self.discovery.as_ref().and_then(|discover| discover(entry)) {
                listed.is_whole = false;
                match hosts.await {
                    Ok(hosts) => listed.others.extend(self.discovered_addresses(&hosts).await),
                    Err(error) => warn!(source = entry, %error, "failed to discover other servers; retrying"),
                }
                continue;
            }

            let is_advertised = self.advertise.as_ref() == Some(entry);
            let found = match timeout(ANSWER_TIMEOUT, lookup_host(entry)).await {
                _ if is_advertised => BTreeSet::new(),
                Ok(Ok(found)) => found.collect(),
                Ok(Err(error)) => {
                    warn!(server = entry, %error, "failed to resolve --join address; retrying");
                    listed.is_whole = false;
                    continue;
                }
                Err(_) => {
                    warn!(server = entry, "DNS lookup of --join address timed out; retrying");
                    listed.is_whole = false;
                    continue;
                }
            };
            let is_other = |addr: &SocketAddr| addr.to_string() != self.address.raft;
            listed.is_first |= index == 0 && !found.iter().any(is_other);
            listed.others.extend(found.into_iter().filter(is_other));
        }
        listed
    }

    /// Discovery only reports the port for nodes, so all servers must replicate on the same port.
    async fn discovered_addresses(&self, hosts: &[String]) -> Vec<SocketAddr> {
        let Ok(own) = self.address.raft.parse::<SocketAddr>() else { return Vec::new() };

        let mut found = Vec::new();
        for host in hosts {
            let name = (host.trim_matches(['[', ']']), own.port());
            match timeout(ANSWER_TIMEOUT, lookup_host(name)).await {
                Ok(Ok(addresses)) => found.extend(addresses.filter(|addr| *addr != own)),
                _ => warn!(host, "failed to resolve a discovered server; retrying"),
            }
        }
        found
    }

    async fn ask_to_join(&self, mut to: Address) -> io::Result<JoinAnswer> {
        // The first server may name the leader. Then a service exists, even if that leader has lost its disk, or is this server.
        let mut is_named = false;
        for _ in 0..2 {
            let mut channel = match self.network.connect(&to).await {
                Ok(channel) => channel,
                Err(error) if is_http(&to.raft).await => {
                    return Err(failed(format!(
                        "this is the server's --http address; use its --raft-addr address instead ({error})"
                    )));
                }
                Err(error) => return Err(error),
            };
            channel.send(&Request::Join { id: self.id, address: self.address() }).await?;
            match channel.receive().await? {
                Response::Done => return Ok(JoinAnswer::Joined),
                Response::NotLeading(Some(leader)) => (to, is_named) = (leader, true),
                Response::NotLeading(None) if !is_named && is_new(&mut channel).await? => {
                    return Ok(JoinAnswer::New);
                }
                Response::NotLeading(None) => return Err(failed("no leader is currently elected")),
                answer => return Err(answer.refusal()),
            }
        }
        Err(failed("the leader has just changed"))
    }
}

/// Whether a server belongs to no service. The answer to a pre-vote names the server's newest entry, and a pre-vote changes nothing there.
async fn is_new(channel: &mut Channel) -> io::Result<bool> {
    channel.send(&Request::PreVote(Ballot { vote: Vote::new(0, 0), last: None, is_transfer: false })).await?;
    match channel.receive().await? {
        Response::Voted(answer) => Ok(answer.last_log_id.is_none()),
        answer => Err(answer.refusal()),
    }
}

/// Whether an address answers plain HTTP, as that of `--http` does.
async fn is_http(addr: &str) -> bool {
    let ask = async {
        let stream = TcpStream::connect(addr).await?;
        http::send(stream, &http::Request::get(addr, "/healthz").http_1_0()).await
    };
    matches!(timeout(ANSWER_TIMEOUT, ask).await, Ok(Ok(_)))
}
