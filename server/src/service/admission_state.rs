//! Decides whether nodes may join, based on their rows in the registry.
//!
//! This module performs no I/O. It evaluates a batch of joins in memory, one at a time, so that
//! each join sees the effects of the earlier ones. The resulting writes are collected in
//! [`Changes`].

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_broker::AdmitRequest;
use meetpoint_proto::id::TokenId;
use meetpoint_proto::name::{folded_name, is_same_name};
use meetpoint_proto::{NodeId, NodeName, TokenScope};

use super::passes::{bad, check_end, check_issuer};
use super::{ServiceError, is_temporary_name};
use crate::store::attestations::{Attestation, Attestations};
use crate::store::nodes::{Holder, Resume, Standing};
use crate::store::tokens::{TokenKind, TokenRow};
use crate::types::token_fault::TokenFault;
use crate::util::clock::UnixMs;

/// A node's right to join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Right {
    /// The cluster is open.
    Open,
    /// The node's key, if that is registered under this name.
    Key,
    /// A join token that the node has proven to hold.
    Token(TokenId),
    /// A proven join token, together with the operator's approval.
    Approved(TokenId),
    /// A cluster secret that the node has proven to hold.
    Secret,
    /// An operator registers the node.
    Operator,
    /// A verified pass.
    Pass,
}

impl Right {
    /// The token that is used.
    pub(super) fn token(self) -> Option<TokenId> {
        match self {
            Self::Token(id) | Self::Approved(id) => Some(id),
            Self::Open | Self::Key | Self::Secret | Self::Operator | Self::Pass => None,
        }
    }
}

/// The registry's rows about the nodes that want to join a cluster, updated in memory by each admission.
#[derive(Debug, Default)]
pub(super) struct AdmissionState {
    nodes: i64,
    max_nodes: i64,
    revoked: BTreeSet<NodeId>,
    holders: BTreeMap<NodeId, Holder>,
    /// The admitted requests by their index, each with its node.
    joined: BTreeMap<usize, (NodeId, Admitted)>,
    /// Nodes by [`folded_name`]. Earlier releases may have registered two nodes under one folded name.
    names: BTreeSet<(String, NodeId)>,
    tokens: BTreeMap<TokenId, TokenRow>,
    gone: BTreeSet<NodeId>,
    renamed: BTreeSet<NodeId>,
    uses: BTreeMap<TokenId, i64>,
    access: AccessRows,
}

/// The registry's rows about the owners and passes of joining nodes.
#[derive(Debug, Default)]
pub(super) struct AccessRows {
    /// Of the nodes, and of the join tokens that they show.
    pub(super) attestations: Attestations,
    pub(super) locked_out: Vec<String>,
    /// The names of the cluster's issuers, if a node shows a pass.
    pub(super) issuers: Vec<String>,
}

/// What is stored of an admitted node besides its request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Admitted {
    /// The last join token that was valid for the node.
    pub(super) token: Option<TokenId>,
    /// The name that the operator has given the node.
    pub(super) given_name: Option<NodeName>,
    pub(super) attestation: Attestation,
}

/// The writes for a group: first the removed nodes, then the joins in their order, and the tokens' uses.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// The absent ephemeral nodes whose names were taken over.
    pub(super) gone: BTreeSet<NodeId>,
    /// The registered nodes that have come back under another name.
    pub(super) renamed: BTreeSet<NodeId>,
    /// The requests that are admitted, by their index in the group. A node with two requests is there twice.
    pub(super) joined: Vec<(usize, Admitted)>,
    /// How many new nodes each token has let in.
    pub(super) uses: BTreeMap<TokenId, i64>,
}

impl AdmissionState {
    pub(super) fn new(
        standing: Standing,
        holders: Vec<Holder>,
        tokens: Vec<TokenRow>,
        access: AccessRows,
    ) -> Self {
        Self {
            nodes: standing.nodes,
            max_nodes: standing.max_nodes,
            revoked: standing.revoked.into_iter().collect(),
            names: holders.iter().map(Holder::key).collect(),
            holders: holders.into_iter().map(|holder| (holder.id, holder)).collect(),
            tokens: tokens.into_iter().map(|token| (token.id, token)).collect(),
            joined: BTreeMap::new(),
            gone: BTreeSet::new(),
            renamed: BTreeSet::new(),
            uses: BTreeMap::new(),
            access,
        }
    }

    pub(super) fn changes(self) -> Changes {
        let joined = self.joined.into_iter().map(|(number, (_, admitted))| (number, admitted)).collect();
        Changes { gone: self.gone, renamed: self.renamed, joined, uses: self.uses }
    }

    /// Admits or refuses a node. A use of a token is counted for each new node only.
    ///
    /// A right is needed only for the first join: a registered node comes back by its key, until the operator removes it or ends
    /// its session. A name that the operator has given the node counts instead of the one that it asks for.
    /// A resumed connection is only checked, and causes no write.
    pub(super) fn judge(
        &mut self,
        number: usize,
        request: &AdmitRequest,
        right: Right,
        pass: Option<&Attestation>,
        resume: Resume,
        now: UnixMs,
    ) -> Result<Admitted, ServiceError> {
        if self.revoked.contains(&request.node) {
            return Err(ServiceError::Removed);
        }
        let own = self.holders.get(&request.node);
        let attestation = self.attest(request, right, pass, now)?;
        if request.is_resumed {
            let is_unchanged = own.is_some_and(|own| own.name == request.name && own.resume.is_some());
            return if is_unchanged {
                Ok(Admitted { attestation, ..Admitted::default() })
            } else {
                Err(ServiceError::TokenRequired)
            };
        }
        let is_new = own.is_none();
        if is_new && self.nodes >= self.max_nodes {
            return Err(ServiceError::TooManyNodes);
        }
        let given_name = own.filter(|own| own.renamed && request.renamable).map(|own| own.name.clone());
        let name = given_name.as_ref().unwrap_or(&request.name);
        let token = match right {
            Right::Token(id) | Right::Approved(id) => self.check_token(id, own, name, now)?,
            Right::Key if !own.is_some_and(|own| own.is_back_as(name)) => {
                return Err(ServiceError::TokenRequired);
            }
            Right::Pass => None,
            Right::Open | Right::Key | Right::Secret | Right::Operator => own.and_then(|own| own.token),
        };
        let displaced = self.check_name(request, name)?;
        if is_new && self.lacks_approval(right) {
            return Err(ServiceError::ApprovalPending { id: request.node, name: name.clone() });
        }
        displaced.into_iter().for_each(|other| self.forget(other));
        if let Some(id) = right.token().filter(|_| is_new) {
            self.count_use(id);
        }
        let admitted = Admitted { token, given_name, attestation };
        self.join(number, request, resume, admitted.clone());
        Ok(admitted)
    }

    /// The attestation that a node joins with: that of its pass, else its registered one, else that of its join token.
    fn attest(
        &self,
        request: &AdmitRequest,
        right: Right,
        pass: Option<&Attestation>,
        now: UnixMs,
    ) -> Result<Attestation, ServiceError> {
        let AccessRows { attestations, locked_out, issuers } = &self.access;
        let attestation = match (pass, self.holders.get(&request.node), right.token()) {
            (Some(_), Some(own), _) if !own.ephemeral => {
                return Err(bad(
                    "this key belongs to a node that joined without a pass; use a different key",
                ));
            }
            (Some(pass), ..) => check_issuer(pass, issuers).map(|()| pass.clone())?,
            (None, Some(own), _) => attestations.of(own.id.as_bytes())?,
            (None, None, Some(token)) => attestations.of(token.as_bytes())?,
            (None, None, None) => Attestation::default(),
        };
        if attestation.attributes.owner.as_ref().is_some_and(|owner| locked_out.contains(owner)) {
            return Err(ServiceError::LockedOut);
        }
        if attestation.pass.is_some() && pass.is_none() && !request.is_resumed {
            return Err(bad("missing pass; this node originally joined with a pass and needs one to rejoin"));
        }
        check_end(now, attestation.until_unix_s())?;
        Ok(attestation)
    }

    /// The machine's own token with which a node asks for a name that it does not have yet. `None` also if [`Self::judge`] has a graver refusal.
    pub(super) fn naming_token(&self, request: &AdmitRequest, right: Right) -> Option<&TokenRow> {
        let token = self.tokens.get(&right.token()?).filter(|token| token.came_by.is_some())?;
        let is_naming = match self.holders.get(&request.node) {
            Some(own) if own.renamed && request.renamable => false,
            Some(own) => !is_same_name(own.name.as_str(), request.name.as_str()),
            None => token.revoked_ms.is_none() && !self.revoked.contains(&request.node),
        };
        is_naming.then_some(token)
    }

    /// Whether one of the nodes in memory is a lasting key of this token's machine.
    pub(super) fn has_lasting_key(&self, token: TokenId) -> bool {
        self.holders.values().any(|node| {
            node.token == Some(token) && !node.ephemeral && !is_temporary_name(node.name.as_str())
        })
    }

    fn lacks_approval(&self, right: Right) -> bool {
        let Right::Token(id) = right else { return false };
        self.tokens.get(&id).is_some_and(|token| token.kind == TokenKind::Approval)
    }

    /// Checks the token that a node has proven to hold. Returns the token to record for the node: the last one that was valid
    /// for it.
    ///
    /// A registered node is accepted even if the token has ended. It may change its name only to one that the
    /// token allows.
    fn check_token(
        &self,
        id: TokenId,
        own: Option<&Holder>,
        name: &NodeName,
        now: UnixMs,
    ) -> Result<Option<TokenId>, ServiceError> {
        let known = own.and_then(|own| own.token);
        let is_back = own.is_some_and(|own| own.is_back_as(name));
        let token = self.tokens.get(&id).ok_or(ServiceError::BadToken(TokenFault::Unknown(id)));
        let token = match token.and_then(|token| check_fit(token, name).map(|()| token)) {
            Ok(token) => token,
            Err(_) if is_back => return Ok(known),
            Err(error) => return Err(error),
        };
        match check_state(token, now, own.is_none()) {
            Ok(()) => Ok(Some(id)),
            Err(_) if own.is_some_and(|own| own.resume.is_some()) => Ok(known.or(Some(id))),
            Err(error) => Err(error),
        }
    }

    /// Makes sure that nobody else has a claim to the name, and returns the nodes that have it without one: ephemeral nodes that are not
    /// present, whose keys are gone with their processes.
    fn check_name(&self, request: &AdmitRequest, name: &NodeName) -> Result<Vec<NodeId>, ServiceError> {
        // An earlier release has registered the same name for another node too, in another case: each keeps its own.
        if self.holders.get(&request.node).is_some_and(|own| own.name == *name) {
            return Ok(Vec::new());
        }
        let folded = folded_name(name.as_str());
        let first = (folded.clone(), NodeId::from_bytes([0; NodeId::LEN]));
        let namesakes = self.names.range(first..).take_while(|(other, _)| *other == folded);
        let others: Vec<NodeId> = namesakes.map(|(_, id)| *id).filter(|id| *id != request.node).collect();
        let is_taken = |id: &NodeId| {
            request.name_holder == Some(*id) || self.holders.get(id).is_some_and(|other| !other.ephemeral)
        };
        if others.iter().any(is_taken) {
            return Err(ServiceError::NameTaken(name.clone()));
        }
        Ok(others)
    }

    fn forget(&mut self, node: NodeId) {
        if let Some(holder) = self.holders.remove(&node) {
            self.names.remove(&holder.key());
        }
        self.nodes -= 1;
        self.joined.retain(|_, (id, _)| *id != node);
        self.gone.insert(node);
    }

    fn count_use(&mut self, id: TokenId) {
        if let Some(token) = self.tokens.get_mut(&id) {
            token.uses += 1;
            *self.uses.entry(id).or_default() += 1;
        }
    }

    fn join(&mut self, number: usize, request: &AdmitRequest, resume: Resume, admitted: Admitted) {
        let holder = Holder {
            id: request.node,
            name: admitted.given_name.as_ref().unwrap_or(&request.name).clone(),
            ephemeral: request.ephemeral,
            renamed: admitted.given_name.is_some(),
            resume: Some(resume),
            token: admitted.token,
        };
        self.access.attestations.insert(holder.id.as_bytes(), admitted.attestation.clone());
        self.joined.insert(number, (holder.id, admitted));
        let key = holder.key();
        match self.holders.insert(holder.id, holder) {
            Some(before) => {
                let former = before.key();
                self.names.remove(&former);
                if former != key {
                    self.renamed.insert(before.id);
                }
            }
            None => self.nodes += 1,
        }
        self.names.insert(key);
    }
}

impl Holder {
    /// The holder's entry in the index of names.
    fn key(&self) -> (String, NodeId) {
        (folded_name(self.name.as_str()), self.id)
    }

    /// Whether the node can rejoin by its key alone: the name is its own, and the operator has not ended its session.
    fn is_back_as(&self, name: &NodeName) -> bool {
        self.resume.is_some() && is_same_name(self.name.as_str(), name.as_str())
    }
}

/// Whether a token is for nodes of this name.
fn check_fit(token: &TokenRow, name: &NodeName) -> Result<(), ServiceError> {
    check_scope(token, TokenScope::Node)?;
    if token.kind == TokenKind::Invitation {
        return Err(ServiceError::IsInvitation);
    }
    match &token.names {
        Some(names) if !names.matches(name) => Err(ServiceError::NameNotAllowed(names.clone())),
        _ => Ok(()),
    }
}

/// Checks that a token has this scope.
pub(super) fn check_scope(token: &TokenRow, scope: TokenScope) -> Result<(), ServiceError> {
    if token.scope == scope { Ok(()) } else { Err(ServiceError::TokenScope(token.scope)) }
}

/// Whether a token that its bearer has proven to hold still lets anybody in.
pub(super) fn check_state(token: &TokenRow, now: UnixMs, is_new: bool) -> Result<(), ServiceError> {
    if token.revoked_ms.is_some() {
        return Err(ServiceError::BadToken(TokenFault::Revoked));
    }
    if token.expires_ms.is_some_and(|expires_ms| expires_ms <= now.0) {
        return Err(ServiceError::BadToken(TokenFault::Expired));
    }
    if is_new && token.max_uses.is_some_and(|max_uses| token.uses >= max_uses) {
        return Err(ServiceError::BadToken(TokenFault::UsedUp));
    }
    Ok(())
}
