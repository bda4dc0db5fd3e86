//! Formats the results of `meetpoint netcheck` as JSON or text.
//!
//! This module does not perform any I/O.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use meetpoint::PortMapping;
use meetpoint_proto::explain::{Party, Prospect, mapping_and_filtering, nat, prospect};
use meetpoint_proto::rules::{self, Admission, NodeFacts, StunOutcome};
use meetpoint_proto::{
    ClusterNetwork, Code, EffectiveNetwork, Filtering, Mapping, NatBehavior, NetworkClass, addr,
};
use serde_json::{Value, json};

/// The round trip, or the error.
pub(super) type Reached = Result<Duration, String>;

/// The findings about one server.
#[derive(Debug)]
pub(super) struct ServerFindings {
    pub(super) url: String,
    /// The proxy that the environment names for it.
    pub(super) proxy: Option<String>,
    /// The TCP connection to its control address.
    pub(super) control: Reached,
    /// The server's status, over TLS if the URL is https.
    pub(super) status: Result<Value, String>,
    /// STUN over UDP, by IPv4 and IPv6; `None` if the server has no such address.
    pub(super) udp: [Option<Reached>; 2],
    /// STUN over TCP; `None` if the server's status says that it is switched off.
    pub(super) tcp: Option<Reached>,
    /// STUN over TLS, likewise.
    pub(super) tls: Option<Reached>,
    /// Sentences about what is in the way.
    pub(super) obstacles: Vec<String>,
}

/// All findings.
#[derive(Debug)]
pub(super) struct Findings {
    pub(super) servers: Vec<ServerFindings>,
    /// The address from which this machine sends to the first server that answered.
    pub(super) local: Option<IpAddr>,
    /// The mapped address that this server saw over UDP.
    pub(super) mapped: Option<SocketAddr>,
    pub(super) behavior: Option<NatBehavior>,
    /// This machine has a route to the IPv6 internet.
    pub(super) has_ipv6: bool,
    /// The port mapping protocols of the router; `None` if they could not be tested.
    pub(super) ports: Option<PortMapping>,
    /// The cluster whose rules determine the class.
    pub(super) cluster: String,
}

/// The NATs of possible peers, from the easiest to the hardest.
const PEERS: [(Mapping, Filtering); 5] = [
    (Mapping::None, Filtering::EndpointIndependent),
    (Mapping::EndpointIndependent, Filtering::EndpointIndependent),
    (Mapping::EndpointIndependent, Filtering::AddressDependent),
    (Mapping::EndpointIndependent, Filtering::AddressAndPortDependent),
    (Mapping::AddressAndPortDependent, Filtering::AddressAndPortDependent),
];

impl Findings {
    /// Whether a server that names its UDP port fails to answer there. `None` if that is not known.
    fn udp_blocked(&self) -> Option<bool> {
        let mut asked = self.servers.iter().flat_map(|server| server.udp.iter().flatten());
        if asked.any(Result::is_ok) {
            return Some(false);
        }
        let is_silent =
            |server: &ServerFindings| server.status.is_ok() && server.udp.iter().any(Option::is_some);
        self.servers.iter().any(is_silent).then_some(true)
    }

    /// The behavior of the NAT. Silence over UDP counts as "UDP is blocked" only if a server answers over TCP.
    fn known(&self) -> Option<NatBehavior> {
        let udp_blocked = self.udp_blocked() == Some(true);
        let blocked = NatBehavior { udp_blocked, ..NatBehavior::default() };
        self.behavior.or(udp_blocked.then_some(blocked))
    }

    /// The class that a server would give to a node on this machine, or the reason for rejecting it, by the admission
    /// rules and the results of STUN.
    fn class(&self) -> Option<Result<NetworkClass, Code>> {
        let status = self.servers.iter().find_map(|server| server.status.as_ref().ok())?;
        let cluster =
            status["clusters"].as_array()?.iter().find(|cluster| cluster["name"] == *self.cluster)?;
        let kind: ClusterNetwork = cluster["type"].as_str()?.parse().ok()?;
        let effective: EffectiveNetwork = cluster["effective"].as_str()?.parse().ok()?;
        let local = self.local?;
        let seen = self.mapped.map_or(local, |mapped| mapped.ip());
        let address = match (effective, rules::node_address(seen, local, None)) {
            // Nodes of a PRIVATE cluster reach the server without a NAT.
            (EffectiveNetwork::Private, _) => addr::classify(local),
            (EffectiveNetwork::Public, Ok(address)) => address,
            (EffectiveNetwork::Public, Err(code)) => return Some(Err(code)),
        };
        Some(match rules::admit(&NodeFacts { effective, kind, address, declared: None }) {
            Admission::Admit { class, .. } => Ok(class),
            Admission::Reject(code) => Err(code),
            Admission::Discover(discovery) => {
                let (_, found) = rules::refine(discovery, self.stun()?, cluster["admit_relayed"] == true);
                found.map(|found| found.class)
            }
        })
    }

    /// Endpoint-independent filtering lets packets from unknown addresses in, which is what a dial-back proves. `None` if nothing was
    /// measured.
    fn stun(&self) -> Option<StunOutcome> {
        let filtering = self.behavior.and_then(|behavior| behavior.filtering);
        match (self.mapped, filtering) {
            (None, _) => (self.udp_blocked() == Some(true)).then_some(StunOutcome::NoAnswer),
            (Some(_), Some(Filtering::EndpointIndependent)) => Some(StunOutcome::Proven),
            (Some(_), None) => Some(StunOutcome::Untested),
            (Some(_), Some(_)) => Some(StunOutcome::Answered),
        }
    }

    /// How this machine would connect to nodes behind each kind of NAT.
    fn meets(&self) -> Vec<(&'static str, &'static str)> {
        let class = match self.stun() {
            Some(StunOutcome::NoAnswer) => Some(NetworkClass::Unreachable),
            Some(StunOutcome::Proven | StunOutcome::Unsolicited) => Some(NetworkClass::PublicReachable),
            Some(StunOutcome::Answered | StunOutcome::Untested) | None => None,
        };
        let party = |class, behavior| Party { present: true, class, behavior, ..Party::default() };
        let own = party(class, self.known());
        let how = |(mapping, filtering)| {
            let mut behavior = NatBehavior::default();
            (behavior.mapping, behavior.filtering) = (Some(mapping), Some(filtering));
            let peer = party(None, Some(behavior));
            (nat(peer.behavior), word(prospect(&own, &peer)))
        };
        PEERS.into_iter().map(how).collect()
    }

    /// True if a port mapping would make a node publicly reachable: the router's external address is the one that the
    /// server sees.
    fn opens(&self, ports: &PortMapping) -> bool {
        let maps = ports.pcp || ports.nat_pmp || ports.upnp;
        maps && ports.external.is_some() && ports.external == self.mapped.map(|mapped| mapped.ip())
    }

    fn ports_json(&self) -> Value {
        let Some(ports) = &self.ports else { return Value::Null };
        json!({
            "router": ports.router.map(|ip| ip.to_string()),
            "pcp": ports.pcp,
            "nat_pmp": ports.nat_pmp,
            "upnp": ports.upnp,
            "external": ports.external.map(|ip| ip.to_string()),
            "opens": self.opens(ports),
        })
    }

    fn ports_text(&self) -> String {
        let Some(ports) = &self.ports else { return "unknown (failed to probe the router)".to_owned() };
        let protocols = [(ports.pcp, "PCP"), (ports.nat_pmp, "NAT-PMP"), (ports.upnp, "UPnP IGD")];
        let protocols: Vec<&str> =
            protocols.into_iter().filter(|(is_there, _)| *is_there).map(|(_, name)| name).collect();
        let protocols = protocols.join(", ");
        let router = ports.router.map_or_else(String::new, |ip| format!(" {ip}"));
        match (&*protocols, ports.external) {
            ("", _) if ports.router.is_none() => "port mapping unavailable: no router found".to_owned(),
            ("", _) => {
                format!("port mapping unavailable: router{router} does not support PCP, NAT-PMP or UPnP IGD")
            }
            (_, Some(external)) if self.opens(ports) => format!(
                "router{router} ({external}) supports {protocols}, so a node on this network can \
                 become publicly reachable"
            ),
            (_, Some(external)) if self.mapped.is_some() => format!(
                "router{router} supports {protocols}, but its external address {external} differs \
                 from the address seen by the server"
            ),
            (_, Some(external)) => {
                format!("router{router} supports {protocols}; its external address is {external}")
            }
            (_, None) => format!("router{router} supports {protocols}"),
        }
    }

    /// The findings as JSON.
    pub(super) fn json(&self) -> Value {
        let behavior = self.behavior.unwrap_or_default();
        let class = self.class();
        let meets = self.meets().into_iter().map(|(peer, how)| json!({ "peer": peer, "how": how }));
        json!({
            "servers": self.servers.iter().map(ServerFindings::json).collect::<Vec<_>>(),
            "local": self.local.map(|ip| ip.to_string()),
            "mapped": self.mapped.map(|addr| addr.to_string()),
            "nat": {
                "kind": self.known().map(|_| nat(self.known())),
                "mapping": behavior.mapping.map(Mapping::as_str),
                "mapping_assumed": behavior.is_mapping_assumed(),
                "filtering": behavior.filtering.map(Filtering::as_str),
                "double_nat": behavior.double_nat,
                "depth": behavior.depth,
            },
            "udp_blocked": self.udp_blocked(),
            "ipv6": self.has_ipv6,
            "port_mapping": self.ports_json(),
            "class": class.and_then(Result::ok).map(NetworkClass::as_str),
            "refused": class.and_then(Result::err).map(|code| code.as_str()),
            "meets": meets.collect::<Vec<_>>(),
        })
    }

    /// The findings as text, one line each.
    pub(super) fn text(&self) -> String {
        let mut lines: Vec<String> = self.servers.iter().map(ServerFindings::text).collect();
        let mut line = |name: &str, text: String| lines.push(format!("{name:<10} {text}"));
        let local = self.local.map_or_else(|| "unknown".to_owned(), |ip| ip.to_string());
        line(
            "address",
            match self.mapped {
                Some(mapped) => format!("{local}, seen as {mapped}"),
                None if self.any_answer() => format!("{local} (no response over UDP)"),
                None => local,
            },
        );
        line(
            "nat",
            match self.behavior {
                None if self.udp_blocked() == Some(true) => nat(self.known()).to_owned(),
                None if self.any_answer() => "unknown (no response over UDP)".to_owned(),
                None => "unknown (no server responded)".to_owned(),
                Some(behavior) if behavior.mapping.is_none() && !behavior.is_mapping_assumed() => {
                    "could not be measured".to_owned()
                }
                Some(behavior) => format!("{} ({})", nat(self.behavior), mapping_and_filtering(behavior)),
            },
        );
        if let Some(behavior) = self.behavior.filter(|behavior| behavior.mapping != Some(Mapping::None)) {
            let silent = || "unknown (some of the first few hops did not respond)".to_owned();
            line("depth", behavior.depth.map_or_else(silent, |depth| depth.to_string()));
        }
        for obstacle in self.servers.iter().flat_map(|server| &server.obstacles) {
            line("problem", obstacle.clone());
        }
        line("ipv6", if self.has_ipv6 { "yes" } else { "no" }.to_owned());
        line("ports", self.ports_text());
        match self.class() {
            Some(Ok(class)) => line("class", format!("{class} (based on STUN only)")),
            Some(Err(code)) => line("class", format!("rejected by this cluster: {code}; {}", code.hint())),
            None => {}
        }
        if self.stun().is_none() {
            return lines.join("\n");
        }
        let meets = self.meets();
        for (how, description) in PATH_DESCRIPTIONS {
            let peers: Vec<&str> =
                meets.iter().filter(|(_, word)| *word == how).map(|(peer, _)| *peer).collect();
            if !peers.is_empty() {
                line("connects", format!("{description} to peers behind: {}", peers.join(", ")));
            }
        }
        lines.join("\n")
    }

    /// At least one server answered at all.
    pub(super) fn any_answer(&self) -> bool {
        self.servers
            .iter()
            .any(|server| server.control.is_ok() || server.udp.iter().flatten().any(Result::is_ok))
    }
}

// The values of `how` in the JSON output, which must not change.
const DIRECTLY: &str = "directly";
const GUESSING: &str = "directly, if ports are guessed";
const RELAYED: &str = "by a relay";
const UNKNOWN: &str = "unknown";

/// The wording of each value in the text output.
const PATH_DESCRIPTIONS: [(&str, &str); 4] = [
    (DIRECTLY, "directly"),
    (GUESSING, "directly, using port prediction,"),
    (RELAYED, "via a relay"),
    (UNKNOWN, "over an unknown path"),
];

const fn word(prospect: Prospect) -> &'static str {
    match prospect {
        Prospect::Direct => DIRECTLY,
        Prospect::Guess | Prospect::GuessBoth => GUESSING,
        Prospect::TooFewPorts | Prospect::Relay | Prospect::NoUdp => RELAYED,
        Prospect::Unknown => UNKNOWN,
    }
}

impl ServerFindings {
    fn parts(&self) -> [(&'static str, Option<&Reached>); 5] {
        let [udp4, udp6] = self.udp.each_ref().map(Option::as_ref);
        [
            ("control", Some(&self.control)),
            ("udp", udp4),
            ("udp6", udp6),
            ("tcp", self.tcp.as_ref()),
            ("tls", self.tls.as_ref()),
        ]
    }

    fn json(&self) -> Value {
        let mut server = json!({
            "url": self.url,
            "proxy": self.proxy,
            "obstacles": self.obstacles,
            "version": self.status.as_ref().ok().map(|status| status["version"].clone()),
            "status_error": self.status.as_ref().err(),
        });
        for (name, reached) in self.parts() {
            server[name] = match reached {
                None => Value::Null,
                Some(Ok(rtt)) => json!({ "ok": true, "rtt_ms": millis(*rtt) }),
                Some(Err(error)) => json!({ "ok": false, "error": error }),
            };
        }
        server
    }

    fn text(&self) -> String {
        let parts = self.parts().into_iter().filter_map(|(name, reached)| {
            Some(match reached? {
                Ok(rtt) => format!("{name} {:.1} ms", millis(*rtt)),
                Err(error) => format!("{name} unreachable ({error})"),
            })
        });
        let status = self.status.as_ref().err().map(|error| format!("status unknown ({error})"));
        let proxy = self.proxy.iter().map(|proxy| format!("proxy {proxy}"));
        format!(
            "{:<10} {}: {}",
            "server",
            self.url,
            proxy.chain(parts).chain(status).collect::<Vec<_>>().join(", ")
        )
    }
}

fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e5).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(
        kind: &str,
        effective: &str,
        mapped: Option<&str>,
        nat: Option<(Mapping, Filtering)>,
    ) -> Findings {
        let status = json!({ "clusters": [{ "name": "default", "type": kind, "effective": effective }] });
        let behavior = nat.map(|(mapping, filtering)| {
            let mut behavior = NatBehavior::default();
            (behavior.mapping, behavior.filtering) = (Some(mapping), Some(filtering));
            behavior
        });
        let server = ServerFindings {
            url: "https://20.0.0.1:8080".to_owned(),
            proxy: None,
            obstacles: Vec::new(),
            control: Ok(Duration::from_micros(12_345)),
            status: Ok(status),
            udp: [
                Some(mapped.map(|_| Duration::from_millis(11)).ok_or_else(|| "no response".to_owned())),
                None,
            ],
            tcp: None,
            tls: Some(Err("refused".to_owned())),
        };
        Findings {
            servers: vec![server],
            local: Some([10, 0, 1, 2].into()),
            mapped: mapped.map(|addr| addr.parse().unwrap()),
            behavior,
            has_ipv6: false,
            ports: Some(ports(true, false, "20.0.8.1")),
            cluster: "default".to_owned(),
        }
    }

    #[test]
    fn findings_without_a_measurement_are_unknown() {
        let mut found = findings("DYNAMIC", "PUBLIC", None, None);
        let server = &mut found.servers[0];
        (server.control, server.status) = (Err("refused".to_owned()), Err("no connection".to_owned()));
        (server.udp, server.tls) = ([Some(Err("no response".to_owned())), None], None);
        let expect = "\
server     https://20.0.0.1:8080: control unreachable (refused), udp unreachable (no response), status unknown (no connection)
address    10.0.1.2
nat        unknown (no server responded)
ipv6       no
ports      router 10.0.1.1 supports NAT-PMP; its external address is 20.0.8.1";
        assert_eq!(found.text(), expect);
        let json = found.json();
        assert_eq!(
            (&json["udp_blocked"], &json["class"], &json["refused"]),
            (&Value::Null, &Value::Null, &Value::Null)
        );
        assert!(json["meets"].as_array().unwrap().iter().all(|meets| meets["how"] == "unknown"), "{json}");
    }

    /// A router with these protocols and this external address.
    fn ports(nat_pmp: bool, upnp: bool, external: &str) -> PortMapping {
        let mut ports = PortMapping::default();
        (ports.router, ports.external) = (Some([10, 0, 1, 1].into()), external.parse().ok());
        (ports.nat_pmp, ports.upnp) = (nat_pmp, upnp);
        ports
    }

    #[test]
    fn port_mapping_table() {
        let none = PortMapping::default();
        for (ports, text, opens) in [
            (Some(none), "port mapping unavailable: no router found", Some(false)),
            (
                Some(ports(false, false, "")),
                "port mapping unavailable: router 10.0.1.1 does not support PCP, NAT-PMP or UPnP IGD",
                Some(false),
            ),
            (
                Some(ports(true, true, "20.0.9.1")),
                "router 10.0.1.1 (20.0.9.1) supports NAT-PMP, UPnP IGD, so a node on this network \
                 can become publicly reachable",
                Some(true),
            ),
            (
                Some(ports(false, true, "100.64.0.2")),
                "router 10.0.1.1 supports UPnP IGD, but its external address 100.64.0.2 differs from \
                 the address seen by the server",
                Some(false),
            ),
            (Some(ports(true, false, "")), "router 10.0.1.1 supports NAT-PMP", Some(false)),
            (None, "unknown (failed to probe the router)", None),
        ] {
            let found = Findings { ports, ..findings("DYNAMIC", "PUBLIC", Some("20.0.9.1:7000"), None) };
            assert_eq!(found.ports_text(), text);
            assert_eq!(found.json()["port_mapping"]["opens"].as_bool(), opens, "{text}");
        }
    }

    #[test]
    fn classes_follow_the_admission_rules() {
        use Filtering::{AddressAndPortDependent as Port, EndpointIndependent as Open};
        let (home, cone) = ((Mapping::EndpointIndependent, Port), (Mapping::EndpointIndependent, Open));
        let seen = Some("20.0.9.1:7000");
        let cases = [
            ("DYNAMIC", "PUBLIC", seen, Some(home), Ok(NetworkClass::Private)),
            ("DYNAMIC", "PUBLIC", seen, Some(cone), Ok(NetworkClass::PublicReachable)),
            ("DYNAMIC", "PUBLIC", None, None, Err(Code::Unreachable)),
            ("DYNAMIC", "PRIVATE", seen, Some(home), Ok(NetworkClass::Private)),
            ("PUBLIC", "PUBLIC", seen, Some(home), Err(Code::PrivateNodeInPublicCluster)),
        ];
        for (kind, effective, mapped, nat, expect) in cases {
            let found = findings(kind, effective, mapped, nat).class();
            assert_eq!(found, Some(expect), "{kind} {effective} {mapped:?} {nat:?}");
        }
    }

    #[test]
    fn findings_are_shown_as_text_and_json() {
        let nat = Some((Mapping::AddressAndPortDependent, Filtering::AddressAndPortDependent));
        let text = findings("DYNAMIC", "PUBLIC", Some("20.0.9.1:7000"), nat).text();
        let expect = "\
server     https://20.0.0.1:8080: control 12.3 ms, udp 11.0 ms, tls unreachable (refused)
address    10.0.1.2, seen as 20.0.9.1:7000
nat        a symmetric NAT (mapping address-and-port-dependent, filtering address-and-port-dependent)
depth      unknown (some of the first few hops did not respond)
ipv6       no
ports      router 10.0.1.1 supports NAT-PMP, but its external address 20.0.8.1 differs from the address seen by the server
class      Private (based on STUN only)
connects   directly to peers behind: no NAT, a full-cone NAT, an address-restricted NAT
connects   directly, using port prediction, to peers behind: a port-restricted NAT
connects   via a relay to peers behind: a symmetric NAT";
        assert_eq!(text, expect);
        let json = findings("DYNAMIC", "PUBLIC", None, None).json();
        assert_eq!(json["refused"], "unreachable");
        assert_eq!(
            (&json["udp_blocked"], &json["nat"]["kind"]),
            (&json!(true), &json!("an unknown NAT (no UDP between it and the server)"))
        );
        assert_eq!(json["servers"][0]["udp"], json!({ "ok": false, "error": "no response" }));
        assert!(json["meets"].as_array().unwrap().iter().all(|meets| meets["how"] == "by a relay"), "{json}");
    }
}
