//! Creates invitations and implements the token exchange behind `meetpoint login`, which gives a
//! machine its own join token.
//!
//! Each Meetpoint command on a machine can join as a separate node, and most commands generate a
//! new key on every run. For this reason, invitations and approvals apply to a per-machine token
//! rather than to a node. Each token is held by a single machine and can be revoked individually.

use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::access::Attributes;
use meetpoint_proto::id::{Fingerprint, TokenId};
use meetpoint_proto::login::LoginRequest;
use meetpoint_proto::{JoinToken, NodeId};

use super::admission_state::check_state;
use super::audit::Actor;
use super::{Cluster, NewToken, Service, ServiceError, approval};
use crate::store::pending::{self, Candidate};
use crate::store::tokens::{self, TokenKind, TokenRow};
use crate::store::{Tx, revocations};
use crate::util::clock::UnixMs;

/// An invitation and its use.
#[derive(Debug)]
pub(crate) struct Invitation {
    pub(crate) token: TokenRow,
    /// The own token of the machine that has used it, and that token's label: the machine's name.
    pub(crate) used_by: Option<(TokenId, String)>,
}

/// The answer to a machine that asks for a token of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoginOutcome {
    /// The machine's token is registered.
    Granted,
    /// The presented token is not of a kind that is exchanged. Only a join reveals whether it is valid,
    /// because guesses are rate-limited there.
    NoExchange,
}

impl Service {
    /// Makes an invitation for one machine. Its secret is returned and not stored.
    pub(crate) async fn invite(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        lifetime: Duration,
        attributes: Attributes,
        fingerprint: Fingerprint,
    ) -> Result<(Invitation, JoinToken), ServiceError> {
        let new = NewToken {
            kind: TokenKind::Invitation,
            expires_ms: Some(now.plus(lifetime).0),
            max_uses: Some(1),
            attributes,
            ..NewToken::unlimited("invitation")
        };
        let (token, secret) = self.create_token(now, actor, cluster, new, fingerprint).await?;
        Ok((Invitation { token, used_by: None }, secret))
    }

    /// One invitation.
    pub(crate) async fn invitation(&self, cluster: &str, id: &TokenId) -> Result<Invitation, ServiceError> {
        let token = self.token(cluster, id).await?;
        if token.kind != TokenKind::Invitation {
            return Err(ServiceError::UnknownToken);
        }
        let used_by = tokens::exchanged_for(self.store.reads(), self.cluster(cluster)?.id, id);
        Ok(Invitation { token, used_by: self.store.timed(used_by).await? })
    }

    /// Registers a machine's own token in exchange for an invitation, or for a token that needs approval once that is given. Repeating a
    /// request that was granted changes nothing.
    pub(crate) async fn log_in(
        &self,
        now: UnixMs,
        source: IpAddr,
        cluster: &str,
        request: LoginRequest,
    ) -> Result<LoginOutcome, ServiceError> {
        let cluster = self.cluster(cluster)?;
        let shown = self.store.timed(tokens::find(self.store.reads(), cluster.id, &request.token)).await?;
        // A token for certain names would lose that limit in the exchange.
        let is_exchanged = |token: &TokenRow| token.kind != TokenKind::Plain && token.names.is_none();
        if !shown.is_some_and(|token| is_exchanged(&token) && request.is_signed_by(&token.public_key)) {
            return Ok(LoginOutcome::NoExchange);
        }
        let (id, name) = (NodeId::from_bytes(*request.own_key.as_bytes()), request.machine.clone());
        let candidate = Candidate { id, name: name.clone(), source, token: request.token, is_login: true };
        let work = self
            .store
            .write(move |tx| Box::pin(async move { exchange(tx, &cluster, now, candidate, &request).await }));
        if work.await? { Ok(LoginOutcome::Granted) } else { Err(ServiceError::ApprovalPending { id, name }) }
    }
}

/// Registers the machine's token. False if it has to wait for approval.
async fn exchange(
    tx: &mut Tx,
    cluster: &Cluster,
    now: UnixMs,
    candidate: Candidate,
    request: &LoginRequest,
) -> Result<bool, ServiceError> {
    if let Some(own) = tokens::find(&mut **tx, cluster.id, &request.own_token).await? {
        return if own.public_key == request.own_key { Ok(true) } else { Err(ServiceError::KnownToken) };
    }
    let shown =
        tokens::find(&mut **tx, cluster.id, &request.token).await?.ok_or(ServiceError::UnknownToken)?;
    check_state(&shown, now, true)?;
    if revocations::until(&mut **tx, cluster.id, &candidate.id).await?.is_some() {
        return Err(ServiceError::Removed);
    }
    let (id, actor) = (candidate.id, Actor::node(candidate.id, candidate.source));
    if shown.kind == TokenKind::Approval && !approval::ask(tx, cluster.id, now, candidate).await? {
        return Ok(false);
    }
    pending::delete(tx, cluster.id, &id).await?;
    tokens::count_uses(tx, cluster.id, &shown.id, 1).await?;
    let own = NewToken { came_by: Some(shown.id), ..NewToken::unlimited(request.machine.as_str()) };
    super::tokens::add(
        tx,
        now,
        &actor,
        cluster,
        &own.row(now, request.own_token, request.own_key),
        Attributes::default(),
    )
    .await?;
    Ok(true)
}
