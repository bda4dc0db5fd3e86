//! Notifies a member of its cluster's effective network, along with the STUN credential that it
//! needs in an effectively PUBLIC cluster.

use std::time::Instant;

use meetpoint_proto::rules::Admission;
use meetpoint_proto::wire::{Refusal, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork};

use crate::Broker;
use crate::api::{ConnId, Output, StunCredential};

impl Broker {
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
