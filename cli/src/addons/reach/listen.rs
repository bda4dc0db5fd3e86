//! Local listeners whose connections are forwarded to other nodes, for `meetpoint forward` and `meetpoint proxy`.

use std::io;
use std::sync::Arc;

use futures_util::future::{join_all, try_join_all};
use tokio::task::JoinSet;

use super::access::temporary_node;
use super::connections::Connections;
use super::local::{Client, LentListener};
use super::port::{Destination, Listener, unavailable};
use crate::args::TemporaryNodeArgs;
use crate::exit::Failure;
use crate::join;
use crate::join::outage;
use crate::os::signals::Stop;
use crate::output;

/// The node that a UDP listener forwards to.
fn datagrams_to((lead, listener): &(Destination, Listener)) -> Option<&str> {
    match (lead, listener) {
        (Destination::Offer(target), Listener::Udp(_)) => Some(&target.node),
        (Destination::Offer(_), Listener::Tcp(_)) | (Destination::Proxy | Destination::ProxyVia(_), _) => {
            None
        }
    }
}

/// Serves listeners until the command is stopped. `told` is printed once they are served.
pub(super) async fn listen(
    args: &TemporaryNodeArgs,
    command: &str,
    told: &str,
    mut leads: Vec<(Destination, Listener)>,
) -> Result<(), Failure> {
    let mut stop = Stop::with_terminal()?;
    // The node of this machine also forwards to its own offers, but not to UDP ports.
    let nodes: Vec<&str> = leads.iter().filter_map(|lead| datagrams_to(lead)).collect();
    let mut told = Some(told);
    if let Some(client) = Client::find(args, &nodes).await? {
        leads = tokio::select! {
            leads = lend(&client, leads, &mut told) => leads?,
            _ = stop.wait() => return Ok(()),
        };
    }
    let node = tokio::select! {
        joined = temporary_node(args, command) => joined?,
        _ = stop.wait() => return Ok(()),
    };
    if let Some(told) = told {
        output::print(told)?;
    }
    let connections = Arc::new(Connections::new(&node).map_err(Failure::failed)?);
    let mut serving = JoinSet::new();
    for (lead, listener) in leads {
        serving.spawn(lead.serve(listener, connections.clone(), |warning| tracing::warn!("{warning}")));
    }
    let login = join::resolve(&args.join)?;
    let outcome = tokio::select! {
        failure = join::ended(node.events(), |event| connections.heard(event)) => Err(failure),
        never = outage::report(node.events(), &login) => match never {},
        Some(ended) = serving.join_next() => Err(Failure::failed(match ended {
            Ok(()) => "a listener stopped unexpectedly".to_owned(),
            Err(error) => format!("listener task failed: {error}"),
        })),
        _ = stop.wait() => Ok(()),
    };
    node.leave().await;
    outcome
}

/// Lets `meetpoint up` serve the listeners, and returns them when it has ended. `told` is printed and taken once they are served.
async fn lend(
    client: &Client,
    leads: Vec<(Destination, Listener)>,
    told: &mut Option<&str>,
) -> Result<Vec<(Destination, Listener)>, Failure> {
    let lent = leads.into_iter().map(|(lead, listener)| Ok((lead, LentListener::new(listener)?)));
    let lent: Vec<_> = lent.collect::<io::Result<_>>().map_err(Failure::failed)?;
    if let Ok(served) = try_join_all(lent.iter().map(|(lead, listener)| client.listen(lead, listener))).await
    {
        told.take().map_or(Ok(()), output::print)?;
        join_all(served).await;
    }
    tracing::info!(
        "local `meetpoint up` has exited or is an older build; joining the cluster as a separate node"
    );
    let mut leads = Vec::new();
    for (lead, listener) in lent {
        leads
            .push((lead, listener.take_back().await.map_err(|error| unavailable("the local port", &error))?));
    }
    Ok(leads)
}
