//! Applies the admission rules, which use a node's address and network type to decide whether it is
//! allowed in a cluster.
//!
//! The rules form a decision table, which is evaluated when a node joins, when the cluster's
//! effective network changes, and when the node's observed address changes. A joining node that
//! does not qualify is rejected immediately. An existing member is instead put on *probation*, a
//! grace period during which it stays connected and keeps its paths and requests. If it still does
//! not qualify when probation ends, it is rejected with the error code of the matching row.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::rules::{self, Admission, Found, NodeFacts};
use meetpoint_proto::wire::{Hello, Refusal, ServerMessage};
use meetpoint_proto::{
    AddressClass, ClusterName, Code, EffectiveNetwork, Evidence, NetworkClass, NetworkType, Reachability,
    addr,
};

use crate::Broker;
use crate::api::{ClusterConfig, ConnId, Event, Forecast, Output, StunCredential};
use crate::state::{Presence, Probation, Timer};

/// The information that a node reports about its own network, as input for the admission table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claims {
    pub(crate) declared: Option<NetworkType>,
    pub(crate) node_addr: Option<SocketAddr>,
    pub(crate) local_ip: IpAddr,
    pub(crate) is_page: bool,
}

impl Claims {
    /// A page is evaluated like a node behind a NAT, regardless of what else it reports.
    const PAGE: Self =
        Self { declared: None, node_addr: None, local_ip: IpAddr::V4(Ipv4Addr::UNSPECIFIED), is_page: true };
}

impl From<&Hello> for Claims {
    fn from(hello: &Hello) -> Self {
        if hello.page {
            return Self::PAGE;
        }
        Self {
            declared: hello.declared,
            node_addr: hello.node_addr,
            local_ip: hello.local_ip,
            is_page: false,
        }
    }
}

impl From<&Presence> for Claims {
    fn from(presence: &Presence) -> Self {
        if presence.is_page() {
            return Self::PAGE;
        }
        Self {
            declared: presence.declared,
            node_addr: presence.node_addr,
            local_ip: presence.local_ip,
            is_page: false,
        }
    }
}

/// The result of evaluating the admission table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AdmissionResult {
    pub(crate) verdict: Admission,
    /// The name of the row that matched.
    pub(crate) row: &'static str,
}

impl AdmissionResult {
    /// Evaluates the admission table for a node that the server observes at `observed_ip`.
    pub(crate) fn new(cluster: &ClusterConfig, observed_ip: IpAddr, claims: &Claims) -> Self {
        let claimed_ip = claims.node_addr.map(|addr| addr.ip());
        let address = match rules::node_address(observed_ip, claims.local_ip, claimed_ip) {
            Ok(address) => address,
            Err(code) => return Self { verdict: Admission::Reject(code), row: "address/named-elsewhere" },
        };

        // An effectively PRIVATE cluster rejects any public source address, even if the node itself
        // has a private address behind a NAT.
        let address = match cluster.effective {
            EffectiveNetwork::Private => addr::classify(observed_ip),
            EffectiveNetwork::Public => address,
        };

        let facts = NodeFacts {
            effective: cluster.effective,
            kind: cluster.kind,
            address,
            declared: claims.declared,
        };
        let row = rules::admission(&facts);
        let verdict = match row.verdict {
            // A page cannot send STUN requests, so there is nothing to wait for.
            Admission::Discover(discovery) if claims.is_page && !discovery.must_prove => {
                Admission::Admit { class: discovery.answered, evidence: Evidence::Observed }
            }
            verdict => verdict,
        };
        Self { verdict, row: row.name }
    }

    /// Returns the node's class if it can be admitted without a reachability test.
    pub(crate) const fn class(&self) -> Option<(NetworkClass, Evidence)> {
        match self.verdict {
            Admission::Admit { class, evidence } => Some((class, evidence)),
            Admission::Discover(_) | Admission::Reject(_) => None,
        }
    }
}

/// When a member's probation period starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProbationStart {
    /// The probation period starts over. Used when the cluster's configuration has changed.
    Now,
    /// A member that is already on probation keeps its existing deadline, so it cannot extend the
    /// period by changing its address.
    FirstFailure,
}

impl Broker {
    /// Reevaluates a member after the cluster's effective network has changed. Previously observed
    /// addresses are discarded.
    pub(crate) fn handle_network_type_change(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.observed.clear();
        presence.discovery = None;

        self.send_cluster(conn);
        self.refresh_member_relay(now, conn);
        if let Some(result) = self.evaluate_admission(conn) {
            self.apply_with_probation(now, conn, &result, ProbationStart::Now);
        }
    }

    /// Notifies a member of the cluster's effective network. If the member needs a STUN credential,
    /// the notification is deferred until [`Self::handle_stun_credential`] receives one.
    pub(crate) fn send_cluster(&mut self, conn: ConnId) {
        let Some(result) = self.evaluate_admission(conn) else { return };
        let Some(effective) = self.effective_of(conn) else { return };

        let is_admissible = !matches!(result.verdict, Admission::Reject(_));
        if effective == EffectiveNetwork::Public && is_admissible {
            self.request_stun_credential(conn);
        } else {
            self.send(conn, ServerMessage::Cluster { effective, stun: None });
        }
    }

    /// Reevaluates a member after the cluster's `admit_relayed` setting has changed. This only
    /// affects members that are relayed or on probation.
    pub(crate) fn handle_admit_relayed_change(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let is_relayed = presence.class.is_some_and(|found| found.relayed);
        // A node that must prove its reachability is never admitted as a relayed node.
        let may_relay = presence.discovery.is_some_and(|discovery| !discovery.must_prove);
        if !may_relay || !(is_relayed || presence.probation.is_some()) {
            return;
        }

        presence.discovery = None;
        if let Some(result) = self.evaluate_admission(conn) {
            self.apply_with_probation(now, conn, &result, ProbationStart::Now);
        }
    }

    /// Reevaluates a member after its observed or port-mapped address has changed.
    pub(crate) fn handle_mapping_change(&mut self, now: Instant, conn: ConnId) {
        if let Some(result) = self.evaluate_admission(conn) {
            self.apply_with_probation(now, conn, &result, ProbationStart::FirstFailure);
        }
    }

    /// Applies an admission result to an existing member. A member that fails the rules is put on
    /// probation instead of being rejected.
    fn apply_with_probation(
        &mut self,
        now: Instant,
        conn: ConnId,
        result: &AdmissionResult,
        start: ProbationStart,
    ) {
        match result.verdict {
            Admission::Reject(code) => {
                self.stop_discovery(conn);
                self.begin_probation(now, conn, start);
                self.report_probation(conn, (code, result.row));
            }
            Admission::Discover(discovery) => {
                let is_new_discovery =
                    self.presence(conn).is_some_and(|presence| presence.discovery != Some(discovery));
                if is_new_discovery && start == ProbationStart::Now {
                    self.begin_probation(now, conn, start);
                }
                self.apply_admission_result(now, conn, result);
            }
            Admission::Admit { .. } => self.apply_admission_result(now, conn, result),
        }

        self.report_reachability(conn, result.row);
    }

    /// Resends a member's classification if its reachability has changed. Does nothing while a
    /// dial-back (reachability test) is in progress, since the member will be reclassified
    /// afterward.
    fn report_reachability(&mut self, conn: ConnId, row: &'static str) {
        let Some(presence) = self.presence(conn) else { return };
        let Some(found) = presence.class else { return };

        let reported = presence.reported_reachability.map(Reachability::as_str);
        if presence.dial_back.is_none() && presence.reachability().map(Reachability::as_str) != reported {
            self.settle(conn, found, row);
        }
    }

    /// Applies an admission result immediately, with no grace period. See also
    /// `apply_with_probation`.
    pub(crate) fn apply_admission_result(&mut self, now: Instant, conn: ConnId, result: &AdmissionResult) {
        match result.verdict {
            Admission::Admit { class, evidence } => {
                self.stop_discovery(conn);
                self.end_probation(conn);
                let relayed = self.presence(conn).is_some_and(Presence::is_page);
                let is_open = class == NetworkClass::PublicReachable
                    && self.presence(conn).is_some_and(|presence| presence.is_open);
                let class = if is_open { NetworkClass::PublicOpen } else { class };
                self.settle(conn, Found { class, evidence, relayed }, result.row);
                self.review_witness(now, conn);
            }
            Admission::Discover(discovery) => self.discover(now, conn, discovery, result.row),
            Admission::Reject(code) => self.refuse(now, conn, Refusal::new(code)),
        }
    }

    /// Evaluates the admission table for the current state of a member.
    fn evaluate_admission(&self, conn: ConnId) -> Option<AdmissionResult> {
        let state = self.conns.get(&conn)?;
        let presence = self.presence(conn)?;
        let cluster = self.clusters.get(&presence.cluster)?;
        let observed_ip = observed_ip_of(presence, state.source.ip());

        let mut claims = Claims::from(presence);
        // Ignore a private `--node-addr` that matches the control connection's source address, or
        // it would appear to conflict with the public address of the node's NAT.
        if let Some(node_addr) = claims.node_addr
            && node_addr.ip() == state.source.ip()
            && addr::classify(node_addr.ip()) == AddressClass::Private
        {
            claims.node_addr = None;
        }

        Some(AdmissionResult::new(&cluster.config, observed_ip, &claims))
    }

    /// Predicts which online members would be rejected if the cluster changed to the given
    /// effective network.
    #[must_use]
    pub fn forecast(&self, cluster: &ClusterName, effective: EffectiveNetwork) -> Vec<Forecast> {
        let Some(cluster) = self.clusters.get(cluster) else { return Vec::new() };
        let config = ClusterConfig { effective, ..cluster.config.clone() };

        let predict = |conn: &ConnId| {
            let presence = self.presence(*conn)?;
            // The change would discard all observed addresses, so use the connection's source
            // address.
            let observed_ip = self.conns.get(conn)?.source.ip();
            let rejection = match AdmissionResult::new(&config, observed_ip, &Claims::from(presence)).verdict
            {
                Admission::Reject(code) => Some(code),
                Admission::Admit { .. } | Admission::Discover(_) => None,
            };
            Some(Forecast { name: presence.name.clone(), rejection })
        };

        cluster.members.values().filter_map(predict).collect()
    }

    /// Returns the effective network of a member's cluster.
    pub(crate) fn effective_of(&self, conn: ConnId) -> Option<EffectiveNetwork> {
        Some(self.clusters.get(&self.presence(conn)?.cluster)?.config.effective)
    }

    /// Puts a member on probation and wakes it if it is dormant.
    fn begin_probation(&mut self, now: Instant, conn: ConnId, start: ProbationStart) {
        let until = now + self.limits.probation;
        let Some(presence) = self.presence_mut(conn) else { return };

        let probation = match presence.probation {
            Some(running) if start == ProbationStart::FirstFailure => running,
            _ => Probation { until, failing: None },
        };
        presence.probation = Some(probation);

        self.timers.set(Timer::Probation(conn), Some(probation.until));
        self.wake(now, conn);
    }

    /// Emits an event when a member on probation first fails the admission rules, or when the
    /// reason changes.
    pub(crate) fn report_probation(&mut self, conn: ConnId, (code, row): (Code, &'static str)) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let Some(probation) = &mut presence.probation else { return };

        if probation.failing.replace(code) != Some(code) {
            let cluster = presence.cluster.clone();
            let node = presence.node;
            self.outputs.push_back(Output::Event(Event::OnProbation { cluster, node, code, row }));
        }
    }

    /// Puts a member on probation until it proves that it is reachable.
    pub(crate) fn require_reachability_proof(&mut self, now: Instant, conn: ConnId) {
        self.begin_probation(now, conn, ProbationStart::FirstFailure);
    }

    /// Takes a member off probation once it satisfies the admission rules.
    pub(crate) fn end_probation(&mut self, conn: ConnId) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.probation = None;
            self.timers.set(Timer::Probation(conn), None);
        }
    }

    /// Accepts or rejects a member when its probation period ends.
    pub(crate) fn probation_timeout(&mut self, now: Instant, conn: ConnId) {
        let Some(result) = self.evaluate_admission(conn) else { return };

        match result.verdict {
            Admission::Reject(code) => self.refuse(now, conn, Refusal::new(code)),
            Admission::Discover(discovery) => match self.discovered(conn, discovery) {
                (row, Ok(found)) => {
                    self.end_probation(conn);
                    self.settle(conn, found, row);
                }
                (_, Err(code)) => {
                    let mut refusal = Refusal::new(code);
                    if let Some(addr) = self.presence(conn).and_then(|presence| presence.mappings().next()) {
                        refusal = refusal.detail(format!("test packets sent to {addr} did not arrive; if it is open, use --node-network-type PUBLIC"));
                    }
                    self.refuse(now, conn, refusal);
                }
            },
            Admission::Admit { .. } => self.apply_admission_result(now, conn, &result),
        }
    }

    /// Requests a STUN credential for a member after its cluster has become effectively PUBLIC.
    pub(crate) fn request_stun_credential(&mut self, conn: ConnId) {
        let Some(presence) = self.presence(conn).map(|presence| presence.id) else { return };
        self.outputs.push_back(Output::Mint { conn, presence });
    }

    /// Handles a newly issued STUN credential by sending it to the member, along with the
    /// notification that the cluster is effectively PUBLIC.
    pub(crate) fn handle_stun_credential(
        &mut self,
        now: Instant,
        conn: ConnId,
        credential: Option<StunCredential>,
    ) {
        if self.effective_of(conn) != Some(EffectiveNetwork::Public) {
            // The cluster has changed back in the meantime, and the member has been notified.
            return;
        }
        if credential.is_none() {
            return self.close(now, conn, Refusal::new(Code::ClusterChanged));
        }

        let stun = self
            .with_cluster(conn)
            .and_then(|(presence, cluster)| self.stun_access(conn, cluster, credential, presence.is_page()));
        self.send(conn, ServerMessage::Cluster { effective: EffectiveNetwork::Public, stun });
    }
}

/// Returns the IP address at which the server observes a member.
///
/// Prefers a STUN-observed address in the same address family as the control connection, and falls
/// back to the connection's source address.
fn observed_ip_of(presence: &Presence, source: IpAddr) -> IpAddr {
    let same_family = |addr: &SocketAddr| addr.is_ipv4() == source.is_ipv4();
    presence.mappings().find(same_family).map_or(source, |addr| addr.ip())
}
