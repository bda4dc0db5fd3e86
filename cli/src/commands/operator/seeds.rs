//! `meetpoint seeds`: the rendezvous servers of a cluster.

use meetpoint_io::http::Method;
use meetpoint_proto::seed::Host;
use meetpoint_proto::url::segment;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{show, text};
use crate::args::{ClusterArgs, InvitedSeed, SeedChangeArgs, SeedsArgs, SeedsCommand};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// `meetpoint seeds`.
pub(crate) async fn seeds(args: SeedsArgs) -> Result<(), Failure> {
    match args.command {
        SeedsCommand::List { at: ClusterArgs { server, cluster } } => {
            let path = format!("/v1/clusters/{}/seeds", segment(&cluster));
            let list = Client::new(&server, Access::Read)?.get(&path).await?;
            let list = list["items"].clone();
            show(&server, &list, || table(&list))?;
        }
        SeedsCommand::Put { change, network_type, public_key, seed } => {
            let host = match &seed.host {
                Host::Ip(ip) => ip.to_string(),
                Host::Dns(name) => name.clone(),
            };
            let body = json!({
                "host": host,
                "port": seed.port,
                "network_type": network_type.map(meetpoint_proto::NetworkType::as_str),
                "public_key": public_key.map(|key| key.to_string()),
            });
            let answer = send(&change, Method::PUT, seed.name.as_str(), Some(&body)).await?;
            changed(&change, "put", &answer)?;
        }
        SeedsCommand::Invite { at, seed } => invite(&at, seed).await?,
        SeedsCommand::Approve { change, name } => {
            let answer = send(&change, Method::PATCH, &name, Some(&json!({ "approved": true }))).await?;
            changed(&change, "approved", &answer)?;
        }
        SeedsCommand::Delete { change, name } => {
            let answer = send(&change, Method::DELETE, &name, None).await?;
            changed(&change, "deleted", &answer)?;
        }
    }
    Ok(())
}

/// Sends a change of the seed with this name.
async fn send(
    change: &SeedChangeArgs,
    method: Method,
    name: &str,
    body: Option<&Value>,
) -> Result<Value, Failure> {
    let ClusterArgs { server, cluster } = &change.at;
    let query = if change.dry_run { "?dry_run=true" } else { "" };
    let path = path(cluster, name) + query;
    let answer = Client::new(server, Access::Change)?.call(method, &path, body).await?;
    if change.dry_run && answer["dry_run"] != true {
        return Err(Failure::failed(
            "the server is too old for --dry-run and has made the change: check `meetpoint seeds list`, and upgrade the server",
        ));
    }
    Ok(answer)
}

/// Prints the line for the seed's machine, and the other ways beside it on stderr.
async fn invite(ClusterArgs { server, cluster }: &ClusterArgs, seed: InvitedSeed) -> Result<(), Failure> {
    let body = match seed {
        InvitedSeed::Named(name) => json!({ "name": name.as_str() }),
        InvitedSeed::At(seed) => {
            json!({ "name": seed.name.as_str(), "host": seed.host.to_string(), "port": seed.port })
        }
    };
    let made = Client::new(server, Access::Change)?.post(&path(cluster, "invitations"), &body).await?;
    show(server, &made, || text(&made, "docker"))?;
    if server.json {
        return Ok(());
    }
    output::warn("run this line on the public machine; without Docker, run its last three words");
    if let Some(install) = made["install"].as_str() {
        output::warn(format_args!("or install the program there, as a service: {install}"));
    }
    if made["needs_address"] == true {
        output::warn(format_args!(
            "this server is not public and has to dial the seed, so then give it the machine's address: \
             meetpoint seeds put --cluster {cluster} {}@HOST:8080",
            text(&body, "name")
        ));
    }
    Ok(())
}

fn path(cluster: &str, name: &str) -> String {
    format!("/v1/clusters/{}/seeds/{}", segment(cluster), segment(name))
}

/// Prints a changed seed, the server's warning if there is one, and the effect on the cluster.
fn changed(change: &SeedChangeArgs, what: &str, answer: &Value) -> Result<(), Failure> {
    show(&change.at.server, answer, || {
        let [name, host, port] = ["name", "host", "port"].map(|field| text(&answer["seed"], field));
        let prefix = if change.dry_run { "dry run: would have " } else { "" };
        let warning = answer["warning"].as_str().map(|warning| format!("; {warning}")).unwrap_or_default();
        let mut lines = vec![format!("{prefix}{what} {name}@{host}:{port}{warning}")];
        let summary = answer["effect"]["summary"].as_array().into_iter().flatten();
        lines.extend(summary.filter_map(Value::as_str).map(str::to_owned));
        lines.join("\n")
    })
}

fn table(list: &Value) -> String {
    let mut table = Table::new(&["NAME", "HOST", "PORT", "PUBLIC", "APPROVED", "ORIGIN", "STATUS", "REASON"]);
    for seed in list.as_array().into_iter().flatten() {
        let fields = ["name", "host", "port", "public", "approved", "origin", "status", "reason"];
        table.row(fields.map(|field| text(seed, field)));
    }
    table.to_string()
}
