//! Edits of a cluster's list of seeds, and whether the rules accept them.
//!
//! Each edit takes the whole list inside one transaction and is judged by the cluster's effective network type afterwards, for
//! which only approved seeds count.

use std::collections::BTreeMap;
use std::net::IpAddr;

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::rules::{self, SeedFacts};
use meetpoint_proto::vouch::Registration;
use meetpoint_proto::{
    AddressClass, ClusterNetwork, Code, EffectiveNetwork, NetworkType, SeedAddr, SeedName, SeedOrigin,
    SeedStatus,
};

use super::{NewSeed, SignedRegistration};
use crate::config::MAX_SEEDS;
use crate::service::ServiceError;
use crate::store::Tx;
use crate::store::clusters::ClusterId;
use crate::store::seeds::{self, Placement, SeedRow};
use crate::types::seed_host::{Checked, class, describe};
use crate::util::clock::UnixMs;

/// Seeds of one cluster that wait for approval. They are counted separately, so that the holder of a token can't use up the
/// operator's share.
pub(super) const MAX_PENDING: usize = 32;

/// A cluster's seeds, by name.
pub(in crate::service) type Seeds = BTreeMap<SeedName, SeedRow>;

/// The result of an edit.
pub(in crate::service) struct Edited<T> {
    /// The value that the edit returned.
    pub(in crate::service) value: T,
    /// The cluster's effective network type now.
    pub(in crate::service) effective: EffectiveNetwork,
    before: Seeds,
    after: Seeds,
}

impl<T> Edited<T> {
    /// A seed after the edit, or before it if it was deleted.
    pub(super) fn seed(&self, name: &SeedName) -> Option<&SeedRow> {
        let of = |seeds: &'_ Seeds| registered_name(seeds, name);
        self.after.get(&of(&self.after)).or_else(|| self.before.get(&of(&self.before)))
    }
}

/// A seed's name as it is registered, which may differ from the given one in case. A new seed has the given one.
pub(in crate::service) fn registered_name(seeds: &Seeds, name: &SeedName) -> SeedName {
    let namesakes = seeds.keys().filter(|known| is_same_name(known.as_str(), name.as_str()));
    namesakes.max_by_key(|known| *known == name).unwrap_or(name).clone()
}

/// Edits a cluster's seeds, unless the rules refuse the outcome.
pub(in crate::service) async fn apply<T>(
    tx: &mut Tx,
    cluster: ClusterId,
    kind: ClusterNetwork,
    now: UnixMs,
    edit: impl FnOnce(&mut Seeds) -> Result<T, ServiceError>,
) -> Result<Edited<T>, ServiceError> {
    let rows = seeds::all(&mut **tx, cluster).await?;
    let before: Seeds = rows.into_iter().map(|row| (row.addr.name.clone(), row)).collect();
    let mut after = before.clone();
    let value = edit(&mut after)?;
    let effective = effective(kind, after.values()).map_err(ServiceError::ClusterRule)?;
    for (name, row) in before.iter().filter(|(name, _)| !after.contains_key(*name)) {
        seeds::delete(tx, cluster, name).await?;
        if row.origin == SeedOrigin::Flag {
            seeds::note_deleted(tx, cluster, name, now.0).await?;
        }
    }
    for (_, row) in after.iter().filter(|(name, row)| before.get(*name) != Some(*row)) {
        seeds::put(tx, cluster, row).await?;
    }
    Ok(Edited { value, effective, before, after })
}

/// The effective network type of a cluster of this type with these seeds.
pub(in crate::service) fn effective<'a>(
    kind: ClusterNetwork,
    seeds: impl IntoIterator<Item = &'a SeedRow>,
) -> Result<EffectiveNetwork, Code> {
    let approved = seeds.into_iter().filter(|seed| seed.approved);
    let facts: Vec<SeedFacts> = approved.map(|seed| SeedFacts { public: seed.is_public }).collect();
    rules::effective(kind, &facts)
}

/// Checks the outcome against the rules. The error names this seed.
fn check_rules(
    kind: ClusterNetwork,
    seeds: &Seeds,
    seed: &SeedAddr,
    reason: impl FnOnce() -> String,
) -> Result<(), ServiceError> {
    let refused = |code| ServiceError::SeedRefused { seed: Box::new(seed.clone()), code, reason: reason() };
    effective(kind, seeds.values()).map(drop).map_err(refused)
}

/// An unverified seed, or the known one if its address is the same.
pub(in crate::service) fn fresh(addr: SeedAddr, before: Option<&SeedRow>, now: UnixMs) -> SeedRow {
    if let Some(before) = before.filter(|before| is_same_place(&before.addr, &addr)) {
        return SeedRow { addr, ..before.clone() };
    }
    SeedRow {
        addr,
        is_public: false,
        created_ms: before.map_or(now.0, |before| before.created_ms),
        origin: before.map_or(SeedOrigin::Operator, |before| before.origin),
        approved: false,
        declared: None,
        public_key: None,
        status: SeedStatus::Unverified,
        reason: None,
        verified_ms: None,
        registered_from: None,
        issued_ms: before.and_then(|before| before.issued_ms),
        placement: before.map(|before| before.placement.clone()).unwrap_or_default(),
        is_draining: before.is_some_and(|before| before.is_draining),
    }
}

/// A placement after a change, as [`NewSeed::placement`] describes it.
pub(super) fn placed(before: Placement, change: Placement) -> Placement {
    Placement {
        region: change.region.or(before.region).filter(|region| !region.is_empty()),
        capacity: change.capacity.or(before.capacity).filter(|capacity| *capacity > 0),
    }
}

pub(super) fn is_same_place(a: &SeedAddr, b: &SeedAddr) -> bool {
    a.host == b.host && a.port == b.port
}

pub(super) fn put(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    new: NewSeed,
    ips: &[IpAddr],
    now: UnixMs,
) -> Result<(SeedRow, bool), ServiceError> {
    let NewSeed { mut addr, declared, public_key, approved, placement } = new;
    addr.name = registered_name(seeds, &addr.name);
    check_address(seeds, &addr)?;
    let facts = check_seed(&addr, declared, ips)?;
    let before = seeds.get(&addr.name);
    let is_new = before.is_none();
    let mut row = fresh(addr, before, now);
    if public_key.is_some() && public_key != row.public_key {
        (row.public_key, row.status, row.reason, row.verified_ms) =
            (public_key, SeedStatus::Unverified, None, None);
    }
    row.declared = declared;
    row.is_public = facts.public;
    row.approved = approved;
    row.placement = placed(row.placement, placement);
    check_candidate(kind, seeds, &row, ips)?;
    seeds.insert(row.addr.name.clone(), row.clone());
    check_count(seeds)?;
    Ok((row, is_new))
}

pub(super) fn approve(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    name: &SeedName,
    approved: bool,
) -> Result<SeedRow, ServiceError> {
    let seed = seeds.get_mut(&registered_name(seeds, name)).ok_or(ServiceError::UnknownSeed)?;
    seed.approved = approved;
    let row = seed.clone();
    if approved {
        check_address(seeds, &row.addr)?;
    }
    check_count(seeds)?;
    check_rules(kind, seeds, &row.addr, || network_word(row.is_public).to_owned())?;
    Ok(row)
}

pub(super) fn delete(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    name: &SeedName,
) -> Result<SeedRow, ServiceError> {
    let gone = seeds.remove(&registered_name(seeds, name)).ok_or(ServiceError::UnknownSeed)?;
    check_rules(kind, seeds, &gone.addr, || "it is the last remaining seed".to_owned())?;
    Ok(gone)
}

pub(super) fn register(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    signed: SignedRegistration,
    ips: &[IpAddr],
    source: IpAddr,
    now: UnixMs,
) -> Result<(SeedRow, bool), ServiceError> {
    let Registration { seed: mut addr, declared, public_key, issued_unix_ms, .. } = signed.registration;
    addr.name = registered_name(seeds, &addr.name);
    let issued_ms = i64::try_from(issued_unix_ms).unwrap_or(i64::MAX);
    let before = seeds.get(&addr.name);
    let is_new = before.is_none();
    if let Some(known) = before {
        if known.public_key != Some(public_key) {
            return Err(ServiceError::SeedNameTaken(addr.name));
        }
        if known.issued_ms.is_some_and(|last_ms| last_ms >= issued_ms) {
            return Err(ServiceError::StaleRegistration);
        }
        if known.approved || known.origin != SeedOrigin::Own {
            // Either nothing has changed, or only the operator may change it.
            if !is_same_place(&known.addr, &addr) || known.declared != declared {
                return Err(ServiceError::SeedApproved(addr.name));
            }
            let row = SeedRow { issued_ms: Some(issued_ms), ..known.clone() };
            seeds.insert(addr.name, row.clone());
            return Ok((row, false));
        }
    }
    check_address(seeds, &addr)?;
    let facts = check_seed(&addr, declared, ips)?;
    let mut row = fresh(addr, before, now);
    if row.public_key != Some(public_key) {
        (row.status, row.reason, row.verified_ms) = (SeedStatus::Unverified, None, None);
    }
    row.origin = SeedOrigin::Own;
    row.public_key = Some(public_key);
    row.declared = declared;
    row.is_public = facts.public;
    row.registered_from = Some(source);
    row.issued_ms = Some(issued_ms);
    check_candidate(kind, seeds, &row, ips)?;
    seeds.insert(row.addr.name.clone(), row.clone());
    check_count(seeds)?;
    Ok((row, is_new))
}

/// The row of a seed after its verification.
pub(super) fn noted(
    kind: ClusterNetwork,
    seeds: &Seeds,
    seed: &SeedRow,
    checked: Checked,
    now: UnixMs,
) -> SeedRow {
    let mut row = seed.clone();
    (row.status, row.reason) = match checked {
        Checked::Proven { key, ips } => match check_found(kind, seeds, seed, &ips) {
            Ok(facts) => {
                row.is_public |= facts.public;
                row.public_key = Some(key);
                row.verified_ms = Some(now.0);
                (SeedStatus::Up, None)
            }
            Err(code) => (SeedStatus::Refused, Some(code)),
        },
        Checked::Arrived if seed.awaits_arrival() => (SeedStatus::Up, None),
        Checked::Arrived => (seed.status, seed.reason),
        // Behind a router without hairpinning, the server never reaches its own address.
        Checked::Failed { code: Code::SeedUnreachable, .. } if seed.is_presumed_own() => (seed.status, None),
        Checked::Failed { code, is_down: true } => (SeedStatus::Down, Some(code)),
        // A single lost packet does not change the status.
        Checked::Failed { code, is_down: false } => {
            (seed.status, Some(code).filter(|_| seed.status != SeedStatus::Up))
        }
        Checked::Refused(code) => (SeedStatus::Refused, Some(code)),
        Checked::NotAsked(code) => (SeedStatus::Unverified, Some(code)),
    };
    row
}

/// Checks the addresses that a host resolves to now.
fn check_found(
    kind: ClusterNetwork,
    seeds: &Seeds,
    seed: &SeedRow,
    ips: &[IpAddr],
) -> Result<SeedFacts, Code> {
    let facts = rules::seed_check(seed.declared, class(ips))?;
    let mut candidate = seeds.clone();
    let row = SeedRow { is_public: facts.public, approved: true, ..seed.clone() };
    candidate.insert(row.addr.name.clone(), row);
    effective(kind, candidate.values())?;
    Ok(facts)
}

/// Checks a seed's address against its declared network type.
fn check_seed(
    seed: &SeedAddr,
    declared: Option<NetworkType>,
    ips: &[IpAddr],
) -> Result<SeedFacts, ServiceError> {
    let refused =
        |code| ServiceError::SeedRefused { seed: Box::new(seed.clone()), code, reason: describe(ips) };
    if ips.iter().any(|ip| meetpoint_proto::addr::classify(*ip) == AddressClass::Special) {
        return Err(refused(Code::SeedAddressRefused));
    }
    rules::seed_check(declared, class(ips)).map_err(refused)
}

/// Checks the cluster's rules with this seed in the list, as if it were approved: otherwise it could never be.
fn check_candidate(
    kind: ClusterNetwork,
    seeds: &Seeds,
    row: &SeedRow,
    ips: &[IpAddr],
) -> Result<(), ServiceError> {
    let mut candidate = seeds.clone();
    candidate.insert(row.addr.name.clone(), SeedRow { approved: true, ..row.clone() });
    check_rules(kind, &candidate, &row.addr, || describe(ips))
}

/// Two approved seeds can't have the same address: they would be one server. An unapproved seed reserves no address.
pub(super) fn check_address(seeds: &Seeds, addr: &SeedAddr) -> Result<(), ServiceError> {
    let is_there =
        |seed: &&SeedRow| seed.approved && seed.addr.name != addr.name && is_same_place(&seed.addr, addr);
    match seeds.values().find(is_there) {
        Some(seed) => Err(ServiceError::SeedAddressTaken(seed.addr.name.clone())),
        None => Ok(()),
    }
}

pub(super) fn check_count(seeds: &Seeds) -> Result<(), ServiceError> {
    let approved = seeds.values().filter(|seed| seed.approved).count();
    if approved > MAX_SEEDS || seeds.len() - approved > MAX_PENDING {
        return Err(ServiceError::TooManySeeds);
    }
    Ok(())
}

const fn network_word(is_public: bool) -> &'static str {
    if is_public { "it is public" } else { "it is not public" }
}
