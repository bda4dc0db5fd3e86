//! Decides which node has which public address. Pure.
//!
//! An address belongs to the node that asked first, also while that is away. It is free again when the node no longer asks for it, loses
//! its right to it, or has been away for [`FORGET_AFTER_MS`].

use std::collections::BTreeMap;

use meetpoint_ingress::{Address, HostName, Mode, Publication};

use crate::addons::publish::store::{Grant, PublicationRow, PublisherRow, Subject};
use crate::config::PortRange;
use crate::store::nodes::Machine;

const FORGET_AFTER_MS: i64 = 30 * 24 * 3_600 * 1_000;
/// The addresses of all nodes together.
const MAX_ADDRESSES: usize = 4_096;

/// The addresses that this server has to give.
#[derive(Debug, Clone)]
pub(crate) struct AddressSpace {
    pub(crate) domain: Option<HostName>,
    pub(crate) has_https: bool,
    pub(crate) ports: Option<PortRange>,
    /// The names of the server itself, which no node gets.
    pub(crate) own_names: Vec<HostName>,
}

/// The publications that a present node asks for.
pub(super) struct Request {
    pub(super) machine: Machine,
    pub(super) publications: Vec<Publication>,
}

/// The full address of a publication, or the reason for its refusal.
pub(super) type Verdict = Result<Address, String>;

/// The owners of all addresses, and the verdicts on the publications of each request.
pub(super) struct Settlement {
    pub(super) rows: BTreeMap<Address, PublicationRow>,
    pub(super) verdicts: Vec<Vec<Verdict>>,
}

/// A machine's grant: its own, or else that of its join token.
pub(super) fn grant_of<'a>(machine: &Machine, publishers: &'a [PublisherRow]) -> Option<&'a Grant> {
    let of = |subject| publishers.iter().find(|row| (row.cluster, row.subject) == (machine.cluster, subject));
    of(Subject::Node(machine.id)).or_else(|| of(Subject::Token(machine.token?))).map(|row| &row.grant)
}

impl AddressSpace {
    /// Gives out the addresses anew. `stored` are their owners so far.
    pub(super) fn settle(
        &self,
        now_ms: i64,
        publishers: &[PublisherRow],
        stored: &[PublicationRow],
        requests: &[Request],
    ) -> Settlement {
        let judge = |machine: &Machine, offer: &str, address: Option<&Address>, mode| {
            let grant = grant_of(machine, publishers).ok_or("this node is not allowed to publish")?;
            self.judge(grant, machine, offer, address, mode)
        };
        let judge_all = |Request { machine, publications }: &Request| -> Vec<Verdict> {
            publications
                .iter()
                .map(|one| judge(machine, &one.offer, one.address.as_ref(), one.mode))
                .collect()
        };
        let mut verdicts: Vec<_> = requests.iter().map(judge_all).collect();
        let mut rows = BTreeMap::new();
        for row in stored {
            let away_since_ms = row.away_since_ms.unwrap_or(now_ms);
            let is_kept = match requests.iter().position(|request| is_same(&request.machine, &row.machine)) {
                Some(at) => verdicts[at].contains(&Ok(row.address.clone())),
                None => {
                    now_ms - away_since_ms < FORGET_AFTER_MS
                        && judge(&row.machine, &row.offer, Some(&row.address), row.mode).is_ok()
                }
            };
            if is_kept {
                rows.insert(
                    row.address.clone(),
                    PublicationRow { away_since_ms: Some(away_since_ms), ..row.clone() },
                );
            }
        }
        for (request, verdicts) in requests.iter().zip(&mut verdicts) {
            let max = grant_of(&request.machine, publishers).map_or(0, |grant| grant.max_addresses as usize);
            claim(&mut rows, request, max, verdicts);
        }
        Settlement { rows, verdicts }
    }

    /// The full address of a publication, if the server has such addresses and the grant covers it.
    fn judge(
        &self,
        grant: &Grant,
        machine: &Machine,
        offer: &str,
        asked: Option<&Address>,
        mode: Mode,
    ) -> Verdict {
        let default = HostName::default_label(offer, machine.name.as_str());
        let address = match asked {
            Some(Address::Port(port)) => self.port(port.get()).map(|()| Address::Port(*port))?,
            Some(Address::Host(name)) => self.name(name)?,
            None => self.name(&default.clone().map_err(|_| {
                format!("the default name is too long; choose a shorter one with --publish {offer}=NAME")
            })?)?,
        };
        if (mode == Mode::Tcp) != matches!(address, Address::Port(_)) {
            return Err(format!("{address} cannot be used in {} mode", mode.as_str()));
        }
        let domain = self.domain.as_ref();
        let is_allowed = match &address {
            Address::Port(_) if grant.addresses.is_empty() => true,
            Address::Host(name) if grant.addresses.is_empty() => {
                domain.is_some_and(|domain| name.is_child_of(domain))
            }
            Address::Host(name) if default.is_ok_and(|label| label.below(domain).as_ref() == Some(name)) => {
                true
            }
            _ => grant.addresses.iter().any(|pattern| pattern.matches(&address, domain)),
        };
        let advice =
            format!("the operator can run `meetpoint publish allow {} --address {address}`", machine.name);
        is_allowed
            .then_some(address)
            .ok_or_else(|| format!("this node is not allowed to use the requested address; {advice}"))
    }

    fn port(&self, port: u16) -> Result<(), String> {
        match self.ports {
            Some(PortRange { first, last }) if (first..=last).contains(&port) => Ok(()),
            Some(PortRange { first, last }) => {
                Err(format!("port {port} is outside the server's public port range {first}-{last}"))
            }
            None => Err("the server has no public ports configured; start it with --public-ports".to_owned()),
        }
    }

    fn name(&self, name: &HostName) -> Verdict {
        match name.below(self.domain.as_ref()).filter(|_| self.has_https) {
            Some(name) if self.own_names.contains(&name) => {
                Err(format!("{name} is reserved for the server itself"))
            }
            Some(name) => Ok(Address::Host(name)),
            None => Err("the server has no public domain to publish this name under; start the server \
                    with --public-domain"
                .to_owned()),
        }
    }
}

/// Gives a node the addresses that it may have, unless they are taken or too many.
fn claim(
    rows: &mut BTreeMap<Address, PublicationRow>,
    request: &Request,
    max: usize,
    verdicts: &mut [Verdict],
) {
    let mut claimed = 0;
    for (publication, verdict) in request.publications.iter().zip(verdicts) {
        let Ok(address) = verdict.clone() else { continue };
        match rows.get(&address) {
            Some(row) if !is_same(&row.machine, &request.machine) => {
                *verdict = Err(format!("{address} is in use by another node; choose a different address"));
            }
            Some(row) if row.away_since_ms.is_none() => {
                *verdict = Err(format!(
                    "{address} is already assigned to {}; choose a different address",
                    row.offer
                ));
            }
            None if rows.len() >= MAX_ADDRESSES => {
                *verdict =
                    Err(format!("the server has reached its limit of {MAX_ADDRESSES} public addresses"));
            }
            _ if claimed >= max => {
                rows.remove(&address);
                *verdict = Err(format!("this node has reached its public address limit ({max})"));
            }
            _ => {
                let (machine, offer, mode) =
                    (request.machine.clone(), publication.offer.clone(), publication.mode);
                rows.insert(
                    address.clone(),
                    PublicationRow { address, machine, offer, mode, away_since_ms: None },
                );
                claimed += 1;
            }
        }
    }
}

fn is_same(a: &Machine, b: &Machine) -> bool {
    (a.cluster, a.id) == (b.cluster, b.id)
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::NodeId;
    use meetpoint_proto::id::TokenId;

    use super::*;
    use crate::store::clusters::ClusterId;

    const TOKEN: TokenId = TokenId::from_bytes([1; 10]);

    fn space() -> AddressSpace {
        let (domain, own_names) = ("example.org".parse().ok(), vec!["meet.example.org".parse().unwrap()]);
        AddressSpace {
            domain,
            has_https: true,
            ports: Some(PortRange { first: 2222, last: 2223 }),
            own_names,
        }
    }

    fn request(name: &str, addresses: &[&str]) -> Request {
        let id = NodeId::from_bytes([name.as_bytes()[0]; 32]);
        let publication = |text: &&str| {
            let address = text.parse().ok();
            let mode = if matches!(address, Some(Address::Port(_))) { Mode::Tcp } else { Mode::Https };
            Publication::new("web".to_owned(), address, mode)
        };
        let machine = Machine { cluster: ClusterId(1), id, name: name.parse().unwrap(), token: Some(TOKEN) };
        Request { machine, publications: addresses.iter().map(publication).collect() }
    }

    fn allowed(subject: Subject, patterns: &[&str]) -> PublisherRow {
        let addresses = patterns.iter().map(|pattern| pattern.parse().unwrap()).collect();
        let grant = Grant { addresses, max_addresses: 2, max_connections: 1 };
        PublisherRow { cluster: ClusterId(1), subject, name: None, grant }
    }

    /// The verdicts of the last request.
    fn shown(settlement: &Settlement) -> Vec<String> {
        settlement
            .verdicts
            .last()
            .unwrap()
            .iter()
            .map(|verdict| verdict.clone().map_or_else(|why| why, String::from))
            .collect()
    }

    #[test]
    fn grant_decides_which_addresses_a_machine_gets() {
        for (patterns, asked, expect) in [
            (&[][..], "", "web-home.example.org"),
            (&[], "photos", "photos.example.org"),
            (&[], "2222", "2222"),
            (&[], "22", "port 22 is outside the server's public port range 2222-2223"),
            (&[], "meet", "meet.example.org is reserved for the server itself"),
            (&[], "example.org", "this node is not allowed"),
            (&[], "www.example.com", "this node is not allowed"),
            (&["*.example.com"], "www.example.com", "www.example.com"),
            (&["*.example.com"], "", "web-home.example.org"),
            (&["*.example.com"], "photos", "this node is not allowed"),
            (&["*.example.com"], "2222", "this node is not allowed"),
        ] {
            let settled = space().settle(
                0,
                &[allowed(Subject::Token(TOKEN), patterns)],
                &[],
                &[request("Home", &[asked])],
            );
            assert!(shown(&settled)[0].starts_with(expect), "{patterns:?} {asked}: {:?}", shown(&settled));
        }
        assert!(space().settle(0, &[], &[], &[request("home", &[""])]).rows.is_empty());
    }

    #[test]
    fn grant_of_a_machine_replaces_that_of_its_token() {
        let request = request("home", &["a", "b", "a", "c", "d"]);
        let publishers = [
            allowed(Subject::Token(TOKEN), &[]),
            allowed(Subject::Node(request.machine.id), &["a", "c", "d"]),
        ];
        let settled = space().settle(0, &publishers, &[], &[request]);
        let granted: Vec<bool> = settled.verdicts[0].iter().map(Result::is_ok).collect();
        assert_eq!(granted, [true, false, false, true, false]);
    }

    #[test]
    fn address_stays_with_its_machine_until_that_gives_it_up_or_is_forgotten() {
        let publishers = [allowed(Subject::Token(TOKEN), &[])];
        let settle = |now_ms, former: &Settlement, requests: &[Request]| {
            space().settle(now_ms, &publishers, &former.rows.values().cloned().collect::<Vec<_>>(), requests)
        };
        let first = space().settle(0, &publishers, &[], &[request("anna", &["photos"])]);
        let away = settle(5, &first, &[request("bob", &["photos"])]);
        assert!(shown(&away)[0].contains("is in use by another node"));
        assert_eq!(
            shown(&settle(6, &away, &[request("bob", &["photos"]), request("anna", &["photos"])])),
            ["photos.example.org"]
        );
        assert_eq!(
            shown(&settle(6, &away, &[request("anna", &[]), request("bob", &["photos"])])),
            ["photos.example.org"]
        );
        assert_eq!(
            shown(&settle(5 + FORGET_AFTER_MS, &away, &[request("bob", &["photos"])])),
            ["photos.example.org"]
        );
    }
}
