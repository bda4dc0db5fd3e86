//! Implements `meetpoint relay urls` and `meetpoint relay refusals`.

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_io::date;
use serde::Deserialize;

use super::{MissingRelay, warn_about_missing};
use crate::args::ServerArgs;
use crate::commands::operator::client::{Access, Client, items_of};
use crate::commands::operator::{or_dash, show_answer};
use crate::exit::Failure;
use crate::output::table::Table;

#[derive(Deserialize)]
struct Endpoint {
    relay: String,
    urls: Vec<String>,
    withheld: Vec<WithheldUrl>,
    ports: Option<String>,
    certificate: Option<Certificate>,
}

#[derive(Deserialize)]
struct WithheldUrl {
    url: String,
    reason: String,
}

#[derive(Deserialize)]
struct Certificate {
    issuer: String,
    self_signed: bool,
    expires_unix_ms: i64,
}

#[derive(Deserialize)]
struct Refusals {
    items: Vec<Refusal>,
    totals: BTreeMap<String, u64>,
}

#[derive(Deserialize)]
struct Refusal {
    reason: String,
    message: String,
    setting: Option<String>,
    relay: String,
    user: String,
    account: Option<String>,
    client: String,
    peer: Option<String>,
    count: u64,
    last_unix_ms: i64,
}

pub(super) async fn urls(server: &ServerArgs) -> Result<(), Failure> {
    let list = Client::new(server, Access::Read)?.get("/v1/relay/endpoints").await?;
    show_answer(server, &items_of(&list)?, url_tables)
}

pub(super) async fn refusals(server: &ServerArgs) -> Result<(), Failure> {
    let list = Client::new(server, Access::Read)?.get("/v1/relay/refusals").await?;
    let missing = BTreeSet::<MissingRelay>::deserialize(&list["missing"]).unwrap_or_default();

    warn_about_missing("refusals", missing);
    show_answer(server, &list, refusal_tables)
}

fn url_tables(endpoints: Vec<Endpoint>) -> String {
    if endpoints.is_empty() {
        return "no TURN relay is enabled; start the server with --public ADDRESS or --relay-ip auto"
            .to_owned();
    }

    let mut urls = Table::new(&["RELAY", "URL", "STATE"]);
    let mut relays = Table::new(&["RELAY", "UDP PORTS FOR PEERS", "CERTIFICATE", "EXPIRES"]);
    for Endpoint { relay, urls: advertised, withheld, ports, certificate } in endpoints {
        for url in advertised {
            urls.row([relay.clone(), url, "advertised".to_owned()]);
        }
        for WithheldUrl { url, reason } in withheld {
            urls.row([relay.clone(), url, format!("withheld: {reason}")]);
        }

        let expires = certificate.as_ref().map(|certificate| date::utc(certificate.expires_unix_ms));
        let issuer = certificate.map(|certificate| {
            if certificate.self_signed { "self-signed".to_owned() } else { certificate.issuer }
        });
        relays.row([relay, or_dash(ports), or_dash(issuer), or_dash(expires)]);
    }
    format!("{urls}\n{relays}")
}

fn refusal_tables(Refusals { items, totals }: Refusals) -> String {
    if totals.is_empty() {
        return "the relay has not rejected anything since it started".to_owned();
    }

    let mut reasons = Table::new(&["REASON", "TOTAL", "DESCRIPTION"]);
    for (reason, total) in totals {
        let message = items.iter().find(|item| item.reason == reason).map(|item| item.message.clone());
        reasons.row([reason, total.to_string(), or_dash(message)]);
    }

    let mut recent = Table::new(&["LAST", "REASON", "USER", "CLIENT", "PEER", "COUNT", "SETTING", "RELAY"]);
    for item in items {
        let user = item.account.unwrap_or(item.user);
        recent.row([
            date::utc(item.last_unix_ms),
            item.reason,
            if user.is_empty() { "-".to_owned() } else { user },
            item.client,
            or_dash(item.peer),
            item.count.to_string(),
            or_dash(item.setting),
            item.relay,
        ]);
    }
    format!("{recent}\n{reasons}")
}
