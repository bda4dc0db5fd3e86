//! Handles the server's responses to a TURN client, and their absence.
//!
//! A server may redirect the client to another one (300, Try Alternate; RFC 8489, section 10). The client follows if the response
//! is authenticated with its key, only to addresses that the welcome names, and to each once. On a stream it does not follow: the
//! shell opens streams, and checks the server's identity there.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::addr;

use super::peers::{PEER_RETRY_DELAY, PERMISSION_REFRESH_INTERVAL};
use super::{Client, FIRST_RTO, News, Phase, REFUSED_RETRY_DELAY, RETRY_DELAY, Transaction};
use crate::env::Env;
use crate::stun::{Ask, Class, Datagram, TransactionId};

/// Challenges answered in a row; more means that the credential is not accepted.
const MAX_CHALLENGES: u32 = 3;
/// Alternate servers that are followed for one allocation.
pub(super) const MAX_REDIRECTIONS: usize = 2;
/// Retry delay after 441: the user of another presence has an allocation on the same socket.
pub(super) const MISMATCH_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Retry delay after a quota was reached (486): other allocations of this user have to end first.
pub(super) const QUOTA_RETRY_DELAY: Duration = Duration::from_secs(60);

impl Client {
    /// True if the datagram answers one of our requests, whatever it says.
    pub(crate) fn handle(&mut self, env: &mut Env, now: Instant, answer: &Datagram<'_>) -> bool {
        let Some(transaction) = self.transactions.get(&answer.id()) else { return false };
        let challenges = transaction.challenges;
        self.heard(now, transaction.started);

        let is_ours = self.credential.as_ref().is_some_and(|credential| answer.verify(credential.key()));
        match (answer.class(), answer.error_code()) {
            (Class::Success, _) if is_ours => {
                if let Some(transaction) = self.take(answer.id()) {
                    self.granted(env, now, &transaction.ask, answer);
                }
            }
            (Class::Error, Some(401 | 438)) => {
                let known = self.credential.as_ref();
                let fresh = answer.challenge(&self.access.username, &self.access.password);
                let Some(fresh) = fresh.filter(|_| challenges < MAX_CHALLENGES) else {
                    // An unauthenticated error may come from anybody who saw the request. With a key, the next attempt will tell.
                    if known.is_none() || challenges >= MAX_CHALLENGES {
                        self.refused(env, now, answer.id(), 401);
                    }
                    return true;
                };
                self.credential = Some(fresh);
                if let Some(transaction) = self.take(answer.id()) {
                    self.ask(env, now, transaction.ask, challenges + 1);
                }
            }
            (Class::Error, Some(300)) if is_ours => self.sent_on(env, now, answer),
            (Class::Error, Some(code)) if is_ours => self.refused(env, now, answer.id(), code),
            // Forged, or damaged: the real answer may still come.
            _ => env.counters.unsolicited += 1,
        }
        true
    }

    fn granted(&mut self, env: &mut Env, now: Instant, ask: &Ask, answer: &Datagram<'_>) {
        match (ask, self.phase) {
            (Ask::Allocate { .. }, Phase::Asking) => {
                for relayed in answer.relayed() {
                    self.relayed[usize::from(relayed.is_ipv6())].get_or_insert(relayed);
                }
                if self.relayed.iter().all(Option::is_none) {
                    return self.over(REFUSED_RETRY_DELAY);
                }
                self.phase = Phase::Granted;
                self.ticket = answer.mobility_ticket().map(<[u8]>::to_vec);
                self.refresh_in(env, now, answer.lifetime());
                self.news.push_back(News::Granted);
            }
            (Ask::Refresh(_), Phase::Clearing) => {
                self.phase = Phase::Asking;
                self.allocate(env, now);
            }
            (Ask::Refresh(_), Phase::Ending) => self.phase = Phase::Over,
            (Ask::Refresh(_), Phase::Granted) => self.refresh_in(env, now, answer.lifetime()),
            (Ask::Follow { .. }, Phase::Granted) => {
                self.ticket = answer.mobility_ticket().map(<[u8]>::to_vec);
                self.refresh_in(env, now, answer.lifetime());
                self.news.push_back(News::Followed);
            }
            (Ask::Permit(peers), Phase::Granted) => {
                peers.iter().for_each(|peer| self.peer_asked(*peer, now + PERMISSION_REFRESH_INTERVAL));
            }
            (Ask::Bind { peer, .. }, Phase::Granted) => {
                self.peer_asked(*peer, now + PERMISSION_REFRESH_INTERVAL);
                self.channel_made(*peer);
            }
            _ => {}
        }
    }

    /// Follows a redirection. The other server challenges anew, because the nonce belongs to this one.
    fn sent_on(&mut self, env: &mut Env, now: Instant, answer: &Datagram<'_>) {
        let to = answer.alternate_server().map(addr::unmap).filter(|to| self.may_follow(*to));
        let is_allocate = self
            .transactions
            .get(&answer.id())
            .is_some_and(|running| matches!(running.ask, Ask::Allocate { .. }));
        let Some(to) = to.filter(|_| is_allocate) else {
            return self.refused(env, now, answer.id(), 300);
        };
        self.take(answer.id());
        self.left.push(std::mem::replace(&mut self.access.server, to));
        self.credential = None;
        self.allocate(env, now);
    }

    /// RFC 8489, section 14.15, wants the same family; the other conditions are in the module's text.
    fn may_follow(&self, to: SocketAddr) -> bool {
        let is_named = self.access.others.contains(&to.ip()) && to.port() != 0;
        let is_new = to != self.access.server && !self.left.contains(&to);
        let is_like = to.is_ipv6() == self.access.server.is_ipv6() && !self.is_stream();
        is_named && is_new && is_like && self.left.len() < MAX_REDIRECTIONS
    }

    /// Handles an error response, or a timeout (code 0).
    pub(super) fn refused(&mut self, env: &mut Env, now: Instant, id: TransactionId, code: u16) {
        let Some(Transaction { ask, .. }) = self.take(id) else { return };
        match (ask, code) {
            (Ask::Allocate { .. }, 437) if !self.has_cleared => {
                self.has_cleared = true;
                self.phase = Phase::Clearing;
                self.ask(env, now, Ask::Refresh(Duration::ZERO), 0);
            }
            // The allocation was gone already, which was the aim.
            (Ask::Refresh(_), 437) if self.phase == Phase::Clearing => {
                self.phase = Phase::Asking;
                self.allocate(env, now);
            }
            // The server supports mobility tickets, but refuses this client one.
            (Ask::Allocate { is_mobile: true }, 405) => {
                self.ask(env, now, Ask::Allocate { is_mobile: false }, 0);
            }
            // The server has no allocation for this address. It may be at the node's previous one.
            (Ask::Refresh(_), 437) if self.phase == Phase::Granted && self.follow(env, now) => {}
            (Ask::Permit(peers), 437) if self.phase == Phase::Granted && self.ticket.is_some() => {
                peers.iter().for_each(|peer| self.peer_asked(*peer, now + FIRST_RTO));
                self.probe(env, now);
            }
            (Ask::Bind { peer, .. }, 437) if self.phase == Phase::Granted && self.ticket.is_some() => {
                self.peer_asked(peer, now + FIRST_RTO);
                self.probe(env, now);
            }
            (Ask::Refresh(_), _) if self.phase == Phase::Ending => self.phase = Phase::Over,
            // The allocation is gone, and a new one can be requested at once.
            (Ask::Follow { .. }, 405 | 437) | (Ask::Refresh(_), 437) => self.over(Duration::ZERO),
            (Ask::Allocate { .. } | Ask::Refresh(_) | Ask::Follow { .. }, code) => {
                self.over(retry_after(code));
            }
            // The allocation is gone, whichever request tells.
            (Ask::Permit(_) | Ask::Bind { .. }, 437) => self.over(Duration::ZERO),
            // The error may concern another peer of the same request.
            (Ask::Permit(peers), _) if peers.len() > 1 => {
                for peer in peers {
                    self.ask(env, now, Ask::Permit(vec![peer]), 0);
                }
            }
            (Ask::Permit(peers), _) => {
                peers.iter().for_each(|peer| self.peer_asked(*peer, now + PEER_RETRY_DELAY));
            }
            (Ask::Bind { peer, .. }, _) => self.peer_asked(peer, now + PEER_RETRY_DELAY),
        }
        self.last_error = self.is_over().then_some(code);
    }

    /// The relay has responded with an error, as opposed to being unreachable.
    pub(crate) fn is_rejected(&self) -> bool {
        self.last_error.is_some_and(|code| code != 0)
    }

    /// The relay still has an allocation of an earlier session for this socket.
    pub(crate) fn is_socket_occupied(&self) -> bool {
        self.last_error == Some(441)
    }

    /// The relay has no room for the allocation.
    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.last_error, Some(486 | 508))
    }

    /// The relay has no room for the allocation, or has ended it.
    pub(crate) fn is_displaced(&self) -> bool {
        self.is_refused() || self.last_error == Some(437)
    }
}

/// The delay before a server that answered with this code is asked again. Code 0 stands for a timeout.
const fn retry_after(code: u16) -> Duration {
    match code {
        0 | 437 | 508 => RETRY_DELAY,
        486 => QUOTA_RETRY_DELAY,
        // An allocation of an earlier session is there, and is being ended.
        441 => MISMATCH_RETRY_DELAY,
        _ => REFUSED_RETRY_DELAY,
    }
}
