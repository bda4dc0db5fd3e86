//! Resumes sessions on a new broker after a leader change.
//!
//! A node that is connected through a follower can stay connected when the leader goes away. The
//! follower stores the member's [`PresenceRecord`] and hands it to the new leader's broker. No join
//! handshake is needed, because the node has already proven ownership of its key on this
//! connection, and the servers trust each other.
//!
//! The new broker still checks the registry, in case the node was removed and the old leader failed
//! before it could close the connection. Once the session is resumed, the node resends everything
//! that it normally sends after `welcome`.
//!
//! Resumption never sends the node an error or replaces an existing session. If any check fails,
//! the connection is simply closed. The node then rejoins through the full handshake.

use std::time::Instant;

use meetpoint_proto::rules::Admission;
use meetpoint_proto::wire::{
    ClientMessage, PresenceRecord, Profile, Resumption, ServerMessage, TAKES_RESUMPTION,
};
use meetpoint_proto::{Certificate, EffectiveNetwork, PresenceId};

use crate::Broker;
use crate::admission::rules::AdmissionResult;
use crate::api::{AdmitRequest, ConnId, Output, StunCredential};
use crate::state::{Identity, Liveness, MemberCertificate, Phase, Presence, Timer};

impl Broker {
    /// Gives a member's record to the server that holds its connection.
    pub(crate) fn record(&mut self, conn: ConnId) {
        let is_resumable = self.conns.get(&conn).is_some_and(|state| state.is_resumable);
        let takes_resumption = |presence: &&Presence| is_resumable && presence.supports(TAKES_RESUMPTION);
        let Some(presence) = self.presence(conn).filter(takes_resumption) else { return };

        let origin = self.conns.get(&conn).and_then(|state| state.origin.as_deref().map(str::to_owned));
        let record = presence.identity.to_record(presence.certificate.text().clone(), origin);
        self.outputs.push_back(Output::Record { conn, record: Box::new(record) });
    }

    pub(crate) fn is_resuming(&self, conn: ConnId) -> bool {
        self.conns.get(&conn).is_some_and(|state| matches!(state.phase, Phase::Resuming(_)))
    }

    /// Asks the registry whether the member of a record is still registered.
    pub(crate) fn resume(&mut self, now: Instant, conn: ConnId, record: PresenceRecord) {
        self.note_resumption(now);
        if let Some(origin) = &record.origin {
            self.set_origin(conn, origin);
        }

        let Some((presence, is_visitor)) = self.presence_from(now, conn, record) else {
            return self.abandon(now, conn);
        };
        let Some(state) = self.conns.get_mut(&conn) else { return };

        let request = AdmitRequest {
            conn,
            presence: presence.id,
            cluster: presence.cluster.clone(),
            node: presence.node,
            name: presence.name.clone(),
            ephemeral: presence.identity.is_ephemeral(),
            renamable: false,
            declared: None,
            class: None,
            source: state.source.ip(),
            version: String::new(),
            profile: Profile::default(),
            admission: None,
            pass: None,
            visitor_until_unix_s: is_visitor.then_some(presence.certificate.not_after_unix_s()),
            name_holder: None,
            is_resumed: true,
        };
        state.phase = Phase::Resuming(Box::new(presence));
        self.outputs.push_back(Output::Admit(Box::new(request)));
    }

    /// Creates the session from a record, and returns whether it belongs to a visitor. Returns
    /// `None` if this broker does not serve the record's cluster.
    fn presence_from(
        &mut self,
        now: Instant,
        conn: ConnId,
        record: PresenceRecord,
    ) -> Option<(Presence, bool)> {
        let source = self.conns.get(&conn).map(|state| state.source.ip());
        let identity = Identity::from_record(&record, source);
        let certificate = record.certificate;

        let who = (certificate.cluster.parse().ok()?, certificate.node_id, certificate.name.parse().ok()?);
        let home = self.clusters.get(&who.0)?.config.home;
        if let Some(home) = &home {
            // The registry does not know visitors, and this server may have another key for their
            // cluster.
            Certificate::verify(&certificate, home, self.unix_ms(now) / 1000).ok()?;
        }
        let capabilities =
            certificate.capabilities.iter().map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let certificate = MemberCertificate::new(certificate, capabilities);

        let id = PresenceId::from_bytes(self.random());
        let presence = Presence {
            liveness: Liveness::resumed(now),
            ..Presence::new(now, id, who, identity, certificate)
        };
        Some((presence, home.is_some()))
    }

    /// The registry has confirmed the member: its presence begins.
    pub(crate) fn resumed(&mut self, now: Instant, conn: ConnId, credential: Option<StunCredential>) {
        let Some(state) = self.conns.get_mut(&conn) else { return };
        let Phase::Resuming(presence) = std::mem::replace(&mut state.phase, Phase::Greeting) else { return };
        let Some((resumption, result)) = self.resumption(now, conn, &presence, credential) else {
            return self.abandon(now, conn);
        };
        self.send(conn, ServerMessage::Resumed(Box::new(resumption)));
        self.start_session(now, conn, *presence, &result);
        // The node may have gone while no server led.
        self.timers.set(Timer::Handshake(conn), Some(now + self.limits.handshake_timeout));
    }

    /// Returns the message for the node and its admission result, or `None` if the session cannot
    /// be resumed.
    fn resumption(
        &mut self,
        now: Instant,
        conn: ConnId,
        presence: &Presence,
        credential: Option<StunCredential>,
    ) -> Option<(Resumption, AdmissionResult)> {
        let source = self.conns.get(&conn)?.source.ip();
        let cluster = self.clusters.get(&presence.cluster)?;
        let now_unix_ms = self.unix_ms(now);
        let until_unix_s = presence.certificate.not_after_unix_s();

        let result = AdmissionResult::new(&cluster.config, source, &presence.identity.claims());
        let effective = cluster.config.effective;
        let has_rules = cluster.access.rules.is_some();
        let stun = self.stun_access(conn, cluster, credential, presence.is_page());
        let is_hindered = until_unix_s <= now_unix_ms / 1000
            || cluster.is_revoked(&presence.node, until_unix_s)
            // The node has joined elsewhere, and this connection is dead.
            || cluster.members.contains_key(&presence.node)
            || cluster.names.holder(&presence.name).is_some()
            || self.is_full()
            || self.check_origin(conn, &cluster.config, presence.is_page()).is_err()
            || self.sources.members(source) >= self.limits.members_per_source
            || matches!(result.verdict, Admission::Reject(_))
            // The cluster became PUBLIC while the registry was asked.
            || (effective == EffectiveNetwork::Public && stun.is_none());
        let revoked = self.clusters.get_mut(&presence.cluster)?.newest_revocations(now_unix_ms / 1000);
        let resumption = Resumption {
            session: presence.id,
            effective,
            now_unix_ms,
            stun,
            revoked,
            leaderless: false,
            has_rules,
        };
        (!is_hindered).then_some((resumption, result))
    }

    /// Handles a message from a member that has not confirmed its resumption. Any message other
    /// than the confirmation was meant for an earlier broker, and the node sends it again.
    pub(crate) fn confirm(&mut self, conn: ConnId, message: &ClientMessage) {
        let is_answer =
            |presence: &&mut Presence| *message == ClientMessage::Resumed { session: presence.id };
        if let Some(presence) = self.presence_mut(conn).filter(is_answer) {
            presence.liveness.confirm_resumption();
            self.timers.set(Timer::Handshake(conn), None);
        }
    }
}
