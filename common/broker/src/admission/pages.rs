//! Admits *pages*, which are nodes that run in a web browser.
//!
//! Any website can open a WebSocket from its visitor's browser, so a connection with an `Origin`
//! header may only join a cluster that allows this origin. Other clients can forge the header. The
//! list therefore protects visitors' networks, and does not replace credentials.

use std::time::Instant;

use meetpoint_proto::wire::{Challenge, Refusal, ServerMessage};
use meetpoint_proto::{ClusterName, Code, Nonce, PublicKey};

use crate::api::{ClusterConfig, ConnId, Output};
use crate::state::Phase;
use crate::{Broker, MAX_ORIGIN_LEN, OriginPattern};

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

    let pattern = crate::api::origin::suggested_pattern(origin);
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
