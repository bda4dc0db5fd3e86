//! Fuzzes the inputs of a node besides its own protocols: LAN announcements, server lists, router responses, and packets of
//! flows. Also the explanation of a pair's connectivity, which is built from both sides' claims.

use std::net::{IpAddr, SocketAddr};

use meetpoint::fuzzing::{self, Packets};
use meetpoint::sources::FoundSeed;
use meetpoint::{PortMapping, ServerUrl};
use meetpoint_proto::addr::{AddressClass, classify};
use meetpoint_proto::explain::{Attempt, CurrentPath, Evidence, Outcome, Party, prospect, sentence};
use meetpoint_proto::seed::Host;
use meetpoint_proto::{NatBehavior, NetworkClass, SeedAddr};

use crate::input::Input;

/// The most servers taken from one list.
const MAX_LISTED: usize = 256;
/// The most addresses of one mDNS service.
const MAX_ADDRESSES: usize = 4;
/// Longer than any explanation of two names of the longest kind.
const MAX_SENTENCE_LEN: usize = 1_000;
/// The space in a datagram, so small that even short packets are split into several parts.
const MAX_PART_LEN: usize = 40;
/// The most packets in one run.
const MAX_PACKETS: usize = 12;

fn ip(input: &mut Input<'_>) -> IpAddr {
    match input.byte() % 4 {
        0 => input.array::<4>().into(),
        1 => input.array::<16>().into(),
        2 => [10, 0, 0, input.byte()].into(),
        _ => [127, 0, 0, 1].into(),
    }
}

fn is_local(ip: IpAddr) -> bool {
    matches!(classify(ip), AddressClass::Private | AddressClass::Loopback)
}

/// Checks that a seed found on a LAN has an address there, and no fingerprint: nobody on a LAN can vouch for a key.
fn is_hint(seed: &FoundSeed) -> IpAddr {
    let address: SeedAddr = seed.address.parse().expect("a seed");
    assert!(address.port != 0 && seed.fingerprint.is_none() && seed.tls_name.is_none() && seed.priority > 0);
    match address.host {
        Host::Ip(ip) => ip,
        Host::Dns(name) => panic!("{name} would have to be looked up"),
    }
}

/// Reads the bytes as an announcement to a multicast group, or as an mDNS service. It must not lead off the LAN nor bring a
/// fingerprint.
pub fn lan(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    if input.byte().is_multiple_of(2) {
        let source = ip(&mut input);
        if let Some(seed) = fuzzing::announcement(input.rest(), source) {
            let found = is_hint(&seed);
            assert!(found == source.to_canonical() || is_local(found), "{seed:?} of {source}");
        }
        return;
    }
    let ips: Vec<IpAddr> = (0..input.below(8)).map(|_| ip(&mut input)).collect();
    let (port, name_len, is_named) = (input.u16(), input.below(80), input.byte().is_multiple_of(2));
    let name = String::from_utf8_lossy(input.take(name_len)).into_owned();
    let full_name = String::from_utf8_lossy(input.rest());
    let found = fuzzing::service(&full_name, is_named.then_some(&*name), &ips, port);
    assert!(found.len() <= MAX_ADDRESSES);
    for seed in found {
        let found = is_hint(&seed);
        assert!(is_local(found) && ips.iter().any(|ip| ip.to_canonical() == found), "{seed:?}");
    }
}

/// Parses the bytes as an HTTP response, and its body (or else the bytes) as a list of servers. Each accepted entry must be a
/// server's address, and round-trip.
pub fn seed_list(bytes: &[u8]) {
    let answer = fuzzing::http_answer(bytes);
    if let Some((status, body)) = &answer {
        // A byte that is not UTF-8 becomes a character of three.
        assert!(*status < 1_000 && body.len() < 3 * bytes.len());
    }
    let text = match &answer {
        Some((_, body)) => body,
        None => match str::from_utf8(bytes) {
            Ok(text) => text,
            Err(_) => return,
        },
    };
    let Some(seeds) = fuzzing::seed_list(text) else { return };
    assert!(seeds.len() <= MAX_LISTED && seeds.len() <= text.len());
    let mut lines = String::new();
    for seed in &seeds {
        let is_url = seed.address.parse::<ServerUrl>().is_ok();
        assert!(is_url || seed.address.parse::<SeedAddr>().is_ok(), "{seed:?}");
        assert!(seed.tls_name.is_none(), "a list says nothing of names in certificates");
        lines += &seed.address;
        if let Some(fingerprint) = &seed.fingerprint {
            lines += &format!(" {fingerprint}");
        }
        lines += &format!(" {}\n", seed.priority);
    }
    assert_eq!(fuzzing::seed_list(&lines), Some(seeds), "{lines}");
}

/// Reads the bytes as a router's response by UPnP, PCP or NAT-PMP. It must not lead to another address than the router's, nor put
/// a line break into a request.
pub fn router(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let what = input.byte();
    let is_request_line =
        |path: &str| path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic());
    if what.is_multiple_of(4) {
        let mut found = PortMapping::default();
        fuzzing::router_answer(&mut found, input.rest());
        let spoken = [found.pcp, found.nat_pmp, found.upnp].into_iter().filter(|is_spoken| *is_spoken);
        assert!(spoken.count() <= 1 && !found.upnp, "one answer is of one protocol");
        assert!(found.nat_pmp || found.external.is_none(), "PCP says nothing of an address");
        let before = found;
        fuzzing::router_answer(&mut found, input.rest());
        assert_eq!(found, before, "said twice");
        return;
    }
    let from = SocketAddr::from(([10, 0, 0, 1], input.u16()));
    let Ok(text) = str::from_utf8(input.rest()) else { return };
    match what % 4 {
        1 => {
            if let Some((_, path)) = fuzzing::upnp_location(text) {
                assert!(is_request_line(&path), "{path}");
            }
        }
        2 => {
            if let Some((name, at, path)) = fuzzing::upnp_service(text, from) {
                assert_eq!(at.ip(), from.ip(), "a router speaks for itself alone");
                assert!(is_request_line(&path), "{path}");
                assert!(
                    !name.contains(['"', '<', '>', '&', '\r', '\n']),
                    "{name} goes into a header and into XML"
                );
            }
        }
        _ => drop(fuzzing::upnp_external(text)),
    }
}

/// Sends packets in parts, some of which get lost, repeated or late; and reads the bytes as parts. No packet is assembled from
/// two, and no message of the application is taken for a flow's.
pub fn flow(bytes: &[u8]) {
    let (number, rest) = fuzzing::datagram(bytes.to_vec().into());
    assert!(number != Some(0) && rest.len() <= bytes.len());
    let sent = fuzzing::plain(bytes.to_vec().into());
    assert_eq!(fuzzing::datagram(sent), (None, bytes.to_vec().into()), "an application may say anything");

    let mut input = Input::new(bytes);
    let first = input.u32();
    let (mut packets, mut under_way) = (Vec::new(), Vec::new());
    for at in 0..input.below(MAX_PACKETS) {
        let len = usize::from(input.byte()) * 2;
        let packet = vec![at.to_le_bytes()[0]; len];
        let number = first.wrapping_add(u32::try_from(at).expect("a few"));
        let parts = Packets::parts(7, number, &packet, MAX_PART_LEN).expect("room enough");
        under_way.extend(parts.into_iter().map(|part| (at, part)));
        packets.push(packet);
    }
    let (mut receiver, mut garbage) = (Packets::default(), Packets::default());
    while !under_way.is_empty() && !input.is_empty() {
        let at = input.below(under_way.len());
        let what = input.byte() % 4;
        let (of, part) = if what == 0 { under_way[at].clone() } else { under_way.remove(at) };
        if what == 1 {
            continue;
        }
        assert!(part.len() <= MAX_PART_LEN);
        let (flow, part) = fuzzing::datagram(part);
        assert_eq!(flow, Some(7));
        if let Some(packet) = receiver.take(part) {
            assert_eq!(packet, packets[of], "made of another packet's parts");
        }
    }
    while !input.is_empty() {
        let len = usize::from(input.byte());
        if let Some(packet) = garbage.take(input.take(len).to_vec().into()) {
            assert!(packet.len() <= meetpoint::webrtc::MAX_PACKET_LEN);
        }
    }
}

/// Reads two lines as what two nodes claim of their NATs, and explains how they meet: the same on both nodes, in a text of
/// limited length without control characters.
pub fn report(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let classes = [(); 2].map(|()| {
        let known = [
            NetworkClass::Loopback,
            NetworkClass::Private,
            NetworkClass::Unreachable,
            NetworkClass::PublicReachable,
        ];
        let picked = input.pick(&known);
        input.byte().is_multiple_of(2).then_some(picked)
    });
    let presence = input.byte();
    let attempts: Vec<Attempt> = (0..input.below(4)).map(|_| attempt(&mut input)).collect();
    let path = (input.byte() % 2 == 1).then(|| CurrentPath {
        kind: "direct",
        rtt_ms: input.u64(),
        detour: Some(("carol", input.u64())).filter(|(_, ms)| ms % 2 == 1),
    });
    let mut lines = input.rest().split(|byte| *byte == b'\n');
    let behaviors = [(); 2].map(|()| {
        let behavior: Option<NatBehavior> = lines.next().and_then(|line| serde_json::from_slice(line).ok());
        if let Some(behavior) = behavior {
            let again = serde_json::to_string(&behavior).expect("JSON");
            assert_eq!(serde_json::from_str(&again).ok(), Some(behavior), "{again}");
        }
        behavior
    });
    let party = |at: usize, name| Party {
        name,
        present: presence >> at & 1 == 0,
        class: classes[at],
        behavior: behaviors[at],
        ..Party::default()
    };
    let parties = [party(0, "alice"), party(1, "bob")];
    assert_eq!(prospect(&parties[0], &parties[1]), prospect(&parties[1], &parties[0]), "{parties:?}");
    let text = sentence(&Evidence { parties, attempts: &attempts, path, is_path_lost: false });
    assert!(text.starts_with("alice ") && text.contains("; bob "), "{text}");
    assert!(text.len() <= MAX_SENTENCE_LEN && !text.contains(char::is_control), "{text}");
}

fn attempt(input: &mut Input<'_>) -> Attempt {
    let outcome = match input.byte() % 4 {
        0 => Outcome::Pending,
        1 => Outcome::Direct { elapsed_ms: input.u32() },
        2 => Outcome::Relayed,
        _ => Outcome::Failed,
    };
    Attempt { ago_ms: input.u64(), outcome }
}
