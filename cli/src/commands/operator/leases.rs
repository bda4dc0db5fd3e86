//! Implements `meetpoint leases`, which shows who holds each lease and lets an operator force a
//! release.

use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use super::client::{Access, Client};
use super::{PAGE_SIZE, or_dash, show, show_answer};
use crate::args::{ClusterArgs, LeasesArgs, LeasesCommand};
use crate::exit::Failure;
use crate::output::table::Table;

#[derive(Deserialize)]
struct Lease {
    name: String,
    holder: Option<Holder>,
    token: u64,
    state_bytes: i64,
}

#[derive(Deserialize)]
struct Holder {
    name: String,
    ttl_ms: u64,
}

/// `meetpoint leases`.
pub(crate) async fn leases(args: LeasesArgs) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = args.at;
    let path = format!("/v1/clusters/{}/leases", segment(&cluster));
    match args.command {
        Some(LeasesCommand::Remove { name }) => {
            let path = format!("{path}/{}", segment(&name));
            Client::new(&server, Access::Change)?.delete(&path).await?;
            show(&server, &json!({ "name": name, "broken": true }), || {
                format!("forcibly released lease {name}")
            })
        }
        Some(LeasesCommand::List) | None => {
            let list = Client::new(&server, Access::Read)?.list(&path, PAGE_SIZE).await?;
            show_answer(&server, &list, table)
        }
    }
}

fn table(leases: Vec<Lease>) -> String {
    let mut table = Table::new(&["NAME", "HOLDER", "TOKEN", "TTL (MS)", "STATE (BYTES)"]);
    for lease in leases {
        let ttl = or_dash(lease.holder.as_ref().map(|holder| holder.ttl_ms));
        let holder = or_dash(lease.holder.map(|holder| holder.name));
        table.row([lease.name, holder, lease.token.to_string(), ttl, lease.state_bytes.to_string()]);
    }
    table.to_string()
}
