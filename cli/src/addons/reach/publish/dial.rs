//! Keeps the tunnel to the node's server connected.

use std::io;
use std::time::Duration;

use meetpoint::{Event, Events, Node};
use meetpoint_ingress::{Link, Tunnel, UpgradeError, tunnel_path, upgrade};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{Publisher, State};

/// Timeout for the request and the greeting on a new connection.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(20);
/// The delay after a failed attempt doubles from the first to the longest. A machine that the operator allows to publish notices it at its
/// next attempt.
const FIRST_RETRY: Duration = Duration::from_millis(250);
const LONGEST_RETRY: Duration = Duration::from_secs(8);

/// Connects whenever there is something to publish and no link, until the publisher stops.
pub(super) async fn keep_linked(publisher: &Publisher, node: &Node) {
    let (mut flags, mut delay) = (publisher.flags.subscribe(), Duration::ZERO);
    loop {
        // The sender is in the publisher, so this does not fail.
        let _ = flags.wait_for(|flags| !flags.published.is_empty()).await;
        let mut events = node.events();
        // A reader gets the present state first.
        events.next().await;
        let former = publisher.tunnel.borrow().clone();
        let begun = Instant::now();
        match dial(node, former.as_ref()).await {
            Ok(Some((link, server))) => {
                let is_new = former.is_none_or(|former| former.id() != link.tunnel().id());
                if is_new || matches!(*publisher.state.borrow(), State::Refused(_)) {
                    publisher.state.send_replace(State::Asking(server));
                    // This sends the publications again.
                    publisher.flags.send_modify(|_| {});
                }
                if is_new {
                    publisher.tunnel.send_replace(Some(link.tunnel().clone()));
                }
                carry(link, &mut events).await;
            }
            Ok(None) => {}
            Err(UpgradeError::Refused(reason)) => drop(publisher.state.send_replace(State::Refused(reason))),
            Err(UpgradeError::Io(error)) => {
                tracing::info!(%error, "failed to open the tunnel for published services");
            }
        }
        if publisher.stop.is_cancelled() {
            return;
        }
        delay = if begun.elapsed() > LONGEST_RETRY {
            Duration::ZERO
        } else {
            (delay * 2).clamp(FIRST_RETRY, LONGEST_RETRY)
        };
        tokio::select! {
            () = sleep(delay) => {}
            () = rejoined(&mut events) => {}
        }
    }
}

/// A new link, and the server's host. `None` while the node is not at its home server.
async fn dial(node: &Node, former: Option<&Tunnel>) -> Result<Option<(Link, String)>, UpgradeError> {
    let path = tunnel_path(node.cluster());
    let Some(request) = node.signed_request(format!("GET {path}")).await else { return Ok(None) };
    let request = request.map_err(io::Error::other)?;
    let host = request.host.rsplit_once(':').map_or(request.host.as_str(), |(host, _)| host).to_owned();
    let linked = async {
        let stream = upgrade(request.stream, &request.host, &path, &request.authorization).await?;
        Ok(Some((Tunnel::dial(stream, former).await?, host)))
    };
    timeout(UPGRADE_TIMEOUT, linked).await.map_err(io::Error::from)?
}

/// Runs a link until it fails, or the node has joined anew: then its address may have changed, and the link would only time out.
async fn carry(link: Link, events: &mut Events) {
    let mut running = AbortOnDropHandle::new(tokio::spawn(link.run()));
    tokio::select! {
        ended = &mut running => {
            let error = ended.map_or_else(|error| Some(io::Error::other(error)), Result::err);
            let error = error.map(tracing::field::display);
            tracing::debug!(ended = error, "tunnel connection closed");
        }
        () = rejoined(events) => {
            running.abort();
            // The next link must know exactly what this one has received.
            let _ = running.await;
        }
    }
}

async fn rejoined(events: &mut Events) {
    loop {
        match events.next().await {
            Some(Event::Joined { .. }) => return,
            Some(_) => {}
            None => std::future::pending().await,
        }
    }
}
