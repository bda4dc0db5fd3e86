//! The registry's part in joining with a pass (JWT). The model's passes are not signed.

use std::time::Duration;

use meetpoint_broker::{ConnId, Input};
use meetpoint_proto::access::{Attributes, PassTerms};
use meetpoint_proto::wire::{Pass, Refusal};
use meetpoint_proto::{Code, NodeId, NodeName, PresenceId};

use super::world::World;

impl World {
    /// Returns a pass for a node with this name, which may enter every room.
    pub fn issue_pass(&self, name: &str, lifetime: Duration) -> String {
        format!("{name}.unsigned.{}", self.unix_s() + lifetime.as_secs())
    }

    pub(super) fn admit_with_pass(&mut self, conn: ConnId, node: NodeId, presence: &PresenceId, pass: &Pass) {
        let input = match self.attest(conn, node, pass) {
            Some((name, not_after_unix_s)) => Input::Admitted {
                conn,
                given_name: Some(name),
                not_after_unix_s,
                credential: Some(self.credential(presence)),
                resume_token: None,
            },
            None => Input::Refused { conn, code: Code::PassExpired, detail: None },
        };
        self.broker.handle(self.start + self.now, input);
    }

    pub(super) fn renew_pass(&mut self, conn: ConnId, node: NodeId, presence: &PresenceId, pass: &Pass) {
        let input = match self.attest(conn, node, pass) {
            Some((_, not_after_unix_s)) => {
                Input::Renewed { conn, not_after_unix_s, credential: Some(self.credential(presence)) }
            }
            None => Input::PassRefused { conn, refusal: Refusal::new(Code::PassExpired) },
        };
        self.broker.handle(self.start + self.now, input);
    }

    pub(super) fn find_passes(&mut self, conn: ConnId, peers: &[NodeId]) {
        let expiries = peers.iter().map(|peer| (*peer, self.passes.get(peer).copied())).collect();
        self.broker.handle(self.start + self.now, Input::PassesFound { conn, expiries });
    }

    /// Gives the terms of a valid pass to the broker, and returns its name and expiry.
    fn attest(&mut self, conn: ConnId, node: NodeId, pass: &Pass) -> Option<(NodeName, u64)> {
        let (name, expiry) = pass.0.split_once(".unsigned.")?;
        let until_unix_s = expiry.parse().ok().filter(|until| *until > self.unix_s())?;
        self.passes.insert(node, until_unix_s);

        let terms =
            PassTerms { rooms: vec!["*".to_owned()], until_unix_s, issued_unix_s: None, for_peers: None };
        let input = Input::Attested { conn, attributes: Attributes::default(), pass: Some(terms) };
        self.broker.handle(self.start + self.now, input);
        Some((name.parse().ok()?, until_unix_s))
    }
}
