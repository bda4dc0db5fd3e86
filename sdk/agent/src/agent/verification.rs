//! Replaces the server's statements about peers with verified ones, if the node has trust anchors.
//!
//! The server describes a peer in four places: an introduction, a permit, the peer list and a room.
//! Each one carries the peer's pass (JWT). This module covers the first three, and [`crate::rooms`]
//! covers the last.

use meetpoint_proto::access::{Attributes, Permit};
use meetpoint_proto::pass::PeerClaims;
use meetpoint_proto::wire::{Introduction, PeerInfo, Refusal};
use meetpoint_proto::{Code, NodeId};
use web_time::Instant;

use super::Agent;
use crate::api::Event;
use crate::path;
use crate::trust::{TrustAnchors, Verifier};

/// The identity of a peer that this node has verified.
#[derive(Debug)]
pub(super) struct Verified {
    claims: PeerClaims,
    /// The expiry of the first pass that granted something which a later one does not. Connections
    /// keep the identity with which they were opened, so they must end by then.
    outdated_unix_s: u64,
}

impl Verified {
    fn new(claims: PeerClaims, previous: Option<&Self>) -> Self {
        let outdated_unix_s = previous.map_or(u64::MAX, |previous| {
            let old = &previous.claims;
            let keeps_identity = old.name == claims.name
                && old.attributes.owner == claims.attributes.owner
                && old.attributes.tags.iter().all(|tag| claims.attributes.tags.contains(tag));

            if keeps_identity { previous.outdated_unix_s } else { previous.until_unix_s() }
        });
        Self { claims, outdated_unix_s }
    }

    fn until_unix_s(&self) -> u64 {
        self.claims.terms.until_unix_s.min(self.outdated_unix_s)
    }
}

impl Agent {
    /// Makes the node reject all peers that it cannot verify using these anchors. `unix_ms` is the
    /// time of the local clock. Call this before any input.
    pub fn set_trust(&mut self, now: Instant, unix_ms: u64, anchors: TrustAnchors) {
        let cluster = self.env.config.cluster.clone();
        self.env.verifier = (!anchors.is_empty()).then(|| Verifier::new(anchors, cluster, now, unix_ms));
    }

    /// Reports the time of the local clock after it has jumped.
    pub fn set_local_time(&mut self, now: Instant, unix_ms: u64) {
        if let Some(verifier) = &mut self.env.verifier {
            verifier.set_clock(now, unix_ms);
            self.expire_passes(now);
            self.settle(now);
        }
    }

    /// Replaces a pinned name with its ID, so that the server's name for that peer is irrelevant.
    pub(super) fn resolve_pinned(&self, name_or_id: String) -> String {
        let pinned = self.env.verifier.as_ref().and_then(|verifier| verifier.pinned_id(&name_or_id));
        pinned.map_or(name_or_id, |id| id.to_string())
    }

    /// Returns the verified identity of an introduced peer, or `None` if this node trusts the server.
    pub(super) fn verify_introduced(
        &mut self,
        now: Instant,
        introduction: &Introduction,
    ) -> Result<Option<PeerClaims>, Refusal> {
        let Some(verifier) = &self.env.verifier else { return Ok(None) };
        let id = introduction.certificate.node_id;
        let pass = introduction.permit.as_ref().and_then(|permit| permit.pass.as_ref());

        verifier.verify(now, id, pass).map(Some).map_err(|reason| {
            let refusal = untrusted(&reason);
            self.env.event(Event::PeerRejected { id, reason });
            refusal
        })
    }

    /// Returns the error for a request that the server has resolved to another peer.
    pub(super) fn wrong_peer(&self) -> Refusal {
        if self.env.verifier.is_some() {
            untrusted("the server introduced a node that has another name or ID than the requested one")
        } else {
            Refusal::new(Code::BadCertificate).detail("the peer's identity does not match the requested node")
        }
    }

    /// Applies a permit from the server, along with the renewed pass that it may contain.
    pub(super) fn on_permit(&mut self, now: Instant, id: NodeId, permit: Permit) {
        // If the new pass is missing or invalid, the previous one remains in effect until it expires.
        if let Some(verifier) = &self.env.verifier
            && self.peers.contains_key(&id)
            && let Ok(claims) = verifier.verify(now, id, permit.pass.as_ref())
        {
            self.rename_peer(id, &claims.name);
            self.set_claims(now, id, claims);
        }

        self.set_permit(now, id, permit);
    }

    pub(super) fn set_claims(&mut self, now: Instant, id: NodeId, claims: PeerClaims) {
        if let (Some(verifier), Some(peer)) = (&mut self.env.verifier, self.peers.get_mut(&id)) {
            let verified = Verified::new(claims, peer.verified.as_deref());
            verifier.watch(now, verified.until_unix_s());
            peer.verified = Some(Box::new(verified));
        }
    }

    /// Returns a permit without its pass, and with the verified owner and tags.
    pub(super) fn verified_permit(&self, id: &NodeId, mut permit: Permit) -> Permit {
        permit.pass = None;

        if self.env.verifier.is_some() {
            let verified = self.peers.get(id).and_then(|peer| peer.verified.as_ref());
            permit.peer = verified.map_or_else(Attributes::default, |peer| peer.claims.attributes.clone());
        }
        permit
    }

    /// Returns an entry of the peer list with its verified name, or `None` if it is not trusted.
    pub(super) fn verified_entry(&mut self, now: Instant, mut peer: PeerInfo) -> Option<PeerInfo> {
        let pass = peer.pass.take();

        if let Some(verifier) = &mut self.env.verifier {
            let claims = verifier.verify(now, peer.id, pass.as_ref()).ok()?;
            verifier.watch(now, claims.terms.until_unix_s);
            self.listed_until.insert(peer.id, claims.terms.until_unix_s);
            peer.name = claims.name.to_string();
        }
        Some(peer)
    }

    /// Closes the paths to the peers with an expired pass, and removes them from all lists.
    pub(super) fn expire_passes(&mut self, now: Instant) {
        let Some(verifier) = &mut self.env.verifier else { return };
        verifier.begin_review();

        let mut expired = Vec::new();
        for (id, peer) in self.peers.iter_mut() {
            if peer.verified.take_if(|verified| !verifier.watch(now, verified.until_unix_s())).is_some() {
                expired.push(*id);
            }
        }
        let unlisted = self.listed_until.remove_where(|_, until_unix_s| !verifier.watch(now, *until_unix_s));
        for (id, _) in unlisted {
            self.unlist(id, true);
        }
        self.rooms.expire_passes(&mut self.env, now);

        for id in expired {
            self.env.event(Event::PeerExpired(id));
            self.feed_path(now, id, path::Input::Revoked);
            self.release(now, id);
        }
    }
}

fn untrusted(reason: &str) -> Refusal {
    let hint = format!("this node does not trust the peer: {reason}");
    Refusal { hint, ..Refusal::new(Code::UntrustedPeer) }
}
