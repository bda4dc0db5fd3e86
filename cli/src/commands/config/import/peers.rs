//! Translates coturn's rules for peer addresses.
//!
//! In coturn, `allowed-peer-ip` overrides `denied-peer-ip`. Our deny list takes precedence instead,
//! so the allowed addresses are subtracted from the denied ranges.

use std::collections::BTreeSet;
use std::net::IpAddr;

use meetpoint_proto::addr::canonical;

use super::network::NatMapping;
use super::ranges::{IpRange, subtract};
use super::state::{Import, Section, validate};
use super::syntax::Line;

const EVERYTHING: &[&str] = &["0.0.0.0/0", "::/0"];
const LOOPBACK: &[&str] = &["127.0.0.0/8", "::1"];
/// A broad `allowed-peer-ip` must not open unspecified, link-local or multicast addresses.
const NEVER_ALLOWED: &[&str] = &["0.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "::", "fe80::/10", "ff00::/8"];
/// The length of the IPv6 prefixes that are followed by an IPv4 address.
const EMBEDDING_PREFIX_BITS: u32 = 96;

/// Fails if a list is too long, because omitting part of it would change who can be reached.
pub(super) fn translate(import: &mut Import, mapping: Option<NatMapping>) -> Result<(), String> {
    let allows_loopback = import.take_switch("allow-loopback-peers").is_some();
    let mut allowed = allowed_ranges(import, allows_loopback);
    let mut denied = subtract(denied_ranges(import), &allowed);

    // coturn exempts the private address from the deny list and treats the public one as its alias.
    if let Some(NatMapping { public, private }) = mapping {
        let own: Vec<IpRange> = public.into_iter().chain([private]).map(IpRange::from).collect();
        denied = subtract(denied, &own);
        if allowed.iter().any(|range| range.contains(private)) {
            allowed.extend(public.map(IpRange::from));
        }
    }
    if allows_loopback {
        allowed.extend(ranges(LOOPBACK));
    }

    for (key, ranges) in [("relay-allow-peer", allowed), ("relay-deny-peer", denied)] {
        let blocks = cidr_blocks(&ranges);
        validate(key, &blocks).map_err(|reason| {
            format!("{reason}; use fewer allowed-peer-ip and denied-peer-ip lines, or align them to subnets")
        })?;
        import.set_list(key, blocks);
    }

    import.note(
        "Unlike coturn, the relay blocks private networks and other services on this host by \
         default. If a media server such as Jitsi Videobridge, Janus or LiveKit runs there, its \
         address must be in relay-allow-peer.",
    );
    Ok(())
}

fn allowed_ranges(import: &mut Import, allows_loopback: bool) -> Vec<IpRange> {
    let mut blocked = ranges(NEVER_ALLOWED);
    if !allows_loopback {
        blocked.extend(ranges(LOOPBACK));
    }

    let mut allowed = Vec::new();
    for line in import.take_all("allowed-peer-ip") {
        let Some(range) = parse_range(import, &line) else { continue };
        if blocked.iter().any(|blocked| blocked.overlaps(range)) {
            let reason = "unspecified, link-local and multicast addresses stay blocked, and loopback \
                          addresses require allow-loopback-peers";
            import.remark(Section::Check, &line, reason);
        }
        allowed.push(range);
    }
    subtract(allowed, &blocked)
}

fn denied_ranges(import: &mut Import) -> Vec<IpRange> {
    let mut denied = Vec::new();
    for line in import.take_all("denied-peer-ip") {
        if line.value.split('-').all(|ip| ip.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())) {
            import.remark(Section::Check, &line, "as in coturn, this wildcard matches every address");
            denied.extend(ranges(EVERYTHING));
        } else {
            denied.extend(parse_range(import, &line));
        }
    }
    denied
}

fn parse_range(import: &mut Import, line: &Line) -> Option<IpRange> {
    let range = import.parse(line, "an IP address or an ascending range FIRST-LAST")?;
    if cidr_blocks(&[range]).is_empty() {
        import.remark(
            Section::NotNeeded,
            line,
            "the IPv4 rules also apply to IPv4 addresses in IPv6 notation",
        );
        return None;
    }

    if line.value.contains(['/', ' ', '\t']) {
        let reason = "coturn ignores ranges with spaces or in CIDR notation, but this rule now takes effect";
        import.remark(Section::Check, line, reason);
    }
    Some(range)
}

/// Omits IPv4 blocks in IPv6 notation, because the relay normalizes peers before it checks them.
fn cidr_blocks(ranges: &[IpRange]) -> Vec<String> {
    let mut blocks: BTreeSet<_> = ranges.iter().flat_map(|range| range.blocks()).collect();
    blocks.retain(|&(ip, prefix)| prefix < EMBEDDING_PREFIX_BITS || canonical(ip) == ip);
    blocks.iter().map(|(ip, prefix)| format!("{ip}/{prefix}")).collect()
}

fn ranges(texts: &[&str]) -> Vec<IpRange> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}
