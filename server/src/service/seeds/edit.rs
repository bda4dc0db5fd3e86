//! Adds, updates and removes a cluster's seeds (the addresses that nodes connect to), and validates
//! the result.
//!
//! Each edit is a synchronous function that modifies an in-memory map of the cluster's seeds.
//! [`apply`] runs an edit inside a transaction and saves the changes. A dry run calls the same
//! function on a copy of the map. An edit is rejected if it would leave the approved seeds
//! incompatible with the cluster's network type, for example by adding a public seed to a private
//! cluster.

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

/// The maximum number of seeds per cluster that may be awaiting approval.
///
/// Pending seeds have their own limit so that someone with a join token cannot use up the slots for
/// approved seeds.
pub(super) const MAX_PENDING: usize = 32;

/// A cluster's seeds, keyed by name.
pub(in crate::service) type Seeds = BTreeMap<SeedName, SeedRow>;

/// The result of an edit.
pub(in crate::service) struct Edited<T> {
    /// The value that the edit returned.
    pub(in crate::service) value: T,
    /// The cluster's effective network type after the edit.
    pub(in crate::service) effective: EffectiveNetwork,
    before: Seeds,
    after: Seeds,
}

impl<T> Edited<T> {
    /// Returns whether the edit has enabled the relay for the cluster's nodes.
    pub(super) fn has_enabled_relay(&self) -> bool {
        let is_enabled = |seeds: &Seeds| seeds.values().any(SeedRow::enables_relay);
        !is_enabled(&self.before) && is_enabled(&self.after)
    }

    /// Returns the updated seed, or its previous state if the edit deleted it.
    pub(super) fn seed(&self, name: &SeedName) -> Option<&SeedRow> {
        [&self.after, &self.before].into_iter().find_map(|seeds| seeds.get(&registered_name(seeds, name)))
    }
}

/// Returns `name` with the same casing as the stored seed, or unchanged if there is no such seed.
///
/// Names are compared case-insensitively, but an exact match is preferred.
pub(in crate::service) fn registered_name(seeds: &Seeds, name: &SeedName) -> SeedName {
    let candidates = seeds.keys().filter(|known| is_same_name(known.as_str(), name.as_str()));
    candidates.max_by_key(|known| *known == name).unwrap_or(name).clone()
}

/// Loads a cluster's seeds, runs `edit` on them, and saves any changes.
///
/// Nothing is written if the edit fails or if its result violates the cluster's rules.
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
            seeds::record_deleted(tx, cluster, name, now.0).await?;
        }
    }

    for (_, row) in after.iter().filter(|(name, row)| before.get(*name) != Some(*row)) {
        seeds::put(tx, cluster, row).await?;
    }

    Ok(Edited { value, effective, before, after })
}

/// Computes a cluster's effective network type from its configured type and its approved seeds.
pub(in crate::service) fn effective<'a>(
    kind: ClusterNetwork,
    seeds: impl IntoIterator<Item = &'a SeedRow>,
) -> Result<EffectiveNetwork, Code> {
    let approved = seeds.into_iter().filter(|seed| seed.approved);
    let facts: Vec<SeedFacts> = approved.map(|seed| SeedFacts { public: seed.is_public }).collect();
    rules::effective(kind, &facts)
}

/// Checks that `seeds` is compatible with the cluster's network type. If not, the error names
/// `seed` as the cause.
fn check_rules(
    kind: ClusterNetwork,
    seeds: &Seeds,
    seed: &SeedAddr,
    reason: impl FnOnce() -> String,
) -> Result<(), ServiceError> {
    match effective(kind, seeds.values()) {
        Ok(_) => Ok(()),
        Err(code) => Err(ServiceError::SeedRefused { seed: Box::new(seed.clone()), code, reason: reason() }),
    }
}

/// Returns the row to start from when adding or replacing the seed at `addr`. `existing` is the
/// stored row with the same name, if any.
///
/// If the host and port are unchanged, the existing row is reused. Otherwise, the seed starts out
/// unapproved and unverified, and only the fields that do not depend on its address are kept.
pub(in crate::service) fn base_row(addr: SeedAddr, existing: Option<&SeedRow>, now: UnixMs) -> SeedRow {
    if let Some(existing) = existing
        && is_same_endpoint(&existing.addr, &addr)
    {
        return SeedRow { addr, ..existing.clone() };
    }

    SeedRow {
        addr,
        is_public: false,
        created_ms: existing.map_or(now.0, |existing| existing.created_ms),
        origin: existing.map_or(SeedOrigin::Operator, |existing| existing.origin),
        approved: false,
        declared: None,
        public_key: None,
        status: SeedStatus::Unverified,
        reason: None,
        verified_ms: None,
        registered_from: None,
        issued_ms: existing.and_then(|existing| existing.issued_ms),
        placement: existing.map(|existing| existing.placement.clone()).unwrap_or_default(),
        is_draining: existing.is_some_and(|existing| existing.is_draining),
        relay: existing.is_some_and(|existing| existing.relay),
    }
}

/// Merges an update into a seed's region and capacity. A field that is `None` keeps its current
/// value, and an empty region or a capacity of 0 clears the field.
pub(super) fn merge_placement(current: Placement, update: Placement) -> Placement {
    Placement {
        region: update.region.or(current.region).filter(|region| !region.is_empty()),
        capacity: update.capacity.or(current.capacity).filter(|capacity| *capacity > 0),
    }
}

/// Returns whether two seed addresses have the same host and port, regardless of their names.
pub(super) fn is_same_endpoint(a: &SeedAddr, b: &SeedAddr) -> bool {
    a.host == b.host && a.port == b.port
}

/// Discards the result of any earlier verification. This is required when a seed's key changes.
fn reset_verification(row: &mut SeedRow) {
    row.status = SeedStatus::Unverified;
    row.reason = None;
    row.verified_ms = None;
}

/// Adds or replaces a seed. `ips` contains the resolved addresses of its host. Returns the seed and
/// whether it was newly added.
pub(super) fn put(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    new: NewSeed,
    ips: &[IpAddr],
    now: UnixMs,
) -> Result<(SeedRow, bool), ServiceError> {
    let NewSeed { mut addr, declared, public_key, approved, placement, relay } = new;
    addr.name = registered_name(seeds, &addr.name);
    check_address(seeds, &addr)?;
    let facts = check_address_class(&addr, declared, ips)?;

    let existing = seeds.get(&addr.name);
    let is_new = existing.is_none();
    let mut row = base_row(addr, existing, now);
    if public_key.is_some() && public_key != row.public_key {
        row.public_key = public_key;
        reset_verification(&mut row);
    }
    row.declared = declared;
    row.is_public = facts.public;
    row.approved = approved;
    row.placement = merge_placement(row.placement, placement);
    row.relay = relay.unwrap_or(row.relay);
    if row.origin == SeedOrigin::Flag && existing != Some(&row) {
        // The operator's change must outlast the setting that created the seed.
        row.origin = SeedOrigin::Operator;
    }

    check_candidate(kind, seeds, &row, ips)?;
    seeds.insert(row.addr.name.clone(), row.clone());
    check_count(seeds)?;

    Ok((row, is_new))
}

/// Approves a seed, or withdraws its approval.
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
    check_rules(kind, seeds, &row.addr, || describe_visibility(row.is_public).to_owned())?;

    Ok(row)
}

/// Removes a seed and returns the removed row.
pub(super) fn delete(
    kind: ClusterNetwork,
    seeds: &mut Seeds,
    name: &SeedName,
) -> Result<SeedRow, ServiceError> {
    let removed = seeds.remove(&registered_name(seeds, name)).ok_or(ServiceError::UnknownSeed)?;
    check_rules(kind, seeds, &removed.addr, || "it is the last remaining seed".to_owned())?;
    Ok(removed)
}

/// Applies a self-registration request from another server. Returns the seed and whether it is new.
///
/// The caller must have verified the signatures.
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

    let existing = seeds.get(&addr.name);
    let is_new = existing.is_none();
    if let Some(current) = existing {
        if current.public_key != Some(public_key) {
            return Err(ServiceError::SeedNameTaken(addr.name));
        }

        // Timestamps must increase, so that an old registration cannot be replayed.
        if current.issued_ms.is_some_and(|last_ms| last_ms >= issued_ms) {
            return Err(ServiceError::StaleRegistration);
        }

        if current.approved || current.origin != SeedOrigin::Own {
            // Only an operator may modify this seed. The registering server may resend its
            // registration but cannot change it.
            if !is_same_endpoint(&current.addr, &addr) || current.declared != declared {
                return Err(ServiceError::SeedApproved(addr.name));
            }

            let row = SeedRow { issued_ms: Some(issued_ms), ..current.clone() };
            seeds.insert(addr.name, row.clone());
            return Ok((row, false));
        }
    }

    check_address(seeds, &addr)?;
    let facts = check_address_class(&addr, declared, ips)?;

    let mut row = base_row(addr, existing, now);
    if row.public_key != Some(public_key) {
        reset_verification(&mut row);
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

/// Returns a copy of `seed` with the verification result applied.
pub(super) fn with_verification_result(
    kind: ClusterNetwork,
    seeds: &Seeds,
    seed: &SeedRow,
    checked: Checked,
    now: UnixMs,
) -> SeedRow {
    let mut row = seed.clone();

    (row.status, row.reason) = match checked {
        Checked::Proven { key, ips } => match check_resolved_ips(kind, seeds, seed, &ips) {
            Ok(facts) => {
                row.is_public |= facts.public;
                row.public_key = Some(key);
                row.verified_ms = Some(now.0);
                (SeedStatus::Up, None)
            }
            Err(code) => (SeedStatus::Refused, Some(code)),
        },
        Checked::Arrived if seed.needs_inbound_confirmation() => (SeedStatus::Up, None),
        Checked::Arrived => (seed.status, seed.reason),
        // This seed is assumed to point to this server. The failure is expected, because a server
        // cannot reach its own public address if its router does not support hairpinning.
        Checked::Failed { code: Code::SeedUnreachable, .. } if seed.is_assumed_local() => (seed.status, None),
        Checked::Failed { code, is_down: true } => (SeedStatus::Down, Some(code)),
        // An isolated failure may be due to packet loss, so it does not change the status.
        Checked::Failed { is_down: false, .. } if seed.status == SeedStatus::Up => (SeedStatus::Up, None),
        Checked::Failed { code, is_down: false } => (seed.status, Some(code)),
        Checked::Refused(code) => (SeedStatus::Refused, Some(code)),
        Checked::NotAsked(code) => (SeedStatus::Unverified, Some(code)),
    };

    row
}

/// Checks that the addresses a seed now resolves to are compatible with both the seed's declared
/// network type and the cluster's network type.
fn check_resolved_ips(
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

/// Checks that a seed has no special-purpose addresses, and that its addresses match its declared
/// network type.
fn check_address_class(
    seed: &SeedAddr,
    declared: Option<NetworkType>,
    ips: &[IpAddr],
) -> Result<SeedFacts, ServiceError> {
    let rejection =
        |code| ServiceError::SeedRefused { seed: Box::new(seed.clone()), code, reason: describe(ips) };

    if ips.iter().any(|ip| meetpoint_proto::addr::classify(*ip) == AddressClass::Special) {
        return Err(rejection(Code::SeedAddressRefused));
    }

    rules::seed_check(declared, class(ips)).map_err(rejection)
}

/// Checks that `row` would be compatible with the cluster's network type once approved.
///
/// This way, a seed that could never be approved is rejected up front.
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

/// Rejects `addr` if another approved seed has the same host and port, since the two seeds would
/// point to the same server. Unapproved seeds do not reserve an address.
pub(super) fn check_address(seeds: &Seeds, addr: &SeedAddr) -> Result<(), ServiceError> {
    let conflict = seeds
        .values()
        .find(|seed| seed.approved && seed.addr.name != addr.name && is_same_endpoint(&seed.addr, addr));

    match conflict {
        Some(seed) => Err(ServiceError::SeedAddressTaken(seed.addr.name.clone())),
        None => Ok(()),
    }
}

/// Enforces the limits on the number of approved and pending seeds.
pub(super) fn check_count(seeds: &Seeds) -> Result<(), ServiceError> {
    let approved = seeds.values().filter(|seed| seed.approved).count();
    let pending = seeds.len() - approved;
    if approved > MAX_SEEDS || pending > MAX_PENDING {
        return Err(ServiceError::TooManySeeds);
    }

    Ok(())
}

const fn describe_visibility(is_public: bool) -> &'static str {
    if is_public { "it is public" } else { "it is not public" }
}
