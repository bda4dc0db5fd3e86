//! `meetpoint offers`: lists the reachable machines, their offers, and the users of these.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream;
use meetpoint::Offer;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::access::Access;
use super::connections::OFFERS_NOTHING;
use super::questions::Machines;
use super::wire::{self, Ask, OpenResponse};
use crate::args::{OffersArgs, TemporaryNodeArgs};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// Most machines that are queried concurrently.
const MAX_CONCURRENT_QUERIES: usize = 16;
/// Timeout for a path to a machine and its answer, if all machines are queried.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A machine with its offers to this one; these are `None` if it has not answered.
pub(super) struct Machine {
    pub(super) name: String,
    pub(super) offers: Option<Vec<Offer>>,
}

/// Queries the machines, and prints their offers.
pub(crate) async fn offers(args: OffersArgs) -> Result<(), Failure> {
    match &args.node {
        Some(node) => of_one(&args, node).await,
        None => of_all(&args).await,
    }
}

async fn of_one(args: &OffersArgs, node: &str) -> Result<(), Failure> {
    let access = Access::new(&args.temporary, "offers", node).await?;
    let offers = ask(&access, node).await;
    access.leave().await;
    let offers = offers?;
    if args.json {
        return output::print(view(&offers));
    }
    let mut table = Table::new(&["NAME", "USED BY"]);
    for Offer { name, used_by } in &offers {
        table.row([name.clone(), if used_by.is_empty() { "-".to_owned() } else { used_by.join(", ") }]);
    }
    output::print(table.to_string().trim_end())
}

async fn of_all(args: &OffersArgs) -> Result<(), Failure> {
    let machines = machines(&args.temporary, "offers").await?;
    if args.json {
        let of = |machine: &Machine| json!({ "node": machine.name, "offers": machine.offers.as_deref().map(view) });
        return output::print(Value::from_iter(machines.iter().map(of)));
    }
    if machines.is_empty() {
        return output::print("no services found; run `meetpoint up --offer ...` on a machine to share one");
    }
    let mut table = Table::new(&["MACHINE", "OFFERS"]);
    for Machine { name, offers } in &machines {
        table.row([name.clone(), offers.as_deref().map_or_else(|| "(not responding)".to_owned(), told)]);
    }
    output::print(table.to_string().trim_end())
}

/// All machines on which `meetpoint up` runs, by name.
pub(super) async fn machines(args: &TemporaryNodeArgs, command: &str) -> Result<Vec<Machine>, Failure> {
    let access = Access::new(args, command, "").await?;
    let Machines { own, offers, others } = access.machines().await?;
    let others = others.into_iter().filter(|name| !meetpoint_server::is_temporary_name(name));
    let asked = others.map(|name| {
        let access = &access;
        async move {
            let offers = match timeout(ANSWER_TIMEOUT, ask(access, &name)).await {
                Ok(Ok(offers)) => Some(offers),
                // The node is some other program that uses the SDK.
                Ok(Err(failure)) if failure.message().contains(OFFERS_NOTHING) => return None,
                Ok(Err(_)) | Err(_) => None,
            };
            Some(Machine { name, offers })
        }
    });
    let mut machines: Vec<Machine> = stream::iter(asked)
        .buffer_unordered(MAX_CONCURRENT_QUERIES)
        .filter_map(std::future::ready)
        .collect()
        .await;
    access.leave().await;
    if !own.is_empty() {
        machines.push(Machine { name: own, offers: Some(offers) });
    }
    machines.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(machines)
}

async fn ask(access: &Access, node: &str) -> Result<Vec<Offer>, Failure> {
    let (mut stream, _verdict) = access.stream(node).await?;
    let ask = async {
        wire::write(&mut stream.send, &Ask::List).await?;
        wire::read::<OpenResponse>(&mut stream.recv).await
    };
    match ask.await {
        Ok(OpenResponse::Offers(offers)) => Ok(offers),
        Ok(OpenResponse::Refused(reason)) => {
            Err(Failure::failed(format!("{node} rejected the request to list its services: {reason:?}")))
        }
        Ok(_) => Err(Failure::failed(format!("unexpected response from {node} while listing its services"))),
        Err(error) => Err(Failure::failed(format!("failed to list the services on {node}: {error}"))),
    }
}

fn view(offers: &[Offer]) -> Value {
    offers.iter().map(|offer| json!({ "name": offer.name, "used_by": offer.used_by })).collect()
}

/// Formats offers: `ssh, web (used by laptop)`.
fn told(offers: &[Offer]) -> String {
    let one = |offer: &Offer| match &offer.used_by[..] {
        [] => offer.name.clone(),
        users => format!("{} (used by {})", offer.name, users.join(", ")),
    };
    if offers.is_empty() { "-".to_owned() } else { offers.iter().map(one).collect::<Vec<_>>().join(", ") }
}
