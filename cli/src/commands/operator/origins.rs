//! Implements `meetpoint origins`, which manages the websites whose pages may join a cluster.

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::answer::parse;
use super::client::{Access, Client};
use super::show;
use crate::args::{ClusterArgs, OriginsArgs, OriginsCommand};
use crate::exit::Failure;
use crate::output::table::Table;

#[derive(Serialize, Deserialize)]
struct Origins {
    allowed_origins: Vec<String>,
    configured_origins: Vec<String>,
}

/// `meetpoint origins`.
pub(crate) async fn run(args: OriginsArgs) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = args.at;
    let command = args.command.unwrap_or(OriginsCommand::List);
    let is_change = !matches!(command, OriginsCommand::List);
    let client = Client::new(&server, if is_change { Access::Change } else { Access::Read })?;

    let path = format!("/v1/clusters/{}", segment(&cluster));
    let mut list: Origins = parse(&client.get(&path).await?)
        .map_err(|_| Failure::failed("the server is too old to support web pages; upgrade the server"))?;

    match command {
        OriginsCommand::List => {}
        OriginsCommand::Add { origins } => {
            list.allowed_origins.extend(origins.iter().map(ToString::to_string));
        }
        OriginsCommand::Remove { origins } => {
            for origin in origins {
                list.remove(&origin.to_string())?;
            }
        }
    }
    if is_change {
        let body = json!({ "allowed_origins": list.allowed_origins });
        list = parse(&client.call(Method::PATCH, &path, Some(&body)).await?)?;
    }

    show(&server, &json!(list), || list.table())
}

impl Origins {
    fn remove(&mut self, origin: &str) -> Result<(), Failure> {
        if let Some(index) = self.allowed_origins.iter().position(|known| known == origin) {
            self.allowed_origins.remove(index);
            return Ok(());
        }

        Err(Failure::failed(if self.configured_origins.iter().any(|known| known == origin) {
            format!("{origin} is set by --allow-origin; remove it from that setting and restart the server")
        } else {
            format!("{origin} is not in the list; run `meetpoint origins list` to see the allowed origins")
        }))
    }

    fn table(&self) -> String {
        if self.allowed_origins.is_empty() && self.configured_origins.is_empty() {
            return "no origins are allowed; add one with `meetpoint origins add ORIGIN`".to_owned();
        }

        let mut table = Table::new(&["ORIGIN", "SOURCE"]);
        for (origins, source) in
            [(&self.allowed_origins, "registry"), (&self.configured_origins, "--allow-origin")]
        {
            for origin in origins {
                table.row([origin.clone(), source.to_owned()]);
            }
        }
        table.to_string()
    }
}
