//! `meetpoint publish`: the public addresses of a cluster, and who may have them.

use meetpoint_io::date;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use crate::args::{ClusterArgs, PublishingArgs, PublishingCommand};
use crate::commands::operator::answer::parse;
use crate::commands::operator::client::{Access, Client, items_of};
use crate::commands::operator::{or_dash, show, show_answer};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// The kinds of public addresses that the server has. The list of publications names them.
#[derive(Deserialize)]
struct Ingress {
    https: bool,
    ports: Option<String>,
}

#[derive(Deserialize)]
struct Publication {
    address: String,
    name: String,
    offer: String,
    mode: String,
    connections: u32,
    away_since_unix_ms: Option<i64>,
    certificate_error: Option<String>,
}

#[derive(Deserialize)]
struct Grant {
    publisher: String,
    name: Option<String>,
    addresses: Vec<String>,
    max_addresses: u32,
    max_connections: u32,
}

#[derive(Deserialize)]
struct Overview {
    publications: Vec<Publication>,
    publishers: Vec<Grant>,
}

/// `meetpoint publish`.
pub(crate) async fn publish(args: PublishingArgs) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = args.at;
    let path = |list: &str| format!("/v1/clusters/{}/{list}", segment(&cluster));
    let item = |list: &str, name: &str| format!("{}/{}", path(list), segment(name));
    let is_listing = matches!(args.command, Some(PublishingCommand::List) | None);
    let client = Client::new(&server, if is_listing { Access::Read } else { Access::Change })?;
    match args.command {
        Some(PublishingCommand::Allow { publisher, addresses, max_addresses, max_connections }) => {
            let body = json!({ "addresses": addresses, "max_addresses": max_addresses, "max_connections": max_connections });
            let grant = client.put(&item("publishers", &publisher), &body).await?;
            warn_if_off(&parse(&client.get(&path("publications")).await?)?);
            show_answer(&server, &grant, |grant: Grant| {
                format!("{publisher} may publish {}", allowed(&grant))
            })
        }
        Some(PublishingCommand::Deny { publisher }) => {
            client.delete(&item("publishers", &publisher)).await?;
            show(&server, &json!({ "publisher": publisher, "denied": true }), || {
                format!("revoked publishing permission for {publisher}")
            })
        }
        Some(PublishingCommand::Remove { address }) => {
            client.delete(&item("publications", &address.to_string())).await?;
            show(&server, &json!({ "address": address, "released": true }), || format!("released {address}"))
        }
        Some(PublishingCommand::List) | None => {
            let published = client.get(&path("publications")).await?;
            let publishers = client.items(&path("publishers")).await?;
            warn_if_off(&parse(&published)?);
            let both = json!({ "publications": items_of(&published)?, "publishers": publishers });
            show_answer(&server, &both, |both: Overview| {
                format!("{}\n{}", publication_table(both.publications), grant_table(both.publishers))
            })
        }
    }
}

fn warn_if_off(ingress: &Ingress) {
    if !ingress.https && ingress.ports.is_none() {
        output::warn(
            "publishing is not enabled on the server; start it with --public-domain or --public-ports",
        );
    }
}

fn allowed(grant: &Grant) -> String {
    match grant.addresses.is_empty() {
        true => "any unused subdomain of the server's public domain and any unused public port".to_owned(),
        false => format!("OFFER-MACHINE, {}", grant.addresses.join(", ")),
    }
}

fn publication_table(publications: Vec<Publication>) -> String {
    let mut table = Table::new(&["ADDRESS", "MACHINE", "OFFER", "MODE", "CONNECTIONS", "STATE"]);
    for item in publications {
        let state = match (item.away_since_unix_ms, item.certificate_error) {
            (Some(since), _) => format!("offline since {}", date::utc(since)),
            (None, Some(error)) => format!("online, but failed to obtain a certificate: {error}"),
            (None, None) => "online".to_owned(),
        };
        table.row([item.address, item.name, item.offer, item.mode, item.connections.to_string(), state]);
    }
    table.to_string()
}

fn grant_table(grants: Vec<Grant>) -> String {
    let mut table = Table::new(&["PUBLISHER", "MAX_ADDRESSES", "MAX_CONNECTIONS", "ALLOWED"]);
    for grant in grants {
        let id = &grant.publisher;
        let name = or_dash(grant.name.as_ref());
        let publisher = if id.starts_with("token:") { format!("{id} ({name})") } else { name };
        table.row([
            publisher,
            grant.max_addresses.to_string(),
            grant.max_connections.to_string(),
            allowed(&grant),
        ]);
    }
    table.to_string()
}
