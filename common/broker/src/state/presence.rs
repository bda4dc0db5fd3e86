//! The per-session state of an online member.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::id::{DialBackNonce, InstanceId, ResumeToken};
use meetpoint_proto::rules::{Discovery, Found};
use meetpoint_proto::wire::{CertificateText, MAX_MAPPED_CANDIDATES, Offer, PeerInfo};
use meetpoint_proto::{
    Capability, ClusterName, Code, Evidence, LeaseName, NatBehavior, NetworkType, NodeId, NodeName,
    PresenceId, Reachability, SeedName, TicketId, addr,
};

use super::access::MemberAccess;
use super::allowance::Allowance;
use super::backlog::Backlog;
use super::pace::Pace;
use super::paths::PathReports;
use super::relays::MemberRelays;
use super::reports::Report;
use super::symptoms::Rewrite;
use crate::api::{ConnId, PresenceView};
use crate::keepalive::{Keepalive, KeepaliveTiming};
use crate::source::same_site;

/// A present member.
#[derive(Debug)]
pub(crate) struct Presence {
    pub(crate) id: PresenceId,
    pub(crate) cluster: ClusterName,
    pub(crate) node: NodeId,
    pub(crate) name: NodeName,
    pub(crate) ephemeral: bool,
    /// Identifies the member's process. `None`: the node is of an earlier release.
    pub(crate) instance: Option<InstanceId>,
    /// The token with which the member's process resumes.
    pub(crate) resume: Option<ResumeToken>,
    /// Joining nodes that wait for the member's sign of life.
    pub(crate) contenders: Vec<ConnId>,
    /// The network type that the node declares.
    pub(crate) declared: Option<NetworkType>,
    pub(crate) node_addr: Option<SocketAddr>,
    pub(crate) capabilities: Vec<Capability>,
    pub(crate) local_ip: IpAddr,
    /// The node is in the server's private network: it has come from its own private address.
    pub(crate) is_inside: bool,
    /// If the node is a page, the source address of its control connection.
    pub(crate) page_ip: Option<IpAddr>,
    /// When the node last received a credential for the member relay.
    pub(crate) member_relay_offered_at: Option<Instant>,
    pub(crate) certificate: CertificateText,
    /// The registry is asked for a new certificate.
    pub(crate) renewing: bool,
    /// The clock was set since the node's certificate was made.
    pub(crate) is_outdated: bool,
    /// The node's revision of the protocol.
    pub(crate) revision: u16,
    /// The presence was resumed, and the node has not answered that yet.
    pub(crate) is_unconfirmed: bool,
    pub(crate) since: Instant,
    /// Whether the node is in the directory.
    pub(crate) announced: bool,
    pub(crate) class: Option<Found>,
    /// The reachability by the last classification that the node was told.
    pub(crate) reported_reachability: Option<Reachability>,
    pub(crate) discovery: Option<Discovery>,
    pub(crate) probation: Option<Probation>,
    /// Both sides of a ticket have said that an unsolicited check reached the node at its present address.
    pub(crate) is_open: bool,
    /// The last ticket whose first check came unsolicited, as the node says.
    pub(crate) unsolicited: Option<TicketId>,
    /// The last ticket in which the node only answered, and by which the peer says that there is a direct path.
    pub(crate) reached_by: Option<TicketId>,
    pub(crate) dial_back: Option<Box<DialBackRun>>,
    pub(crate) last_dial_back: Option<Instant>,
    /// When the node's proof, or the test of its declaration, is repeated.
    pub(crate) review_at: Option<Instant>,
    /// A mapped address has had a dial-back before the interval was over.
    pub(crate) has_hurried: bool,
    /// One address for each family: a public one first, else the newest.
    pub(crate) observed: VecDeque<Mapping>,
    /// The unconfirmed address that is used for introductions until the first observation.
    pub(crate) claimed: Option<Box<SocketAddr>>,
    /// How the observed addresses were found, for IPv4 and for IPv6.
    pub(crate) observations: [Observation; 2],
    /// The seed that last observed a public IPv4 address, or `None` if the member's server did.
    pub(crate) observing_seed: Option<Box<SeedName>>,
    pub(crate) rewrite: Option<Box<Rewrite>>,
    pub(crate) hosts: Vec<SocketAddr>,
    /// The node claims a public IPv6 address.
    pub(crate) has_ipv6: bool,
    /// The node's relayed addresses, as it reports them.
    pub(crate) relays: Vec<SocketAddr>,
    pub(crate) relay_choice: MemberRelays,
    /// The node's newest allocation, as the relay says, until the node can have reported it.
    pub(crate) relay_allocation: Option<RelayAllocation>,
    /// When the node was last told that a peer asks for it.
    pub(crate) wanted_at: Option<Instant>,
    /// Addresses that a router has mapped, as the node reports them.
    pub(crate) mapped: Vec<Mapping>,
    pub(crate) behavior: Option<NatBehavior>,
    pub(crate) ping: Keepalive,
    /// The node sleeps, and pings rarely.
    pub(crate) is_dormant: bool,
    /// The holding server runs the keep-alive.
    pub(crate) is_delegated: bool,
    /// The number of addresses whose observations the holding server drops.
    pub(crate) muted: u8,
    pub(crate) requests: BTreeMap<u32, Request>,
    /// Requests about leases that are not answered, by number.
    pub(crate) lease_requests: BTreeMap<u32, LeaseName>,
    pub(crate) requested: BTreeSet<TicketId>,
    pub(crate) targeted: BTreeSet<TicketId>,
    /// The number of tickets in `requested` and `targeted` that are starting.
    pub(crate) starting: usize,
    /// Only a node that has had many tickets is measured.
    pub(crate) pace: Option<Box<Pace>>,
    pub(crate) access: MemberAccess,
    pub(crate) backlog: Option<Box<Backlog>>,
    pub(crate) paths: PathReports,
    pub(crate) path_allowance: Allowance,
    /// The node's report on the other members, if it runs the cluster layer.
    pub(crate) report: Option<Arc<Report>>,
    /// The services that the node offers to others, as it reports them.
    pub(crate) offers: Arc<[Offer]>,
}

/// The time in which a member has to pass the rules again, or be rejected.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Probation {
    pub(crate) until: Instant,
    /// Why the member does not pass; `None` until that is known.
    pub(crate) failing: Option<Code>,
}

/// An observed or mapped address of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mapping {
    pub(crate) addr: SocketAddr,
    pub(crate) proof: Proof,
}

/// How an observed address was found, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Observation {
    /// The address is not public.
    Private,
    /// The node is behind the server's own NAT, which is presumed to keep its port.
    Presumed,
    /// A linked seed has seen a public address.
    BySeed,
    /// This server has seen a public address.
    ByServer,
}

/// Whether anybody can reach the address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    /// There was no dial-back.
    Untried,
    /// No conclusive dial-back could be sent.
    Untestable,
    /// No dial-back arrived.
    Missing,
    /// A dial-back arrived.
    Given,
}

/// A dial-back that has not been answered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DialBackRun {
    pub(crate) nonce: DialBackNonce,
    pub(crate) to: SocketAddr,
    /// Whether a missing proof shows that the node is unreachable.
    pub(crate) is_conclusive: bool,
}

/// An allocation that the relay has granted a member.
#[derive(Debug)]
pub(crate) struct RelayAllocation {
    pub(crate) relayed: Vec<SocketAddr>,
    pub(crate) until: Instant,
}

/// An unanswered connect request.
#[derive(Debug)]
pub(crate) struct Request {
    /// The peer's name or id, as the node wrote it.
    pub(crate) peer: String,
    pub(crate) wait: bool,
    /// Set while the request is queued.
    pub(crate) place: Option<Place>,
    /// Whether the request has ever been queued.
    pub(crate) has_waited: bool,
}

/// A position in the queue of a busy node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) busy: ConnId,
    pub(crate) position: u64,
}

impl Presence {
    /// A presence that begins.
    pub(crate) fn new(
        now: Instant,
        id: PresenceId,
        (cluster, node, name): (ClusterName, NodeId, NodeName),
        certificate: CertificateText,
        local_ip: IpAddr,
    ) -> Self {
        Self {
            id,
            cluster,
            node,
            name,
            ephemeral: false,
            instance: None,
            resume: None,
            contenders: Vec::new(),
            declared: None,
            node_addr: None,
            capabilities: Vec::new(),
            local_ip,
            is_inside: false,
            page_ip: None,
            member_relay_offered_at: None,
            certificate,
            renewing: false,
            is_outdated: false,
            revision: 0,
            is_unconfirmed: false,
            since: now,
            announced: false,
            class: None,
            reported_reachability: None,
            discovery: None,
            probation: None,
            is_open: false,
            unsolicited: None,
            reached_by: None,
            dial_back: None,
            last_dial_back: None,
            review_at: None,
            has_hurried: false,
            observed: VecDeque::new(),
            claimed: None,
            observations: [Observation::Private; 2],
            observing_seed: None,
            rewrite: None,
            hosts: Vec::new(),
            has_ipv6: false,
            relays: Vec::new(),
            relay_choice: MemberRelays::default(),
            relay_allocation: None,
            wanted_at: None,
            mapped: Vec::new(),
            behavior: None,
            ping: Keepalive::new(now, KeepaliveTiming::default(), 0, None),
            is_dormant: false,
            is_delegated: false,
            muted: 0,
            requests: BTreeMap::new(),
            lease_requests: BTreeMap::new(),
            requested: BTreeSet::new(),
            targeted: BTreeSet::new(),
            starting: 0,
            pace: None,
            access: MemberAccess::default(),
            backlog: None,
            paths: PathReports::default(),
            path_allowance: Allowance::default(),
            report: None,
            offers: Arc::default(),
        }
    }

    /// Frees the tables of requests and tickets that are empty. A B-tree keeps its root otherwise.
    pub(crate) fn shrink(&mut self) {
        if self.requests.is_empty() {
            self.requests.clear();
        }
        for tickets in [&mut self.requested, &mut self.targeted] {
            if tickets.is_empty() {
                tickets.clear();
            }
        }
    }

    pub(crate) fn is_page(&self) -> bool {
        self.page_ip.is_some()
    }

    pub(crate) fn peer_info(&self) -> PeerInfo {
        PeerInfo {
            id: self.node,
            name: self.name.to_string(),
            class: self.class.map(|found| found.class),
            relayed: self.class.is_some_and(|found| found.relayed),
            process: self.instance.map(process_number),
            pass: self.access.standing.pass_for_peers(),
        }
    }

    pub(crate) fn mappings(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.observed.iter().map(|mapping| mapping.addr)
    }

    /// Returns the observed addresses, or the claimed address if there are none yet.
    pub(crate) fn mappings_or_claim(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.mappings().chain(self.claimed.as_deref().copied())
    }

    /// Returns whether this member may be given a peer's claimed address.
    ///
    /// If early inbound packets disturb this member's NAT, the peer only sends to it after its own
    /// address has been observed.
    pub(crate) fn accepts_claims(&self) -> bool {
        self.behavior.is_none_or(|behavior| behavior.early_inbound != Some(true))
    }

    /// Returns the reported NAT behavior, unless the member has measured a proxy instead of its NAT.
    pub(crate) fn credible_behavior(&self) -> Option<NatBehavior> {
        let is_hidden = |rewrite: &Rewrite| self.observed.is_empty() || self.has_observed(rewrite.proxy);
        if self.rewrite.as_deref().is_some_and(is_hidden) { None } else { self.behavior }
    }

    /// Returns whether `ip` is in the same /24 or /64 as one of the member's local addresses. Such
    /// an address belongs to the member itself or to a router that hairpins its traffic.
    pub(crate) fn is_in_subnet(&self, ip: IpAddr) -> bool {
        let mut own = self.hosts.iter().map(SocketAddr::ip).chain([self.local_ip]);
        own.any(|own| match (own, ip) {
            (IpAddr::V4(own), IpAddr::V4(ip)) => own.octets()[..3] == ip.octets()[..3],
            _ => same_site(own, ip),
        })
    }

    pub(crate) fn has_observed(&self, ip: IpAddr) -> bool {
        self.mappings().any(|addr| addr.ip() == ip)
    }

    /// The addresses mapped by a router that count: those whose IP was observed.
    pub(crate) fn mapped(&self) -> impl Iterator<Item = &Mapping> {
        self.mapped.iter().filter(|mapping| self.has_observed(mapping.addr.ip()))
    }

    /// Replaces the addresses that a router has mapped, and keeps what is known about those that stay. True if they change.
    pub(crate) fn take_mapped(&mut self, claimed: Vec<SocketAddr>) -> bool {
        let known = |addr: SocketAddr| self.mapped.iter().find(|mapping| mapping.addr == addr).copied();
        let new = |addr| known(addr).unwrap_or(Mapping { addr, proof: Proof::Untried });
        let claimed = claimed.into_iter().map(addr::unmap).filter(|addr| addr.port() != 0);
        let mapped: Vec<Mapping> = claimed.take(MAX_MAPPED_CANDIDATES).map(new).collect();
        let is_news = mapped != self.mapped;
        self.mapped = mapped;
        if is_news {
            self.forget_openness();
        }
        is_news
    }

    /// Forgets that the node is open: another of its addresses may be in use now, and whether strangers reach that is not known.
    pub(crate) fn forget_openness(&mut self) {
        self.is_open = false;
        self.reached_by = None;
    }

    /// Forgets the proofs of mapped addresses at IPs at which the node is not observed. Another node may get them.
    pub(crate) fn forget_elsewhere(&mut self) {
        let observed: Vec<IpAddr> = self.mappings().map(|addr| addr.ip()).collect();
        for mapping in self.mapped.iter_mut().filter(|mapping| !observed.contains(&mapping.addr.ip())) {
            mapping.proof = Proof::Untried;
        }
    }

    /// The addresses at which anybody may reach the node: the observed ones, then the mapped ones that count.
    pub(crate) fn reachable_at(&self) -> impl Iterator<Item = &Mapping> {
        self.observed.iter().chain(self.mapped())
    }

    /// One of the node's present addresses is proven to be reachable.
    pub(crate) fn has_proof(&self) -> bool {
        self.reachable_at().any(|mapping| mapping.proof == Proof::Given)
    }

    /// The node's relayed addresses: those that it has reported, and its newest allocation.
    pub(crate) fn relayed(&self, now: Instant) -> Vec<SocketAddr> {
        let newest = self.relay_allocation.iter().filter(|allocation| now < allocation.until);
        let newest = newest.flat_map(|allocation| &allocation.relayed);
        let fresh = newest.filter(|addr| !self.relays.contains(addr));
        self.relays.iter().chain(fresh).copied().collect()
    }

    /// Whether the node is proven to be reachable by anybody who knows its address.
    pub(crate) fn proven_reachable(&self) -> bool {
        self.class.is_some_and(|found| found.evidence == Evidence::Proven)
    }

    /// Returns whether the node counts as reachable because it has declared itself PUBLIC.
    pub(crate) fn is_declared_public(&self) -> bool {
        self.class.is_some_and(|found| found.evidence == Evidence::Declared)
    }

    /// Returns whether the node may be reachable at an address that could not be tested.
    pub(crate) fn is_untestable(&self) -> bool {
        self.reachable_at().any(|mapping| mapping.proof == Proof::Untestable)
    }

    pub(crate) fn reachability(&self) -> Option<Reachability> {
        self.class.map(|found| Reachability::of(found.class, found.relayed, self.mappings()))
    }

    pub(crate) fn view(&self, conn: &super::Conn) -> PresenceView {
        PresenceView {
            id: self.id,
            cluster: self.cluster.clone(),
            node: self.node,
            name: self.name.clone(),
            source: conn.source,
            polls: conn.polls,
            is_page: self.is_page(),
            origin: conn.origin.as_deref().map(str::to_owned),
            class: self.class.map(|found| (found.class, found.evidence)),
            relayed: self.class.is_some_and(|found| found.relayed),
            reachability: self.reachability(),
            on_probation: self.probation.is_some_and(|probation| probation.failing.is_some()),
            observed: self.mappings().collect(),
            has_ipv6: self.has_ipv6,
            behavior: self.credible_behavior(),
            rtt: self.ping.rtt,
            offers: Arc::clone(&self.offers),
            since: self.since,
        }
    }
}

/// The public part of an instance id: its first four bytes, which do not reveal the rest.
fn process_number(instance: InstanceId) -> u32 {
    instance.as_bytes().iter().take(size_of::<u32>()).fold(0, |number, byte| number << 8 | u32::from(*byte))
}
