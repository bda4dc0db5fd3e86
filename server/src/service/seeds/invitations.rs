//! Creates seed invitations and decides whether to accept a link from a seed.
//!
//! An invitation is a single-use join token that has the `seed` scope and is tied to one seed name.
//! A seed that registers with an ordinary `seed` token needs operator approval, but an invited seed
//! does not. The seed generates its own key, which is pinned when the first link is established.
//! Until then, the seed has no effect on the cluster.

use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use meetpoint_proto::access::Attributes;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::seed::Host;
use meetpoint_proto::vouch::LinkKey;
use meetpoint_proto::{
    ClusterNetwork, Code, NetworkType, PublicKey, SeedAddr, SeedName, SeedStatus, TokenScope, addr,
};

use super::edit::{
    Seeds, apply, base_row, check_address, check_count, merge_placement, put, registered_name,
};
use super::{AuditedEdit, NewSeed};
use crate::relay::seed_link::handshake::Enrolment;
use crate::relay::seed_link::invitation::SeedInvitation;
use crate::service::admission_state::check_state;
use crate::service::audit::{Action, Actor};
use crate::service::clusters::store_limits;
use crate::service::tokens::{MAX_TOKENS, add};
use crate::service::{NewToken, Service, ServiceError};
use crate::store::clusters::{ClusterId, ClusterLimits};
use crate::store::seeds::{Placement, SeedRow, invited_placement, set_invited_placement};
use crate::store::tokens::{self, TokenRow};
use crate::store::{Tx, host_proofs};
use crate::types::seed_host::lookup;
use crate::util::clock::UnixMs;

/// The label that marks a token as an invitation. Only the operator can choose labels.
pub(in crate::service) const LABEL: &str = "seed invitation";
/// How long an invitation can be used: time to rent and set up a machine.
const LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// A seed that has proven its key on a link.
pub(crate) struct LinkRequest {
    pub(crate) key: PublicKey,
    pub(crate) binding: ChannelBinding,
    pub(crate) enrolment: Option<Enrolment>,
    /// The seed that this server has dialled; `None` if the seed has dialled.
    pub(crate) dialled: Option<SeedAddr>,
    /// The address of the link's other end.
    pub(crate) ip: IpAddr,
}

impl Service {
    /// Registers an invitation in place of earlier ones for that name. With `addr` the seed is listed, so that it is dialled.
    pub(crate) async fn invite_seed(
        &self,
        now: UnixMs,
        actor: &Actor,
        invitation: &SeedInvitation,
        addr: Option<SeedAddr>,
        placement: Placement,
    ) -> Result<TokenRow, ServiceError> {
        let cluster = self.cluster(invitation.cluster.as_str())?;
        if cluster.kind == ClusterNetwork::Private {
            return Err(ServiceError::ClusterRule(Code::PublicSeedInPrivateCluster));
        }
        let ips = match &addr {
            Some(addr) => lookup(addr).await,
            None => Vec::new(),
        };
        let new = NewToken {
            scope: TokenScope::Seed,
            names: invitation.name.as_str().parse().ok(),
            expires_ms: Some(now.plus(LIFETIME).0),
            max_uses: Some(1),
            ..NewToken::unlimited(LABEL)
        };
        let token = invitation.token();
        let row = new.row(now, token.id(), token.public_key());
        let act = AuditedEdit { actor: *actor, action: Action::SeedPut, seed: invitation.name.clone() };
        let stored = self.store.write::<_, ServiceError, _>(move |tx| {
            Box::pin(async move {
                withdraw(tx, cluster.id, &act.seed, now).await?;
                add(tx, now, &act.actor, &cluster, &row, Attributes::default()).await?;
                host_proofs::note_invitations(tx, LABEL).await?;
                if let Some(addr) = addr {
                    let edit = |seeds: &mut Seeds| list(cluster.kind, seeds, addr, placement, &ips, now);
                    let detail = act.detail(&apply(tx, cluster.id, cluster.kind, now, edit).await?);
                    act.record(tx, now, &cluster.name, detail).await?;
                } else {
                    set_invited_placement(tx, cluster.id, &row.id, placement).await?;
                }
                Ok(row)
            })
        });
        let row = stored.await?;

        self.has_invited_seed.store(true, Ordering::Relaxed);
        Ok(row)
    }

    /// Accepts a seed by its pinned key or by an open invitation, and stores that it is up.
    pub(crate) async fn link_seed(
        &self,
        now: UnixMs,
        cluster: &str,
        request: LinkRequest,
    ) -> Result<SeedRow, ServiceError> {
        let cluster = self.cluster(cluster)?;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let (invited, placement) = redeem(tx, cluster.id, &request, now).await?.unzip();
                let placement = placement.unwrap_or_default();
                let edit = |seeds: &mut Seeds| link(seeds, &request, invited.as_ref(), placement, now);
                let edited = apply(tx, cluster.id, cluster.kind, now, edit).await?;
                let row = edited.value.clone();
                let has_moved = cluster.seeds.iter().all(|known| known.addr != row.addr);
                let actor = Actor::seed(request.key, request.ip);
                if invited.is_some() && !cluster.limits.admit_relayed && is_first_public(&cluster.seeds, &row)
                {
                    // The seed provides a relay, so admit relayed nodes, as `--public` does.
                    let limits = ClusterLimits { admit_relayed: true, ..cluster.limits };
                    store_limits(tx, now, &actor, &cluster, limits).await?;
                }
                if invited.is_some() || has_moved {
                    let act =
                        AuditedEdit { actor, action: Action::SeedRegister, seed: row.addr.name.clone() };
                    let detail = act.detail(&edited);
                    act.record(tx, now, &cluster.name, detail).await?;
                }
                Ok(row)
            })
        });
        stored.await
    }
}

/// Whether the cluster has had no public seed before this one enrolled.
fn is_first_public(before: &[SeedRow], enrolled: &SeedRow) -> bool {
    let mut public = before.iter().filter(|seed| seed.approved && seed.is_public);
    public.all(|seed| seed.addr.name == enrolled.addr.name && seed.public_key.is_none())
}

/// The seed that a token invites, if it is an invitation and still open.
fn invited_name(token: &TokenRow, now: UnixMs) -> Option<SeedName> {
    let is_open =
        token.scope == TokenScope::Seed && token.label == LABEL && check_state(token, now, true).is_ok();
    token.names.as_ref().filter(|_| is_open)?.as_str().parse().ok()
}

/// Revokes the open invitations of a seed.
pub(super) async fn withdraw(
    tx: &mut Tx,
    cluster: ClusterId,
    seed: &SeedName,
    now: UnixMs,
) -> Result<(), ServiceError> {
    for token in tokens::page(&mut **tx, cluster, None, MAX_TOKENS as u32).await?.items {
        if invited_name(&token, now).is_some_and(|name| is_same_name(name.as_str(), seed.as_str())) {
            tokens::revoke(tx, cluster, &token.id, now.0).await?;
        }
    }
    Ok(())
}

/// Uses up the invitation that a seed has proven, and returns the name and the placement in it.
async fn redeem(
    tx: &mut Tx,
    cluster: ClusterId,
    request: &LinkRequest,
    now: UnixMs,
) -> Result<Option<(SeedName, Placement)>, ServiceError> {
    let Some(Enrolment { token: id, signature, .. }) = &request.enrolment else { return Ok(None) };
    let is_proven =
        |token: &TokenRow| LinkKey::Invitation.verify(&token.public_key, &request.binding, signature);
    let is_expected = |name: &SeedName| {
        request.dialled.as_ref().is_none_or(|seed| is_same_name(seed.name.as_str(), name.as_str()))
    };
    let token = tokens::find(&mut **tx, cluster, id).await?.filter(is_proven);
    let name = token.and_then(|token| invited_name(&token, now)).filter(is_expected);
    let Some(name) = name else { return Ok(None) };
    tokens::count_uses(tx, cluster, id, 1).await?;
    Ok(Some((name, invited_placement(tx, cluster, id).await?)))
}

/// Adds an invited seed to the list. If it replaces a public seed, the old key and public status remain for
/// now, so that the cluster stays PUBLIC.
fn list(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    addr: SeedAddr,
    placement: Placement,
    ips: &[IpAddr],
    now: UnixMs,
) -> Result<(), ServiceError> {
    let replaced =
        seeds.get(&registered_name(seeds, &addr.name)).filter(|seed| seed.approved && seed.is_public);
    let public_key = replaced.and_then(|seed| seed.public_key);
    let new = NewSeed {
        addr,
        declared: Some(NetworkType::Public),
        public_key,
        approved: replaced.is_some(),
        placement,
        relay: None,
    };
    let (row, _) = put(kind, seeds, new, ips, now)?;
    if !row.approved {
        let invited = SeedRow { status: SeedStatus::Unverified, reason: Some(Code::SeedInvited), ..row };
        seeds.insert(invited.addr.name.clone(), invited);
    }
    Ok(())
}

/// The row of a seed that has a link now.
fn link(
    seeds: &mut Seeds,
    request: &LinkRequest,
    invited: Option<&SeedName>,
    of_invitation: Placement,
    now: UnixMs,
) -> Result<SeedRow, ServiceError> {
    let known = match (&request.dialled, invited) {
        // The operator may have changed the seed meanwhile.
        (Some(dialled), _) => {
            Some(seeds.values().find(|seed| seed.addr == *dialled).ok_or(ServiceError::UnknownSeed)?)
        }
        (None, Some(name)) => seeds.get(&registered_name(seeds, name)),
        (None, None) => seeds.values().find(|seed| seed.public_key == Some(request.key)),
    };
    // As with a verification, the first key at an address that the operator has registered is pinned.
    let is_trusted = |seed: &&SeedRow| seed.approved && seed.public_key.is_none_or(|key| key == request.key);
    let trusted = known.filter(|seed| invited.is_some() || is_trusted(seed)).map(|seed| &seed.addr.name);
    let name = trusted.or(invited).ok_or(ServiceError::UnknownSeed)?;
    let addr = address(name, known.map(|seed| &seed.addr), request)
        .ok_or(ServiceError::ClusterRule(Code::SeedAddressRefused))?;
    check_address(seeds, &addr)?;
    let row = base_row(addr, known, now);
    let row = SeedRow {
        is_public: true,
        approved: true,
        public_key: Some(request.key),
        status: SeedStatus::Up,
        reason: None,
        verified_ms: Some(now.0),
        placement: merge_placement(of_invitation, row.placement),
        ..row
    };
    seeds.insert(row.addr.name.clone(), row.clone());
    check_count(seeds)?;
    Ok(row)
}

/// A seed's address: the known one, unless the seed has dialled from another public IP and no longer has that.
fn address(name: &SeedName, known: Option<&SeedAddr>, request: &LinkRequest) -> Option<SeedAddr> {
    let is_caller = request.dialled.is_none() && addr::is_public(request.ip);
    let Some(enrolment) = request.enrolment.as_ref().filter(|_| is_caller) else { return known.cloned() };
    let host = Host::Ip(request.ip);
    let is_lost = |ip: &IpAddr| ip.is_ipv4() == request.ip.is_ipv4() && !enrolment.ips.contains(ip);
    match known {
        Some(known) if matches!(&known.host, Host::Ip(ip) if is_lost(ip)) => {
            Some(SeedAddr { host, ..known.clone() })
        }
        Some(known) => Some(known.clone()),
        None => (enrolment.port != 0).then(|| SeedAddr { name: name.clone(), host, port: enrolment.port }),
    }
}
