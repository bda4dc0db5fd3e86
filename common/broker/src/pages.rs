//! Admits *pages*, which are nodes that run in a web browser, and connects them in private
//! clusters.
//!
//! Any website can open a WebSocket from its visitor's browser, so a connection with an `Origin`
//! header may only join a cluster that allows this origin. Other clients can forge the header. The
//! list therefore protects visitors' networks, and does not replace credentials.
//!
//! An effectively PRIVATE cluster does not use the TURN relay, and a page cannot send UDP. If a
//! pair in such a cluster includes a page, both nodes use the *member relay* instead. Native nodes
//! only learn about that relay when they need it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{Challenge, MEMBER_RELAY_IP, Refusal, ServerMessage, TAKES_PAGES};
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork, Nonce, PublicKey};

use crate::api::{ClusterConfig, ConnId, Output};
use crate::state::{Phase, Presence};
use crate::{Broker, MAX_ORIGIN_LEN, OriginPattern};

/// The minimum interval at which connect requests make a member allocate on the member relay.
const OFFER_INTERVAL: Duration = Duration::from_secs(1);

impl Broker {
    /// Records the origin of a new connection. A script cannot replace it, because the server
    /// reports the header before it forwards any message.
    pub(crate) fn set_origin(&mut self, conn: ConnId, origin: &str) {
        let Some(state) = self.conns.get_mut(&conn) else { return };

        if state.origin.is_none() && matches!(state.phase, Phase::Greeting) {
            let is_valid =
                origin.len() <= MAX_ORIGIN_LEN && origin.bytes().all(|byte| byte.is_ascii_graphic());
            state.origin = Some(if is_valid { origin } else { "null" }.into());
        }
    }

    /// Checks that a cluster allows the origin of a connection.
    ///
    /// A page without an origin runs outside a browser. It is only admitted if the operator has
    /// opted in to nodes without UDP, by allowing either an origin or relayed nodes.
    pub(crate) fn check_origin(
        &self,
        conn: ConnId,
        cluster: &ClusterConfig,
        is_page: bool,
    ) -> Result<(), Refusal> {
        let origin = self.conns.get(&conn).and_then(|state| state.origin.as_deref());
        let is_allowed = match origin {
            Some(origin) => cluster.origins.iter().any(|allowed| allowed.matches(origin)),
            None => !is_page || cluster.admit_relayed || !cluster.origins.is_empty(),
        };

        if is_allowed { Ok(()) } else { Err(origin_error(cluster, origin)) }
    }

    /// Sends a page its challenge without waiting for `hello`.
    ///
    /// Nothing is sent if the join may be deferred, or if the cluster does not admit the page. The
    /// response to `hello` then reports the reason.
    pub(crate) fn send_early_challenge(&mut self, now: Instant, conn: ConnId, cluster: &str) {
        if self.is_failing_over(now) {
            return;
        }
        let Ok(cluster) = cluster.parse::<ClusterName>() else { return };
        let Some(config) = self.clusters.get(&cluster).map(|cluster| &cluster.config) else { return };
        if config.home.is_some() || self.check_origin(conn, config, true).is_err() {
            return;
        }

        let cluster_key = PublicKey::from(&config.key);
        let challenge = Challenge::new(Nonce::from_bytes(self.random()), cluster_key, None);
        if let Some(state) = self.conns.get_mut(&conn)
            && state.early_challenge.is_none()
        {
            state.early_challenge = Some(Box::new(challenge.clone()));
            self.send(conn, ServerMessage::Challenge(challenge));
        }
    }

    /// Rejects a member if its origin is no longer allowed.
    pub(crate) fn review_origin(&mut self, now: Instant, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let Err(refusal) = self.check_origin(conn, &cluster.config, presence.is_page()) else { return };

        let output = Output::EndAllocations { cluster: presence.cluster.clone(), presence: presence.id };
        self.outputs.push_back(output);
        self.refuse(now, conn, refusal);
    }

    /// Sends a new credential for the member relay to a page, or to another member that has an
    /// allocation there. The credential expires with the member's certificate.
    pub(crate) fn refresh_member_relay(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };

        if presence.is_page() || presence.relays.iter().any(is_on_member_relay) {
            self.offer_member_relay(now, conn);
        }
    }

    /// Makes both nodes allocate on the member relay, if they need it to reach each other.
    pub(crate) fn prepare_member_relay(&mut self, now: Instant, pair: [ConnId; 2]) {
        if !self.pair_uses_member_relay(pair) {
            return;
        }

        for conn in pair {
            let Some(presence) = self.presence(conn) else { continue };
            let is_due = presence.member_relay_offered_at.is_none_or(|at| at + OFFER_INTERVAL <= now);
            if is_due && !presence.relayed(now).iter().any(is_on_member_relay) {
                self.offer_member_relay(now, conn);
            }
        }
    }

    pub(crate) fn pair_uses_member_relay(&self, [a, b]: [ConnId; 2]) -> bool {
        let pair = self.with_cluster(a).zip(self.presence(b));
        pair.is_some_and(|((a, cluster), b)| uses_member_relay(cluster.config.effective, a, b))
    }

    fn offer_member_relay(&mut self, now: Instant, conn: ConnId) {
        let is_private = self.effective_of(conn) == Some(EffectiveNetwork::Private);
        let Some(presence) = self.presence_mut(conn) else { return };
        if !is_private || presence.revision < TAKES_PAGES {
            return;
        }

        presence.member_relay_offered_at = Some(now);
        let until_unix_s = presence.certificate.not_after_unix_s;
        let output = Output::MemberRelay { conn, presence: presence.id, until_unix_s };
        self.outputs.push_back(output);
    }

    /// Explains why a pair that includes a page could not be introduced. Returns `None` if the page
    /// is not the cause.
    pub(crate) fn page_connect_hint(&self, now: Instant, conn: ConnId, peer: &str) -> Option<String> {
        let (requester, cluster) = self.with_cluster(conn)?;
        let target =
            self.presence(cluster.find(peer)?).filter(|target| cluster.may_ask(requester, target))?;

        let is_private = uses_member_relay(cluster.config.effective, requester, target);
        let lacks_allocation =
            |node: &&Presence| (is_private || node.is_page()) && node.relayed(now).is_empty();
        let Presence { name, revision, .. } = [requester, target].into_iter().find(lacks_allocation)?;

        Some(if *revision < TAKES_PAGES {
            format!(
                "{name} runs a version that cannot reach web pages in a private cluster; upgrade that node"
            )
        } else if is_private || self.relays(conn).any(|relay| !relay.ips.is_empty()) {
            format!(
                "{name} is not connected to the relay, which web pages depend on; check the relay's limits, \
                 and that any proxy forwards WebSockets"
            )
        } else {
            format!("{name} is a web page, but the cluster has no relay; ask the operator to set `relay-ip`")
        })
    }
}

/// Returns whether two members can only reach each other via the member relay.
pub(crate) fn uses_member_relay(effective: EffectiveNetwork, a: &Presence, b: &Presence) -> bool {
    effective == EffectiveNetwork::Private && (a.is_page() || b.is_page())
}

pub(crate) fn is_on_member_relay(relayed: &SocketAddr) -> bool {
    relayed.ip() == MEMBER_RELAY_IP
}

/// Builds the rejection. Nodes display only the hint, so it includes the origin and the command.
fn origin_error(cluster: &ClusterConfig, origin: Option<&str>) -> Refusal {
    if cluster.home.is_some() {
        let hint =
            "web pages can only join through the cluster's home server; connect to that server instead";
        return Refusal { hint: hint.to_owned(), ..Refusal::new(Code::NotHome) };
    }

    let refusal = Refusal::new(Code::OriginNotAllowed);
    let Some(origin) = origin else {
        let hint = "the cluster does not admit WebAssembly nodes, which cannot use UDP; ask the operator to set \
                    `admit-relayed`";
        return Refusal { hint: hint.to_owned(), ..refusal };
    };

    let pattern = crate::origin::suggested_pattern(origin);
    let remedy = if origin.contains('*') || origin.parse::<OriginPattern>().is_err() {
        "load the page from a web server such as http://localhost, not from a file or in a sandboxed frame"
            .to_owned()
    } else if cluster.name.as_str() == "default" {
        format!("ask the operator to run `meetpoint origins add {pattern}`")
    } else {
        format!("ask the operator to run `meetpoint origins add {pattern} --cluster {}`", cluster.name)
    };
    let hint = format!("the cluster does not allow web pages from the origin {origin}; {remedy}");
    Refusal { hint, ..refusal.detail(origin) }
}
