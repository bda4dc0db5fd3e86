//! Decides by the admission table whether the network of a joining node, or of a member, fits its cluster.
//!
//! The table is applied when a node joins, when its cluster's effective network changes, and when its observed address
//! changes. A joining node that does not pass is refused at once. A member stays connected, with its paths and requests, and
//! has a probation to pass again. Then it is rejected with the code of the row that refuses it.

use std::net::{IpAddr, SocketAddr};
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

/// The node's claims that the rules need.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claims {
    pub(crate) declared: Option<NetworkType>,
    pub(crate) node_addr: Option<SocketAddr>,
    pub(crate) local_ip: IpAddr,
}

impl From<&Hello> for Claims {
    fn from(hello: &Hello) -> Self {
        Self { declared: hello.declared, node_addr: hello.node_addr, local_ip: hello.local_ip }
    }
}

impl From<&Presence> for Claims {
    fn from(presence: &Presence) -> Self {
        Self { declared: presence.declared, node_addr: presence.node_addr, local_ip: presence.local_ip }
    }
}

/// The decision of the admission table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ruling {
    pub(crate) verdict: Admission,
    /// The row that decides.
    pub(crate) row: &'static str,
}

impl Ruling {
    /// `seen` is the address at which the server sees the node.
    pub(crate) fn new(cluster: &ClusterConfig, seen: IpAddr, claims: &Claims) -> Self {
        let named = claims.node_addr.map(|addr| addr.ip());
        let address = match rules::node_address(seen, claims.local_ip, named) {
            Ok(address) => address,
            Err(code) => return Self { verdict: Admission::Reject(code), row: "address/named-elsewhere" },
        };
        // An effectively PRIVATE cluster refuses a public source even if a private node is behind its NAT.
        let address = match cluster.effective {
            EffectiveNetwork::Private => addr::classify(seen),
            EffectiveNetwork::Public => address,
        };
        let (effective, kind, declared) = (cluster.effective, cluster.kind, claims.declared);
        let row = rules::admission(&NodeFacts { effective, kind, address, declared });
        Self { verdict: row.verdict, row: row.name }
    }

    /// The class of a node that is admitted without a measurement.
    pub(crate) const fn class(&self) -> Option<(NetworkClass, Evidence)> {
        match self.verdict {
            Admission::Admit { class, evidence } => Some((class, evidence)),
            Admission::Discover(_) | Admission::Reject(_) => None,
        }
    }
}

/// When a probation begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProbationStart {
    /// Now, since the cluster has changed.
    Now,
    /// When the member first failed: changing its address must not prolong the probation.
    FirstFailure,
}

impl Broker {
    /// The cluster's effective network has changed. Addresses that were observed before no longer count.
    pub(crate) fn cluster_changed(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.observed.clear();
        presence.discovery = None;
        self.send_cluster(conn);
        if let Some(ruling) = self.ruling(conn) {
            self.judge_member(now, conn, &ruling, ProbationStart::Now);
        }
    }

    /// Tells a member its cluster's effective network, and where to have its address observed.
    pub(crate) fn send_cluster(&mut self, conn: ConnId) {
        let Some(ruling) = self.ruling(conn) else { return };
        let Some(effective) = self.effective_of(conn) else { return };
        let is_checked = !matches!(ruling.verdict, Admission::Reject(_));
        if effective == EffectiveNetwork::Public && is_checked {
            self.mint(conn);
        } else {
            self.send(conn, ServerMessage::Cluster { effective, stun: None });
        }
    }

    /// `admit_relayed` has changed. That concerns relayed members and those on probation.
    pub(crate) fn relaying_changed(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let is_relayed = presence.class.is_some_and(|found| found.relayed);
        // A node that must be proven to be reachable is never admitted as a relayed one.
        let may_relay = presence.discovery.is_some_and(|discovery| !discovery.must_prove);
        if !may_relay || !(is_relayed || presence.probation.is_some()) {
            return;
        }
        presence.discovery = None;
        if let Some(ruling) = self.ruling(conn) {
            self.judge_member(now, conn, &ruling, ProbationStart::Now);
        }
    }

    /// A member's observed or mapped address has changed.
    pub(crate) fn mapping_changed(&mut self, now: Instant, conn: ConnId) {
        if let Some(ruling) = self.ruling(conn) {
            self.judge_member(now, conn, &ruling, ProbationStart::FirstFailure);
        }
    }

    fn judge_member(&mut self, now: Instant, conn: ConnId, ruling: &Ruling, count: ProbationStart) {
        match ruling.verdict {
            Admission::Reject(code) => {
                self.stop_discovery(conn);
                self.begin_probation(now, conn, count);
                self.report_probation(conn, (code, ruling.row));
            }
            Admission::Discover(discovery) => {
                let begins =
                    self.presence(conn).is_some_and(|presence| presence.discovery != Some(discovery));
                if begins && count == ProbationStart::Now {
                    self.begin_probation(now, conn, count);
                }
                self.apply(now, conn, ruling);
            }
            Admission::Admit { .. } => self.apply(now, conn, ruling),
        }
        self.report_reachability(conn, ruling.row);
    }

    /// Repeats a member's classification if its reachability has changed while its class has not. A running dial-back ends with a
    /// classification anyway.
    fn report_reachability(&mut self, conn: ConnId, row: &'static str) {
        let Some(presence) = self.presence(conn) else { return };
        let Some(found) = presence.class else { return };
        let reported = presence.reported_reachability.map(Reachability::as_str);
        if presence.dial_back.is_none() && presence.reachability().map(Reachability::as_str) != reported {
            self.settle(conn, found, row);
        }
    }

    /// Carries out a decision for a node that joins, or one that does not reject a member.
    pub(crate) fn apply(&mut self, now: Instant, conn: ConnId, ruling: &Ruling) {
        match ruling.verdict {
            Admission::Admit { class, evidence } => {
                self.stop_discovery(conn);
                self.passed(conn);
                self.settle(conn, Found::new(class, evidence), ruling.row);
                self.review_witness(now, conn);
            }
            Admission::Discover(discovery) => self.discover(now, conn, discovery, ruling.row),
            Admission::Reject(code) => self.refuse(now, conn, Refusal::new(code)),
        }
    }

    /// The decision on a member at present.
    fn ruling(&self, conn: ConnId) -> Option<Ruling> {
        let (state, presence) = (self.conns.get(&conn)?, self.presence(conn)?);
        let cluster = self.clusters.get(&presence.cluster)?;
        let seen = seen_at(presence, state.source.ip());
        let mut claims = Claims::from(presence);
        // A private `--node-addr` that the control connection confirms does not contradict the public address of the node's NAT.
        claims.node_addr.take_if(|named| {
            named.ip() == state.source.ip() && addr::classify(named.ip()) == AddressClass::Private
        });
        Some(Ruling::new(&cluster.config, seen, &claims))
    }

    /// What the rules would decide on each present member if the cluster changed to this effective network.
    #[must_use]
    pub fn forecast(&self, cluster: &ClusterName, effective: EffectiveNetwork) -> Vec<Forecast> {
        let Some(cluster) = self.clusters.get(cluster) else { return Vec::new() };
        let config = ClusterConfig { effective, ..cluster.config.clone() };
        let judge = |conn: &ConnId| {
            let presence = self.presence(*conn)?;
            // The change discards all observed addresses.
            let seen = self.conns.get(conn)?.source.ip();
            let rejection = match Ruling::new(&config, seen, &Claims::from(presence)).verdict {
                Admission::Reject(code) => Some(code),
                Admission::Admit { .. } | Admission::Discover(_) => None,
            };
            Some(Forecast { name: presence.name.clone(), rejection })
        };
        cluster.members.values().filter_map(judge).collect()
    }

    pub(crate) fn effective_of(&self, conn: ConnId) -> Option<EffectiveNetwork> {
        Some(self.clusters.get(&self.presence(conn)?.cluster)?.config.effective)
    }

    fn begin_probation(&mut self, now: Instant, conn: ConnId, count: ProbationStart) {
        let end = now + self.limits.probation;
        let Some(presence) = self.presence_mut(conn) else { return };
        let goes_on = presence.probation.filter(|_| count == ProbationStart::FirstFailure);
        let probation = goes_on.unwrap_or(Probation { until: end, failing: None });
        presence.probation = Some(probation);
        self.timers.set(Timer::Probation(conn), Some(probation.until));
        self.wake(now, conn);
    }

    /// Emits an event when a member begins to fail, or fails for another reason.
    pub(crate) fn report_probation(&mut self, conn: ConnId, (code, row): (Code, &'static str)) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let Some(probation) = &mut presence.probation else { return };
        if probation.failing.replace(code) != Some(code) {
            let (cluster, node) = (presence.cluster.clone(), presence.node);
            self.outputs.push_back(Output::Event(Event::OnProbation { cluster, node, code, row }));
        }
    }

    /// The probation of a member that must be proven to be reachable begins at once.
    pub(crate) fn must_prove(&mut self, now: Instant, conn: ConnId) {
        self.begin_probation(now, conn, ProbationStart::FirstFailure);
    }

    /// The member passes the rules.
    pub(crate) fn passed(&mut self, conn: ConnId) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.probation = None;
            self.timers.set(Timer::Probation(conn), None);
        }
    }

    /// The probation is over.
    pub(crate) fn probation_timeout(&mut self, now: Instant, conn: ConnId) {
        let Some(ruling) = self.ruling(conn) else { return };
        match ruling.verdict {
            Admission::Reject(code) => self.refuse(now, conn, Refusal::new(code)),
            Admission::Discover(discovery) => match self.discovered(conn, discovery) {
                (row, Ok(found)) => {
                    self.passed(conn);
                    self.settle(conn, found, row);
                }
                (_, Err(code)) => self.refuse(now, conn, Refusal::new(code)),
            },
            Admission::Admit { .. } => self.apply(now, conn, &ruling),
        }
    }

    /// Asks for a STUN credential for a member whose cluster has become effectively PUBLIC.
    pub(crate) fn mint(&mut self, conn: ConnId) {
        let Some(presence) = self.presence(conn).map(|presence| presence.id) else { return };
        self.outputs.push_back(Output::Mint { conn, presence });
    }

    /// Tells a member that its cluster has become effectively PUBLIC, with its credential.
    pub(crate) fn credential(&mut self, now: Instant, conn: ConnId, credential: Option<StunCredential>) {
        if self.effective_of(conn) != Some(EffectiveNetwork::Public) {
            // The cluster has changed back, and the member was told so.
            return;
        }
        if credential.is_none() {
            return self.close(now, conn, Refusal::new(Code::ClusterChanged));
        }
        let stun = self.cluster_of(conn).and_then(|cluster| self.stun_access(conn, cluster, credential));
        self.send(conn, ServerMessage::Cluster { effective: EffectiveNetwork::Public, stun });
    }
}

/// The IP at which the server sees a member: its observed address, in the family of its control connection. Before there is
/// one it is the source of that connection.
fn seen_at(presence: &Presence, source: IpAddr) -> IpAddr {
    let same_family = |addr: &SocketAddr| addr.is_ipv4() == source.is_ipv4();
    presence.mappings().find(same_family).map_or(source, |addr| addr.ip())
}
