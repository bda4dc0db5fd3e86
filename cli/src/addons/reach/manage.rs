//! Requests of local commands to `meetpoint up` itself: list the machines, change or publish offers, make links, or restart.

use super::local::Client;
use super::publish::Report;
use super::questions::{Change, Changed, Publishing, Question};
use crate::args::{JoinArgs, LinkArgs, OfferArgs};
use crate::exit::Failure;
use crate::join;
use crate::join::stored_login::Login;
use crate::output;

/// Changes the offers of this machine's `meetpoint up`.
pub(crate) async fn offer(args: OfferArgs) -> Result<(), Failure> {
    let OfferArgs { join, offers, allowed, remove, published, published_with, unpublish } = args;
    let client = running(&join).await?;
    let change = Change { removed: remove, added: texts(&offers), allowed: texts(&allowed) };
    let mut changed: Result<Changed, String> =
        client.ask(Question::Change(change)).await.map_err(Failure::failed)?;
    // Publishing is a separate request, so that an older `up` refuses it instead of ignoring unknown fields.
    let publishes = !published.is_empty() || !published_with.is_empty();
    if changed.is_ok() && (publishes || !unpublish.is_empty()) {
        let publishing = Publishing {
            unpublished: unpublish,
            published: texts(&published),
            options: texts(&published_with),
        };
        changed = client.ask(Question::Publish(publishing)).await.map_err(Failure::failed)?;
    }
    let Changed { summary, is_kept } = changed.map_err(refused)?;
    output::print(format_args!("{summary}{}", if is_kept { "" } else { " (until `meetpoint up` exits)" }))?;
    if publishes && !print_reports(&client).await {
        return Err(Failure::failed(
            "some services have not been published yet; `meetpoint up` will keep trying",
        ));
    }
    Ok(())
}

/// Prints links to a published offer of this machine's `meetpoint up`, or ends all links.
pub(crate) async fn link(args: LinkArgs) -> Result<(), Failure> {
    let LinkArgs { join, offer, lifetime, revoke_all } = args;
    let question = offer.map_or(Question::RevokeLinks, |offer| Question::Link { offer, lifetime });
    let links: Result<Vec<String>, String> =
        running(&join).await?.ask(question).await.map_err(Failure::failed)?;
    let links = links.map_err(Failure::failed)?;
    output::print(if revoke_all { "revoked all links".to_owned() } else { links.join("\n") })
}

/// Prints the public addresses of this machine's `meetpoint up`, if that runs.
pub(super) async fn print_published(login: &Login) {
    if let Some(client) = Client::running(login).await {
        print_reports(&client).await;
    }
}

/// Prints the state of each public address. False unless all are published.
async fn print_reports(client: &Client) -> bool {
    let Ok(reports) = client.ask::<Vec<Report>>(Question::Published).await else { return false };
    reports.iter().for_each(Report::print);
    reports.iter().all(|report| matches!(report, Report::Published(_)))
}

async fn running(join: &JoinArgs) -> Result<Client, Failure> {
    Client::running(&join::resolve(join)?).await.ok_or_else(|| {
        Failure::failed(
            "`meetpoint up` is not running for this user on this machine; start it with `meetpoint \
             up --offer ...`, or rerun this command as root if it is installed as a system service",
        )
    })
}

fn texts(values: &[impl ToString]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

/// The failure for a refused change. This command has parsed the offers, so only an earlier release can fail to.
fn refused(reason: String) -> Failure {
    if reason.starts_with("expected NAME=ADDRESS") {
        return Failure::failed(
            "the running `meetpoint up` is an older build that does not support this type of \
             service; restart it",
        );
    }
    Failure::usage(reason)
}

/// Lets this machine's service restart. `false` if `meetpoint up` does not run, or is no service and so goes on.
///
/// The service manager starts it again, so the machine also comes back if the restart cuts the connection of this command.
pub(crate) async fn restart(login: &Login) -> bool {
    let Some(client) = Client::running(login).await else { return false };
    client.ask(Question::Restart).await.unwrap_or(false)
}
