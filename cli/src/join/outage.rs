//! Logs server disconnects and reconnects for long-running commands.
//!
//! During an outage, existing peer connections keep working, but new ones cannot be opened.
//!
//! A changed server key looks like an ordinary outage but requires the user to take action.
//! `Node::server_error` only returns a string, so this module probes the server to find out which
//! one it is dealing with.

use std::convert::Infallible;
use std::future::pending;
use std::time::{Duration, Instant};

use meetpoint::{Code, Event, Events, OpenError, Refusal, ServerUrl, open_pinned_stream};
use tokio::time::sleep_until;

use super::stored_login::Login;
use crate::log::target;

/// Shorter outages, such as a restart of the server, are not logged.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// Time between two probes for a new cause. Each opens a connection to the server.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The cause of an outage.
#[derive(Debug, PartialEq, Eq)]
enum Cause {
    /// The server can't be reached.
    Away(String),
    /// The server has another key than this machine knows.
    OtherKey,
    /// The server refuses this node for now.
    Refuses(String),
}

/// Logs when the node loses its server, and when it has one again.
pub(crate) async fn report(mut events: Events, login: &Login) -> Infallible {
    while let Some(event) = events.next().await {
        let Event::Disconnected { refusal, .. } = event else { continue };
        let since = Instant::now();
        let Some((server, is_reported)) = outage(&mut events, login, refusal).await else { break };
        if is_reported {
            tracing::info!(target: target::OUTAGE, server, after_s = since.elapsed().as_secs(), "reconnected to the server");
        }
    }
    // The node has ended.
    pending().await
}

/// Waits for the end of an outage. Returns the server that has admitted the node, and whether the outage was logged.
async fn outage(events: &mut Events, login: &Login, mut refusal: Option<Refusal>) -> Option<(String, bool)> {
    let mut reported: Option<Cause> = None;
    let mut next_probe = Instant::now() + REPORT_AFTER;
    // A node that has failed a check of its network can join, but may then be rejected again.
    let mut checking_server = None;

    loop {
        tokio::select! {
            event = events.next() => match event? {
                Event::Joined { server, .. } => {
                    if !refusal.as_ref().is_some_and(|refusal| refusal.code.is_network_check()) {
                        return Some((server, reported.is_some()));
                    }
                    checking_server = Some(server);
                }
                Event::Classified(_) if checking_server.is_some() => {
                    return checking_server.map(|server| (server, reported.is_some()));
                }
                Event::Disconnected { refusal: newest, .. } => {
                    refusal = newest;
                    checking_server = None;
                }
                _ => {}
            },
            () = sleep_until(next_probe.into()) => {
                let cause = cause(login, refusal.as_ref()).await.filter(|cause| is_news(reported.as_ref(), cause));
                if let Some(cause) = cause {
                    log_cause(&login.rendezvous.join(", "), &cause);
                    reported = Some(cause);
                }
                next_probe = Instant::now() + PROBE_INTERVAL;
            }
        }
    }
}

/// Whether a cause is worth logging. After the first report, an unreachable server is not.
fn is_news(reported: Option<&Cause>, cause: &Cause) -> bool {
    reported.is_none() || (!matches!(cause, Cause::Away(_)) && reported != Some(cause))
}

fn log_cause(server: &str, cause: &Cause) {
    match cause {
        Cause::Away(error) => tracing::warn!(
            target: target::OUTAGE,
            server,
            error,
            "connection to the server lost; reconnecting (new peer connections will fail in the \
             meantime)"
        ),
        Cause::OtherKey => tracing::warn!(
            target: target::OUTAGE,
            server,
            "server key has changed. If the server was reinstalled, run `meetpoint invite` there, \
             run the command it prints on this machine, and restart this process. Otherwise, \
             someone may be impersonating the server (no credentials were sent)"
        ),
        Cause::Refuses(why) => {
            tracing::warn!(target: target::OUTAGE, server, why, "server rejected this machine; retrying");
        }
    }
}

/// Connects to the servers to find the cause. `None` if there is none, and the node is about to join.
async fn cause(login: &Login, refusal: Option<&Refusal>) -> Option<Cause> {
    let pins = login.server_pins();
    let mut away = None;
    for url in &login.rendezvous {
        let Ok(server) = url.parse::<ServerUrl>() else { continue };
        match open_pinned_stream(&server, &pins, login.insecure_http).await {
            Ok(_) => {}
            Err(OpenError::PinMismatch { .. }) => return Some(Cause::OtherKey),
            Err(error) => away = Some(error.to_string()),
        }
    }
    // A timeout is not a rejection.
    let refusal = refusal.filter(|refusal| refusal.code != Code::TooSlow);
    let refused = |refusal: &Refusal| Cause::Refuses(format!("{}: {}", refusal.code, refusal.hint));
    away.map(Cause::Away).or_else(|| refusal.map(refused))
}
