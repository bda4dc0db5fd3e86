//! Admits peers to a broker that runs on a node instead of a server.
//!
//! When no server is reachable, a publicly reachable node can introduce its peers to each other.
//! The node runs its own broker for this purpose. The peers, called *guests*, are added to that
//! broker without a join handshake.

use std::net::SocketAddr;
use std::time::Instant;

use meetpoint_proto::wire::{CertificateText, Refusal, ServerMessage};
use meetpoint_proto::{Certificate, Code, PresenceId};

use crate::Broker;
use crate::api::{ConnId, Event, Output};
use crate::state::{Conn, Identity, MemberCertificate, Observation, Phase, Presence};

impl Broker {
    /// Starts a session without a join handshake.
    pub(crate) fn proven(
        &mut self,
        now: Instant,
        conn: ConnId,
        source: SocketAddr,
        member: Certificate,
        certificate: CertificateText,
    ) {
        let id = PresenceId::from_bytes(self.random());
        let is_full = self.conns.len() >= self.limits.connections;
        let Some(cluster) = self.clusters.get(&member.cluster).filter(|_| !is_full) else {
            return self.turn_away(conn, Code::ServerFull);
        };

        let same_node = cluster.members.get(&member.node).copied();
        let same_name = cluster.names.holder(&member.name);
        // The name may have moved to another node. The newest certificate determines its owner.
        let made =
            |conn: ConnId| self.presence(conn).map(|presence| presence.certificate.text().not_before_unix_s);
        let is_outdated = same_name.filter(|_| same_name != same_node).and_then(made);
        if is_outdated.is_some_and(|made_s| made_s > member.not_before_unix_s) {
            return self.turn_away(conn, Code::NameTaken);
        }

        for old in [same_node, same_name].into_iter().flatten() {
            self.close(now, old, Refusal::new(Code::Replaced));
        }

        let who = (member.cluster.clone(), member.node, member.name.clone());
        let certificate = MemberCertificate::new(certificate, Vec::new());
        let mut presence = Presence::new(now, id, who, Identity::guest(source.ip()), certificate);
        presence.addresses.observe(source, Observation::Private);

        self.presences.insert(id, conn);
        self.sources.enter(source.ip());
        let phase = Phase::Member(Box::new(presence));
        self.conns.insert(conn, Conn::new(source, phase));
        self.set_membership_timer(now, conn, member.not_after_unix_s);

        let Certificate { cluster, node, name, .. } = member;
        if let Some(known) = self.clusters.get_mut(&cluster) {
            known.members.insert(node, conn);
            known.names.insert(name.clone(), conn);
        }
        self.outputs.push_back(Output::Event(Event::Joined { presence: id, cluster, node, name }));
        self.retry_waiting_for(now, conn);
    }

    fn turn_away(&mut self, conn: ConnId, code: Code) {
        self.send(conn, ServerMessage::Rejected(Refusal::new(code)));
        self.outputs.push_back(Output::Close { conn });
    }
}
