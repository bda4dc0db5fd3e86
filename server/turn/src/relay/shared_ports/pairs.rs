//! Routes packets between two tenants.
//!
//! A tenant addresses another by a shared port, which many tenants may have. The first packet
//! determines which one is meant, and the two then remain partners:
//!
//! * ICE agents are paired if their checks show that they are the two sides of one call.
//! * Other clients are paired if they have requested each other's addresses, and neither address
//!   could refer to anyone else. The requests alone are not enough, because they could come from
//!   two different calls that are being set up at the same time.

use super::RouteError;
use super::ice::{PacketKind, Session};
use super::tenants::{Link, Tenants};
use crate::relay::Quota;
use crate::relay::slab::Key;

/// The number of tenants that are examined for one packet. This limits how long the lock is held.
const MAX_CANDIDATES: usize = 64;

const AMBIGUOUS: RouteError = RouteError::Limit(Quota::AmbiguousPeer);

/// Records that a tenant has requested a permission or a channel for a shared port.
///
/// The first request always succeeds, because the client may turn out to use ICE.
pub(super) fn request(tenants: &mut Tenants, key: Key, port: u16) -> Result<(), RouteError> {
    match link(tenants, key, port) {
        Some(Link::Ambiguous)
            if !tenants.uses_ice(key) && only_partner(tenants, key, port) == Err(AMBIGUOUS) =>
        {
            return Err(AMBIGUOUS);
        }
        Some(_) => {}
        None => set_link(tenants, key, port, Link::Requested),
    }
    Ok(())
}

/// Returns the tenant of `port` that a packet from the tenant `key` is meant for.
pub(super) fn partner(
    tenants: &mut Tenants,
    key: Key,
    port: u16,
    kind: PacketKind,
) -> Result<Key, RouteError> {
    let found = match (link(tenants, key, port), kind) {
        (Some(Link::Partner(partner)), PacketKind::Check(session)) if tenants.get(partner).is_some() => {
            let is_same_call = tenants.has_session(partner, session.opposite());
            return if is_same_call { Ok(partner) } else { Err(RouteError::NoRoute) };
        }
        (_, PacketKind::Check(session)) => other_side(tenants, key, port, session).ok_or(RouteError::NoRoute),
        // If the partner has left, its packets are dropped instead of going to its successor.
        (Some(Link::Partner(partner)), _) => return Ok(partner),
        _ if tenants.uses_ice(key) => return Err(RouteError::NoRoute),
        _ => {
            set_link(tenants, key, port, Link::Requested);
            only_partner(tenants, key, port)
        }
    };

    if found == Err(AMBIGUOUS) {
        set_link(tenants, key, port, Link::Ambiguous);
    }
    let partner = found?;

    let own_port = tenants.get(key).ok_or(RouteError::NoRoute)?.port;
    set_link(tenants, key, port, Link::Partner(partner));
    set_link(tenants, partner, own_port, Link::Partner(key));
    Ok(partner)
}

/// Finds the other side of an ICE session among the tenants of `port`.
fn other_side(tenants: &Tenants, key: Key, port: u16, session: Session) -> Option<Key> {
    let own = tenants.get(key)?;
    let mut candidates = tenants.find(own.family(), port, Some(session.opposite())).take(MAX_CANDIDATES);
    candidates.find(|other| *other != key && !has_partner(tenants, *other, own.port))
}

/// Finds the partner of a tenant that does not use ICE.
fn only_partner(tenants: &Tenants, key: Key, port: u16) -> Result<Key, RouteError> {
    let own_port = tenants.get(key).ok_or(RouteError::NoRoute)?.port;
    let partner = only_candidate(tenants, key, port)?;

    let is_mutual = only_candidate(tenants, partner, own_port)? == key
        && matches!(link(tenants, partner, own_port), Some(Link::Requested | Link::Ambiguous));
    if is_mutual { Ok(partner) } else { Err(RouteError::NoRoute) }
}

/// Returns the only tenant that `key` can mean by `port`.
fn only_candidate(tenants: &Tenants, key: Key, port: u16) -> Result<Key, RouteError> {
    let own = tenants.get(key).ok_or(RouteError::NoRoute)?;
    let without_ice = || tenants.find(own.family(), port, None);
    if without_ice().nth(MAX_CANDIDATES).is_some() {
        return Err(AMBIGUOUS);
    }

    let mut candidates =
        without_ice().filter(|other| *other != key && !has_partner(tenants, *other, own.port));
    match (candidates.next(), candidates.next()) {
        (Some(only), None) => Ok(only),
        (Some(_), Some(_)) => Err(AMBIGUOUS),
        // Monitoring tools send packets to their own relayed address.
        (None, _) if port == own.port => Ok(key),
        (None, _) => Err(RouteError::NoRoute),
    }
}

fn has_partner(tenants: &Tenants, key: Key, port: u16) -> bool {
    matches!(link(tenants, key, port), Some(Link::Partner(partner)) if tenants.get(partner).is_some())
}

fn link(tenants: &Tenants, key: Key, port: u16) -> Option<Link> {
    tenants.get(key)?.links.get(&port).copied()
}

fn set_link(tenants: &mut Tenants, key: Key, port: u16, link: Link) {
    if let Some(tenant) = tenants.get_mut(key) {
        tenant.links.insert(port, link);
    }
}
