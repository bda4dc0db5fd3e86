//! `meetpoint publish`: the public addresses of a cluster, and who may have them.

use meetpoint_proto::url::segment;
use meetpoint_server::date;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{show, text};
use crate::args::{ClusterArgs, PublishingArgs, PublishingCommand};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// `meetpoint publish`.
pub(crate) async fn publish(args: PublishingArgs) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = args.at;
    let path = |list: &str| format!("/v1/clusters/{}/{list}", segment(&cluster));
    let item = |list: &str, name: &str| format!("{}/{}", path(list), segment(name));
    let client = Client::new(&server, if args.command.is_some() { Access::Change } else { Access::Read })?;
    match args.command {
        Some(PublishingCommand::Allow { publisher, addresses, max_addresses, max_connections }) => {
            let body = json!({ "addresses": addresses, "max_addresses": max_addresses, "max_connections": max_connections });
            let grant = client.put(&item("publishers", &publisher), &body).await?;
            if is_off(&client.get(&path("publications")).await?) {
                output::warn(OFF);
            }
            show(&server, &grant, || format!("{publisher} may publish {}", allowed(&grant)))
        }
        Some(PublishingCommand::Deny { publisher }) => {
            client.delete(&item("publishers", &publisher)).await?;
            show(&server, &json!({ "publisher": publisher, "denied": true }), || {
                format!("took back the grant of {publisher}")
            })
        }
        Some(PublishingCommand::Release { address }) => {
            client.delete(&item("publications", &address.to_string())).await?;
            show(&server, &json!({ "address": address, "released": true }), || format!("released {address}"))
        }
        None => {
            let (published, publishers) =
                (client.get(&path("publications")).await?, client.get(&path("publishers")).await?);
            if is_off(&published) {
                output::warn(OFF);
            }
            let both = json!({ "publications": published["items"], "publishers": publishers["items"] });
            show(&server, &both, || format!("{}\n{}", publications(&published), grants(&publishers)))
        }
    }
}

const OFF: &str = "the server has no public addresses yet: start it with --public-domain or --public-ports";

fn is_off(published: &Value) -> bool {
    published["https"] != true && published["ports"].is_null()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list["items"].as_array().into_iter().flatten()
}

fn allowed(grant: &Value) -> String {
    let addresses: Vec<&str> =
        grant["addresses"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    match addresses.is_empty() {
        true => "any free name below the domain, and any free public port".to_owned(),
        false => format!("OFFER-MACHINE, {}", addresses.join(", ")),
    }
}

fn publications(list: &Value) -> Table {
    let mut table = Table::new(&["ADDRESS", "MACHINE", "OFFER", "MODE", "CONNECTIONS", "STATE"]);
    for item in items(list) {
        let [address, name, offer, mode, connections] =
            ["address", "name", "offer", "mode", "connections"].map(|field| text(item, field));
        let state = match (item["away_since_unix_ms"].as_i64(), item["certificate_error"].as_str()) {
            (Some(since), _) => format!("away since {}", date::utc(since)),
            (None, Some(error)) => format!("online; its certificate can't be ordered: {error}"),
            (None, None) => "online".to_owned(),
        };
        table.row([address, name, offer, mode, connections, state]);
    }
    table
}

fn grants(list: &Value) -> Table {
    let mut table = Table::new(&["PUBLISHER", "MAX_ADDRESSES", "MAX_CONNECTIONS", "ALLOWED"]);
    for item in items(list) {
        let [id, name, addresses, connections] =
            ["publisher", "name", "max_addresses", "max_connections"].map(|field| text(item, field));
        let publisher = if id.starts_with("token:") { format!("{id} ({name})") } else { name };
        table.row([publisher, addresses, connections, allowed(item)]);
    }
    table
}
