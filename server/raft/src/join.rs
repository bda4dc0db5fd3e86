//! How a new server comes to the others (`--join`).
//!
//! All servers may be given the same list. A new one joins the service that any of the others belongs to. If all of them answer that
//! they are new as well, the first server of the list founds the service, and the others join it. In all other cases it waits, for
//! example with an empty disk while nobody answers. So a list never leads to a second service. Without a list a server founds at
//! once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use openraft::raft::VoteRequest;
use openraft::type_config::alias::VoteOf;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::channel::Channel;
use super::log::failed;
use super::rpc::{Request, Response};
use super::types::{Address, Metrics, Types, state};
use super::{RETRY_INTERVAL, RaftServer, servers};

/// For a name server, and for an answer of something that may speak HTTP.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// What a server says that was asked to take this one in.
enum Asked {
    Joined,
    /// The other server belongs to no service either.
    New,
}

/// What a new server does next.
enum Next {
    Found,
    /// This server belongs to a service now.
    Follow,
    Wait,
}

/// The servers of a list.
struct Listed {
    others: BTreeSet<SocketAddr>,
    /// The list begins with this server, and with it alone.
    is_first: bool,
    /// Each entry could be resolved.
    is_whole: bool,
}

impl RaftServer {
    /// Founds the service, or joins it. Does nothing if this server belongs to one.
    pub(super) async fn enter(&self) {
        while !self.raft.is_initialized().await.unwrap_or(false) {
            match self.seek().await {
                Next::Found => {
                    let first = BTreeMap::from([(self.id, self.address())]);
                    match self.raft.initialize(first).await {
                        Ok(()) => return info!(addr = self.address().raft, "the first of several servers"),
                        Err(error) => warn!(%error, "founding failed; trying again"),
                    }
                }
                Next::Follow => return,
                Next::Wait => {}
            }
            sleep(RETRY_INTERVAL * 4).await;
        }
    }

    /// Where the other servers reach this one, also after its own address has changed.
    fn address(&self) -> Address {
        let Some(raft) = self.config.raft_advertise.clone() else { return self.address.clone() };
        let has_name = self.address.name != self.address.raft;
        let name = if has_name { self.address.name.clone() } else { raft.clone() };
        Address { name, raft, ..self.address.clone() }
    }

    /// Sees to it that the others know this server as it is: it may have another address than before, or vote no longer, or it may not
    /// vote yet because another server has joined at the same time.
    pub(super) async fn correct_entry(&self) {
        let address = self.address();
        loop {
            let now = state(&self.raft);
            let votes = now.membership_config.voter_ids().any(|voter| voter == self.id);
            let is_right = |known: &Address| *known == address && votes != address.is_edge;
            if now.membership_config.get_node(&self.id).is_some_and(|known| !is_right(known)) {
                let corrected = if now.current_leader == Some(self.id) {
                    servers::take_in(&self.raft, self.id, address.clone()).await.map_err(failed)
                } else {
                    self.tell_others(&now).await
                };
                match corrected {
                    Ok(()) => info!(addr = address.raft, "the other servers know this one as it is"),
                    Err(error) => {
                        warn!(%error, "the other servers do not know this one as it is yet; trying again");
                    }
                }
            }
            sleep(RETRY_INTERVAL * 4).await;
        }
    }

    /// Asks one after the other, until one has this server's new entry made.
    async fn tell_others(&self, now: &Metrics) -> io::Result<()> {
        let mut last = failed("there are no others");
        for (_, other) in now.membership_config.nodes().filter(|(id, _)| **id != self.id) {
            match self.ask_to_join(other.clone()).await {
                Ok(_) => return Ok(()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Asks all servers of the list, until one has taken this one in.
    async fn seek(&self) -> Next {
        if self.join.is_empty() {
            return Next::Found;
        }
        let Listed { others, is_first, is_whole } = self.look_up().await;
        if others.is_empty() {
            warn!("--join leads to no other server; waiting for one");
            return Next::Wait;
        }
        let mut are_new = is_whole;
        for addr in others {
            let other = Address { raft: addr.to_string(), ..Address::default() };
            match self.ask_to_join(other).await {
                Ok(Asked::Joined) => {
                    info!(by = %addr, "joined the other servers");
                    return Next::Follow;
                }
                Ok(Asked::New) => {}
                Err(error) => {
                    warn!(by = %addr, %error, "joining the other servers failed; trying again");
                    are_new = false;
                }
            }
        }
        match (are_new, is_first) {
            // Without a vote it could not even agree with itself.
            (true, true) if !self.address.is_edge => Next::Found,
            (true, _) => {
                info!(
                    first = self.join.first(),
                    "the other servers are new too; waiting for the first one of --join to found the service. All servers need the same list, \
                     with their own address in it"
                );
                Next::Wait
            }
            (false, _) => Next::Wait,
        }
    }

    async fn look_up(&self) -> Listed {
        let mut listed = Listed { others: BTreeSet::new(), is_first: false, is_whole: true };
        for (place, entry) in self.join.iter().enumerate() {
            let is_advertised = self.config.raft_advertise.as_ref() == Some(entry);
            let found = match timeout(ANSWER_TIMEOUT, lookup_host(entry)).await {
                _ if is_advertised => BTreeSet::new(),
                Ok(Ok(found)) => found.collect(),
                Ok(Err(error)) => {
                    warn!(server = entry, %error, "--join: the name does not resolve; trying again");
                    listed.is_whole = false;
                    continue;
                }
                Err(_) => {
                    warn!(server = entry, "--join: the name server does not answer; trying again");
                    listed.is_whole = false;
                    continue;
                }
            };
            let is_other = |addr: &SocketAddr| addr.to_string() != self.address.raft;
            listed.is_first |= place == 0 && !found.iter().any(is_other);
            listed.others.extend(found.into_iter().filter(is_other));
        }
        listed
    }

    async fn ask_to_join(&self, mut to: Address) -> io::Result<Asked> {
        // The first one may name the leading server. Then it belongs to a service, also if that one has lost its disk, or is this server.
        let mut is_named = false;
        for _ in 0..2 {
            let mut channel = match self.network.connect(&to).await {
                Ok(channel) => channel,
                Err(error) if is_http(&to.raft).await => {
                    return Err(failed(format!(
                        "this is an address of --http, not of --raft-addr ({error})"
                    )));
                }
                Err(error) => return Err(error),
            };
            channel.send(&Request::Join { id: self.id, address: self.address() }).await?;
            match channel.receive().await? {
                Response::Done => return Ok(Asked::Joined),
                Response::NotLeading(Some(leader)) => (to, is_named) = (leader, true),
                Response::NotLeading(None) if !is_named && is_new(&mut channel).await? => {
                    return Ok(Asked::New);
                }
                Response::NotLeading(None) => return Err(failed("no server leads at the moment")),
                Response::Failed(why) => return Err(failed(why)),
                _ => return Err(failed("the server's answer does not fit")),
            }
        }
        Err(failed("the leading server has just changed"))
    }
}

/// Whether a server belongs to no service. Each answer about a vote says which change is its newest; being asked whether it would vote
/// changes nothing there.
async fn is_new(channel: &mut Channel) -> io::Result<bool> {
    channel.send(&Request::PreVote(VoteRequest::new(VoteOf::<Types>::new(0, 0), None))).await?;
    match channel.receive().await? {
        Response::Voted(answer) => Ok(answer.last_log_id.is_none()),
        _ => Err(failed("the server's answer does not fit")),
    }
}

/// Whether an address answers plain HTTP, as that of `--http` does.
async fn is_http(addr: &str) -> bool {
    let ask = async {
        let mut stream = TcpStream::connect(addr).await?;
        stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").await?;
        let mut begin = [0; 5];
        stream.read_exact(&mut begin).await?;
        io::Result::Ok(begin == *b"HTTP/")
    };
    matches!(timeout(ANSWER_TIMEOUT, ask).await, Ok(Ok(true)))
}
