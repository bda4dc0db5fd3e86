//! Grants, renews, releases and expires leases.
//!
//! A lease is a named, expiring lock that at most one node can hold at a time. Leases are tied to
//! nodes rather than connections, so they survive a disconnect.
//!
//! The registry records each lease's holder, and the broker tracks its expiry. If a lease is not
//! renewed within its TTL, the broker asks the registry to release it and waits for confirmation
//! before granting it to the next node.
//!
//! Expiry does not depend on the wall clock. On startup, the server resets every lease in the
//! registry to its full TTL. As a result, a lease may last longer than its holder expects, but
//! never expires early.

use std::time::{Duration, Instant};

use meetpoint_proto::access::Action;
use meetpoint_proto::wire::{
    LEASE_TTL_MS, LeaseAnswer, LeaseOperation, LeaseRequest, LeaseState, MAX_DECISION_BYTES,
    MAX_DECISIONS_AT_ONCE, MAX_FORGOTTEN, MAX_LEASE_REQUESTS, MAX_LEASE_STATE_BYTES, Refusal, ServerMessage,
};
use meetpoint_proto::{ClusterName, Code, LeaseName, NodeId};

use crate::Broker;
use crate::api::{Author, ConnId, LeaseAct, LeaseChange, LeaseChanged, LeaseHolder, LeaseTaker, Output};
use crate::state::{Expiry, Timer, Turn};

/// Delay before the registry is asked again to free an expired lease.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Stands for the name of a holder that the asker may not know of.
const HIDDEN_HOLDER: &str = "hidden";

impl Broker {
    /// A node asks for something about a lease.
    pub(crate) fn lease_requested(&mut self, now: Instant, conn: ConnId, asked: LeaseRequest) {
        let request = asked.request;
        if let Err(refusal) = self.ask_lease(now, conn, asked) {
            self.send_lease(conn, request, LeaseAnswer::Refused(refusal));
        }
    }

    fn ask_lease(&mut self, now: Instant, conn: ConnId, asked: LeaseRequest) -> Result<(), Refusal> {
        let LeaseRequest { request, name, ask } = asked;
        let name: LeaseName = name.parse().map_err(|error| Refusal::new(Code::BadName).detail(error))?;
        let Some(presence) = self.presence(conn) else { return Ok(()) };
        let (cluster_name, node) = (presence.cluster.clone(), presence.node);
        if let LeaseOperation::End { take } = ask {
            self.end_lease(conn, request, &cluster_name, &name, take);
            return Ok(());
        }
        self.authorize(conn, Action::Lease(name.as_str()))?;
        if let LeaseOperation::Decide { more, forget, .. } = &ask {
            let mut names = more.iter().map(|(name, _)| name).chain(forget);
            names.try_for_each(|name| self.authorize(conn, Action::Lease(name)))?;
        }
        if presence.lease_requests.contains_key(&request) {
            return Err(Refusal::new(Code::BadMessage).detail("the request ID is already in use"));
        }
        if presence.lease_requests.len() >= MAX_LEASE_REQUESTS {
            return Err(Refusal::new(Code::TooManyLeases));
        }
        let (node_name, cluster) = (presence.name.clone(), self.clusters.get_mut(&cluster_name));
        let cluster = cluster.filter(|cluster| cluster.config.home.is_none());
        let leases = &mut cluster.ok_or_else(|| Refusal::new(Code::NoLeases))?.leases;
        let act = match ask {
            LeaseOperation::Take { ttl_ms, wait } if LEASE_TTL_MS.contains(&ttl_ms) => {
                let ttl = Duration::from_millis(ttl_ms);
                let taker = LeaseTaker { conn, request, node, name: node_name, ttl, waits: wait };
                leases.ask(name.clone(), taker, false);
                None
            }
            LeaseOperation::Renew { token } if leases.renew(now, &name, node, token) => {
                Some(LeaseAct::Renew { token })
            }
            LeaseOperation::Write { state, .. } if state.0.len() > MAX_LEASE_STATE_BYTES => {
                return Err(Refusal::new(Code::BadMessage).detail("the lease state is too large"));
            }
            LeaseOperation::Write { token, state } if leases.is_held(now, &name, node, token) => {
                Some(LeaseAct::Write { token, state })
            }
            LeaseOperation::Decide { value, more, forget } => Some(decide(&name, value, more, &forget)?),
            LeaseOperation::Renew { .. } | LeaseOperation::Write { .. } => {
                return Err(Refusal::new(Code::LeaseLost));
            }
            LeaseOperation::Take { .. } | LeaseOperation::End { .. } | LeaseOperation::Unknown => {
                return Err(
                    Refusal::new(Code::BadMessage).detail("unsupported lease operation or invalid TTL")
                );
            }
        };
        if let Some(presence) = self.presence_mut(conn) {
            presence.lease_requests.insert(request, name.clone());
        }
        match act {
            Some(act) => self.change_lease(&cluster_name, &name, Some((conn, request)), act),
            None => self.give_lease(now, &cluster_name, &name),
        }
        Ok(())
    }

    /// Withdraws the request `take`, or releases the lease if that request was granted.
    fn end_lease(
        &mut self,
        conn: ConnId,
        request: u32,
        cluster_name: &ClusterName,
        name: &LeaseName,
        take: u32,
    ) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let node = presence.node;
        presence.lease_requests.remove(&take);
        let Some(cluster) = self.clusters.get_mut(cluster_name) else { return };
        cluster.leases.withdraw(name, conn, take);
        match cluster.leases.token_of(name, node, take) {
            Some(token) => {
                self.change_lease(cluster_name, name, Some((conn, request)), LeaseAct::End { token });
            }
            None => self.send_lease(conn, request, LeaseAnswer::Done),
        }
    }

    fn change_lease(
        &mut self,
        cluster: &ClusterName,
        name: &LeaseName,
        asker: Option<(ConnId, u32)>,
        act: LeaseAct,
    ) {
        let author = asker.and_then(|(conn, _)| {
            let presence = self.presence(conn)?;
            Some(Author { node: presence.node, name: presence.name.clone(), source: self.origin(conn)?.1 })
        });
        let change = LeaseChange { cluster: cluster.clone(), name: name.clone(), asker, author, act };
        self.outputs.push_back(Output::Lease(Box::new(change)));
    }

    fn send_lease(&mut self, conn: ConnId, request: u32, answer: LeaseAnswer) {
        self.send(conn, ServerMessage::Lease { request, answer });
    }

    /// Answers the nodes whose requests for this lease can go on.
    fn give_lease(&mut self, now: Instant, cluster: &ClusterName, name: &LeaseName) {
        while let Some(turn) =
            self.clusters.get_mut(cluster).and_then(|cluster| cluster.leases.turn(now, name))
        {
            match turn {
                Turn::Next(taker) => {
                    // The rules may have changed while the node waited.
                    if let Err(refusal) = self.authorize(taker.conn, Action::Lease(name.as_str())) {
                        self.finish_lease_request(taker.conn, taker.request);
                        self.send_lease(taker.conn, taker.request, LeaseAnswer::Refused(refusal));
                        if let Some(cluster) = self.clusters.get_mut(cluster) {
                            cluster.leases.answered(name);
                        }
                        continue;
                    }
                    let asker = Some((taker.conn, taker.request));
                    self.change_lease(cluster, name, asker, LeaseAct::Take(taker));
                }
                Turn::Held(LeaseTaker { conn, request, .. }, holder) => {
                    self.finish_lease_request(conn, request);
                    let answer = if self.may_know(conn, &holder.node) {
                        LeaseAnswer::Held { id: holder.node, name: holder.name.to_string() }
                    } else {
                        LeaseAnswer::Held { id: NodeId::from_bytes([0; 32]), name: HIDDEN_HOLDER.to_owned() }
                    };
                    self.send_lease(conn, request, answer);
                }
            }
        }
    }

    /// False if the node has withdrawn the request, or is gone.
    fn finish_lease_request(&mut self, conn: ConnId, request: u32) -> bool {
        self.presence_mut(conn).is_some_and(|presence| presence.lease_requests.remove(&request).is_some())
    }

    /// The registry has another holder than before, or tells of this one for the first time.
    pub(crate) fn handle_lease_holder(
        &mut self,
        now: Instant,
        cluster_name: ClusterName,
        name: LeaseName,
        holder: Option<LeaseHolder>,
    ) {
        let Some(cluster) = self.clusters.get_mut(&cluster_name) else { return };
        let until = holder.as_ref().map(|holder| now + holder.ttl);
        let lost = cluster.leases.set_holder(now, name.clone(), holder);
        let loser = lost.and_then(|lost| Some((*cluster.members.get(&lost.node)?, lost.token)));
        if let Some((conn, token)) = loser {
            self.send(conn, ServerMessage::LeaseEnded { name: name.to_string(), token });
        }
        self.give_lease(now, &cluster_name, &name);
        self.timers.set(Timer::Lease(Box::new((cluster_name, name))), until);
    }

    /// Takes the result of a change in the registry.
    pub(crate) fn lease_changed(
        &mut self,
        now: Instant,
        change: LeaseChange,
        result: Result<LeaseChanged, Code>,
    ) {
        let LeaseChange { cluster, name, asker, act, .. } = change;
        match act {
            LeaseAct::Take(taker) => self.lease_taken(now, &cluster, &name, taker, result),
            LeaseAct::Renew { .. }
            | LeaseAct::Write { .. }
            | LeaseAct::Decide { .. }
            | LeaseAct::End { .. } => {
                let Some((conn, request)) = asker else { return };
                self.finish_lease_request(conn, request);
                let answer = match result {
                    Ok(LeaseChanged::Decided(values)) => LeaseAnswer::Decided { values },
                    Ok(_) => LeaseAnswer::Done,
                    Err(code) => LeaseAnswer::Refused(Refusal::new(code)),
                };
                self.send_lease(conn, request, answer);
            }
        }
    }

    fn lease_taken(
        &mut self,
        now: Instant,
        cluster_name: &ClusterName,
        name: &LeaseName,
        taker: LeaseTaker,
        result: Result<LeaseChanged, Code>,
    ) {
        let (conn, request, node) = (taker.conn, taker.request, taker.node);
        let is_here = self.presence(conn).is_some();
        let is_wanted = self.finish_lease_request(conn, request);
        let Some(cluster) = self.clusters.get_mut(cluster_name) else { return };
        cluster.leases.answered(name);
        let held = cluster.leases.token_of(name, node, request);
        match result {
            // The node has withdrawn the request meanwhile. A node whose connection broke keeps the grant, because it will repeat
            // the request.
            Ok(LeaseChanged::Taken { token, .. }) if is_here && !is_wanted => {
                self.change_lease(cluster_name, name, None, LeaseAct::End { token });
            }
            Ok(LeaseChanged::Taken { token, state }) if held == Some(token) => {
                self.send_lease(conn, request, LeaseAnswer::Taken { token, state });
            }
            // Another node has the lease after all, the operator has broken the lease at once, or the new holder is not told yet.
            // The registry knows which, so the node has its turn again.
            Ok(_) if is_wanted => {
                cluster.leases.ask(name.clone(), taker, true);
                if let Some(presence) = self.presence_mut(conn) {
                    presence.lease_requests.insert(request, name.clone());
                }
            }
            Err(code) if is_wanted => {
                self.send_lease(conn, request, LeaseAnswer::Refused(Refusal::new(code)));
            }
            Ok(_) | Err(_) => {}
        }
        self.give_lease(now, cluster_name, name);
    }

    /// Has the registry free a lease that was not renewed in time.
    pub(crate) fn lease_due(&mut self, now: Instant, cluster_name: ClusterName, name: LeaseName) {
        let cluster = self.clusters.get(&cluster_name);
        let again = match cluster.and_then(|cluster| cluster.leases.expiry(now, &name)) {
            Some(Expiry::Until(until)) => until,
            Some(Expiry::Over { token }) => {
                self.change_lease(&cluster_name, &name, None, LeaseAct::End { token });
                now + RETRY_DELAY
            }
            None => return,
        };
        self.timers.set(Timer::Lease(Box::new((cluster_name, name))), Some(again));
    }
}

fn decide(
    name: &LeaseName,
    value: LeaseState,
    more: Vec<(String, LeaseState)>,
    forget: &[String],
) -> Result<LeaseAct, Refusal> {
    let refused = |detail| Refusal::new(Code::BadMessage).detail(detail);
    if more.len() >= MAX_DECISIONS_AT_ONCE || forget.len() > MAX_FORGOTTEN {
        return Err(refused("too many decisions (write-once values) in one request"));
    }
    let mut wanted = vec![(name.clone(), value)];
    for (name, value) in more {
        wanted.push((name.parse().map_err(|error| Refusal::new(Code::BadName).detail(error))?, value));
    }
    if wanted.iter().any(|(_, value)| value.0.len() > MAX_DECISION_BYTES) {
        return Err(refused("the decision value is too large"));
    }
    // A text that is no name was never decided.
    let forget = forget.iter().filter_map(|name| name.parse().ok()).collect();
    Ok(LeaseAct::Decide { wanted, forget })
}
