//! Nodes with owners and passes, in a cluster with rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use ed25519_dalek::SigningKey;
use meetpoint_broker::{BanTarget, ConnId, Input, Output, RoomBan, RoomBanKey};
use meetpoint_proto::access::{Allowed, Attributes, Document, PassTerms, Rule, Rules};
use meetpoint_proto::wire::{ClientMessage, Hello, RoomStay};
use meetpoint_proto::{ClusterName, NodeId};

use super::{Rig, addr, hello, token};

pub(crate) fn cluster() -> ClusterName {
    "default".parse().unwrap()
}

fn key(n: u16) -> SigningKey {
    SigningKey::from_bytes(&std::array::from_fn(|at| n.to_be_bytes()[at % 2]))
}

pub(crate) fn id(n: u16) -> NodeId {
    NodeId::from(&key(n))
}

pub(crate) fn owner(name: &str) -> Attributes {
    Attributes { owner: Some(name.into()), tags: Vec::new() }
}

/// A pass for the rooms `game*`, which ends so many seconds after the rig's start.
pub(crate) fn terms(seconds: u64) -> Option<PassTerms> {
    Some(PassTerms {
        for_peers: None,
        rooms: vec!["game*".into()],
        until_unix_s: 1_800_000_000 + seconds,
        issued_unix_s: None,
    })
}

/// An empty `to` stands for the server.
pub(crate) fn rule(from: &str, to: &str, allow: &str) -> Rule {
    let to = (!to.is_empty()).then(|| vec![to.into()]);
    Rule { name: None, from: vec![from.into()], to, allow: Allowed(vec![allow.into()]) }
}

pub(crate) fn rules(rules: Vec<Rule>) -> Input {
    let rules = Rules::new(Document { rules, tests: Vec::new() }).unwrap();
    Input::Rules { cluster: cluster(), rules: Some(Arc::new(rules)) }
}

pub(crate) fn enter(room: &str) -> ClientMessage {
    ClientMessage::EnterRoom { room: room.into(), metadata: BTreeMap::new(), stay: None }
}

/// An automatic re-entry into the room `game`.
pub(crate) fn reenter(stay: RoomStay) -> ClientMessage {
    ClientMessage::EnterRoom { room: "game".into(), metadata: BTreeMap::new(), stay: Some(stay) }
}

/// A ban from the room `game`, which is created at the rig's start and expires after 10 seconds.
pub(crate) fn ban(target: BanTarget) -> Input {
    let key = RoomBanKey { room: "game".into(), target };
    let ban = RoomBan { cutoff_unix_s: 1_800_000_000, until_unix_s: 1_800_000_010, reason: None };
    Input::RoomBan { cluster: cluster(), key, ban: Some(ban) }
}

fn ip(n: u16) -> String {
    format!("10.0.{}.{}", n / 250, n % 250 + 1)
}

impl Rig {
    /// A join up to the question to the registry.
    fn knock(&mut self, n: u16) -> ConnId {
        let hello = Hello { name: format!("node-{n}"), node_id: id(n), ..hello(0, &ip(n)) };
        self.admits = false;
        self.handshake(&format!("{}:5000", ip(n)), &hello, &key(n), &token())
    }

    pub(crate) fn attested(&mut self, n: u16, attributes: Attributes, pass: Option<PassTerms>) -> ConnId {
        let conn = self.knock(n);
        let not_after_unix_s = pass.as_ref().map_or(1_900_000_000, |pass| pass.until_unix_s);
        if let Some(Output::Admit(request)) = self.log.last() {
            self.presences.push((conn, request.presence));
        }
        self.feed(Input::Attested { conn, attributes, pass });
        self.feed(Input::Admitted {
            conn,
            not_after_unix_s,
            credential: None,
            resume_token: None,
            given_name: None,
        });
        let host = vec![addr(&format!("{}:4000", ip(n)))];
        self.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
        conn
    }

    /// A node with a pass for 100 seconds.
    pub(crate) fn user(&mut self, n: u16, name: &str) -> ConnId {
        self.attested(n, owner(name), terms(100))
    }
}
