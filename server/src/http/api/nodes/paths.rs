//! Endpoint that explains the network path between two nodes.

pub(crate) mod list;

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use meetpoint_broker::{Broker, PairAttempt, PresenceView, RefusedView, Suspicion, Symptom};
use meetpoint_proto::Evidence::Declared;
use meetpoint_proto::addr;
use meetpoint_proto::explain::{self, Attempt, BlackHole, Evidence, Outcome, Party, RateLimited};
use meetpoint_proto::wire::{CandidateKind, TicketOutcome};
use meetpoint_proto::{ClusterName, Filtering, Mapping, NatBehavior, NetworkClass, NodeId, NodeName};
use serde::Serialize;
use utoipa::ToSchema;

use super::refusals::Refusal;
use crate::http::App;
use crate::http::middleware::extract::{Path, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::ServiceError;
use crate::types::warning::Warning;
use crate::util::clock::{UnixMs, millis};

/// An explanation of the network path between two nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct PairView {
    /// A human-readable explanation.
    #[schema(
        example = "alice is behind a port-restricted NAT; bob is behind a full-cone NAT; they established \
                   a direct path 90 s ago (in 84 ms)"
    )]
    text: String,
    /// The two nodes, in the same order as in the request URL.
    nodes: Vec<PairNode>,
    /// Up to four introductions between the two nodes from the last hour, newest first.
    introductions: Vec<PairIntroduction>,
}

/// One of the two nodes in a path explanation.
#[derive(Serialize, ToSchema)]
struct PairNode {
    /// The node's ID, which is its public key in base32.
    id: String,
    /// The node's name.
    #[schema(example = "alice")]
    name: String,
    /// Whether the node is connected.
    present: bool,
    /// The node's network class.
    #[schema(example = "Private")]
    class: Option<&'static str>,
    /// The mapping behavior (RFC 4787) of the node's NAT, as measured by the node.
    mapping: Option<&'static str>,
    /// Whether the mapping is assumed to be endpoint-independent. If so, `mapping` is null.
    mapping_assumed: bool,
    /// The filtering behavior (RFC 4787) of the node's NAT, as measured by the node.
    filtering: Option<&'static str>,
    /// The most recent rejection, if the node is offline and the server has rejected its attempt to
    /// join.
    refused: Option<Refusal>,
}

/// An introduction: one attempt, coordinated by the server, to connect two nodes.
#[derive(Serialize, ToSchema)]
struct PairIntroduction {
    /// The time since the introduction started, in milliseconds.
    ago_ms: u64,
    /// The outcome: `pending`, `direct`, `relayed` or `failed`. `failed` means that neither node
    /// reported a working path.
    #[schema(example = "direct")]
    outcome: &'static str,
    /// The time from the introduction to the first verified packet, in milliseconds. `null` unless
    /// a direct path was found.
    elapsed_ms: Option<u32>,
    /// The two nodes that took part, starting with the initiator.
    sides: Vec<PairSide>,
}

/// The state of one node at the time of an introduction.
#[derive(Serialize, ToSchema)]
struct PairSide {
    /// The node's ID.
    id: String,
    /// The node's network class.
    class: Option<&'static str>,
    /// The mapping behavior (RFC 4787) of the node's NAT, as measured by the node.
    mapping: Option<&'static str>,
    /// Whether the mapping is assumed to be endpoint-independent. If so, `mapping` is null.
    mapping_assumed: bool,
    /// The filtering behavior (RFC 4787) of the node's NAT, as measured by the node.
    filtering: Option<&'static str>,
    /// The types of candidate addresses that the node offered: `host`, `srflx`, `mapped` or
    /// `relay`.
    offered: Vec<&'static str>,
    /// The result reported by the node: `direct`, `relayed` or `failed`.
    said: Option<&'static str>,
}

/// The broker's view of the two nodes.
struct PairState {
    present: [Option<PresenceView>; 2],
    refused: [Option<RefusedView>; 2],
    attempts: Vec<PairAttempt>,
    black_hole: Option<BlackHole>,
    rate_limited: Option<RateLimited>,
    /// The suspected problems of servers and seeds that affect either node.
    suspicions: Vec<Suspicion>,
    /// For each node, whether those problems invalidate what was measured about its network.
    is_misjudged: [bool; 2],
    /// For each node, the STUN ports that do not respond to it.
    silent_ports: [Option<String>; 2],
}

impl PairState {
    /// Whether both nodes have IPv6, and the server has seen neither of them by it.
    fn has_unused_ipv6(&self) -> bool {
        let is_unseen = |node: &PresenceView| {
            node.has_ipv6 && !node.observed.is_empty() && node.observed.iter().all(SocketAddr::is_ipv4)
        };
        self.present.iter().all(|node| node.as_ref().is_some_and(is_unseen))
    }
}

/// Explain the path between two nodes
///
/// Explains why two nodes can or cannot connect directly, based on the behavior of their NATs and
/// the results of their recent connection attempts.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/paths/{a}/{b}", tag = "nodes", operation_id = "explain_path", security(("viewer" = []), ("admin" = [])),
    params(
        ("a" = String, Path, description = "The ID or name of the first node"),
        ("b" = String, Path, description = "The ID or name of the second node")
    ),
    responses(
        (status = OK, body = PairView, description = "An explanation of the path")
    )
)]
pub(crate) async fn explain(
    _: Reader,
    State(app): State<App>,
    Path((cluster, a, b)): Path<(String, String, String)>,
) -> Result<Json<PairView>, Problem> {
    let name = app.service.cluster_name(&cluster)?;
    app.service.effective(&name)?;
    let registered = [app.service.node_named(&cluster, &a).await, app.service.node_named(&cluster, &b).await];
    let ids = registered.each_ref().map(|row| row.as_ref().ok().map(|row| row.id));
    let words = [a, b];
    let asked = words.clone();
    let known = app.broker.query(move |broker| known(broker, &name, &asked, ids)).await?;
    let mut nodes = Vec::with_capacity(registered.len());
    for (at, row) in registered.into_iter().enumerate() {
        nodes.push(match (&known.present[at], row, &known.refused[at]) {
            (Some(presence), ..) => PairNode::present(presence),
            (None, Ok(row), refused) => PairNode::absent(row.id, &row.name, row.class, refused.as_ref()),
            (None, Err(_), Some(refused)) => {
                PairNode::absent(refused.node, &refused.name, None, Some(refused))
            }
            (None, Err(ServiceError::UnknownNode), None) => {
                let text = app.service.unknown_name(&cluster, &words[at]).await;
                return Err(Problem::new(ProblemCode::UnknownNode, text));
            }
            (None, Err(error), None) => return Err(error.into()),
        });
    }
    Ok(Json(PairView::new(nodes, &known)))
}

/// Looks up both nodes in the broker. `ids` has the id of each one that is registered.
fn known(broker: &Broker, cluster: &ClusterName, words: &[String; 2], ids: [Option<NodeId>; 2]) -> PairState {
    let present = words.each_ref().map(|word| broker.find(cluster, word));
    let id = |at: usize| present[at].as_ref().map(|presence| presence.node).or(ids[at]);
    let attempts = match (id(0), id(1)) {
        (Some(a), Some(b)) => broker.pair(Instant::now(), cluster, a, b),
        _ => Vec::new(),
    };
    let refused = [0, 1].map(|at| match id(at).or_else(|| words[at].parse().ok()) {
        Some(id) => broker.refused(cluster, &id).cloned(),
        None => broker.refused_by_name(cluster, &words[at].parse().ok()?).cloned(),
    });
    let black_hole = id(0).zip(id(1)).and_then(|(a, b)| broker.black_hole(cluster, a, b));
    let rate_limited = id(0).zip(id(1)).and_then(|(a, b)| broker.rate_limited(cluster, a, b));

    let mut suspicions = broker.suspicions(Instant::now());
    suspicions.retain(|found| (0..2).filter_map(id).any(|node| broker.is_affected(cluster, &node, found)));

    let is_misjudged = [0, 1].map(|at| {
        let Some(node) = &present[at] else { return false };
        suspicions.iter().filter(|found| broker.is_affected(cluster, &node.node, found)).any(|found| {
            match found.symptom {
                // The node may have been observed using the other IP version, or at another seed.
                Symptom::SourceRewritten(_) => node.behavior.is_none(),
                Symptom::PortBlocked(_) | Symptom::AlternatePortBlocked(_) => true,
            }
        })
    });

    let silent_ports = [0, 1].map(|at| broker.silent_ports(cluster, &id(at)?));

    PairState { present, refused, attempts, black_hole, rate_limited, suspicions, is_misjudged, silent_ports }
}

impl PairNode {
    /// An absent node, which is registered or was refused.
    fn absent(
        id: NodeId,
        name: &NodeName,
        class: Option<NetworkClass>,
        refused: Option<&RefusedView>,
    ) -> Self {
        Self {
            id: id.to_string(),
            name: name.to_string(),
            present: false,
            class: class.map(NetworkClass::as_str),
            mapping: None,
            mapping_assumed: false,
            filtering: None,
            refused: refused.map(|refused| Refusal::new(refused, UnixMs::now())),
        }
    }

    fn present(presence: &PresenceView) -> Self {
        let behavior = presence.behavior.unwrap_or_default();
        Self {
            id: presence.node.to_string(),
            name: presence.name.to_string(),
            present: true,
            class: presence.class.map(|(class, _)| class.as_str()),
            mapping: behavior.mapping.map(Mapping::as_str),
            mapping_assumed: behavior.is_mapping_assumed(),
            filtering: behavior.filtering.map(Filtering::as_str),
            refused: None,
        }
    }
}

impl PairView {
    fn new(nodes: Vec<PairNode>, known: &PairState) -> Self {
        let introductions: Vec<PairIntroduction> = known.attempts.iter().map(PairIntroduction::new).collect();
        let attempts: Vec<Attempt> = known.attempts.iter().map(attempt).collect();
        let measured = |at: usize| if known.is_misjudged[at] { None } else { known.present[at].as_ref() };
        let ips: [Vec<IpAddr>; 2] = [0, 1].map(|at| {
            let observed = measured(at).into_iter().flat_map(|presence| &presence.observed);
            observed.map(SocketAddr::ip).filter(|ip| addr::is_public(*ip)).collect()
        });
        let party = |at: usize| Party {
            name: &nodes[at].name,
            present: nodes[at].present,
            class: measured(at).and_then(|presence| presence.class).map(|(class, _)| class),
            declared: measured(at)
                .and_then(|presence| presence.class)
                .map(|(_, evidence)| evidence == Declared),
            ips: &ips[at],
            relay_only: known.present[at].as_ref().is_some_and(|presence| presence.is_relay_only),
            silent_port: known.silent_ports[at].as_deref(),
            behavior: measured(at).and_then(|presence| presence.behavior),
            polls: known.present[at].as_ref().is_some_and(|presence| presence.polls),
            page: known.present[at].as_ref().is_some_and(|presence| presence.is_page),
        };
        let evidence =
            Evidence { parties: [party(0), party(1)], attempts: &attempts, path: None, is_path_lost: false };
        let mut text = explain::sentence(&evidence);
        if let Some(black_hole) = known.black_hole {
            text = format!("{text}; but {}", black_hole.explanation());
        }
        if let Some(limited) = known.rate_limited.and_then(|limited| limited.explanation(Instant::now())) {
            text = format!("{text}; {limited}");
        }
        if known.has_unused_ipv6() {
            text += "; both nodes have IPv6 but reach the server over IPv4 (giving the server an \
                     IPv6 address would let them connect without NAT)";
        }
        for node in &nodes {
            if let Some(refused) = &node.refused {
                text = format!("{text}; {} {}", node.name, refused.sentence());
            }
        }
        for suspicion in &known.suspicions {
            text = format!("{text}; {}", Warning::Suspected(suspicion.clone()));
        }
        Self { text, nodes, introductions }
    }
}

/// Combines the reports of both sides; the faster of two successes counts.
fn attempt(attempt: &PairAttempt) -> Attempt {
    let direct = attempt.said.iter().flatten().filter_map(|said| match said {
        TicketOutcome::Direct { elapsed_ms } => Some(*elapsed_ms),
        TicketOutcome::Relayed | TicketOutcome::Failed => None,
    });
    let is_relayed = attempt.said.iter().flatten().any(|said| *said == TicketOutcome::Relayed);
    let outcome = match direct.min() {
        Some(elapsed_ms) => Outcome::Direct { elapsed_ms },
        None if attempt.over && is_relayed => Outcome::Relayed,
        None if attempt.over => Outcome::Failed,
        None => Outcome::Pending,
    };
    Attempt { ago_ms: millis(attempt.ago), outcome }
}

impl PairIntroduction {
    fn new(view: &PairAttempt) -> Self {
        let Attempt { ago_ms, outcome } = attempt(view);
        let (word, elapsed_ms) = match outcome {
            Outcome::Pending => ("pending", None),
            Outcome::Direct { elapsed_ms } => ("direct", Some(elapsed_ms)),
            Outcome::Relayed => ("relayed", None),
            Outcome::Failed => ("failed", None),
        };
        let sides = (0..2).map(|at| PairSide::new(view, at)).collect();
        Self { ago_ms, outcome: word, elapsed_ms, sides }
    }
}

const fn kind_word(kind: CandidateKind) -> &'static str {
    match kind {
        CandidateKind::Host => "host",
        CandidateKind::Srflx => "srflx",
        CandidateKind::Mapped => "mapped",
        CandidateKind::Relay => "relay",
    }
}

impl PairSide {
    fn new(view: &PairAttempt, at: usize) -> Self {
        let behavior: NatBehavior = view.behaviors[at].unwrap_or_default();
        Self {
            id: view.nodes[at].to_string(),
            class: view.classes[at].map(NetworkClass::as_str),
            mapping: behavior.mapping.map(Mapping::as_str),
            mapping_assumed: behavior.is_mapping_assumed(),
            filtering: behavior.filtering.map(Filtering::as_str),
            offered: view.offered[at].iter().map(|kind| kind_word(*kind)).collect(),
            said: view.said[at].map(|said| match said {
                TicketOutcome::Direct { .. } => "direct",
                TicketOutcome::Relayed => "relayed",
                TicketOutcome::Failed => "failed",
            }),
        }
    }
}
