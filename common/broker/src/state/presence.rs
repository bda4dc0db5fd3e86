//! The per-session state of an online member.
//!
//! [`Presence`] groups the state by concern. Each of the types in the submodules has private
//! fields and maintains its own invariants.

mod addresses;
mod certificate;
mod classification;
mod identity;
mod introductions;
mod liveness;
mod relays;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::wire::{Offer, PeerInfo};
use meetpoint_proto::{ClusterName, LeaseName, NodeId, NodeName, PresenceId, Reachability};

pub(crate) use addresses::{Addresses, Observation, TestResult};
pub(crate) use certificate::MemberCertificate;
pub(crate) use classification::{Classification, DialBack, Occasion, ProbationStart, Stage};
pub(crate) use identity::{Claims, Identity};
pub(crate) use introductions::{Introductions, Place, Request};
pub(crate) use liveness::Liveness;
pub(crate) use relays::MemberRelays;

use super::access::MemberAccess;
use super::allowance::Allowance;
use super::backlog::Backlog;
use super::paths::PathReports;
use super::reports::Report;
use crate::api::PresenceView;
use crate::source::same_site;

/// The session of an online member.
#[derive(Debug)]
pub(crate) struct Presence {
    // The broker's tables are indexed by these four keys, which never change during a session.
    pub(crate) id: PresenceId,
    pub(crate) cluster: ClusterName,
    pub(crate) node: NodeId,
    pub(crate) name: NodeName,

    pub(crate) identity: Identity,
    pub(crate) certificate: MemberCertificate,
    pub(crate) addresses: Addresses,
    pub(crate) classification: Classification,
    pub(crate) relays: MemberRelays,
    pub(crate) liveness: Liveness,
    pub(crate) introductions: Introductions,
    pub(crate) access: MemberAccess,

    /// When the session started.
    pub(crate) since: Instant,
    /// Whether the node is in the directory.
    pub(crate) announced: bool,
    /// The pending lease requests, by request number.
    pub(crate) lease_requests: BTreeMap<u32, LeaseName>,
    pub(crate) backlog: Option<Box<Backlog>>,
    pub(crate) paths: PathReports,
    pub(crate) path_allowance: Allowance,
    /// The node's report on the other members, if it runs the cluster layer.
    pub(crate) report: Option<Arc<Report>>,
    /// The services that the node offers to others, as it reports them.
    pub(crate) offers: Arc<[Offer]>,
}

impl Presence {
    /// Creates the state of a session that starts at `now`.
    pub(crate) fn new(
        now: Instant,
        id: PresenceId,
        (cluster, node, name): (ClusterName, NodeId, NodeName),
        identity: Identity,
        certificate: MemberCertificate,
    ) -> Self {
        Self {
            id,
            cluster,
            node,
            name,
            identity,
            certificate,
            addresses: Addresses::default(),
            classification: Classification::default(),
            relays: MemberRelays::default(),
            liveness: Liveness::new(now),
            introductions: Introductions::default(),
            access: MemberAccess::default(),
            since: now,
            announced: false,
            lease_requests: BTreeMap::new(),
            backlog: None,
            paths: PathReports::default(),
            path_allowance: Allowance::default(),
            report: None,
            offers: Arc::default(),
        }
    }

    /// Returns whether the node runs in a web browser.
    pub(crate) fn is_page(&self) -> bool {
        self.identity.page_ip().is_some()
    }

    /// Returns whether the node implements at least this revision of the protocol.
    pub(crate) fn supports(&self, revision: u16) -> bool {
        self.identity.revision() >= revision
    }

    /// Returns whether `ip` is in the same /24 or /64 as one of the member's local addresses. Such
    /// an address belongs to the member itself or to a router that hairpins its traffic.
    pub(crate) fn is_in_subnet(&self, ip: IpAddr) -> bool {
        let mut own = self.addresses.hosts().iter().map(SocketAddr::ip).chain([self.identity.local_ip()]);

        own.any(|own| match (own, ip) {
            (IpAddr::V4(own), IpAddr::V4(ip)) => own.octets()[..3] == ip.octets()[..3],
            _ => same_site(own, ip),
        })
    }

    /// Returns whether the node is known to share a private network with its server.
    pub(crate) fn is_neighbor(&self) -> bool {
        self.identity.is_inside() || self.addresses.has_local_nat()
    }

    pub(crate) fn reachability(&self) -> Option<Reachability> {
        let found = self.classification.found()?;
        Some(Reachability::of(found.class, found.relayed, self.addresses.observed()))
    }

    pub(crate) fn peer_info(&self) -> PeerInfo {
        PeerInfo {
            id: self.node,
            name: self.name.to_string(),
            class: self.classification.class(),
            relayed: self.classification.is_relayed(),
            process: self.identity.process_number(),
            pass: self.access.authorization.pass_for_peers(),
        }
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
            class: self.classification.found().map(|found| (found.class, found.evidence)),
            relayed: self.classification.is_relayed(),
            reachability: self.reachability(),
            on_probation: self.classification.is_failing(),
            observed: self.addresses.observed().collect(),
            has_ipv6: self.addresses.has_ipv6(),
            is_relay_only: self.classification.is_relayed() && !self.is_page() && !self.addresses.has_own(),
            behavior: self.addresses.credible_behavior(),
            rtt: self.liveness.rtt(),
            offers: Arc::clone(&self.offers),
            since: self.since,
        }
    }
}
