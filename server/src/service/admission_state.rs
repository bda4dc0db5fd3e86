//! Decides whether nodes may join, from the registry's rows about them.
//!
//! Pure: the nodes of a group are judged one after the other, in memory, each as if the ones before it were stored
//! already. The resulting writes are collected in [`Changes`].

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_broker::AdmitRequest;
use meetpoint_proto::id::TokenId;
use meetpoint_proto::name::{folded_name, is_same_name};
use meetpoint_proto::{NodeId, NodeName, TokenScope};

use super::ServiceError;
use crate::clock::UnixMs;
use crate::store::nodes::{Holder, Resume, Standing};
use crate::store::tokens::TokenRow;
use crate::token_fault::TokenFault;

/// A node's right to join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Right {
    /// The cluster is open.
    Open,
    /// The node's key, if that is registered under this name.
    Key,
    /// A join token that the node has proven to hold.
    Token(TokenId),
    /// A cluster secret that the node has proven to hold.
    Secret,
    /// An operator registers the node.
    Operator,
}

impl Right {
    /// The token that is used.
    pub(super) fn token(self) -> Option<TokenId> {
        match self {
            Self::Token(id) => Some(id),
            Self::Open | Self::Key | Self::Secret | Self::Operator => None,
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
    /// The admitted requests by their index, each with its node and join token.
    joined: BTreeMap<usize, (NodeId, Option<TokenId>)>,
    /// Nodes by [`folded_name`]. Earlier releases may have registered two nodes under one folded name.
    names: BTreeSet<(String, NodeId)>,
    tokens: BTreeMap<TokenId, TokenRow>,
    gone: BTreeSet<NodeId>,
    uses: BTreeMap<TokenId, i64>,
}

/// The writes for a group: first the removed nodes, then the joins in their order, and the tokens' uses.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// The absent ephemeral nodes whose names were taken over.
    pub(super) gone: BTreeSet<NodeId>,
    /// The requests that are admitted, by their index in the group, with node and join token. A node with two requests is there twice.
    pub(super) joined: Vec<(usize, Option<TokenId>)>,
    /// How many new nodes each token has let in.
    pub(super) uses: BTreeMap<TokenId, i64>,
}

impl AdmissionState {
    pub(super) fn new(standing: Standing, holders: Vec<Holder>, tokens: Vec<TokenRow>) -> Self {
        Self {
            nodes: standing.nodes,
            max_nodes: standing.max_nodes,
            revoked: standing.revoked.into_iter().collect(),
            names: holders.iter().map(Holder::key).collect(),
            holders: holders.into_iter().map(|holder| (holder.id, holder)).collect(),
            tokens: tokens.into_iter().map(|token| (token.id, token)).collect(),
            joined: BTreeMap::new(),
            gone: BTreeSet::new(),
            uses: BTreeMap::new(),
        }
    }

    pub(super) fn changes(self) -> Changes {
        let joined = self.joined.into_iter().map(|(number, (_, token))| (number, token)).collect();
        Changes { gone: self.gone, joined, uses: self.uses }
    }

    /// Admits or refuses a node. A use of a token is counted for each new node only.
    ///
    /// A right is needed only for the first join: a registered node comes back by its key, until the operator removes it or ends
    /// its session.
    pub(super) fn judge(
        &mut self,
        number: usize,
        request: &AdmitRequest,
        right: Right,
        resume: Resume,
        now: UnixMs,
    ) -> Result<(), ServiceError> {
        if self.revoked.contains(&request.node) {
            return Err(ServiceError::Removed);
        }
        let own = self.holders.get(&request.node);
        let is_new = own.is_none();
        if is_new && self.nodes >= self.max_nodes {
            return Err(ServiceError::TooManyNodes);
        }
        let came_by = match right {
            Right::Token(id) => self.check_token(id, own, request, now)?,
            Right::Key if !own.is_some_and(|own| own.is_back_as(&request.name)) => {
                return Err(ServiceError::TokenRequired);
            }
            Right::Open | Right::Key | Right::Secret | Right::Operator => own.and_then(|own| own.token),
        };
        self.free_name(request)?;
        if let (Right::Token(id), true) = (right, is_new) {
            self.count_use(id);
        }
        self.join(number, request, resume, came_by);
        Ok(())
    }

    /// Checks the token that a node has proven to hold. Returns the token to record for the node: the last one that was valid
    /// for it.
    ///
    /// For a registered node it does not matter that the token has ended. Another name has to be one that the token allows.
    fn check_token(
        &self,
        id: TokenId,
        own: Option<&Holder>,
        request: &AdmitRequest,
        now: UnixMs,
    ) -> Result<Option<TokenId>, ServiceError> {
        let known = own.and_then(|own| own.token);
        let is_back = own.is_some_and(|own| own.is_back_as(&request.name));
        let token = self.tokens.get(&id).ok_or(ServiceError::BadToken(TokenFault::Unknown(id)));
        let token = match token.and_then(|token| check_fit(token, &request.name).map(|()| token)) {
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

    /// Makes sure that nobody else has the name. An ephemeral node that is not present has no claim:
    /// its key is gone with its process.
    fn free_name(&mut self, request: &AdmitRequest) -> Result<(), ServiceError> {
        // An earlier release has registered the same name for another node too, in another case: each keeps its own.
        if self.holders.get(&request.node).is_some_and(|own| own.name == request.name) {
            return Ok(());
        }
        let name = folded_name(request.name.as_str());
        let first = (name.clone(), NodeId::from_bytes([0; NodeId::LEN]));
        let namesakes = self.names.range(first..).take_while(|(other, _)| *other == name);
        let others: Vec<NodeId> = namesakes.map(|(_, id)| *id).filter(|id| *id != request.node).collect();
        let is_taken = |id: &NodeId| {
            request.name_holder == Some(*id) || self.holders.get(id).is_some_and(|other| !other.ephemeral)
        };
        if others.iter().any(is_taken) {
            return Err(ServiceError::NameTaken);
        }
        for other in others {
            self.names.remove(&(name.clone(), other));
            self.holders.remove(&other);
            self.nodes -= 1;
            self.joined.retain(|_, (id, _)| *id != other);
            self.gone.insert(other);
        }
        Ok(())
    }

    fn count_use(&mut self, id: TokenId) {
        if let Some(token) = self.tokens.get_mut(&id) {
            token.uses += 1;
            *self.uses.entry(id).or_default() += 1;
        }
    }

    fn join(&mut self, number: usize, request: &AdmitRequest, resume: Resume, token: Option<TokenId>) {
        let holder = Holder {
            id: request.node,
            name: request.name.clone(),
            ephemeral: request.ephemeral,
            resume: Some(resume),
            token,
        };
        self.joined.insert(number, (holder.id, token));
        let key = holder.key();
        match self.holders.insert(holder.id, holder) {
            Some(before) => drop(self.names.remove(&before.key())),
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
