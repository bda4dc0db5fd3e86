//! `meetpoint leases`: which node holds which lease.

use meetpoint_proto::url::segment;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{PAGE_SIZE, show, text};
use crate::args::{ClusterArgs, LeasesArgs, LeasesCommand};
use crate::exit::Failure;
use crate::output::table::Table;

/// `meetpoint leases`.
pub(crate) async fn leases(args: LeasesArgs) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = args.at;
    let path = format!("/v1/clusters/{}/leases", segment(&cluster));
    match args.command {
        Some(LeasesCommand::Break { name }) => {
            let path = format!("{path}/{}", segment(&name));
            Client::new(&server, Access::Change)?.delete(&path).await?;
            show(&server, &json!({ "name": name, "broken": true }), || format!("broke {name}"))
        }
        None => {
            let list = Client::new(&server, Access::Read)?.list(&path, PAGE_SIZE).await?;
            show(&server, &Value::Array(list.clone()), || table(&list))
        }
    }
}

fn table(list: &[Value]) -> String {
    let mut table = Table::new(&["NAME", "HOLDER", "TOKEN", "TTL_MS", "STATE_BYTES"]);
    for lease in list {
        let [name, token, state] = ["name", "token", "state_bytes"].map(|field| text(lease, field));
        let [holder, ttl] = ["name", "ttl_ms"].map(|field| text(&lease["holder"], field));
        table.row([name, holder, token, ttl, state]);
    }
    table.to_string()
}
