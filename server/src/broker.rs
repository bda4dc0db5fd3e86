//! Runs the broker, the state machine that admits nodes and introduces them to each other.
//!
//! A single task owns the broker, and all other tasks communicate with it over bounded channels.
//! The task's event loop never waits for the registry (the server's database), a socket or a slow
//! node. Registry requests run in separate tasks (see [`registry`]), and each node has a bounded
//! queue of outgoing messages. A node is disconnected if its queue fills up.
//!
//! Changes to the registry arrive through the same queue as messages from nodes. As a result, once
//! an operator's API call has returned, the change is guaranteed to apply to every node that
//! connects afterward.

mod accounts;
mod events;
mod limiters;
mod lookups;
mod member_relay;
mod registry;
mod seeds;
mod stun;
mod traces;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_broker::{Broker, ConnId, Disconnect, Input, Limit, Output, RelayAccess};
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::{ClientMessage, Refusal, ServerMessage};
use meetpoint_proto::{ClusterName, Code, NodeId};
use meetpoint_relay::{StunChannels, StunObservation, StunRequest};
use tokio::sync::{broadcast, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

use crate::config::AccessLimits;
use crate::relay::members::MemberRelayContext;
use crate::relay::seed_link::homes::HomeTable;
use crate::seeds::sites::Sites;
use crate::service::broker_channel::{BrokerEnd, Linked, Outbox, Outgoing, Request};
use crate::service::{CERTIFICATE_LIFETIME_S, Service, ServiceError};
use crate::telemetry::metrics::instruments::Meetings;
use crate::types::limits::Verdict;
use crate::util::clock::{self, UnixMs, WALL_INTERVAL, millis};

pub(crate) use events::{elapsed_ms, path_word};

use limiters::Limiters;
use lookups::{Lookup, Lookups};
use member_relay::MemberRelayLink;
use registry::RegistryResponse;
use stun::StunQueue;
use traces::Traces;

/// The capacity of the channel that returns registry responses to the broker task.
const MAX_PENDING_RESPONSES: usize = 256;
/// How long after an introduction two online nodes may exchange traffic through this server's
/// relay. This matches the lifetime of a membership certificate. Each new introduction resets the
/// timer.
const PAIR_LIFETIME: Duration = Duration::from_secs(CERTIFICATE_LIFETIME_S);

/// The burst limit for audit log entries about rejected joins. A limit is needed because
/// unauthenticated clients can trigger these entries. If any are dropped, the next entry includes
/// the number that were dropped.
const AUDITED_REFUSAL_BURST: u32 = 20;
/// The minimum interval between audit log entries about rejected joins once the burst is used up.
/// This caps their total size at about 400 KB per day.
const AUDITED_REFUSAL_INTERVAL: Duration = Duration::from_secs(60);

/// The sending side of a control connection.
struct Outbound {
    outbox: Outbox,
    /// Cancelled when the outbox overflows, which makes the connection's task disconnect the node.
    too_slow: CancellationToken,
    /// The server that forwarded the connection, or `None` if the node connected directly.
    server: Option<u64>,
}

/// The STUN servers that the broker uses.
pub(crate) struct StunServers {
    /// The channels to the local STUN server.
    pub(crate) channels: StunChannels,
    /// The STUN servers of the seeds.
    pub(crate) sites: Arc<Sites>,
    /// Other servers that use this one as a seed and share its STUN server.
    pub(crate) homes: Arc<HomeTable>,
    /// `None` disables the member relay.
    pub(crate) member_relay: Option<MemberRelayContext>,
}

/// The task that owns the broker, along with its connections, channels and rate limiters.
pub(crate) struct BrokerTask {
    broker: Broker,
    service: Arc<Service>,
    tasks: TaskTracker,
    requests: mpsc::Receiver<Request>,
    awaited: broadcast::Sender<NodeId>,
    observations: mpsc::Receiver<StunObservation>,
    stun: StunQueue,
    member_relay: MemberRelayLink,
    sites: Arc<Sites>,
    homes: Arc<HomeTable>,
    responses: mpsc::Receiver<RegistryResponse>,
    response_sender: mpsc::Sender<RegistryResponse>,
    connections: BTreeMap<ConnId, Outbound>,
    /// The joins that the registry is currently processing. The joining nodes must not be deleted
    /// in the meantime. Broker inputs that arrive for a node during its join are buffered here and
    /// replayed after the registry responds.
    joining: BTreeMap<(ClusterName, NodeId, ConnId), Vec<Input>>,
    /// Rate limits the audit log entries for rejected joins.
    audited_rejections: TokenBucket,
    /// Rate limits log messages about cluster secret mismatches.
    secret_mismatch_logs: TokenBucket,
    /// Rate limits the warnings about each limit.
    limit_logs: BTreeMap<Limit, TokenBucket>,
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
        stun: StunServers,
        tasks: TaskTracker,
    ) -> Self {
        let (response_sender, responses) = mpsc::channel(MAX_PENDING_RESPONSES);
        let max_nodes = broker.limits().nodes;

        Self {
            broker,
            service,
            tasks,
            requests,
            awaited,
            observations: stun.channels.observations,
            stun: StunQueue::new(stun.channels.requests, max_nodes),
            member_relay: MemberRelayLink::new(stun.member_relay),
            sites: stun.sites,
            homes: stun.homes,
            responses,
            response_sender,
            connections: BTreeMap::new(),
            joining: BTreeMap::new(),
            audited_rejections: TokenBucket::new(AUDITED_REFUSAL_BURST, AUDITED_REFUSAL_INTERVAL),
            secret_mismatch_logs: TokenBucket::new(AUDITED_REFUSAL_BURST, AUDITED_REFUSAL_INTERVAL),
            limit_logs: BTreeMap::new(),
            limiters: Limiters::new(access),
            lookups: Lookups::default(),
            meetings: Meetings::default(),
            traces: Traces::default(),
        }
    }

    /// Returns the metrics for joins and introductions.
    pub(crate) fn meetings(&self) -> &Meetings {
        &self.meetings
    }

    /// Sets the relay addresses that are advertised to nodes. This must be called before
    /// [`Self::run`].
    pub(crate) fn set_relay(&mut self, access: RelayAccess) {
        self.broker.handle(Instant::now(), Input::Relay(access));
    }

    /// Runs the broker until `halt` is cancelled.
    ///
    /// When `shutdown` is cancelled, all nodes are notified, and the loop continues to serve the
    /// remaining connections.
    pub(crate) async fn run(mut self, shutdown: CancellationToken, halt: CancellationToken) {
        // The broker cannot check certificates until it knows the wall-clock time.
        self.update_wall_clock();
        let mut wall_clock_timer = tokio::time::interval(WALL_INTERVAL);
        let mut is_shutting_down = false;

        loop {
            // Handle timers first, so that a flood of requests cannot prevent handshakes from
            // timing out.
            let now = Instant::now();
            if self.broker.poll_timeout().is_some_and(|due| due <= now) {
                self.broker.handle_timeout(now);
            }
            self.flush();

            let due = self.broker.poll_timeout();
            tokio::select! {
                () = halt.cancelled() => return,
                () = shutdown.cancelled(), if !is_shutting_down => {
                    is_shutting_down = true;
                    self.broker.handle(Instant::now(), Input::Shutdown);
                }
                Some(request) = self.requests.recv() => self.handle_request(request),
                Some(response) = self.responses.recv() => {
                    // The timestamps in the response are based on the current wall-clock time.
                    self.update_wall_clock();
                    self.handle_registry_response(response);
                }
                Some(observation) = self.observations.recv() => self.handle_observation(observation),
                () = self.stun.has_room() => self.stun.pass_on(),
                Some(event) = self.member_relay.observations.recv() => self.handle_observation(event),
                () = self.member_relay.requests.has_room() => self.member_relay.requests.pass_on(),
                () = self.sites.changed.notified() => self.refresh_sites(),
                _ = wall_clock_timer.tick() => self.update_wall_clock(),
                () = clock::sleep_until(due) => {}
            }
        }
    }

    /// Forwards an observed address or a new allocation from the STUN server to the broker.
    fn handle_observation(&mut self, observation: StunObservation) {
        self.homes.observed(&observation);

        let input = match observation {
            StunObservation::Observed { presence, source } => Input::Observed { presence, source },
            StunObservation::Claimed { presence, source } => Input::Claimed { presence, source },
            StunObservation::Allocated { presence, relayed } => Input::Allocated { presence, relayed },
        };
        self.broker.handle(Instant::now(), input);
    }

    /// Updates the broker with the current wall-clock time.
    fn update_wall_clock(&mut self) {
        self.broker.handle(Instant::now(), Input::Wall { unix_ms: UnixMs::now().unsigned() });
    }

    /// Handles a request from a connection task or from the service layer.
    fn handle_request(&mut self, request: Request) {
        let input = match request {
            Request::Open { conn, source, via, outbox, too_slow } => {
                let server = via.as_ref().map(|via| via.server);
                let is_linked = matches!(outbox, Outbox::Link(..));
                self.connections.insert(conn, Outbound { outbox, too_slow, server });

                self.broker.handle(Instant::now(), Input::Opened { conn, source });
                if is_linked {
                    self.broker.handle(Instant::now(), Input::Resumable { conn });
                }

                let Some(via) = via else { return };
                Input::Site { conn, site: via.site }
            }
            Request::Message { conn, message } => {
                if let Some(rejection) = self.limit_introductions(conn, &message) {
                    return self.deliver(conn, Outgoing::Message(Box::new(rejection)));
                }

                self.look_up_wanted(conn, &message);
                self.traces.message(&self.broker, conn, &message);
                Input::Message { conn, message }
            }
            Request::Malformed { conn, error } => Input::Malformed { conn, error },
            Request::Closed { conn, cause } => {
                self.traces.closed(conn);
                self.connections.remove(&conn);
                Input::Closed { conn, cause }
            }
            Request::LimitReached(conn, limit) => return self.member_reached(conn, limit),
            Request::SecretDiffers { source } => return self.secret_differs(source),
            Request::BadToken { cluster, node, source, fault } => {
                self.right_refused(node, source, &cluster, &ServiceError::BadToken(fault));
                return self.rejected(SocketAddr::new(source, 0), Code::BadToken);
            }
            Request::Tell(inputs) => {
                for input in inputs {
                    self.handle_service_input(input);
                }
                return;
            }
            Request::Limits(limits) => return self.limiters.set(&limits),
            Request::CountConnections(reply) => {
                let mut counts = BTreeMap::new();
                for outbound in self.connections.values() {
                    *counts.entry(outbound.server).or_insert(0_usize) += 1;
                }

                // The caller may have stopped waiting.
                let _ = reply.send(counts);
                return;
            }
            Request::Query(query) => return query(&self.broker),
        };

        self.broker.handle(Instant::now(), input);
    }

    /// Forwards an input from the service layer to the broker.
    fn handle_service_input(&mut self, input: Input) {
        // The registry may already have committed a join that the broker does not know about yet.
        // Inputs that affect the joining node must be replayed once the join completes.
        match &input {
            Input::EndPresence { cluster, node } => {
                self.replay_after_join(cluster, *node, |cluster, node| Input::EndPresence { cluster, node });
            }
            Input::Renamed { cluster, node } => {
                self.replay_after_join(cluster, *node, |cluster, node| Input::Renamed { cluster, node });
            }
            Input::EndPass { cluster, node } => {
                self.replay_after_join(cluster, *node, |cluster, node| Input::EndPass { cluster, node });
            }
            Input::Attributes { cluster, node, attributes } => {
                self.replay_after_join(cluster, *node, |cluster, node| Input::Attributes {
                    cluster,
                    node,
                    attributes: attributes.clone(),
                });

                let cluster = cluster.clone();
                let node = *node;
                self.broker.handle(Instant::now(), input);
                return self.report_owner(&cluster, &node);
            }
            Input::LockOut { cluster, owner } => {
                // The owners of joining nodes are not known yet, so queue this for all of them.
                for ((joining_cluster, ..), pending) in &mut self.joining {
                    if joining_cluster == cluster {
                        pending.push(Input::LockOut { cluster: cluster.clone(), owner: owner.clone() });
                    }
                }
            }
            Input::Cluster(config) => {
                // Refresh the seeds first so that members receive the new seeds and the new
                // configuration together. Refresh them again afterward in case the cluster is new,
                // since the broker did not know about it the first time.
                let name = config.name.clone();
                self.refresh_seeds(&name);
                self.broker.handle(Instant::now(), input);
                return self.refresh_seeds(&name);
            }
            _ => {}
        }

        self.broker.handle(Instant::now(), input);
    }

    /// Queues an input to be replayed after each of the node's pending joins.
    fn replay_after_join(
        &mut self,
        cluster: &ClusterName,
        node: NodeId,
        make_input: impl Fn(ClusterName, NodeId) -> Input,
    ) {
        for ((joining_cluster, joining_node, _), pending) in &mut self.joining {
            if joining_cluster == cluster && *joining_node == node {
                pending.push(make_input(cluster.clone(), node));
            }
        }
    }

    /// Applies the rate limit for introductions, and returns the error to send if the node has
    /// exceeded it. Requests are counted per node key, so reconnecting does not reset the limit.
    fn limit_introductions(&mut self, conn: ConnId, message: &ClientMessage) -> Option<ServerMessage> {
        let ClientMessage::Connect { request, peer, .. } = message else { return None };
        let node = self.broker.member(conn)?;

        match self.limiters.count_introduction(Instant::now(), node, peer) {
            Verdict::Pass { .. } => None,
            Verdict::Refuse { wait } => {
                self.limit_reached(Limit::IntroductionRate, node);

                let wait_ms = millis(wait).max(1);
                let refusal = Refusal::new(Code::RateLimited)
                    .detail("too many connect requests; the operator can raise --limit-introductions")
                    .retry_after_ms(wait_ms);
                Some(ServerMessage::ConnectFailed { request: *request, refusal })
            }
        }
    }

    /// Executes all of the broker's pending outputs.
    fn flush(&mut self) {
        while let Some(output) = self.traces.poll_output(&mut self.broker) {
            match output {
                Output::Send { conn, mut message } => {
                    self.complete_message(conn, &mut message);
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
                Output::FindPasses { conn, cluster, peers } => self.find_passes(conn, cluster, peers),
                Output::Mint { conn, presence } => self.mint(conn, presence),
                Output::MemberRelay { conn, presence, until_unix_s } => {
                    self.offer_member_relay(conn, presence, until_unix_s);
                }
                Output::Search { conn, request, cluster, peer } => {
                    self.look_up(Lookup { cluster, peer, request: Some((conn, request)) });
                }
                Output::Redirect { conn, cluster } => self.redirect(conn, &cluster),
                Output::EndAllocations { cluster, presence } => {
                    self.notify_relays(&cluster, StunRequest::removed(presence));
                }
                Output::Unpair { cluster, presences } => {
                    self.notify_relays(&cluster, StunRequest::unpaired(presences));
                }
                // Sending fails on a standalone server, which has no subscribers.
                Output::Awaited { node } => {
                    let _ = self.awaited.send(node);
                }
                Output::Lease(change) => self.change_lease(change),
                Output::DialBack { conn, to, nonce } => {
                    let server = self.connections.get(&conn).and_then(|outbound| outbound.server);
                    self.stun.dial_back(server, to, nonce);
                }
                Output::DialBackByServer { server, to, nonce } => self.stun.dial_back(server, to, nonce),
                Output::DialBackBySeed { cluster, seed, to, nonce } => {
                    self.sites.links.request(
                        &cluster,
                        Some(&seed),
                        StunRequest::DialBack { server: None, to, nonce },
                    );
                }
                Output::Forget { cluster, node } => self.forget(&cluster, node),
                Output::Event(event) => {
                    self.update_accounts(&event);
                    self.event(event);
                }
            }
        }
    }

    /// Fills in the parts of an outgoing message that the broker does not know.
    fn complete_message(&mut self, conn: ConnId, message: &mut ServerMessage) {
        self.add_relay_details(conn, message);

        match message {
            ServerMessage::Cluster { .. } => self.send_seeds(conn),
            ServerMessage::Welcome(welcome) => {
                welcome.leaderless = self.service.is_leaderless();
                self.add_seeds_to_welcome(welcome);
            }
            ServerMessage::Resumed(resumption) => resumption.leaderless = self.service.is_leaderless(),
            _ => {}
        }
    }

    /// Queues a message for a node.
    fn deliver(&mut self, conn: ConnId, message: Outgoing) {
        self.push(conn, Linked::Send(message));
    }

    /// Adds an item to a connection's outbox, and disconnects the node if the outbox is full.
    fn push(&mut self, conn: ConnId, output: Linked) {
        let Some(outbound) = self.connections.get(&conn) else { return };

        if !outbound.outbox.push(output) {
            info!(conn = conn.0, "node is reading too slowly; closing connection");
            outbound.too_slow.cancel();
            self.member_reached(conn, Limit::SendQueue);
            self.connections.remove(&conn);
            self.broker.handle(Instant::now(), Input::Closed { conn, cause: Disconnect::Unknown });
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
