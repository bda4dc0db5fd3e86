//! Determines why two nodes have no direct path.
//!
//! A reason states what is known. If several causes fit the evidence, it lists all of them.

use std::net::IpAddr;

use super::{Attempt, Evidence, Outcome, Party, Prospect, prospect};
use crate::network::NetworkClass;

/// The usual remedy for nodes that cannot reach each other within a private network.
const LOCAL_REMEDY: &str = "check their firewalls, and if both run in containers or virtual machines, \
                            publish the UDP port of each";

/// Returns why the nodes do not connect directly, or would not.
#[must_use]
pub fn reason(evidence: &Evidence<'_>) -> Option<String> {
    let is_direct = evidence.path.is_some_and(|path| path.kind != "relayed")
        || matches!(evidence.attempts.first(), Some(Attempt { outcome: Outcome::Direct { .. }, .. }));
    if is_direct {
        return None;
    }

    let parties = &evidence.parties;
    let has_failed = evidence.failures() > 0;
    certain_obstacle(parties)
        .or_else(|| if has_failed { cause_of_failure(parties) } else { None })
        .or_else(|| nat_obstacle(parties, has_failed).map(str::to_owned))
}

/// Returns an obstacle that is known without an attempt to connect.
fn certain_obstacle(parties: &[Party<'_>; 2]) -> Option<String> {
    let [a, b] = parties;
    if parties.iter().any(|party| party.relay_only) {
        return Some("a node that uses only the relay never has a direct path".to_owned());
    }

    if let Some(party) = parties.iter().find(|party| party.lacks_udp()) {
        let port = party.silent_port.unwrap_or("the STUN port");
        return Some(format!(
            "a direct path requires UDP, but {} gets no response from {port}, so either the node's network \
             or a firewall in front of that port blocks it",
            party.name
        ));
    }

    if a.page || b.page {
        return Some(
            "a page can only connect directly using WebRTC, which requires UDP, a peer that supports \
             browsers, and NATs that need no port guessing"
                .to_owned(),
        );
    }

    let (family_a, family_b) = only_family(a).zip(only_family(b))?;
    (family_a != family_b).then(|| {
        format!(
            "{} was only observed over {family_a} and {} only over {family_b}, so they have no address \
             family in common",
            a.name, b.name
        )
    })
}

/// Returns the address family of a node that was observed in only one.
fn only_family(party: &Party<'_>) -> Option<&'static str> {
    match (party.ips.iter().any(IpAddr::is_ipv4), party.ips.iter().any(IpAddr::is_ipv6)) {
        (true, false) => Some("IPv4"),
        (false, true) => Some("IPv6"),
        _ => None,
    }
}

/// Returns a cause of a failed attempt that the types of the two NATs do not show.
fn cause_of_failure(parties: &[Party<'_>; 2]) -> Option<String> {
    let [a, b] = parties;

    if let Some(ip) = a.ips.iter().find(|ip| ip.is_ipv4() && b.ips.contains(ip)) {
        let lacks_hairpin =
            parties.iter().any(|party| party.behavior.is_some_and(|nat| nat.hairpin == Some(false)));
        let support = if lacks_hairpin { "does not" } else { "may not" };
        return Some(format!(
            "both are behind the same NAT at {ip}, which {support} support hairpinning, and their private \
             addresses did not work (if they are on one network, {LOCAL_REMEDY})"
        ));
    }

    let is_private = |party: &Party<'_>| {
        matches!(party.class, Some(NetworkClass::Private | NetworkClass::Loopback))
            && party.ips.is_empty()
            && party.behavior.is_none()
    };
    if parties.iter().all(is_private) {
        return Some(format!("they only have private addresses, and those did not work ({LOCAL_REMEDY})"));
    }

    let may_be_declared = |party: &&Party<'_>| {
        party.class == Some(NetworkClass::PublicReachable) && party.declared != Some(false)
    };
    if let Some(party) = parties.iter().find(may_be_declared) {
        let premise = if party.declared.is_some() { "is only declared" } else { "may only be declared" };
        return Some(format!(
            "{} {premise} PUBLIC, so check that its firewall allows inbound UDP",
            party.name
        ));
    }

    let party = parties.iter().find(|party| party.behavior.is_some_and(|nat| nat.misses_alternate_port()))?;
    let port = party.silent_port.unwrap_or("the alternate STUN port");
    Some(format!(
        "{} gets no response from {port}, so hole punching cannot adapt to its NAT (either the node's \
         network or a firewall in front of that port blocks it)",
        party.name
    ))
}

/// Returns what follows from the types of the two NATs.
fn nat_obstacle(parties: &[Party<'_>; 2], has_failed: bool) -> Option<&'static str> {
    let is_assumed = parties.iter().any(|party| party.behavior.is_some_and(|nat| nat.is_mapping_assumed()));

    match prospect(&parties[0], &parties[1]) {
        Prospect::Direct if has_failed && is_assumed => Some(
            "the likely cause is a firewall, packet loss, or a NAT that uses a different port for each \
             destination address, which a server with one address cannot detect",
        ),
        Prospect::Direct if has_failed => {
            Some("their NATs allow a direct path, so the likely cause is a firewall or packet loss")
        }
        Prospect::Direct | Prospect::NoUdp => None,
        Prospect::Guess => Some(
            "one NAT uses a different port for each destination and the other filters by address and port, \
             so hole punching has to guess the port",
        ),
        Prospect::GuessBoth => Some(
            "both NATs use a different but predictable port for each destination, so hole punching has to \
             guess ports on both sides",
        ),
        Prospect::TooFewPorts => Some(
            "both NATs use a different port for each destination, and one NAT would run out of ports before \
             a guess succeeds, so a relay is required",
        ),
        Prospect::Relay => Some(
            "both NATs use a different port for each destination and the ports cannot be predicted, so a \
             relay is required",
        ),
        Prospect::Unknown => has_failed.then_some("the NAT type of at least one node is unknown"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::{Filtering, NatBehavior};

    const FAILED: Attempt = Attempt { ago_ms: 10, outcome: Outcome::Failed };

    #[test]
    fn each_obstacle_is_named_once_it_is_known() {
        let [home, other, v6]: [[IpAddr; 1]; 3] =
            ["20.0.0.1", "20.0.0.2", "2a00::1"].map(|ip| [ip.parse().unwrap()]);
        let partial =
            NatBehavior { filtering: Some(Filtering::AddressAndPortDependent), ..NatBehavior::default() };
        let nat = NatBehavior { early_inbound: Some(false), hairpin: Some(false), ..partial };
        let local = Party { name: "ann", class: Some(NetworkClass::Private), ..Party::default() };
        let ann = Party { ips: &home, behavior: Some(nat), ..local };
        let bob = Party { name: "bob", ips: &other, ..ann };
        let reachable = Party { class: Some(NetworkClass::PublicReachable), ..bob };
        let blocked = Party { class: Some(NetworkClass::Unreachable), ..bob };

        // Each case lists the two nodes, whether a failure is needed, and a part of the reason.
        let cases = [
            (ann, Party { relay_only: true, ..blocked }, false, "uses only the relay"),
            (ann, Party { silent_port: Some("UDP port 1"), ..blocked }, false, "no response from UDP port 1"),
            (ann, Party { ips: &v6, ..bob }, false, "no address family in common"),
            (ann, Party { ips: &home, ..bob }, true, "same NAT at 20.0.0.1, which does not support"),
            (local, local, true, "publish the UDP port"),
            (ann, Party { declared: Some(true), ..reachable }, true, "bob is only declared PUBLIC"),
            (ann, reachable, true, "bob may only be declared PUBLIC"),
            (ann, Party { declared: Some(false), ..reachable }, true, "firewall, packet loss"),
            (ann, Party { behavior: Some(partial), ..bob }, true, "no response from the alternate STUN port"),
        ];
        for (a, b, needs_failure, expected) in cases {
            for parties in [[a, b], [b, a]] {
                let after_failure =
                    reason(&Evidence { parties, attempts: &[FAILED], path: None, is_path_lost: false })
                        .unwrap();
                assert!(after_failure.contains(expected), "{expected}: {after_failure}");

                let before = reason(&Evidence { parties, attempts: &[], path: None, is_path_lost: false });
                assert_eq!(before, (!needs_failure).then_some(after_failure));
            }
        }
    }
}
