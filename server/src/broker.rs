//! Runs the broker, the state machine that handles the joins and introductions of nodes. One task owns it;
//! all others use bounded channels.
//!
//! The loop never waits for the registry, a socket or a slow node: joins run in tasks of their own ([`registry`]), and each node has
//! its own bounded queue of messages. A node whose queue is full is disconnected. Changes of the registry arrive in the same queue as
//! the nodes' messages, so a node that connects after an operator got a response finds the change in force.

mod events;
mod limiters;
mod lookups;
mod registry;
mod seeds;
mod stun;
mod traces;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_broker::{Broker, ConnId, Disconnect, Input, Output, RelayAccess};
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::{ClientMessage, Refusal, ServerMessage};
use meetpoint_proto::{ClusterName, Code, NodeId};
use meetpoint_relay::{StunChannels, StunObservation, StunRequest};
use tokio::sync::{broadcast, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

use crate::config::AccessLimits;
use crate::relay::seed_link::homes::HomeTable;
use crate::seeds::sites::Sites;
use crate::service::broker_channel::{BrokerEnd, Linked, Outbox, Outgoing, Request};
use crate::service::{CERTIFICATE_LIFETIME_S, Service, ServiceError};
use crate::telemetry::metrics::instruments::Meetings;
use crate::types::limits::{Key, Verdict};
use crate::util::clock::{self, UnixMs, WALL_INTERVAL, millis};

pub(crate) use events::{elapsed_ms, path_word};

use limiters::Limiters;
use lookups::{Lookup, Lookups};
use registry::RegistryResponse;
use stun::StunQueue;
use traces::Traces;

/// Answers of the registry that wait for the broker.
const MAX_WAITING_ANSWERS: usize = 256;
/// How long an introduction lets two present nodes relay to each other inside this server: the lifetime of a membership certificate.
/// Each further introduction of the two restarts it.
const PAIR_LIFETIME: Duration = Duration::from_secs(CERTIFICATE_LIFETIME_S);

/// Burst of refused joins that are written to the audit log. Unauthenticated clients cause them, so their number must be bounded; the
/// next entry counts the omitted ones.
const AUDITED_REFUSAL_BURST: u32 = 20;
/// The interval between audited refusals after the burst: about 400 KB a day at most.
const AUDITED_REFUSAL_INTERVAL: Duration = Duration::from_secs(60);

struct Outbound {
    outbox: Outbox,
    too_slow: CancellationToken,
    /// The server that has forwarded the connection; `None` for a direct one.
    server: Option<u64>,
}

/// The STUN servers with which the broker works.
pub(crate) struct StunEnds {
    /// This server's own.
    pub(crate) channels: StunChannels,
    /// The STUN servers of the seeds.
    pub(crate) sites: Arc<Sites>,
    /// The home servers that use this server's own one too.
    pub(crate) homes: Arc<HomeTable>,
}

/// The broker with its connections, channels and rate limits.
pub(crate) struct BrokerTask {
    broker: Broker,
    service: Arc<Service>,
    tasks: TaskTracker,
    requests: mpsc::Receiver<Request>,
    awaited: broadcast::Sender<NodeId>,
    observations: mpsc::Receiver<StunObservation>,
    stun: StunQueue,
    sites: Arc<Sites>,
    homes: Arc<HomeTable>,
    answers: mpsc::Receiver<RegistryResponse>,
    answer_sender: mpsc::Sender<RegistryResponse>,
    connections: BTreeMap<ConnId, Outbound>,
    /// Joins that the registry is processing; their nodes must not be forgotten meanwhile. The value has the inputs about the node that
    /// came meanwhile, to be repeated after the answer.
    joining: BTreeMap<(ClusterName, NodeId, ConnId), Vec<Input>>,
    /// Limits the audit entries for refused joins.
    noted_refusals: TokenBucket,
    /// Limits the log lines for refused proofs of cluster secrets.
    logged_secrets: TokenBucket,
    limiters: Limiters,
    lookups: Lookups,
    meetings: Meetings,
    traces: Traces,
}

impl BrokerTask {
    pub(crate) fn new(
        broker: Broker,
        access: &AccessLimits,
        service: Arc<Service>,
        BrokerEnd { requests, awaited }: BrokerEnd,
        stun: StunEnds,
        tasks: TaskTracker,
    ) -> Self {
        let (answer_sender, answers) = mpsc::channel(MAX_WAITING_ANSWERS);
        let max_nodes = broker.limits().nodes;
        Self {
            broker,
            service,
            tasks,
            requests,
            awaited,
            observations: stun.channels.observations,
            stun: StunQueue::new(stun.channels.requests, max_nodes),
            sites: stun.sites,
            homes: stun.homes,
            answers,
            answer_sender,
            connections: BTreeMap::new(),
            joining: BTreeMap::new(),
            noted_refusals: TokenBucket::new(AUDITED_REFUSAL_BURST, AUDITED_REFUSAL_INTERVAL),
            logged_secrets: TokenBucket::new(AUDITED_REFUSAL_BURST, AUDITED_REFUSAL_INTERVAL),
            limiters: Limiters::new(access),
            lookups: Lookups::default(),
            meetings: Meetings::default(),
            traces: Traces::default(),
        }
    }

    /// The metrics of joins and introductions.
    pub(crate) fn meetings(&self) -> &Meetings {
        &self.meetings
    }

    /// Sets the relay addresses that nodes are given. Call it before [`Self::run`].
    pub(crate) fn relay(&mut self, access: RelayAccess) {
        self.broker.handle(Instant::now(), Input::Relay(access));
    }

    /// Runs until `halt`. On `shutdown` all nodes are notified, and the loop continues to serve the remaining connections.
    pub(crate) async fn run(mut self, shutdown: CancellationToken, halt: CancellationToken) {
        // The broker needs the wall time first, to check certificates.
        self.tell_wall();
        let mut wall = tokio::time::interval(WALL_INTERVAL);
        let mut told = false;
        loop {
            // Timers first: a flood of requests must not keep handshakes from timing out.
            let now = Instant::now();
            if self.broker.poll_timeout().is_some_and(|due| due <= now) {
                self.broker.handle_timeout(now);
            }
            self.flush();
            let due = self.broker.poll_timeout();
            tokio::select! {
                () = halt.cancelled() => return,
                () = shutdown.cancelled(), if !told => {
                    told = true;
                    self.broker.handle(Instant::now(), Input::Shutdown);
                }
                Some(request) = self.requests.recv() => self.request(request),
                Some(answer) = self.answers.recv() => {
                    // The times in the answer are relative to the current wall time.
                    self.tell_wall();
                    self.answered(answer);
                }
                Some(seen) = self.observations.recv() => self.seen(seen),
                () = self.stun.has_room() => self.stun.pass_on(),
                () = self.sites.changed.notified() => self.refresh_sites(),
                _ = wall.tick() => self.tell_wall(),
                () = clock::sleep_until(due) => {}
            }
        }
    }

    /// Passes the STUN server's observation of a member to the broker.
    fn seen(&mut self, seen: StunObservation) {
        self.homes.observed(&seen);
        let input = match seen {
            StunObservation::Observed { presence, source } => Input::Observed { presence, source },
            StunObservation::Allocated { presence, relayed } => Input::Allocated { presence, relayed },
        };
        self.broker.handle(Instant::now(), input);
    }

    fn tell_wall(&mut self) {
        self.broker.handle(Instant::now(), Input::Wall { unix_ms: UnixMs::now().unsigned() });
    }

    fn request(&mut self, request: Request) {
        let input = match request {
            Request::Open { conn, source, via, outbox, too_slow } => {
                let (server, is_linked) =
                    (via.as_ref().map(|via| via.server), matches!(outbox, Outbox::Link(..)));
                self.connections.insert(conn, Outbound { outbox, too_slow, server });
                self.broker.handle(Instant::now(), Input::Opened { conn, source });
                if is_linked {
                    self.broker.handle(Instant::now(), Input::Resumable { conn });
                }
                let Some(via) = via else { return };
                Input::Site { conn, site: via.site }
            }
            Request::Message { conn, message } => match self.held_back(conn, &message) {
                Some(answer) => return self.deliver(conn, Outgoing::Message(Box::new(answer))),
                None => {
                    self.look_up_wanted(conn, &message);
                    self.traces.message(&self.broker, conn, &message);
                    Input::Message { conn, message }
                }
            },
            Request::Malformed { conn, error } => Input::Malformed { conn, error },
            Request::Closed { conn, cause } => {
                self.traces.closed(conn);
                self.connections.remove(&conn);
                Input::Closed { conn, cause }
            }
            Request::SecretDiffers { source } => return self.secret_differs(source),
            Request::BadToken { cluster, node, source, fault } => {
                self.right_refused(node, source, &cluster, &ServiceError::BadToken(fault));
                return self.rejected(SocketAddr::new(source, 0), Code::BadToken);
            }
            Request::Tell(inputs) => return inputs.into_iter().for_each(|input| self.tell(input)),
            Request::Limits(limits) => return self.limiters.set(&limits),
            Request::CountConnections(reply) => {
                let mut counts = BTreeMap::new();
                for outbound in self.connections.values() {
                    *counts.entry(outbound.server).or_insert(0_usize) += 1;
                }
                return drop(reply.send(counts));
            }
            Request::Query(query) => return query(&self.broker),
        };
        self.broker.handle(Instant::now(), input);
    }

    fn tell(&mut self, input: Input) {
        // The node's join may be stored already while the broker has not got the answer yet.
        match &input {
            Input::EndPresence { cluster, node } => {
                self.repeat_after_join(cluster, *node, |cluster, node| Input::EndPresence { cluster, node });
            }
            Input::Renamed { cluster, node } => {
                self.repeat_after_join(cluster, *node, |cluster, node| Input::Renamed { cluster, node });
            }
            Input::EndPass { cluster, node } => {
                self.repeat_after_join(cluster, *node, |cluster, node| Input::EndPass { cluster, node });
            }
            Input::Attributes { cluster, node, attributes } => {
                self.repeat_after_join(cluster, *node, |cluster, node| Input::Attributes {
                    cluster,
                    node,
                    attributes: attributes.clone(),
                });
            }
            Input::LockOut { cluster, owner } => {
                // The owners of joining nodes are not known yet.
                for (_, repeated) in self.joining.iter_mut().filter(|((joined, ..), _)| joined == cluster) {
                    repeated.push(Input::LockOut { cluster: cluster.clone(), owner: owner.clone() });
                }
            }
            Input::Cluster(config) => {
                // Refresh the seeds before the change, so that members get both together, and again after it,
                // because a new cluster exists only then.
                let name = config.name.clone();
                self.refresh_seeds(&name);
                self.broker.handle(Instant::now(), input);
                return self.refresh_seeds(&name);
            }
            _ => {}
        }
        self.broker.handle(Instant::now(), input);
    }

    fn repeat_after_join(
        &mut self,
        cluster: &ClusterName,
        node: NodeId,
        input: impl Fn(ClusterName, NodeId) -> Input,
    ) {
        let joining = self.joining.iter_mut().filter(|((c, n, _), _)| (c, *n) == (cluster, node));
        joining.for_each(|(_, repeated)| repeated.push(input(cluster.clone(), node)));
    }

    /// The refusal for a node that asks for introductions too often. Requests are counted by node key, so reconnecting does not reset
    /// the limit.
    fn held_back(&mut self, conn: ConnId, message: &ClientMessage) -> Option<ServerMessage> {
        let ClientMessage::Connect { request, .. } = message else { return None };
        let node = self.broker.member(conn)?;
        match self.limiters.introductions.count(Instant::now(), Key::Node(node)) {
            Verdict::Pass { .. } => None,
            Verdict::Refuse { wait } => {
                let wait_ms = millis(wait).max(1);
                let refusal = Refusal::new(Code::RateLimited).retry_after_ms(wait_ms);
                Some(ServerMessage::ConnectFailed { request: *request, refusal })
            }
        }
    }

    fn flush(&mut self) {
        while let Some(output) = self.traces.poll_output(&mut self.broker) {
            match output {
                Output::Send { conn, mut message } => {
                    self.complete(conn, &mut message);
                    self.deliver(conn, Outgoing::Message(Box::new(message)));
                }
                Output::SendFrame { conn, frame } => self.deliver(conn, Outgoing::Frame(frame)),
                Output::Record { conn, record } => self.push(conn, Linked::Record(record)),
                Output::Holder { conn, order } => self.push(conn, Linked::Order(Box::new(order))),
                Output::Close { conn } => {
                    self.push(conn, Linked::Close);
                    self.connections.remove(&conn);
                }
                Output::Admit(request) => self.admit(*request),
                Output::Renew { conn, presence, cluster, node } => {
                    self.renew(conn, presence, cluster, node);
                }
                Output::RenewPass { conn, cluster, node, presence, pass } => {
                    self.renew_pass(conn, presence, cluster, node, pass);
                }
                Output::Mint { conn, presence } => self.mint(conn, presence),
                Output::Search { conn, request, cluster, peer } => {
                    self.look_up(Lookup { cluster, peer, request: Some((conn, request)) });
                }
                Output::Redirect { conn, cluster } => self.redirect(conn, &cluster),
                Output::EndAllocations { cluster, presence } => {
                    self.tell_relays(&cluster, StunRequest::removed(presence));
                }
                Output::Unpair { cluster, presences } => {
                    self.tell_relays(&cluster, StunRequest::unpaired(presences));
                }
                // Sending fails on a single server, where no control link subscribes.
                Output::Awaited { node } => drop(self.awaited.send(node)),
                Output::Lease(change) => self.change_lease(change),
                Output::DialBack { conn, to, nonce } => {
                    let server = self.connections.get(&conn).and_then(|outbound| outbound.server);
                    self.stun.dial_back(server, to, nonce);
                }
                Output::DialBackBySeed { cluster, seed, to, nonce } => {
                    self.sites.links.request(
                        &cluster,
                        Some(&seed),
                        StunRequest::DialBack { server: None, to, nonce },
                    );
                }
                Output::Forget { cluster, node } => self.forget(&cluster, node),
                Output::Event(event) => self.event(event),
            }
        }
    }

    /// Fills in the parts of an outgoing message that the broker does not know.
    fn complete(&mut self, conn: ConnId, message: &mut ServerMessage) {
        self.authorize(conn, message);
        match message {
            ServerMessage::Cluster { .. } => self.send_seeds(conn),
            ServerMessage::Welcome(welcome) => {
                welcome.leaderless = self.service.is_leaderless();
                self.name_seeds(welcome);
            }
            ServerMessage::Resumed(resumption) => resumption.leaderless = self.service.is_leaderless(),
            _ => {}
        }
    }

    fn deliver(&mut self, conn: ConnId, message: Outgoing) {
        self.push(conn, Linked::Send(message));
    }

    fn push(&mut self, conn: ConnId, output: Linked) {
        let Some(outbound) = self.connections.get(&conn) else { return };
        if !outbound.outbox.push(output) {
            info!(conn = conn.0, "node is reading too slowly; closing connection");
            outbound.too_slow.cancel();
            self.connections.remove(&conn);
            self.broker.handle(Instant::now(), Input::Closed { conn, cause: Disconnect::Unknown });
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
