//! Implements `meetpoint seeds`, which manages a cluster's seeds (the addresses where nodes can
//! reach the server).

mod drain;

use meetpoint_io::http::Method;
use meetpoint_proto::seed::Host;
use meetpoint_proto::shown::is_unprintable;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::{Value, json};

use super::answer::parse;
use super::client::{Access, Client};
use super::{or_dash, show_answer};
use crate::args::{ClusterArgs, InvitedSeed, PlacementArgs, SeedChangeArgs, SeedsArgs, SeedsCommand};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

#[derive(Deserialize)]
pub(super) struct Seed {
    name: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) public: bool,
    approved: bool,
    origin: String,
    status: String,
    reason: Option<String>,
    hint: Option<String>,
    link_error: Option<String>,
    region: Option<String>,
    capacity: Option<u32>,
    #[serde(default)]
    draining: bool,
    #[serde(default)]
    relay: bool,
    state: Option<String>,
    allocations: Option<u64>,
}

/// The answer to a change. Earlier releases omit `dry_run` and `effect`.
#[derive(Deserialize)]
struct SeedChanged {
    seed: Seed,
    warning: Option<String>,
    #[serde(default)]
    dry_run: bool,
    effect: Option<Effect>,
}

#[derive(Deserialize)]
struct Effect {
    summary: Vec<String>,
}

#[derive(Deserialize)]
struct Invitation {
    docker: String,
    install: Option<String>,
    needs_address: bool,
}

/// `meetpoint seeds`.
pub(crate) async fn seeds(args: SeedsArgs) -> Result<(), Failure> {
    match args.command {
        SeedsCommand::List { at: ClusterArgs { server, cluster } } => {
            let path = format!("/v1/clusters/{}/seeds", segment(&cluster));
            let list = Client::new(&server, Access::Read)?.items(&path).await?;
            show_answer(&server, &list, table)?;
        }
        SeedsCommand::Put { change, network_type, public_key, relay, placement, seed } => {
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
            let mut body = with_placement(body, placement);
            if let Some(relay) = relay {
                body["relay"] = relay.into();
            }
            let answer = send(&change, Method::PUT, seed.name.as_str(), Some(&body)).await?;
            changed(&change, "registered", &answer)?;
        }
        SeedsCommand::Invite { at, placement, seed } => invite(&at, seed, placement).await?,
        SeedsCommand::Drain { at, wait, timeout, name } => drain::begin(&at, &name, wait, timeout).await?,
        SeedsCommand::Undrain { at, name } => drain::end(&at, &name).await?,
        SeedsCommand::Approve { change, name } => {
            let answer = send(&change, Method::PATCH, &name, Some(&json!({ "approved": true }))).await?;
            changed(&change, "approved", &answer)?;
        }
        SeedsCommand::Remove { change, name } => {
            let answer = send(&change, Method::DELETE, &name, None).await?;
            changed(&change, "deleted", &answer)?;
        }
    }
    Ok(())
}

/// Adds only the flags that are given, because earlier releases refuse these members.
fn with_placement(mut body: Value, placement: PlacementArgs) -> Value {
    if let Some(region) = placement.region {
        body["region"] = if region == "-" { "".into() } else { region.into() };
    }
    if let Some(capacity) = placement.capacity {
        body["capacity"] = capacity.into();
    }
    body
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
    if change.dry_run && !parse::<SeedChanged>(&answer)?.dry_run {
        return Err(Failure::failed(
            "the change was applied because this server does not support --dry-run; review the \
             result with `meetpoint seeds list` and upgrade the server",
        ));
    }
    Ok(answer)
}

/// Prints the line for the seed's machine, and the other ways beside it on stderr.
async fn invite(
    ClusterArgs { server, cluster }: &ClusterArgs,
    seed: InvitedSeed,
    placement: PlacementArgs,
) -> Result<(), Failure> {
    let name = match &seed {
        InvitedSeed::Named(name) => name.as_str(),
        InvitedSeed::At(seed) => seed.name.as_str(),
    };
    let body = match &seed {
        InvitedSeed::Named(_) => json!({ "name": name }),
        InvitedSeed::At(seed) => json!({ "name": name, "host": seed.host.to_string(), "port": seed.port }),
    };
    let body = with_placement(body, placement);
    let made = Client::new(server, Access::Change)?.post(&path(cluster, "invitations"), &body).await?;
    if server.json {
        return output::print(made);
    }
    let made: Invitation = parse(&made)?;
    output::print(made.docker.trim_end())?;
    output::warn(
        "run the command above on the public host; if you are not using Docker, run just the \
         `meetpoint seed ...` part at the end",
    );
    if let Some(install) = made.install {
        output::warn(format_args!("alternatively, install the seed as a service on that host: {install}"));
    }
    if made.needs_address {
        output::warn(format_args!(
            "this server is not publicly reachable and must connect out to the seed; once the seed \
             is running, register its address: meetpoint seeds put --cluster {cluster} \
             {name}@HOST:8080"
        ));
    }
    Ok(())
}

fn path(cluster: &str, name: &str) -> String {
    format!("/v1/clusters/{}/seeds/{}", segment(cluster), segment(name))
}

/// Prints a changed seed, the server's warning if there is one, and the effect on the cluster.
fn changed(change: &SeedChangeArgs, what: &str, answer: &Value) -> Result<(), Failure> {
    show_answer(&change.at.server, answer, |answer: SeedChanged| {
        let Seed { name, host, port, .. } = answer.seed;
        let prefix = if change.dry_run { "dry run: would have " } else { "" };
        let warning = answer.warning.map(|warning| format!("; {warning}")).unwrap_or_default();
        let mut lines = vec![format!("{prefix}{what} seed {name}@{host}:{port}{warning}")];
        lines.extend(answer.effect.into_iter().flat_map(|effect| effect.summary));
        lines.join("\n")
    })
}

fn table(seeds: Vec<Seed>) -> String {
    let mut table = Table::new(&[
        "NAME", "HOST", "PORT", "PUBLIC", "APPROVED", "ORIGIN", "STATUS", "REASON", "REGION", "RELAY", "LOAD",
    ]);
    let notes: Vec<String> = seeds.iter().flat_map(notes).collect();
    let yes_or_no = |value: bool| if value { "yes" } else { "no" }.to_owned();
    for seed in seeds {
        let capacity = seed.capacity.map(|capacity| format!("/{capacity}")).unwrap_or_default();
        table.row([
            seed.name,
            seed.host,
            seed.port.to_string(),
            yes_or_no(seed.public),
            yes_or_no(seed.approved),
            seed.origin,
            seed.status,
            or_dash(seed.reason),
            or_dash(seed.region),
            or_dash(seed.state.or_else(|| seed.relay.then(|| "on".to_owned()))),
            format!("{}{capacity}", or_dash(seed.allocations)),
        ]);
    }
    if notes.is_empty() { table.to_string() } else { format!("{table}\n{}", notes.join("\n")) }
}

/// The lines below the table that say why a seed is not up, and what to do.
fn notes(seed: &Seed) -> impl Iterator<Item = String> {
    let cause = seed.link_error.iter().map(|error| format!("seed {} is not connected: {error}", seed.name));
    let hint = seed.hint.iter().map(|hint| format!("seed {}: {hint}", seed.name));
    cause.chain(hint).map(|line| line.replace(is_unprintable, " "))
}
